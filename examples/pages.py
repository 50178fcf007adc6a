"""The smallest operator: each Page gets a ConfigMap. Run it with `pysedna run --local examples/pages.py`."""
# isort: skip_file

import msgspec
from lightkube.models.core_v1 import ConfigMap
from pysedna import Context, CustomResource, Manager, Status, crd


class PageSpec(msgspec.Struct):
    title: str


class Page(CustomResource):
    api_version = "example.com/v1"
    spec: PageSpec
    status: Status


CRD = crd(Page)


def reconcile(page: Page, context: Context) -> None:
    context.apply_children([ConfigMap(data={"index.md": f"# {page.spec.title}"})])


def setup(manager: Manager) -> None:
    manager.reconciler(Page, reconcile, owns=[ConfigMap])
