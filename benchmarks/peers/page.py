"""The kind that the operators reconcile, as pysedna declares it."""

import msgspec

from pysedna.controller import CustomResource, Status, crd


class PageSpec(msgspec.Struct):
    title: str
    text: str


class Page(CustomResource):
    api_version = "example.com/v1"
    spec: PageSpec
    status: Status


CRD = crd(Page)
