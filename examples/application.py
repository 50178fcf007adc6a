"""Runs a web application for each App. Try it with `pysedna run --local examples/application.py`."""

import secrets
from collections.abc import Iterator
from contextlib import suppress
from typing import Annotated

import msgspec
from lightkube.models import apps_v1, core_v1, meta_v1, policy_v1
from lightkube.models import networking_v1 as net

from pysedna import Child, Context, CustomResource, InformersError, Manager, Owns, Status, crd


class AppSpec(msgspec.Struct):
    image: str
    replicas: Annotated[int, msgspec.Meta(ge=0)] = 1
    resources: core_v1.ResourceRequirements | None = None
    host: str | None = None
    issuer: str | None = None  # of cert-manager, which only apps with an issuer need


class AppStatus(Status):
    replicas: int = 0
    log: str = ""  # the last line of the first pod, while the app is not ready


class App(CustomResource):
    api_version = "example.com/v1"
    spec: AppSpec
    status: AppStatus


CRD = crd(App, scale=(".spec.replicas", ".status.replicas"), max_name_length=52)  # as for a StatefulSet


def children(app: App) -> Iterator[Child]:
    name, spec, labels = app.name, app.spec, {"example.com/app": app.name}
    selector = meta_v1.LabelSelector(matchLabels=labels)
    password = core_v1.EnvFromSource(secretRef=core_v1.SecretEnvSource(name))
    container = core_v1.Container("app", image=spec.image, resources=spec.resources, envFrom=[password])
    pod = core_v1.PodTemplateSpec(meta_v1.ObjectMeta(labels=labels), core_v1.PodSpec([container]))
    yield core_v1.Secret(stringData={"PASSWORD": secrets.token_hex()})  # written only once: see update=False
    yield core_v1.Service(spec=core_v1.ServiceSpec(selector=labels, ports=[core_v1.ServicePort(80)]))
    servers = apps_v1.StatefulSetSpec(selector, pod, serviceName=name, replicas=spec.replicas)
    servers.podManagementPolicy = "Parallel"  # by default, a pod that never becomes ready is never replaced
    yield apps_v1.StatefulSet(spec=servers)
    if spec.replicas > 1:
        yield policy_v1.PodDisruptionBudget(spec=policy_v1.PodDisruptionBudgetSpec(maxUnavailable=1, selector=selector))
    if spec.host:
        backend = net.IngressBackend(service=net.IngressServiceBackend(name, net.ServiceBackendPort(number=80)))
        rule = net.IngressRule(spec.host, net.HTTPIngressRuleValue([net.HTTPIngressPath(backend, "Prefix", "/")]))
        tls = [net.IngressTLS([spec.host], f"{name}-tls")] if spec.issuer else None
        yield net.Ingress(spec=net.IngressSpec(rules=[rule], tls=tls))
    if spec.host and spec.issuer:
        request = {"dnsNames": [spec.host], "secretName": f"{name}-tls", "issuerRef": {"name": spec.issuer}}
        yield {"apiVersion": "cert-manager.io/v1", "kind": "Certificate", "spec": request}


def reconcile(app: App, context: Context) -> None:
    stored = context.apply_children(children(app))
    status = stored[apps_v1.StatefulSet].status  # may be None right after its creation
    app.status.replicas = (status and status.readyReplicas) or 0
    app.status.log = "" if stored.ready else context.client.logs(f"{app.key}-0", tail=1, default="")


def finalize(app: App, context: Context) -> None:
    if app.status.replicas:
        with suppress(InformersError):  # a pod that has crashed must not block the deletion
            context.client.exec(f"{app.key}-0", ["sync"], timeout=10)


def setup(manager: Manager) -> None:
    kinds = [apps_v1.StatefulSet, core_v1.Service, policy_v1.PodDisruptionBudget, net.Ingress]
    special = [Owns(core_v1.Secret, update=False), Owns(("cert-manager.io/v1", "Certificate"), optional=True)]
    manager.reconciler(App, reconcile, owns=[*kinds, *special], finalize=finalize)
    manager.permit(core_v1.Pod, "get", subresource="log")
    manager.permit(core_v1.Pod, "get", "create", subresource="exec")
