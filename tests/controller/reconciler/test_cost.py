"""The work of a reconcile that changes nothing, counted in function calls. That count is the same on any machine.

The operator is that of the benchmarks. If this test fails, `python -m cProfile` shows where the new calls are made.
"""

import base64
import logging
import sys
from types import FrameType
from typing import Any

import msgspec
import pytest
from lightkube.models.core_v1 import ConfigMap, Secret

from pysedna.controller import Context, Controller, CustomResource, Manager, Status, crd
from pysedna.controller.driver import Driver
from pysedna.testing import FakeClient, reconcile_once
from tests.support.waiting import TIMEOUT

MOST_CALLS = 1500
# Before Python 3.12, each of these is a call too.
INLINED = ("<listcomp>", "<dictcomp>", "<setcomp>")
# Only Python 3.14 and newer report a call when a `with` statement acquires a lock.
IMPLICIT = ("__enter__",)


class PageSpec(msgspec.Struct):
    text: str


class Page(CustomResource):
    api_version = "example.com/v1"
    spec: PageSpec
    status: Status


def reconcile(page: Page, context: Context) -> None:
    secret = Secret(data={"id": base64.b64encode(page.metadata.uid.encode()).decode()})
    context.apply_children([ConfigMap(data={"index.md": page.spec.text}), secret])
    page.status.set("Ready", True, reason="Published")


def setup(manager: Manager) -> Controller:
    return manager.reconciler(Page, reconcile, owns=[ConfigMap, Secret], name="pages")


@pytest.mark.own_process  # tracing, once it has been configured, would add calls
def test_an_unchanged_object_with_two_children_needs_few_calls(caplog: pytest.LogCaptureFixture) -> None:
    def count(frame: FrameType, event: str, argument: Any) -> None:
        is_built_in = event == "c_call" and argument.__name__ not in IMPLICIT
        if is_built_in or (event == "call" and frame.f_code.co_name not in INLINED):
            calls.append(frame.f_code.co_name)

    caplog.set_level(logging.INFO)
    client, calls = FakeClient(kinds=[crd(Page)]), list[str]()
    page = {"metadata": {"name": "a", "namespace": "default"}, "spec": {"text": "Coming soon."}}
    key = client.resource("example.com/v1", "Page").create(page).key
    reconcile_once(setup, client, key)
    writes = len(client.writes)
    with (manager := Manager(client, name="pages", http=None)).informers:
        driver = Driver(controller := setup(manager))
        manager.informers.start()
        driver.wait_for_caches(TIMEOUT)
        with driver.stepping() as process:
            for profile in (None, count):  # the first reconcile fills the caches of the process
                controller.enqueue(key)
                controller.queue.get(TIMEOUT)
                sys.setprofile(profile)
                try:
                    outcome = process(key)
                finally:
                    sys.setprofile(None)
                controller.queue.done(key)
    assert (outcome, len(client.writes)) == (None, writes)
    assert len(calls) <= MOST_CALLS
