package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	corev1ac "k8s.io/client-go/applyconfigurations/core/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	corev1listers "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/workqueue"
)

// plainController is the controller of ../ours_plain.py on client-go: informers, listers and a work queue.
type plainController struct {
	clientset  kubernetes.Interface
	pageClient rest.Interface
	pages      cache.Store
	configMaps corev1listers.ConfigMapNamespaceLister
	secrets    corev1listers.SecretNamespaceLister
	queue      workqueue.TypedRateLimitingInterface[string]
}

func runPlain(namespace string) {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	check(err)
	config.QPS = -1
	ctx, clientset, pageClient := context.Background(), kubernetes.NewForConfigOrDie(config), newPageClient(*config)
	core := informers.NewSharedInformerFactoryWithOptions(clientset, 0, informers.WithNamespace(namespace)).Core().V1()
	pages := cache.NewSharedInformer(cache.NewListWatchFromClient(pageClient, "pages", namespace, fields.Everything()), &Page{}, 0)
	c := plainController{
		clientset:  clientset,
		pageClient: pageClient,
		pages:      pages.GetStore(),
		configMaps: core.ConfigMaps().Lister().ConfigMaps(namespace),
		secrets:    core.Secrets().Lister().Secrets(namespace),
		queue: workqueue.NewTypedRateLimitingQueueWithConfig(
			workqueue.DefaultTypedControllerRateLimiter[string](), workqueue.TypedRateLimitingQueueConfig[string]{Name: "pages"}),
	}
	handler := cache.ResourceEventHandlerFuncs{
		AddFunc: c.enqueue, UpdateFunc: func(_, object any) { c.enqueue(object) }, DeleteFunc: c.enqueue,
	}
	all := []cache.SharedInformer{pages, core.ConfigMaps().Informer(), core.Secrets().Informer()}
	for _, informer := range all {
		_, err := informer.AddEventHandler(handler)
		check(err)
		go informer.RunWithContext(ctx)
	}
	for _, informer := range all {
		<-informer.HasSyncedChecker().Done()
	}
	for range 4 {
		go c.work(ctx)
	}
	select {}
}

func newPageClient(config rest.Config) rest.Interface {
	metav1.AddToGroupVersion(scheme.Scheme, pageVersion)
	scheme.Scheme.AddKnownTypes(pageVersion, &Page{}, &PageList{})
	config.APIPath, config.GroupVersion, config.NegotiatedSerializer = "/apis", &pageVersion, scheme.Codecs.WithoutConversion()
	client, err := rest.RESTClientFor(&config)
	check(err)
	return client
}

// enqueue needs no owner reference, because a Page and its children have the same key.
func (c plainController) enqueue(object any) {
	key, err := cache.DeletionHandlingMetaNamespaceKeyFunc(object)
	check(err)
	c.queue.Add(key)
}

func (c plainController) work(ctx context.Context) {
	for {
		key, _ := c.queue.Get()
		if err := c.reconcile(ctx, key); err != nil {
			slog.Error("could not reconcile", "page", key, "error", err)
			c.queue.AddRateLimited(key)
		} else {
			c.queue.Forget(key)
		}
		c.queue.Done(key)
	}
}

func (c plainController) reconcile(ctx context.Context, key string) error {
	cached, _, err := c.pages.GetByKey(key)
	page, exists := cached.(*Page)
	if !exists || page.DeletionTimestamp != nil {
		return err
	}
	if err := c.writeChildren(ctx, page); err != nil {
		return err
	}
	fmt.Println(page.Name)
	return c.writeStatus(ctx, page)
}

func (c plainController) writeChildren(ctx context.Context, page *Page) error {
	core, options := c.clientset.CoreV1(), metav1.ApplyOptions{FieldManager: "pages", Force: true}
	configMap, err := c.configMaps.Get(page.Name)
	if err != nil || !metav1.IsControlledBy(configMap, page) || configMap.Data["index.md"] != files(page)["index.md"] {
		desired := corev1ac.ConfigMap(page.Name, page.Namespace).WithOwnerReferences(ownerReference(page)).WithData(files(page))
		if _, err := core.ConfigMaps(page.Namespace).Apply(ctx, desired, options); err != nil {
			return err
		}
	}
	secret, err := c.secrets.Get(page.Name)
	if err != nil || !metav1.IsControlledBy(secret, page) || string(secret.Data["id"]) != string(page.UID) {
		desired := corev1ac.Secret(page.Name, page.Namespace).WithOwnerReferences(ownerReference(page)).WithData(secrets(page))
		_, err = core.Secrets(page.Namespace).Apply(ctx, desired, options)
	}
	return err
}

func (c plainController) writeStatus(ctx context.Context, page *Page) error {
	status := page.Status
	status.Conditions, status.ObservedGeneration = slices.Clone(status.Conditions), page.Generation
	ready := metav1.Condition{Type: "Ready", Status: "True", Reason: "Published", ObservedGeneration: page.Generation}
	if !meta.SetStatusCondition(&status.Conditions, ready) {
		return nil
	}
	patch, err := json.Marshal(map[string]any{"status": status})
	check(err)
	request := c.pageClient.Patch(types.MergePatchType).Namespace(page.Namespace).Resource("pages").Name(page.Name)
	return request.SubResource("status").Body(patch).Do(ctx).Into(&Page{})
}
