"""What replacing a child does. tests/kube/test_replaced_stateful_sets.py has the real controllers."""

from typing import Any

import pytest

from informers import Object
from pysedna.controller import Owns, TemporaryError
from pysedna.controller.children.kinds import rules_for
from pysedna.controller.children.kinds.stateful_set.claims import CLAIM
from pysedna.controller.children.kinds.stateful_set.pods import misfit
from pysedna.controller.children.model.tracking import REPLACING, ChildId
from pysedna.testing import FakeClient
from tests.controller.children.apps import MAP, STATEFUL_SET, App, Json, child, definition, job, naming, workload


def claim(name: str = "data", size: str = "1Gi") -> Json:
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
    return {"metadata": {"name": name}, "spec": spec}


def database(*claims: Json, labels: Json | None = None, **spec: Any) -> Json:
    manifest = workload(STATEFUL_SET, volumeClaimTemplates=[*claims] or [claim()], **spec)
    manifest["spec"]["template"]["metadata"]["labels"] = labels or {"app": "a", "tier": "db"}
    return manifest


@pytest.mark.parametrize(
    ("old", "new", "outcome", "reason"),
    [
        (database(), database(claim(size="2Gi")), "pods adopted", "claims are kept"),
        (database(), database(claim(size="1024Mi"), podManagementPolicy="Parallel"), "pods adopted", ""),
        (database(), database(selector={"matchLabels": {"tier": "db"}}), "pods adopted", ""),
        (database(claim(), claim("logs")), database(), "pods adopted", ""),
        (database(), database(selector={"matchLabels": {"app": "b"}}), "pods replaced", "selector"),
        (database(), database(serviceName="db"), "pods replaced", "serviceName"),
        (database(), database(claim(), claim("logs")), "pods replaced", "the volume logs is new"),
        (database(), database(claim("new")), "pods replaced", "no longer mount those of the volume data"),
        (job(), job("migrate:2"), "pods replaced", ""),
        (child(MAP), child(MAP), "recreated", ""),
        *[(each, each, "blocked", "data") for each in (child(CLAIM), child(("v1", "Namespace")), definition())],
    ],
)
def test_the_effect_of_a_replacement(old: Json, new: Json, outcome: str, reason: str) -> None:
    stored = Object.from_dict(old)
    effect = rules_for(*ChildId.of(stored)[:2]).replacement(stored, new)
    assert effect.outcome == outcome
    assert reason in effect.message


def test_a_child_that_is_marked_to_be_kept_is_not_replaced() -> None:
    app, metadata = App(FakeClient(definition())), {"name": "a", "annotations": {"pysedna.io/keep": "true"}}
    app.apply([child(MAP, metadata=metadata, immutable=True, data={"a": "1"})], replace=True)
    with pytest.raises(TemporaryError, match="because keep=True or an annotation says to keep it"):
        app.apply([child(MAP, metadata=metadata, immutable=True, data={"a": "2"})], replace=True)


def test_the_error_about_a_stateful_set_says_what_a_replacement_keeps() -> None:
    app = App(FakeClient(definition()))
    app.apply([database()])
    with pytest.raises(TemporaryError, match=r"replace=True.*keeps its claims"):
        app.apply([database(serviceName="db")])


@pytest.mark.parametrize("is_desired", [True, False], ids=["completed", "no longer desired"])
def test_the_owner_records_a_replacement_until_its_leftovers_are_gone(is_desired: bool) -> None:
    def records() -> list[str]:
        return [value for name, value in app.get().annotations.items() if name.startswith(REPLACING)]

    app, owns = App(FakeClient(definition())), Owns(STATEFUL_SET, replace=True)
    app.reconcile(naming([database()]), owns)
    app.edit(STATEFUL_SET, {"status": {"observedGeneration": 1}}, subresource="status")
    app.reconcile(naming([new := database(podManagementPolicy="Parallel")]), owns)
    assert records() == ["default/a"]
    app.edit(STATEFUL_SET, {"metadata": {"finalizers": None}})  # as the garbage collector does
    for _ in range(2):
        app.reconcile(naming([new] * is_desired), owns)
    assert (records(), app.client.stored("apps/v1", "ControllerRevision")) == ([], ())


def test_a_pod_does_not_fit_if_its_volume_of_the_same_name_is_no_claim() -> None:
    metadata = {"name": "a-0", "labels": {"app": "a"}}
    pod = {"metadata": metadata, "spec": {"volumes": [{"name": "data", "emptyDir": {}}]}}
    assert misfit(pod, database()["spec"]) == "the volume data is new"


@pytest.mark.parametrize(
    ("when_deleted", "observed", "waits"),
    [
        pytest.param("Retain", 1, True, id="the controller may still act on Delete"),
        pytest.param("Retain", 2, False, id="the controller has seen Retain"),
        pytest.param("Retain", None, False, id="there is no controller"),
        pytest.param("Delete", 1, False, id="the claims are meant to be deleted"),
    ],
)
def test_a_stateful_set_is_pruned_only_after_its_controller_has_seen_retain(
    when_deleted: str, observed: int | None, waits: bool
) -> None:
    def prune() -> None:
        app.reconcile(naming([]), Owns(STATEFUL_SET, prune=True))

    app = App(FakeClient(definition()))
    for replicas, policy in enumerate(["Delete", when_deleted], start=1):
        app.apply([database(replicas=replicas, persistentVolumeClaimRetentionPolicy={"whenDeleted": policy})])
    app.edit(STATEFUL_SET, {"status": {"observedGeneration": observed}}, subresource="status")
    if waits:
        with pytest.raises(TemporaryError, match="has not seen its latest spec"):
            prune()
        assert app.get(STATEFUL_SET) is not None
        app.edit(STATEFUL_SET, {"status": {"observedGeneration": 2}}, subresource="status")
    prune()
    assert app.get(STATEFUL_SET) is None
