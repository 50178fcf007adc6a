"""The work for an owner grows no faster than the number of its children, and unchanged children are not decoded."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import product
from typing import Any
from unittest.mock import Mock

import pytest

from informers import ForbiddenError, Json, Object, ObjectKey
from pysedna.controller import Context, Manager, Owns
from pysedna.controller.loop import seen_secrets
from pysedna.testing import FakeClient
from tests.controller.children.apps import APP, MAP, POD, child, pod_spec
from tests.support.calls import count_calls
from tests.support.managers import deliver_events, stepping

KEY, JOB, SECRET = ObjectKey("default", "a"), ("batch/v1", "Job"), ("v1", "Secret")
QUOTA = "exceeded quota: all, requested: configmaps=1, used: configmaps=9, limited: configmaps=9"
CONTENT: dict[tuple[str, str], Json] = {
    MAP: {"data": {"a": "1"}},
    SECRET: {"stringData": {"a": "1"}},
    POD: {"spec": pod_spec()},
    JOB: {"spec": {"template": {"spec": pod_spec() | {"restartPolicy": "Never"}}}},
}


class Operator:
    """A reconciler that keeps its memory between reconciles, each of which runs `function`."""

    def __init__(self, **options: Any) -> None:
        self.client = FakeClient({"apiVersion": APP[0], "kind": APP[1], "metadata": KEY._asdict(), "spec": {}})
        self.function: Callable[[Context], object] = lambda context: None
        self.manager = Manager(self.client, name="test", http=None)
        self.controller = self.manager.reconciler(
            APP, self._reconcile, owns=[Owns(kind, **options) for kind in CONTENT], add_on=False
        )
        self.reconcile: Callable[[], object] = lambda: None

    def _reconcile(self, app: Json, context: Context) -> None:
        self.function(context)

    def desire(self, kind: tuple[str, str], count: int, prefix: str = "") -> None:
        self.function = lambda context: context.apply_children(manifests(kind, count, prefix))

    def deliver(self) -> None:
        deliver_events(self.controller)

    def settle(self) -> None:
        for _ in range(3):
            self.deliver()
            assert self.reconcile() is None
        self.deliver()


@contextmanager
def running(**options: Any) -> Iterator[Operator]:
    operator = Operator(**options)
    with operator.manager.informers, stepping(operator.manager, operator.controller) as operator.reconcile:
        yield operator


@pytest.fixture
def operator() -> Iterator[Operator]:
    with running() as operator:
        yield operator


def manifests(kind: tuple[str, str], count: int, prefix: str = "") -> list[Json]:
    return [child(kind, f"{prefix}c{number}", **CONTENT[kind]) for number in range(count)]


LATER_FUNCTIONS: dict[str, Callable[[tuple[str, str], Context], object]] = {
    "manifests": lambda kind, context: context.apply_children(manifests(kind, 3)),
    "passed back": lambda kind, context: context.apply_children(context.children(kind)),
    "no pruning": lambda kind, context: context.apply_children(manifests(kind, 3), prune=False),
    "early return": lambda kind, context: None,
    "edits that wait for a stage": lambda kind, context: context.apply_children(
        manifests(POD, 1, "unready-"),
        [each | {"metadata": each["metadata"] | {"labels": {"new": "true"}}} for each in manifests(kind, 3)],
    ),
}
# The message of an owner that is not ready is searched for the values of Secrets, so these values have to be decoded.
SCENES = [each for each in product(CONTENT, LATER_FUNCTIONS) if each != (SECRET, "edits that wait for a stage")]


@pytest.mark.parametrize(("kind", "later"), SCENES, ids=str)
def test_only_the_changed_child_is_decoded(
    operator: Operator, kind: tuple[str, str], later: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    operator.desire(kind, 3)
    operator.settle()
    operator.function = partial(LATER_FUNCTIONS[later], kind)
    operator.settle()
    operator.client.resource(kind).patch("default/c0", {"metadata": {"labels": {"seen": "true"}}})
    operator.deliver()
    decoded, reconciling = set(), threading.current_thread()

    def noting(method: Callable[..., Any]) -> Callable[..., Any]:
        def noted(obj: Object, *arguments: Any) -> Any:
            if threading.current_thread() is reconciling:  # informers and shared clusters decode at any time
                decoded.add(obj.name)
            return method(obj, *arguments)

        return noted

    for name in ("__getitem__", "to_dict"):
        monkeypatch.setattr(Object, name, noting(getattr(Object, name)))
    assert operator.reconcile() is None
    assert decoded == {KEY.name, "c0"}


def edit(client: FakeClient, patch: Json) -> None:
    client.resource(MAP).patch("default/c0", patch)


CHANGES: dict[str, Callable[[FakeClient], object]] = {
    "an edit": lambda client: edit(client, {"data": {"a": "2"}}),
    "a deletion": lambda client: client.resource(MAP).delete("default/c0"),
    "a lost label": lambda client: edit(client, {"metadata": {"labels": None}}),
    "a lost owner": lambda client: edit(client, {"metadata": {"ownerReferences": None}}),
}


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_what_is_remembered_hides_no_change_of_a_child(operator: Operator, change: Callable[..., object]) -> None:
    operator.desire(MAP, 2)
    operator.settle()
    change(operator.client)
    operator.settle()
    stored = operator.client.resource(MAP).get("default/c0")
    assert (stored["data"], bool(stored.labels), bool(stored.controller)) == ({"a": "1"}, True, True)


def test_what_is_remembered_hides_no_change_of_a_manifest_that_is_edited_in_place(operator: Operator) -> None:
    desired = [child(MAP, data={"a": "1"})]
    operator.function = lambda context: context.apply_children(desired)
    operator.settle()
    desired[0]["data"]["a"] = "2"
    operator.settle()
    assert operator.client.resource(MAP).get(KEY)["data"] == {"a": "2"}


def test_what_is_remembered_hides_no_loss_of_the_record_of_completed_jobs(operator: Operator) -> None:
    operator.desire(JOB, 1)
    operator.settle()
    done = {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}
    operator.client.resource(JOB).patch("default/c0", done, subresource="status")
    operator.settle()
    recorded = operator.client.resource(APP).get(KEY).annotations
    operator.client.resource(APP).patch(KEY, {"metadata": {"annotations": None}})
    operator.settle()
    assert operator.client.resource(APP).get(KEY).annotations == recorded != {}


def test_nothing_is_remembered_of_children_that_are_gone(operator: Operator) -> None:
    for prefix in "abc":
        operator.desire(MAP, 2, prefix)
        operator.settle()
    findings = operator.controller.reconciler._records[KEY].findings  # type: ignore[attr-defined]
    assert (len(findings.by_uid), len(findings.by_manifest)) == (2, 2)


def test_nothing_is_remembered_that_a_partial_cache_leaves_out() -> None:
    with running(metadata_only=True) as operator:
        operator.desire(SECRET, 2)
        operator.settle()
        findings = operator.controller.reconciler._records[KEY].findings  # type: ignore[attr-defined]
        assert not any("data" in found.obj for found in (*findings.by_uid.values(), *findings.by_manifest.values()))


def test_the_values_of_unchanged_secrets_are_not_decoded(operator: Operator, monkeypatch: pytest.MonkeyPatch) -> None:
    operator.desire(SECRET, 20)
    operator.settle()
    monkeypatch.setattr(seen_secrets, "_spellings", spellings := Mock(return_value=()))
    assert operator.reconcile() is None
    spellings.assert_not_called()


def unchanged(operator: Operator, count: int) -> None:
    operator.desire(POD, count)
    operator.settle()


def used_up_quota(operator: Operator, count: int) -> None:
    operator.desire(MAP, count)
    operator.client.fail_next("patch", "ConfigMap", ForbiddenError(QUOTA), times=count)


def rejected_successors(operator: Operator, count: int) -> None:
    operator.desire(MAP, count, "old-")
    operator.settle()
    operator.desire(MAP, count, "new-")
    operator.client.fail_next("patch", "ConfigMap", ForbiddenError("denied"), times=count)


def one_stage_for_each_child(operator: Operator, count: int) -> None:
    operator.function = lambda context: context.apply_children(*([each] for each in manifests(MAP, count)))
    operator.settle()


@pytest.mark.parametrize("prepare", [unchanged, used_up_quota, rejected_successors, one_stage_for_each_child])
def test_the_calls_of_a_reconcile_grow_linearly(prepare: Callable[[Operator, int], None]) -> None:
    calls = []
    for count in (5, 5, 25, 45):  # the first run also fills the caches of the standard library
        with running() as operator:
            operator.settle()
            prepare(operator, count)
            calls.append(count_calls(operator.reconcile))
    assert calls[3] - calls[2] <= 1.03 * (calls[2] - calls[1])
