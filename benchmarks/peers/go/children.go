package main

import (
	"os"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// A child is an empty object, and the function that CreateOrUpdate calls after reading into it.
type child struct {
	object client.Object
	mutate func()
}

var isApplication = os.Getenv("CHILDREN") == "10"

// waves returns the children of a Page, as ../application.py has them, in the groups that pysedna writes together.
func waves(page *Page) [][]child {
	configMap, secret := &corev1.ConfigMap{}, &corev1.Secret{}
	first := []child{
		{configMap, func() { configMap.Data = files(page) }},
		{secret, func() { secret.Data = secrets(page) }},
	}
	if !isApplication {
		return [][]child{first}
	}
	name, labels := page.Name, map[string]string{"app": page.Name}
	selector, reference := &metav1.LabelSelector{MatchLabels: labels}, corev1.LocalObjectReference{Name: name}
	account, role, binding := &corev1.ServiceAccount{}, &rbacv1.Role{}, &rbacv1.RoleBinding{}
	service, ingress, deployment := &corev1.Service{}, &networkingv1.Ingress{}, &appsv1.Deployment{}
	budget, autoscaler := &policyv1.PodDisruptionBudget{}, &autoscalingv2.HorizontalPodAutoscaler{}
	first = append(first,
		child{account, func() {}},
		child{role, func() {
			role.Rules = []rbacv1.PolicyRule{{APIGroups: []string{""}, Resources: []string{"configmaps"}, Verbs: []string{"get"}}}
		}},
		child{service, set(&service.Spec, corev1.ServiceSpec{
			ClusterIP: "None", Selector: labels, Ports: []corev1.ServicePort{{Port: 80, TargetPort: intstr.FromInt32(8080)}},
		})},
		child{ingress, set(&ingress.Spec, networkingv1.IngressSpec{DefaultBackend: &networkingv1.IngressBackend{
			Service: &networkingv1.IngressServiceBackend{Name: name, Port: networkingv1.ServiceBackendPort{Number: 80}},
		}})},
		child{budget, set(&budget.Spec, policyv1.PodDisruptionBudgetSpec{MaxUnavailable: new(intstr.FromInt32(1)), Selector: selector})},
		child{autoscaler, set(&autoscaler.Spec, autoscalingv2.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: "apps/v1", Kind: "Deployment", Name: name},
			MaxReplicas:    5,
		})},
	)
	bind := func() {
		binding.RoleRef = rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: name}
		binding.Subjects = []rbacv1.Subject{{Kind: "ServiceAccount", Name: name, Namespace: page.Namespace}}
	}
	pod := corev1.PodSpec{
		ServiceAccountName: name,
		Containers: []corev1.Container{{
			Name:         "web",
			Image:        "example.com/web:1.0",
			Ports:        []corev1.ContainerPort{{ContainerPort: 8080}},
			EnvFrom:      []corev1.EnvFromSource{{SecretRef: &corev1.SecretEnvSource{LocalObjectReference: reference}}},
			VolumeMounts: []corev1.VolumeMount{{Name: "pages", MountPath: "/pages"}},
		}},
		Volumes: []corev1.Volume{{
			Name: "pages", VolumeSource: corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: reference}},
		}},
	}
	deploy := set(&deployment.Spec, appsv1.DeploymentSpec{
		Selector: selector, Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: pod},
	})
	return [][]child{first, {{binding, bind}, {deployment, deploy}}}
}

// set leaves a spec alone if it differs only by the server's defaults. Otherwise each reconcile would send an update.
func set[T any](spec *T, wanted T) func() {
	return func() {
		if !equality.Semantic.DeepDerivative(wanted, *spec) {
			*spec = wanted
		}
	}
}

func files(page *Page) map[string]string {
	return map[string]string{"index.md": "# " + page.Spec.Title + "\n" + page.Spec.Text}
}

func secrets(page *Page) map[string][]byte {
	return map[string][]byte{"id": []byte(page.UID)}
}
