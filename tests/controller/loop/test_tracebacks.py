"""The log shows the traceback of an error once; the retries that fail in the same way take one line each."""

import logging
from collections.abc import Callable
from functools import partial

import pytest

from informers import ObjectKey
from pysedna.controller import Context, Manager
from pysedna.controller.loop.reporting.failure_log import TracebackLog
from pysedna.testing import FakeClient
from tests.support.managers import RunManager
from tests.support.waiting import eventually


def test_a_failure_is_logged_when_it_changes_and_its_traceback_only_once(
    run: RunManager, caplog: pytest.LogCaptureFixture
) -> None:
    def reconcile(key: ObjectKey, context: Context) -> None:
        raise KeyError(f"{'ab'[controller.status().runs > 2]}{controller.status().runs}")

    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "one", "namespace": "ns"}}
    manager = Manager(FakeClient(config_map), name="m", http=None)
    controller = manager.controller("maps", ("v1", "ConfigMap"), reconcile)
    run(manager)
    eventually(lambda: controller.status().runs >= 7)
    first, later = [record for record in caplog.records if record.levelno == logging.ERROR]
    assert first.exc_info
    assert first.getMessage() == "maps ns/one: reconcile failed and will be retried: KeyError: 'a0'"
    assert not later.exc_info
    assert later.getMessage().startswith("maps ns/one: reconcile failed and will be retried: KeyError: 'b3' (File ")
    assert later.getMessage().endswith("in reconcile; traceback logged before)")


def caught(call: Callable[[], object]) -> Exception:
    try:
        call()
    except Exception as error:  # noqa: BLE001 - any error is a case
        return error
    raise AssertionError("no exception")


def fail(error: Exception, cause: Exception | None = None) -> None:
    raise error from cause


def grouped(call: Callable[[], object]) -> None:
    raise ExceptionGroup("several", [caught(call)])


DIFFERENT: dict[str, Callable[[], object]] = {
    "a missing key": lambda: {}["a"],
    "the same error elsewhere": lambda: {}["a"],
    "another type": lambda: fail(ValueError()),
    "another cause": lambda: fail(OSError(), caught(lambda: 1 / 0)),
    "a group": lambda: grouped(lambda: 1 / 0),
    "a group of another error": lambda: grouped(lambda: {}["a"]),
}


def test_each_different_traceback_is_logged_once() -> None:
    log = TracebackLog()
    assert [name for name, call in DIFFERENT.items() if log.reference(caught(call)) is not None] == []
    assert [name for name, call in DIFFERENT.items() if log.reference(caught(call)) is None] == []


def test_errors_of_different_types_from_the_same_lines_are_both_logged() -> None:
    log = TracebackLog()
    assert [log.reference(caught(partial(fail, error))) for error in (ValueError(), OSError())] == [None, None]


def test_an_error_without_a_traceback_needs_no_reference() -> None:
    assert TracebackLog().reference(TypeError("returned, not raised")) == ""
