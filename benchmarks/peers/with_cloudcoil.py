"""The operator in cloudcoil, which sets Ready and observedGeneration itself if the status is a ReconcileStatus."""

import base64
import os
from importlib import import_module

from application import IS_APPLICATION, KINDS, manifests
from cloudcoil.application import Application
from cloudcoil.controller import Context, ReconcileStatus
from cloudcoil.crd import custom_resource
from cloudcoil.models.kubernetes.core.v1 import ConfigMap, Secret
from cloudcoil.pydantic import BaseModel
from cloudcoil.resources import Resource


class PageSpec(BaseModel):
    title: str
    text: str


@custom_resource(api_version="example.com/v1", plural="pages")
class Page(Resource):
    spec: PageSpec
    status: ReconcileStatus | None = None


def model(api_version: str, kind: str) -> type[Resource]:
    group, _, version = api_version.rpartition("/")
    return getattr(import_module(f"cloudcoil.models.kubernetes.{group.partition('.')[0] or 'core'}.{version}"), kind)


MODELS = {kind: model(api_version, kind) for api_version, kind in KINDS if IS_APPLICATION}
app = Application("pages", namespace=os.environ["NAMESPACE"])
pages = app.controller(Page, owns=(ConfigMap, Secret, *MODELS.values()), workers=4, events=False)


@pages.reconcile()
async def reconcile(page: Page, ctx: Context[Page]) -> None:
    await ctx.ensure(ConfigMap(data={"index.md": f"# {page.spec.title}\n{page.spec.text}"}))
    await ctx.ensure(Secret(data={"id": base64.b64encode(page.metadata.uid.encode()).decode()}))
    for child in manifests(page.name, page.namespace) if IS_APPLICATION else ():
        await ctx.ensure(MODELS[child["kind"]].model_validate(child))
    os.write(1, f"{page.name}\n".encode())


if __name__ == "__main__":
    app.main()
