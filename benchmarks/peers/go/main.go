// The contenders in Go. See ../../operators.py, ../../large_job.py and ../../lists.py for how they are measured.
//
//	peer operator NAMESPACE   the operator, with CreateOrUpdate
//	peer waves NAMESPACE      the same, side by side
//	peer apply NAMESPACE      the operator, with server-side apply
//	peer plain NAMESPACE      the operator on client-go alone
//	peer training NAMESPACE   the operator for one job with many pods
//	peer list NAMESPACE       an informer of pods
//	peer strip NAMESPACE      the same without managedFields
//	peer delay ADDRESS TIME   no contender: the proxy of ../../latency.py
package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	toolscache "k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
)

func main() {
	ctrl.SetLogger(logr.FromSlogHandler(slog.NewTextHandler(os.Stderr, nil)))
	switch mode, namespace := os.Args[1], os.Args[2]; mode {
	case "operator":
		runOperator(namespace, writeOneByOne)
	case "waves":
		runOperator(namespace, writeSideBySide)
	case "apply":
		runOperator(namespace, applyChildren)
	case "plain":
		runPlain(namespace)
	case "training":
		runTrainer(namespace)
	case "list":
		listPods(namespace, nil)
	case "strip":
		listPods(namespace, cache.TransformStripManagedFields())
	case "delay":
		roundTrip, err := time.ParseDuration(os.Args[3])
		check(err)
		runDelay(os.Args[2], roundTrip)
	default:
		panic("expected operator, waves, apply, plain, training, list, strip or delay, got " + mode)
	}
}

// listPods starts an informer when a line arrives, and prints the number of pods when it has synced.
func listPods(namespace string, transform toolscache.TransformFunc) {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	check(err)
	clientset := kubernetes.NewForConfigOrDie(config) // asks for protobuf by default
	factory := informers.NewSharedInformerFactoryWithOptions(
		clientset, 0, informers.WithNamespace(namespace), informers.WithTransform(transform))
	informer := factory.Core().V1().Pods().Informer()
	fmt.Println("ready")
	fmt.Scanln()
	factory.Start(context.Background().Done())
	<-informer.HasSyncedChecker().Done() // WaitForCacheSync would poll, every 100 ms
	fmt.Println("synced", len(informer.GetStore().ListKeys()))
	fmt.Scanln()
	fmt.Println(0, readPods(informer.GetStore()))
	fmt.Scanln()
	fmt.Println("{}") // no other way to read is measured in Go
	for number := 1; ; number++ {
		if _, err := fmt.Scanln(); err != nil {
			return
		}
		fmt.Println(number, readPods(informer.GetStore()))
	}
}

// values is a package variable, so that the compiler cannot drop the reads.
var values [][5]string

// readPods returns the milliseconds to read five values of every pod, as ../lister.py does.
func readPods(store toolscache.Store) float64 {
	began := time.Now()
	values = nil
	for _, item := range store.List() {
		pod := item.(*corev1.Pod)
		app := pod.Labels["app.kubernetes.io/name"]
		values = append(values, [5]string{pod.Name, app, pod.Spec.NodeName, string(pod.Status.Phase), pod.Status.PodIP})
	}
	return 1000 * time.Since(began).Seconds()
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
