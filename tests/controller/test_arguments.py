"""A wrong argument is refused by the call that it is passed to, with its name, what is allowed and what was given."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Callable, Iterator
from datetime import timedelta
from typing import Any

import msgspec
import pytest
from lightkube.models.core_v1 import Pod

from informers import Object
from pysedna.controller import (
    Children,
    CustomResource,
    LeaderElection,
    Manager,
    Result,
    Watch,
    add_finalizer,
    all_of,
    create_or_update,
    generation_changed,
    label_selector,
    named_by,
    owner_reference,
    owners,
    remove_finalizer,
    set_condition,
)
from pysedna.testing import FakeClient

POD = ("v1", "Pod")
PAIR = 'the model class of a kind, or a pair (api_version, kind) such as ("apps/v1", "Deployment")'
BODY = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "one", "namespace": "ns", "uid": "u"}}
OBJ: Any = Object.from_dict(BODY)


def nothing(*arguments: object) -> None: ...


class Reconciler:
    def reconcile(self, key: object, context: object) -> None: ...


def generator(key: object, context: object) -> Iterator[None]:
    yield


async def async_generator(key: object, context: object) -> AsyncIterator[None]:
    yield


def manager(**options: Any) -> Manager:
    return Manager(FakeClient(), name="m", http=None, **options)


def controller(kind: Any = POD, reconcile: Any = nothing, **options: Any) -> Any:
    return manager().controller("c", kind, reconcile, **options)


def pods() -> Any:
    return FakeClient().resource(POD)


WRONG: dict[str, tuple[Callable[[], object], str]] = {
    "kind without version": (lambda: controller("Pod"), f"kind: expected {PAIR}, got 'Pod'"),
    "kind before version": (lambda: controller(("Pod", "v1")), f"kind: expected {PAIR}, got ('Pod', 'v1')"),
    "one owned kind": (
        lambda: controller(owns=("v1", "ConfigMap")),
        "owns: expected a list of model classes, pairs (api_version, kind) or Owns, got ('v1', 'ConfigMap')",
    ),
    "one watch": (lambda: controller(watches=Watch(POD, nothing)), "watches: expected a list of Watch, got Watch("),
    "a kind as a watch": (lambda: controller(watches=[POD]), "watches: expected a list of Watch, got [('v1', 'Pod')]"),
    "one predicate": (lambda: controller(predicates=generation_changed), "predicates: expected a list of functions"),
    "workers as text": (lambda: controller(workers="2"), "workers: expected a whole number, got '2'"),
    "timeout as text": (lambda: controller(timeout="2"), "timeout: expected a number of seconds or None, got '2'"),
    "no reconcile": (lambda: controller(reconcile=None), "reconcile: expected a function"),
    "class of a reconciler": (lambda: controller(reconcile=Reconciler), "reconcile: expected an instance, got <class"),
    "reconcile with yield": (lambda: controller(reconcile=generator), "reconcile: expected a function without yield"),
    "async reconcile with yield": (
        lambda: controller(reconcile=async_generator),
        "reconcile: expected a function without yield",
    ),
    "reconcile of a key only": (
        lambda: controller(reconcile=lambda key: None),
        "reconcile: expected a function of (key, context)",
    ),
    "key as text": (lambda: controller().enqueue("ns/one"), "key: expected an ObjectKey, got 'ns/one'"),
    "child by position": (lambda: Children([])[0], "index: expected a kind, as in children[Deployment], got 0"),
    "kind of a watch": (lambda: Watch("Pod", nothing), f"kind: expected {PAIR}"),
    "map of a watch": (lambda: Watch(POD, "ns/one"), "map: expected a function, got 'ns/one'"),
    "kind of owners": (lambda: owners("Pod"), f"kind: expected {PAIR}"),
    "predicates in a list": (
        lambda: all_of([generation_changed]),
        "predicates: expected one function per argument, got ([<function",
    ),
    "selector": (lambda: label_selector(5), "selector: expected"),
    "client": (lambda: Manager("~/.kube/config", name="m"), "client: expected an informers.Client"),
    "election": (lambda: manager(leader_election="ns/lease"), "leader_election: expected a LeaderElection or None"),
    "graceful time": (lambda: manager(graceful_timeout=None), "graceful_timeout: expected a number of seconds"),
    "port without host": (lambda: Manager(FakeClient(), name="m", http=8080), "http: expected 'host:port' or None"),
    "function as a runnable": (lambda: manager().add(nothing), "runnable: expected an object with a method run(stop)"),
    "check": (lambda: manager().add_ready_check("c", True), "check: expected a function, got True"),
    "lock": (
        lambda: LeaderElection(("ns", "lease")),
        "lock: expected an ObjectKey or 'namespace/name', got ('ns', 'lease')",
    ),
    "lock without namespace": (lambda: LeaderElection("lease"), "lock: expected an ObjectKey or 'namespace/name'"),
    "config": (lambda: LeaderElection("ns/lease", 15), "config: expected a leaderelection.Config, got 15"),
    "requeue_after": (lambda: Result(timedelta(1)), "requeue_after: expected a number of seconds"),
    "desired as a key": (lambda: create_or_update(pods(), "ns/one", nothing), "desired: expected"),
    "desired without name": (lambda: create_or_update(pods(), {}, nothing), "desired: expected"),
    "mutate": (lambda: create_or_update(pods(), BODY, {"spec": {}}), "mutate: expected a function"),
    "kind as a resource": (
        lambda: create_or_update(POD, BODY, nothing),
        "resource: expected an informers.Resource, got ('v1', 'Pod')",
    ),
    "owner as a dict": (lambda: owner_reference(BODY), "owner: expected an informers.Object"),
    "finalizer on a key": (lambda: add_finalizer(pods(), OBJ.key, "x/y"), "obj: expected an informers.Object"),
    "no finalizer": (lambda: add_finalizer(pods(), OBJ, ""), "finalizer: expected"),
    "finalizer off a dict": (lambda: remove_finalizer(pods(), BODY, "x/y"), "obj: expected an informers.Object"),
    "no conditions": (
        lambda: set_condition(None, "Ready", True, reason="Up", now=""),
        "conditions: expected a list, got None",
    ),
    "status of a condition": (
        lambda: set_condition([], "Ready", "true", reason="Up", now=""),
        """status: expected True, False, "True", "False" or "Unknown", got 'true'""",
    ),
    "event about a key": (
        lambda: manager().recorder("c").event(OBJ.key, "Normal", "Up", "It is up."),
        "obj: expected an informers.Object, a model or a dict",
    ),
    "kind of an informer": (
        lambda: manager().informers.informer(POD, "Pod"),
        "expected an API version and a kind",
    ),
}


@pytest.mark.parametrize(("call", "message"), WRONG.values(), ids=WRONG)
def test_a_wrong_argument_is_refused_by_name(call: Callable[[], object], message: str) -> None:
    with pytest.raises(TypeError, match=f"^{re.escape(message)}"):
        call()


def test_a_long_value_is_cut() -> None:
    with pytest.raises(TypeError) as caught:
        owner_reference({"data": "x" * 100_000})
    assert len(str(caught.value)) < 200


def test_an_api_version_that_would_be_a_field_is_refused() -> None:
    with pytest.raises(TypeError, match="without an annotation"):

        class Page(CustomResource):
            api_version: str = "example.com/v1"


class ReportSpec(msgspec.Struct, rename="camel"):
    secret_name: str


class Report(CustomResource):
    api_version = "example.com/v1"
    spec: ReportSpec


@pytest.mark.parametrize(
    ("kind", "right", "wrong", "message"),
    [
        (Report, "spec.secretName", "spec.secret_name", "ReportSpec has no field 'secret_name' .* has secretName"),
        (Report, ".metadata.labels.secret", ".labels.secret", "Report has no field 'labels'"),
        (Pod, "spec.imagePullSecrets", "spec.volumes.secret.name", "SecretVolumeSource has no field 'name'"),
    ],
)
def test_the_path_of_named_by_must_exist_in_the_model(kind: type, right: str, wrong: str, message: str) -> None:
    manager().reconciler(kind, nothing, watches=[Watch(("v1", "Secret"), named_by(right))])
    with pytest.raises(ValueError, match=message):
        manager().reconciler(kind, nothing, watches=[Watch(("v1", "Secret"), named_by(wrong))])
