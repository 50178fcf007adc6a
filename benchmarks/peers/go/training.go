package main

import (
	"context"
	"fmt"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

type Training struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	Spec              struct {
		Replicas int `json:"replicas"`
	} `json:"spec"`
	Status struct {
		Running   int `json:"running"`
		Succeeded int `json:"succeeded"`
	} `json:"status"`
}

type TrainingList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []Training `json:"items"`
}

func (t *Training) DeepCopy() *Training {
	c := *t
	t.ObjectMeta.DeepCopyInto(&c.ObjectMeta)
	return &c
}

func (t *Training) DeepCopyObject() runtime.Object { return t.DeepCopy() }

func (l *TrainingList) DeepCopyObject() runtime.Object {
	c := TrainingList{TypeMeta: l.TypeMeta, ListMeta: *l.ListMeta.DeepCopy()}
	for i := range l.Items {
		c.Items = append(c.Items, *l.Items[i].DeepCopy())
	}
	return &c
}

// trainer is the operator of ../training.py.
type trainer struct{ client.Client }

func runTrainer(namespace string) {
	scheme.Scheme.AddKnownTypes(pageVersion, &Training{}, &TrainingList{})
	manager := newManager(namespace)
	check(ctrl.NewControllerManagedBy(manager).For(&Training{}).Owns(&corev1.Pod{}).Complete(trainer{manager.GetClient()}))
	check(manager.Start(ctrl.SetupSignalHandler()))
}

func (t trainer) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	training, pods := &Training{}, &corev1.PodList{}
	if err := t.Get(ctx, req.NamespacedName, training); err != nil || training.DeletionTimestamp != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if err := t.List(ctx, pods, client.InNamespace(req.Namespace), client.MatchingLabels{"training": req.Name}); err != nil {
		return ctrl.Result{}, err
	}
	unclaimed, phases := map[string]*corev1.Pod{}, map[corev1.PodPhase]int{}
	for i := range pods.Items {
		unclaimed[pods.Items[i].Name] = &pods.Items[i]
	}
	for rank := range training.Spec.Replicas {
		name := fmt.Sprintf("%s-%d", training.Name, rank)
		if pod, found := unclaimed[name]; found {
			phases[pod.Status.Phase]++
			delete(unclaimed, name)
		} else if err := t.createPod(ctx, training, name, rank); client.IgnoreAlreadyExists(err) != nil {
			return ctrl.Result{}, err
		}
	}
	for _, pod := range unclaimed {
		if err := t.Delete(ctx, pod); client.IgnoreNotFound(err) != nil {
			return ctrl.Result{}, err
		}
	}
	fmt.Println(training.Name)
	before := training.DeepCopy()
	training.Status.Running, training.Status.Succeeded = phases[corev1.PodRunning], phases[corev1.PodSucceeded]
	if training.Status == before.Status {
		return ctrl.Result{}, nil
	}
	return ctrl.Result{}, t.Status().Patch(ctx, training, client.MergeFrom(before))
}

func (t trainer) createPod(ctx context.Context, training *Training, name string, rank int) error {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: training.Namespace, Labels: map[string]string{"training": training.Name}},
		Spec: corev1.PodSpec{
			RestartPolicy: corev1.RestartPolicyNever,
			Containers: []corev1.Container{{
				Name:    "trainer",
				Image:   "example.com/trainer:1.0",
				Command: []string{"python", "train.py"},
				Env: []corev1.EnvVar{
					{Name: "MASTER_ADDR", Value: training.Name + "-0"},
					{Name: "WORLD_SIZE", Value: strconv.Itoa(training.Spec.Replicas)},
					{Name: "RANK", Value: strconv.Itoa(rank)},
				},
			}},
		},
	}
	if err := ctrl.SetControllerReference(training, pod, t.Scheme()); err != nil {
		return err
	}
	return t.Create(ctx, pod)
}
