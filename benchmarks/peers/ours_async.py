"""The operator of ours.py with an `async` reconcile."""

import os

from lightkube.models.core_v1 import ConfigMap, Secret
from ours import children
from page import Page

from pysedna.controller import Context, Manager


async def reconcile(page: Page, context: Context) -> None:
    await context.apply_children_async(children(page))
    page.status.set("Ready", True, reason="Published")
    os.write(1, f"{page.metadata.name}\n".encode())


def setup(manager: Manager) -> None:
    manager.reconciler(Page, reconcile, owns=[ConfigMap, Secret], workers=4, add_on=False)
