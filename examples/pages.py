"""Define a custom resource and its controller: each Page gets a ConfigMap with its HTML.

`python examples/pages.py` needs no Kubernetes cluster: it starts an embedded one, and prints a command to try in
another terminal.
"""

from typing import Any

import msgspec

from informers import ObjectKey
from pysedna.controller import Context, Manager, crd, create_or_update
from pysedna.localcluster import LocalCluster

PAGE, CONFIG_MAP = ("example.com/v1", "Page"), ("v1", "ConfigMap")


class PageSpec(msgspec.Struct):
    title: str
    text: str = "Coming soon."


class Page(msgspec.Struct):
    spec: PageSpec


def reconcile(key: ObjectKey, context: Context) -> None:
    page = pages.get(key)
    if page is None or page.deletion_timestamp:
        return  # its ConfigMap is deleted with it
    spec = page.decode(Page).spec

    def render(config_map: dict[str, Any]) -> None:
        config_map["data"] = {"index.html": f"<h1>{spec.title}</h1><p>{spec.text}</p>"}

    config_map = {"metadata": {"name": key.name, "namespace": key.namespace}}
    _, outcome = create_or_update(context.client.resource(CONFIG_MAP), config_map, render, owner=page)
    print(f"{key}: {outcome}", flush=True)


with LocalCluster() as cluster:
    cluster.install_crds([crd(Page, "example.com/v1")])
    welcome = {"metadata": {"name": "welcome", "namespace": "default"}, "spec": {"title": "Hello"}}
    cluster.client.resource(PAGE).create(welcome)
    print(f"try: kubectl --kubeconfig {cluster.kubeconfig} delete configmap welcome", flush=True)

    manager = Manager(cluster.client, name="pages")
    pages = manager.informers.informer(PAGE).lister
    manager.controller("pages", PAGE, reconcile, owns=[CONFIG_MAP])
    manager.run()  # until Ctrl-C
