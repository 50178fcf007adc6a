"""`assert_converges` with one example object: the scenarios that it writes, its checks, and what it says of a pass."""

import itertools
import logging
import re
import secrets
import time
from collections.abc import Callable
from typing import Any, Literal

import msgspec
import pytest

from informers import Client, ObjectKey
from informers.kinds import DEPLOYMENT, SECRET, SERVICE
from informers.objects.views import Json
from pysedna.controller import (
    Context,
    CustomResource,
    Manager,
    Owns,
    Status,
    TemporaryError,
    TerminalError,
    Watch,
    crd,
    every_object,
    named_by,
    readiness,
)
from pysedna.testing import ConvergenceWarning, Coverage, assert_converges
from pysedna.testing.convergence.scenario import FAULTS

pytestmark = pytest.mark.slow

CONFIG_MAP = ("v1", "ConfigMap")
STATEFUL_SET, CERTIFICATE = ("apps/v1", "StatefulSet"), ("cert-manager.io/v1", "Certificate")
type Setup = Callable[[Manager], object]


class Spec(msgspec.Struct):
    image: str
    disk: Literal["ssd", "hdd"] | None = None
    zone: str | None = None


class App(CustomResource):
    api_version = "example.com/v1"
    spec: Spec
    status: Status


EXAMPLE = {"apiVersion": App.api_version, "kind": "App", "metadata": {"name": "a"}, "spec": {"image": "a:1"}}


def operator(function: Callable[[App, Context], Any], *owns: Any, **options: Any) -> Setup:
    return lambda manager: manager.reconciler(App, function, owns=owns, **options)


def child(kind: tuple[str, str], **fields: Any) -> Json:
    return {"apiVersion": kind[0], "kind": kind[1], **fields}


def workload(kind: tuple[str, str], image: str = "a:1", pod: Json | None = None, **spec: Any) -> Json:
    labels, containers = {"app": "a"}, [{"name": "main", "image": image}]
    template = {"metadata": {"labels": labels}, "spec": {"containers": containers, **(pod or {})}}
    return child(kind, spec={"selector": {"matchLabels": labels}, "template": template, **spec})


def check(setup: Setup, *parts: str, skip: tuple[str, ...] = (), **options: Any) -> Coverage:
    """Play only the named faults, and edits if "edit" is among them."""
    return assert_converges(setup, EXAMPLE, skip=[*{*FAULTS, "edit"} - {*parts}, *skip], **options)


def report(setup: Setup, *parts: str, skip: tuple[str, ...] = (), **options: Any) -> str:
    """Return the report, after checking that it can be replayed."""
    with pytest.raises(AssertionError, match=r"^no convergence") as failure:
        check(setup, *parts, skip=skip, **options)
    text = str(failure.value)
    with pytest.raises(AssertionError) as again:
        check(setup, *parts, skip=skip, replay=re.findall('replay="(.*?)"', text)[0], **options)
    assert str(again.value).partition("\n")[0] == text.partition("\n")[0]
    return text


def copies_the_spec(app: App, context: Context) -> None:
    if app.spec.disk == "hdd":
        raise TerminalError("too slow")
    context.apply_children([child(CONFIG_MAP, data={"spec": repr(app.spec)})])


def test_a_pass_prints_its_runs_faults_and_fields(capsys: pytest.CaptureFixture[str]) -> None:
    coverage = check(operator(copies_the_spec, CONFIG_MAP), "edit", "restore")
    assert (coverage.fields, coverage.fields_left_out) == (["spec.image", "spec.disk", "spec.zone"], [])
    assert coverage.rejected == {"spec.disk": "TerminalError: too slow"}
    assert coverage.runs > coverage.faults["restore"] == coverage.faults.total() > 0
    assert capsys.readouterr().out == f"{coverage}\n"


def test_a_small_budget_names_the_skipped_scenarios() -> None:
    coverage = assert_converges(operator(copies_the_spec, CONFIG_MAP), EXAMPLE, budget=1)
    assert coverage.fields_left_out == ["spec.image", "spec.disk", "spec.zone"]
    assert f"not played: {coverage.faults_left_out} runs with faults" in str(coverage)


def test_an_edit_must_lead_to_the_same_state_as_a_creation() -> None:
    def keeps_zone(app: App, context: Context) -> None:
        zone = app.spec.zone or next((old["data"]["zone"] for old in context.children(CONFIG_MAP)), "")
        context.apply_children([child(CONFIG_MAP, data={"zone": zone})])

    text = report(operator(keeps_zone, CONFIG_MAP), "edit")
    assert 'Step 2 (set spec.zone to "alpha")' in text
    assert '-   data.zone: ""\n+   data.zone: "alpha"' in text
    assert 'pass ignore=["ConfigMap.data.zone"], or else skip=["edit:spec.zone"]' in text
    check(operator(keeps_zone, CONFIG_MAP), "edit", skip=("edit:spec.zone",))


def test_options_are_also_set_together() -> None:
    def fails_on_both(app: App, context: Context) -> None:
        if app.spec.disk and app.spec.zone:
            raise RuntimeError("both are set")

    assert "both are set" in report(operator(fails_on_both), "edit")


def test_code_that_needs_a_ready_workload_is_reached() -> None:
    def fails_when_ready(app: App, context: Context) -> None:
        if context.apply_children([workload(DEPLOYMENT)]).ready:
            raise RuntimeError("behind the gate")

    assert "behind the gate" in report(operator(fails_when_ready, DEPLOYMENT))


def waits_for_certificate(app: App, context: Context) -> None:
    if context.apply_children([child(CERTIFICATE)], prune=False)[CERTIFICATE].get("status"):
        context.apply_children([child(SERVICE, spec={"ports": [{"port": 443}]})])


def test_a_child_that_is_never_reached_causes_a_warning_until_the_other_controller_is_played() -> None:
    def cert_manager(client: Client) -> None:
        for certificate in client.resource(CERTIFICATE).list():
            client.resource(CERTIFICATE).patch(certificate.key, {"status": {"revision": 1}}, subresource="status")

    setup = operator(waits_for_certificate, CERTIFICATE, SERVICE)
    with pytest.warns(ConvergenceWarning, match="no Service was ever created; App/default/a never became ready"):
        check(setup)
    check(setup, "delete-child", others=[cert_manager])


def placed(policy: str) -> Setup:
    def reconcile(app: App, context: Context) -> None:
        pod = {"nodeSelector": {"zone": app.spec.zone}} if app.spec.zone else {}
        context.apply_children([workload(STATEFUL_SET, app.spec.image, pod, podManagementPolicy=policy)])

    return operator(reconcile, STATEFUL_SET)


def test_a_stateful_set_that_hangs_after_a_rollback_is_explained() -> None:
    text = report(placed("OrderedReady"), "edit", skip=("edit:spec.image", "edit:spec.disk"))
    assert "Now Pod/default/a-0 blocks its StatefulSet" in text
    assert "kubernetes/issues/67250" in text
    with pytest.warns(ConvergenceWarning, match="67250"):
        check(placed("OrderedReady"), "edit", skip=("edit:spec.zone", "edit:spec.disk", "edit:metadata"))
    check(placed("Parallel"), "edit", skip=("edit:spec.image", "edit:spec.disk", "edit:metadata"))


@pytest.mark.parametrize("restarts", [False, True])
def test_pods_must_restart_when_their_configuration_changes(restarts: bool) -> None:
    def reconcile(app: App, context: Context) -> None:
        pod = {"volumes": [{"name": "config", "configMap": {"name": "a"}}]}
        servers = workload(DEPLOYMENT, app.spec.image if restarts else "a:1", pod)
        context.apply_children([child(CONFIG_MAP, data={"image": app.spec.image}), servers])

    setup = operator(reconcile, CONFIG_MAP, DEPLOYMENT)
    if not restarts:
        assert "has started with an earlier content of ConfigMap/default/a" in report(setup, "edit")
    check(setup, "edit", skip=("edit:spec.zone", "edit:spec.disk", *["stale-config"] * (not restarts)))


def test_an_unintended_deletion_is_reported_although_the_child_is_recreated() -> None:
    def setup(manager: Manager) -> None:
        started = set()

        def reconcile(app: App, context: Context) -> None:
            for old in () if app.metadata.uid in started else context.children(CONFIG_MAP):
                context.client.resource(CONFIG_MAP).delete(old.key)
            started.add(app.metadata.uid)
            context.apply_children([child(CONFIG_MAP)])

        operator(reconcile, CONFIG_MAP)(manager)

    assert "Now ConfigMap/default/a was deleted, unlike in the run without faults" in report(setup, "crash")


def test_a_password_must_survive_a_crash() -> None:
    def setup(manager: Manager) -> None:
        secret = child(SECRET, stringData={"password": secrets.token_hex()})
        operator(lambda app, context: context.apply_children([secret]) and None, SECRET)(manager)

    assert "the generated value data.password of Secret/default/a has changed" in report(setup, "crash")


def test_a_password_must_survive_a_restore_without_the_status() -> None:
    def reconcile(app: App, context: Context) -> None:
        secret = child(SECRET, stringData={"password": secrets.token_hex()})
        context.apply_children(context.children(SECRET) if app.status.is_true("Ready") else [secret])

    assert "the generated value data.password" in report(operator(reconcile, SECRET), "restore")
    check(operator(reconcile, Owns(SECRET, update=False)), "restore", "crash")


def test_the_condition_of_another_writer_must_survive() -> None:
    def reconcile(key: ObjectKey, context: Context) -> None:
        if (app := context.get(App, key)) and not app.status.is_true("Ready"):
            app.status.set("Ready", True, reason="Done")
            context.client.resource(App).patch(key, {"status": msgspec.to_builtins(app.status)}, subresource="status")

    text = report(lambda manager: manager.controller("apps", App, reconcile), "other-writer", rbac=False)
    assert "the condition of the other writer is missing from App/default/a" in text
    assert check(operator(copies_the_spec, CONFIG_MAP), "other-writer").faults["other-writer"]


def test_an_edit_during_a_rollout_must_not_get_lost() -> None:
    def setup(manager: Manager) -> None:
        images: dict[tuple[str, int], str] = {}  # by generation, decided once

        def reconcile(app: App, context: Context) -> None:
            busy = [old for old in context.children(DEPLOYMENT) if not readiness(old).ready]
            image = busy[0]["spec"]["template"]["spec"]["containers"][0]["image"] if busy else app.spec.image
            image = images.setdefault((app.metadata.uid, app.metadata.generation), image)
            context.apply_children([workload(DEPLOYMENT, image)])

        operator(reconcile, DEPLOYMENT)(manager)

    text = report(setup, "edit", "overlap", skip=("edit:spec.zone", "edit:spec.disk", "rollback"))
    assert text.startswith("no convergence if the next step comes before move")


class Cloud:
    """Counts its ids up."""

    def __init__(self) -> None:
        self.buckets: dict[str, str] = {}
        self._ids = itertools.count(1)

    def find(self, tag: str) -> str | None:
        return next((name for name, each in self.buckets.items() if each == tag), None)

    def create(self, tag: str) -> str:
        self.buckets[name := f"bucket-{next(self._ids)}"] = tag
        return name

    def delete(self, tag: str) -> None:
        self.buckets = {name: each for name, each in self.buckets.items() if each != tag}


@pytest.mark.parametrize("looks_first", [False, True])
def test_faults_are_injected_into_external_services_and_their_ids_may_differ(looks_first: bool) -> None:
    cloud = Cloud()

    def reconcile(app: App, context: Context) -> None:
        stored = next((each["data"]["bucket"] for each in context.children(CONFIG_MAP)), None)
        name = (cloud.find(app.name) if looks_first else stored) or cloud.create(app.name)
        context.apply_children([child(CONFIG_MAP, data={"bucket": name})])

    setup = operator(reconcile, CONFIG_MAP, finalize=lambda app, context: cloud.delete(app.name))
    options: Json = {"services": [cloud], "external": lambda: cloud.buckets, "reset": lambda: Cloud.__init__(cloud)}
    if looks_first:
        check(setup, "lost-response", "recreate", **options)
    else:
        assert re.search(r"call Cloud.create .*\n +FAULT: ", report(setup, "lost-response", **options))
    assert "create" not in vars(cloud)


def test_a_programming_error_that_a_retry_hides_causes_a_warning() -> None:
    def reconcile(app: App, context: Context) -> None:
        assert context.apply_children([workload(DEPLOYMENT)])[DEPLOYMENT]["status"]["readyReplicas"]

    with pytest.warns(ConvergenceWarning, match="the controller raised KeyError"):
        check(operator(reconcile, DEPLOYMENT))


TOKEN = child(SECRET, metadata={"name": "token", "namespace": "default"}, data={"key": "YQ=="})


@pytest.mark.parametrize("mapping", [lambda secret: [secret["owner"]], named_by(lambda app: app.spec.zone.lower())])
def test_a_mapping_that_raises_is_a_failure(mapping: Any) -> None:
    setup = operator(lambda app, context: None, watches=[Watch(SECRET, mapping)])
    assert "a watch has lost an event, because a function raised" in report(setup, objects=[TOKEN])
    check(setup, skip=("exception",), objects=[TOKEN])


def test_a_logged_exception_causes_a_warning_unless_a_fault_explains_it(monkeypatch: pytest.MonkeyPatch) -> None:
    log = logging.getLogger("operator")
    monkeypatch.setattr(log, "disabled", True)

    def logs_errors(parse: Callable[[str], object]) -> Setup:
        def reconcile(app: App, context: Context) -> None:
            try:
                context.apply_children([child(CONFIG_MAP, data={"image": str(parse(app.spec.image))})])
            except Exception as error:
                log.warning("failed: %s", error)
                raise TemporaryError("failed") from error

        return operator(reconcile, CONFIG_MAP)

    with pytest.warns(ConvergenceWarning, match=r"raised ValueError: invalid literal .*test_exploration.py:\d+"):
        check(logs_errors(int), skip=("unreached",))
    assert check(logs_errors(str), "rejected").faults["rejected"]


def test_an_example_that_fails_is_not_blamed_on_its_fields_or_its_name() -> None:
    def reconcile(app: App, context: Context) -> None:
        raise TerminalError("the database is down")

    with pytest.warns(ConvergenceWarning, match="never became ready"):
        coverage = check(operator(reconcile), "edit")
    assert coverage.rejected == {"the example": "TerminalError: the database is down"}


def test_a_name_that_is_too_long_for_a_label_causes_a_warning_if_the_crd_allows_it_explicitly() -> None:
    def reconcile(app: App, context: Context) -> None:
        context.apply_children([child(CONFIG_MAP, metadata={"labels": {"app": app.name}})])

    fields = tuple(f"edit:spec.{name}" for name in Spec.__struct_fields__)
    assert "64 characters" in check(operator(reconcile, CONFIG_MAP), "edit", skip=fields).rejected["metadata.name"]
    with pytest.warns(ConvergenceWarning, match="with a name of 64 characters, the example fails .InvalidError"):
        check(operator(reconcile, CONFIG_MAP), "edit", skip=fields, kinds=[crd(App, max_name_length=100)])
    limited = crd(App, max_name_length=63)
    assert not check(operator(reconcile, CONFIG_MAP), "edit", skip=fields, kinds=[limited]).rejected


def test_an_input_needs_a_watch() -> None:
    def reconcile(app: App, context: Context) -> None:
        tokens = context.client.resource(SECRET).list(namespace="default")
        context.apply_children([child(CONFIG_MAP, data=dict(token["data"])) for token in tokens])

    options: Json = {"objects": [TOKEN], "skip": ("edit:spec",), "rbac": False}
    text = report(operator(reconcile, CONFIG_MAP), "edit", "down", **options)
    assert "Step 2 (delete Secret/default/token)" in text
    assert "is there a watch for it?" in text
    watched = operator(reconcile, CONFIG_MAP, watches=[Watch(SECRET, every_object)])
    fields = check(watched, "edit", "down", **options).fields
    assert fields == ["Secret/default/token", "Secret/default/token.stringData.key"]


def test_an_input_that_only_an_option_names_is_edited_too() -> None:
    def copies_once(app: App, context: Context) -> None:
        token = app.spec.zone and context.get(SECRET, f"default/{app.spec.zone}")
        if token is None and app.spec.zone:
            raise TerminalError("no such Secret")
        copies = [child(CONFIG_MAP, data=dict(token["data"]))] if token else []
        context.apply_children(copies and (context.children(CONFIG_MAP) or copies))

    setup = operator(copies_once, CONFIG_MAP, watches=[Watch(SECRET, named_by("spec.zone"))])
    with pytest.warns(ConvergenceWarning, match=r'(?s)stringData.key to "a2".* depends on the history'):
        check(setup, "edit", skip=("edit:spec.image", "edit:spec.disk"), objects=[TOKEN])


def test_time_passes_between_edits() -> None:
    def setup(manager: Manager) -> None:
        started: list[float] = []

        def reconcile(app: App, context: Context) -> None:
            if app.metadata.generation > 1:
                started.append(time.time())
                if time.time() > started[0] + 1800:  # the start of the first upgrade, not of this one
                    raise TerminalError("the upgrade has timed out")

        operator(reconcile)(manager)

    assert "the upgrade has timed out, but only if time passes" in report(setup, "edit")
