"""Writes of several terms to one object: a late write of an old leader never undoes what a later one wrote."""

from collections.abc import Callable
from typing import Any

import pytest

from informers import ObjectKey
from informers.errors import ForbiddenError, KindNotFoundError
from leaderelection import Config, Leadership, NotLeading, Superseded, fenced_update
from leaderelection.core import ElectorCore, Record, Version
from leaderelection.fencing import FENCING_ANNOTATION
from pysedna.testing import FakeClient
from tests.support.cluster import Cluster
from workqueue.testing import FakeClock

MAP = ("v1", "ConfigMap")
KEY = ObjectKey("default", "plan")
LEASE = ("coordination.k8s.io/v1", "Lease")


def term(resource_version: int, *, number: int = 1, uid: str = "u") -> Leadership:
    """The leadership that began with this version of the Lease. Its guard never raises."""
    core = ElectorCore("me", Config())
    core.campaign()
    write = core.on_read(Record(transitions=number - 1, version=Version(uid, "1")), 0, 1)
    assert write is not None
    core.on_write(write, 0)
    stored = Record(
        "me", 15, write.record.acquire_time, write.record.renew_time, number, Version(uid, str(resource_version))
    )
    core.on_write_response(stored, 0)
    assert core.term is not None
    return Leadership(core.term, FakeClock())


def step(text: str) -> Callable[[dict[str, Any]], None]:
    def change(draft: dict[str, Any]) -> None:
        draft.setdefault("data", {})["step"] = text

    return change


def test_the_first_write_creates_the_object_and_marks_it_with_the_term() -> None:
    maps = FakeClient().resource(MAP)
    made = fenced_update(term(7), maps, KEY, step("1"))
    assert (made["data"]["step"], made.annotations[FENCING_ANNOTATION]) == ("1", "7")


@pytest.mark.parametrize("annotations", [None, {"a": "b"}, {FENCING_ANNOTATION: "garbage"}, {FENCING_ANNOTATION: "5"}])
def test_an_object_without_the_mark_of_a_later_term_is_changed(annotations: dict[str, str] | None) -> None:
    metadata = {"namespace": "default", "name": "plan", "annotations": annotations}
    client = FakeClient({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"kept": "yes"}})
    stored = fenced_update(term(7), client.resource(MAP), "default/plan", step("1"))
    assert dict(stored["data"]) == {"kept": "yes", "step": "1"}
    assert dict(stored.annotations) == {**(annotations or {}), FENCING_ANNOTATION: "7"}


@pytest.mark.parametrize("exists", [True, False], ids=["replaced", "created"])
def test_a_late_write_of_an_old_leader_is_rejected(cluster: Cluster, namespace: str, exists: bool) -> None:
    maps, key = cluster.client.resource(MAP), ObjectKey(namespace, "plan")
    old, new = term(7), term(8, number=2)
    if exists:
        fenced_update(old, maps, key, step("1"))

    def paused(draft: dict[str, Any]) -> None:
        """While the old leader is here, another one takes over and writes first."""
        fenced_update(new, maps, key, step("of the new leader"))
        step("of the old leader")(draft)

    with pytest.raises(Superseded, match=f"a later leader has written ConfigMap {namespace}/plan"):
        fenced_update(old, maps, key, paused)
    assert maps.get(key)["data"]["step"] == "of the new leader"


def test_the_first_write_of_a_new_leader_follows_a_late_write_of_the_old_one(cluster: Cluster, namespace: str) -> None:
    maps, key = cluster.client.resource(MAP), ObjectKey(namespace, "plan")
    old, new = term(7), term(8, number=2)
    late = [step("late write of the old leader")]

    def change(draft: dict[str, Any]) -> None:
        if late:
            fenced_update(old, maps, key, late.pop())
        step(draft.get("data", {}).get("step", "nothing") + ", seen by the new leader")(draft)

    fenced_update(new, maps, key, change)
    assert maps.get(key)["data"]["step"] == "late write of the old leader, seen by the new leader"


def test_a_term_counts_as_later_even_if_the_lease_was_deleted_and_its_number_starts_again() -> None:
    maps = FakeClient().resource(MAP)
    before, after = term(70, number=9), term(80, number=1, uid="v")
    assert after.token > before.token
    fenced_update(before, maps, KEY, step("1"))
    fenced_update(after, maps, KEY, step("2"))
    with pytest.raises(Superseded):
        fenced_update(before, maps, KEY, step("3"))


def test_a_term_that_ends_while_the_change_is_computed_writes_nothing() -> None:
    client, old = FakeClient(), term(7)
    with pytest.raises(NotLeading):
        fenced_update(old, client.resource(MAP), KEY, lambda draft: old.end("another process leads", lost=True))
    assert client.writes == ()


def test_an_object_that_is_deleted_while_the_change_is_computed_is_created_again() -> None:
    client = FakeClient({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "default", "name": "plan"}})
    maps = client.resource(MAP)

    def change(draft: dict[str, Any]) -> None:
        if "uid" in draft["metadata"]:
            maps.delete(KEY)
        step("1")(draft)

    assert fenced_update(term(7), maps, KEY, change)["data"]["step"] == "1"


@pytest.mark.parametrize("metadata", [None, {}, {"annotations": None}, {"name": "other", "resourceVersion": "1"}])
def test_a_change_cannot_remove_the_version_and_the_mark(metadata: dict[str, Any] | None) -> None:
    maps = FakeClient().resource(MAP)
    for text in ("1", "2"):  # created, then replaced
        stored = fenced_update(term(7), maps, KEY, lambda draft: (draft.update(metadata=metadata), step(text)(draft)))  # noqa: B023
        assert (stored.key, stored["data"]["step"], stored.annotations[FENCING_ANNOTATION]) == (KEY, text, "7")


@pytest.mark.parametrize("error", [ForbiddenError("no"), KindNotFoundError("no such kind")])
def test_other_errors_are_raised_and_nothing_is_created(error: Exception) -> None:
    client = FakeClient()
    client.fail_next("get", "ConfigMap", error)
    with pytest.raises(type(error)):
        fenced_update(term(7), client.resource(MAP), KEY, step("1"))
    assert client.writes == ()
