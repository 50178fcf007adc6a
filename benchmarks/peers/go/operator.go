package main

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1ac "k8s.io/client-go/applyconfigurations/core/v1"
	metav1ac "k8s.io/client-go/applyconfigurations/meta/v1"
	"k8s.io/client-go/kubernetes/scheme"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

type childWriter func(context.Context, client.Client, *Page) error

type reconciler struct {
	client.Client
	writeChildren childWriter
}

func newManager(namespace string) ctrl.Manager {
	metav1.AddToGroupVersion(scheme.Scheme, pageVersion)
	manager, err := ctrl.NewManager(ctrl.GetConfigOrDie(), ctrl.Options{ // has no rate limit by default
		Metrics: metrics.Options{BindAddress: "0"},
		Cache: cache.Options{
			DefaultNamespaces: map[string]cache.Config{namespace: {}},
			DefaultTransform:  cache.TransformStripManagedFields(), // as pysedna does by default
		},
	})
	check(err)
	return manager
}

func runOperator(namespace string, writeChildren childWriter) {
	scheme.Scheme.AddKnownTypes(pageVersion, &Page{}, &PageList{})
	manager := newManager(namespace)
	builder := ctrl.NewControllerManagedBy(manager).For(&Page{}).WithOptions(controller.Options{MaxConcurrentReconciles: 4})
	for _, child := range slices.Concat(waves(&Page{})...) {
		builder.Owns(child.object)
	}
	check(builder.Complete(reconciler{manager.GetClient(), writeChildren}))
	check(manager.Start(ctrl.SetupSignalHandler()))
}

func (r reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	page := &Page{}
	if err := r.Get(ctx, req.NamespacedName, page); err != nil || page.DeletionTimestamp != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if err := r.writeChildren(ctx, r.Client, page); err != nil {
		return ctrl.Result{}, err
	}
	fmt.Println(page.Name)
	before := page.DeepCopy()
	page.Status.ObservedGeneration = page.Generation
	ready := metav1.Condition{Type: "Ready", Status: "True", Reason: "Published", ObservedGeneration: page.Generation}
	if !meta.SetStatusCondition(&page.Status.Conditions, ready) {
		return ctrl.Result{}, nil
	}
	return ctrl.Result{}, r.Status().Patch(ctx, page, client.MergeFrom(before))
}

func writeOneByOne(ctx context.Context, c client.Client, page *Page) error {
	for _, child := range slices.Concat(waves(page)...) {
		if err := createOrUpdate(ctx, c, page, child); err != nil {
			return err
		}
	}
	return nil
}

func writeSideBySide(ctx context.Context, c client.Client, page *Page) error {
	for _, wave := range waves(page) {
		var group errgroup.Group
		for _, child := range wave {
			group.Go(func() error { return createOrUpdate(ctx, c, page, child) })
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	return nil
}

func createOrUpdate(ctx context.Context, c client.Client, page *Page, child child) error {
	child.object.SetName(page.Name)
	child.object.SetNamespace(page.Namespace)
	_, err := ctrl.CreateOrUpdate(ctx, c, child.object, func() error {
		child.mutate()
		return ctrl.SetControllerReference(page, child.object, c.Scheme())
	})
	return err
}

// applyChildren skips a child that is up to date in the cache, as pysedna does. Applying in every reconcile is more
// common, and would send more requests.
func applyChildren(ctx context.Context, c client.Client, page *Page) error {
	key, options := client.ObjectKeyFromObject(page), []client.ApplyOption{client.FieldOwner("pages"), client.ForceOwnership}
	owner := ownerReference(page)
	configMap, secret := &corev1.ConfigMap{}, &corev1.Secret{}
	if c.Get(ctx, key, configMap) != nil || configMap.Data["index.md"] != files(page)["index.md"] {
		wanted := corev1ac.ConfigMap(key.Name, key.Namespace).WithOwnerReferences(owner).WithData(files(page))
		if err := c.Apply(ctx, wanted, options...); err != nil {
			return err
		}
	}
	if c.Get(ctx, key, secret) != nil || string(secret.Data["id"]) != string(page.UID) {
		return c.Apply(ctx, corev1ac.Secret(key.Name, key.Namespace).WithOwnerReferences(owner).WithData(secrets(page)), options...)
	}
	return nil
}

func ownerReference(page *Page) *metav1ac.OwnerReferenceApplyConfiguration {
	return metav1ac.OwnerReference().WithAPIVersion(pageVersion.String()).WithKind("Page").
		WithName(page.Name).WithUID(page.UID).WithController(true).WithBlockOwnerDeletion(true)
}
