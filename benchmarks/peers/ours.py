"""The operator in pysedna: that of examples/pages.py, with a Secret as its second child."""

import base64
import os

import msgspec
from lightkube.models.core_v1 import ConfigMap, Secret

from pysedna.controller import Context, CustomResource, Manager, Status, crd


class PageSpec(msgspec.Struct):
    title: str
    text: str


class Page(CustomResource):
    api_version = "example.com/v1"
    spec: PageSpec
    status: Status


CRD = crd(Page)


def children(page: Page) -> list[ConfigMap | Secret]:
    return [
        ConfigMap(data={"index.md": f"# {page.spec.title}\n{page.spec.text}"}),
        Secret(data={"id": base64.b64encode(page.metadata.uid.encode()).decode()}),
    ]


def reconcile(page: Page, context: Context) -> None:
    context.apply_children(children(page))
    page.status.set("Ready", True, reason="Published")
    os.write(1, f"{page.metadata.name}\n".encode())


def setup(manager: Manager) -> None:
    manager.reconciler(Page, reconcile, owns=[ConfigMap, Secret], workers=4)
