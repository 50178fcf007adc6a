"""The operator in pysedna: that of examples/pages.py, with a Secret as its second child."""

import base64
import os

from application import IS_APPLICATION, KINDS, manifests
from lightkube.models.core_v1 import ConfigMap, Secret
from page import Page

from pysedna.controller import Child, Context, Manager


def children(page: Page) -> list[Child]:
    return [
        ConfigMap(data={"index.md": f"# {page.spec.title}\n{page.spec.text}"}),
        Secret(data={"id": base64.b64encode(page.metadata.uid.encode()).decode()}),
        *(manifests(page.metadata.name, page.metadata.namespace) if IS_APPLICATION else ()),
    ]


def reconcile(page: Page, context: Context) -> None:
    context.apply_children(children(page))
    page.status.set("Ready", True, reason="Published")
    os.write(1, f"{page.metadata.name}\n".encode())


def setup(manager: Manager) -> None:
    manager.reconciler(
        Page, reconcile, owns=[ConfigMap, Secret, *(KINDS if IS_APPLICATION else ())], workers=4, add_on=False
    )
