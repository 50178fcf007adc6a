"""Typical mistakes in an operator. Type checkers must report each marked line, and no other. It is never run."""

from collections.abc import Iterator
from typing import assert_type

import msgspec
from lightkube.models import apps_v1 as apps
from lightkube.models import core_v1 as core
from lightkube.resources.core_v1 import Pod

from informers import Client, Object, ObjectKey, SharedInformerFactory
from pysedna.controller import Child, Context, CustomResource, Manager, Owns, Result, Status, Watch


class AppSpec(msgspec.Struct):
    image: str
    replicas: int = 1
    host: str | None = None


class AppStatus(Status):
    replicas: int = 0


class App(CustomResource):
    api_version = "example.com/v1"
    spec: AppSpec
    status: AppStatus


def children(app: App) -> Iterator[Child]:
    yield core.Service(spec=core.ServiceSpec(ports=[core.ServicePort(80)]))
    yield {"apiVersion": "v1", "kind": "ConfigMap"}
    yield core.Service(spec=core.ServiceSpec(ports=[core.ServicePort("80")]))  # mistake: a port is a number
    yield core.Secret(string_data={})  # mistake: the field is stringData
    yield core.ServiceSpec()  # mistake: not a whole object


def reconcile(app: App, context: Context) -> Result | None:
    print(app.spec.replica)  # mistake: misspelled
    print(app["spec"])  # mistake: a model is no dict
    print(app.spec.host.lower())  # mistake: the field is optional
    app.status.replicas = "3"  # mistake: wrong type
    app.status.ready = True  # mistake: the status has no such field
    app.status.set("Ready", True, reason="Running")
    app.status.set("Ready", "true", reason="Running")  # mistake: the API spells it "True"
    app.status.set("Ready", True)  # mistake: a condition needs a reason
    context.recorder.event(app, "Error", "Failed", "no image")  # mistake: the type is Normal or Warning

    deployment = assert_type(context.apply_children(children(app))[apps.Deployment], apps.Deployment)
    print(deployment.status.readyReplicas)  # mistake: a new child has no status
    context.apply_children(children)  # mistake: not called
    context.apply_children(core.Service())  # mistake: not a list

    secret = assert_type(context.get(core.Secret, app.key), core.Secret | None)
    print(secret.data)  # mistake: it may not exist
    print(context.list(Pod)[0].data)  # mistake: a field of another kind
    assert_type(context.lister(Pod).list(), list[Pod])
    assert_type(context.get(("v1", "Pod"), app.key), Object | None)
    return Result(requeue_after="30s")  # mistake: seconds are a number


async def reconcile_async(app: App, context: Context) -> None:
    pods = context.async_client.resource(Pod)
    assert_type(await pods.replace(await pods.get(app.key)), Pod)
    assert_type(await context.async_client.resource("v1", "Pod").get(app.key), Object)
    print(pods.get(app.key).spec)  # mistake: not awaited
    await pods.create(core.Secret())  # mistake: another kind
    await pods.list(selector="app=web")  # mistake: it is label_selector


def use_client(client: Client, informers: SharedInformerFactory) -> None:
    pods = client.resource(Pod)
    assert_type(pods.create({"metadata": {"name": "web"}}), Pod)
    assert_type(next(iter(pods.list())), Pod)
    assert_type(next(pods.iterate()), Pod)
    assert_type(informers.lister(Pod).list(), list[Pod])
    client.resource("Pod")  # mistake: no API version
    pods.replace(core.Secret())  # mistake: another kind
    pods.apply(Pod())  # mistake: no field manager
    pods.delete(pods.get("default/web"))
    pods.delete(Pod().spec)  # mistake: it takes a key, or the object that has the key
    pods.delete("default/web", propagation="foreground")  # mistake: the API spells it "Foreground"
    client.resource("v1", "Pod").get("default/web")["spec"] = {}  # mistake: an Object is immutable


def by_key(key: ObjectKey, context: Context) -> None: ...
def for_pod(pod: Pod, context: Context) -> None: ...
def without_context(app: App) -> None: ...
def returning_status(app: App, context: Context) -> AppStatus:
    return app.status


def setup(manager: Manager) -> None:
    owns = [apps.Deployment, core.Service]
    manager.reconciler(App, reconcile, owns=[*owns, Owns(core.Secret), ("v1", "ConfigMap")], finalize=reconcile)
    manager.reconciler(App, reconcile_async, owns=owns, watches=[Watch(Pod, lambda pod: [pod.key])])
    manager.controller("apps", App, by_key, owns=[Pod])
    manager.reconciler(App, for_pod)  # mistake: a function for another kind
    manager.reconciler(App, by_key)  # mistake: a function for `controller`
    manager.controller("apps", App, reconcile)  # mistake: a function for `reconciler`
    manager.reconciler(App, without_context)  # mistake: a parameter is missing
    manager.reconciler(App, returning_status)  # mistake: a status is set, not returned
    manager.reconciler(App, reconcile, finalize=for_pod)  # mistake: a function for another kind
    manager.reconciler(App, reconcile, owns=core.Service)  # mistake: not a list
    manager.reconciler(App, reconcile, owns=["Service"])  # mistake: a name is no kind
    Watch(Pod, lambda pod: pod.name)  # mistake: it must return keys
