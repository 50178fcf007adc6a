"""Whatever happens, and in whatever order it is seen, the children become what their job wants.

One machine for jobs and one for services; each run takes two of their kinds. Each machine exists for one manager, and
for two managers without leader election that act at once, interleaved between single API calls over caches of
different ages. The rules are what users, kubelets, networks and operators do.
"""

import copy
import os
from contextlib import ExitStack
from types import SimpleNamespace
from typing import Any
from unittest import mock

from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from informers import Object
from informers.errors import ConflictError, InvalidError, RequestTimeout, ServiceUnavailableError
from pysedna.sedna.jobs import KeepsRunning, RunsToCompletion, add_job_controller
from pysedna.sedna.jobs.children import labels, names
from pysedna.sedna.jobs.children.job import read_job
from pysedna.sedna.jobs.reconcile import controller, site_records, succeeded_workers
from pysedna.sedna.jobs.reconcile.succeeded_workers import Success
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world
from tests.sedna.jobs.kinds import JOB_KINDS

JOBS = ("a", "b", "c")  # the first two are of one kind, the last is of another
COMPLETING = [kind for kind in JOB_KINDS.values() if isinstance(kind.lifecycle, RunsToCompletion)]
RUNNING = [kind for kind in JOB_KINDS.values() if isinstance(kind.lifecycle, KeepsRunning)]
EXCLUSIVE = ("edge", "trackingworker")
FOREIGN = {"note": "not ours"}
jobs = st.sampled_from(JOBS)
numbers = st.integers(0, 6)


def setup_of(kind: Any) -> Any:
    return lambda manager, **more: add_job_controller(manager, kind, **more)


class Machine(RuleBasedStateMachine):
    """What jobs and services have in common."""

    managers_count = 1
    check: Any  # what must hold once everything has settled
    cached: tuple[Any, ...] = ()

    def __init__(self) -> None:
        super().__init__()
        self.cluster = world.Cluster()
        self.managers: list[Any] = []
        self.foreign: dict[tuple[Any, str], Any] = {}
        wall_clock = SimpleNamespace(time=lambda: 2e9 + sum(manager.clock.now() for manager in self.managers))
        self._patches = ExitStack()
        for module in (controller, site_records):  # both compare the time with times that an earlier manager has stored
            self._patches.enter_context(mock.patch.object(module, "time", wall_clock))

    def begin(self, kinds: Any) -> None:
        """Create a job of each name, and start the managers of their kinds."""
        first, second, *_ = kinds
        self.kinds = dict(zip(JOBS, (first, first, second), strict=True))
        for name in ("model", "little"):
            self.cluster.create(make.model(name))
        for index in range(3):
            self.cluster.create(make.dataset(f"data-{index}"))
        for name in JOBS:
            self.create_job(name, 1, "16")
        self.managers = [
            world.HandManager(self.cluster, [setup_of(first), setup_of(second)], recorder=FakeRecorder())
            for _ in range(self.managers_count)
        ]

    def kind(self, name: str) -> Any:
        return self.kinds[name].resource

    def stored(self) -> list[Any]:
        return [job for kind in dict.fromkeys(map(self.kind, JOBS)) for job in self.cluster.all(kind)]

    def workloads(self, job: Any) -> list[Any]:
        """What should run the workers of a job."""
        kind = self.kinds[job["metadata"]["name"]]
        return list(make.workloads(kind, read_job(Object.from_dict(job), kind.spec)))

    def worker_of(self, child: Any) -> tuple[Any, ...]:
        """Name and uid of the job, and type and index of the worker that a child belongs to."""
        found = child["metadata"].get("labels") or {}
        kind = next((key.split(".")[0] for key in found if key.endswith("sedna.io/name")), "")
        return found.get(labels.name_label(kind)), found.get(labels.uid_label(kind)), *labels.worker_of(found, kind)

    def has_models(self, workload: Any) -> bool:
        models = [source.model for source in workload.worker.inputs if source.model]
        return all(self.cluster.find(world.MODEL, name) is not None for name in models)

    @rule(name=jobs, workers=st.integers(0, 3), value=st.sampled_from(["16", "32"]))
    def create_job(self, name: str, workers: int, value: str) -> None:
        api_version, kind = self.kind(name)
        if self.cluster.find((api_version, kind), name) is None:
            spec = make.spec_of(kind, workers=workers, value=value)
            metadata = {"name": name, "namespace": "ns"}
            self.cluster.create({"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec})

    @rule(name=jobs, workers=st.integers(1, 3), value=st.sampled_from(["16", "32"]))
    def edit_job(self, name: str, workers: int, value: str) -> None:
        if self.cluster.find(self.kind(name), name) is not None:
            self.cluster.patch(
                self.kind(name), name, {"spec": make.spec_of(self.kind(name)[1], workers=workers, value=value)}
            )

    def teardown(self) -> None:
        try:
            self.everything_settles()
        finally:
            self._patches.close()
            for manager in self.managers:
                manager.kill()

    def manager(self, number: int) -> Any:
        return self.managers[number % len(self.managers)]

    def owned(self, kind: Any) -> list[Any]:
        return [obj for obj in self.cluster.all(kind) if "ownerReferences" in obj["metadata"]]

    # Users

    @rule(name=jobs, propagation=st.sampled_from(["Background", "Foreground"]))
    def delete_job(self, name: str, propagation: str) -> None:
        if self.cluster.find(self.kind(name), name) is not None:
            self.cluster.delete(self.kind(name), name, propagation=propagation)

    @rule(name=jobs)
    def replace_job_by_force(self, name: str) -> None:
        found = self.cluster.find(self.kind(name), name)
        if found is not None and "deletionTimestamp" not in found["metadata"]:
            self.cluster.delete(self.kind(name), name)
            self.cluster.create({**found, "metadata": {"name": name, "namespace": "ns"}, "status": {}})

    @rule(name=jobs, value=st.sampled_from("xy"))
    def label_job(self, name: str, value: str) -> None:
        if self.cluster.find(self.kind(name), name) is not None:
            self.cluster.patch(self.kind(name), name, {"metadata": {"labels": {"l": value}}})

    @rule(name=jobs)
    def scribble_on_status(self, name: str) -> None:
        if self.cluster.find(self.kind(name), name) is not None:
            self.cluster.patch(self.kind(name), name, {"status": {"active": 77}}, subresource="status")

    @rule(number=numbers)
    def model_comes_and_goes(self, number: int) -> None:
        name = ("model", "little")[number % 2]
        if self.cluster.find(world.MODEL, name) is None:
            self.cluster.create(make.model(name))
        else:
            self.cluster.delete(world.MODEL, name)

    # The cluster

    @rule()
    def collect_garbage(self) -> None:
        self.cluster.collect()

    @rule()
    def kubelets(self) -> None:
        self.cluster.run_kubelets()

    @rule()
    def deployments(self) -> None:
        self.cluster.run_deployments()

    @rule()
    def compaction(self) -> None:
        self.cluster.api.compact()

    # Managers

    def cache(self, number: int) -> Any:
        kinds = (self.kind("a"), *self.cached, self.kind("c"))
        return kinds[number % len(kinds)]

    @rule(who=numbers, what=numbers, limit=st.sampled_from([1, 2, None]))
    def events_arrive(self, who: int, what: int, limit: int | None) -> None:
        self.manager(who).pull(self.cache(what), limit)

    @rule(who=numbers, what=numbers)
    def watch_is_lost(self, who: int, what: int) -> None:
        self.manager(who).relist(self.cache(what))

    @rule(who=numbers, which=numbers)
    def reconcile_begins(self, who: int, which: int) -> None:
        self.manager(who).begin(which)

    @rule(who=numbers)
    def reconcile_makes_one_call(self, who: int) -> None:
        self.manager(who).step()

    @rule(who=numbers)
    def everything_reaches_one_manager(self, who: int) -> None:
        self.manager(who).pull_all()
        self.manager(who).drain()

    @rule(who=numbers)
    def manager_dies_and_comes_back(self, who: int) -> None:
        self.manager(who).restart()

    @rule(who=numbers, error=st.sampled_from([ServiceUnavailableError, ConflictError, InvalidError, RequestTimeout]))
    def next_write_fails(self, who: int, error: Any) -> None:
        self.manager(who).fail_next = error("on purpose")

    # What must hold

    @invariant()
    def nobody_elses_objects_are_touched(self) -> None:
        for (kind, name), stored in self.foreign.items():
            assert self.cluster.find(kind, name) == stored

    @rule()
    def everything_settles(self) -> None:
        world.settle(self.cluster, *self.managers)
        self.check()
        writes = [len(manager.client.writes) for manager in self.managers]
        for manager in self.managers:
            manager.restart()
        world.settle(self.cluster, *self.managers)
        assert [len(manager.client.writes) for manager in self.managers] == writes, "a settled world is left in peace"

    def put_in_the_way(self, manifest: Any) -> None:
        key = ((manifest["apiVersion"], manifest["kind"]), manifest["metadata"]["name"])
        if self.cluster.find(*key) is None:
            self.cluster.create(manifest)
            self.cluster.run_kubelets()
            self.foreign[key] = self.cluster.find(*key)

    @precondition(lambda self: self.foreign)
    @rule(number=numbers)
    def what_was_in_the_way_goes(self, number: int) -> None:
        kind, name = list(self.foreign)[number % len(self.foreign)]
        del self.foreign[kind, name]
        self.cluster.delete(kind, name, grace=0)

    def condition(self, job: Any, type: str) -> str | None:
        conditions = (job.get("status") or {}).get("conditions") or []
        return next((condition["status"] for condition in conditions if condition["type"] == type), None)


class CompletingMachine(Machine):
    cached = (world.POD, world.SERVICE, world.MODEL, world.DATASET)

    @initialize(kinds=st.permutations(COMPLETING))
    def managers_start(self, kinds: Any) -> None:
        self.begin(kinds)

    @rule(number=numbers, force=st.booleans())
    def delete_pod(self, number: int, force: bool) -> None:
        pods = self.owned(world.POD)
        if pods:
            name = pods[number % len(pods)]["metadata"]["name"]
            self.cluster.delete(world.POD, name, grace=0 if force else None)

    @rule(number=numbers, phase=st.sampled_from(["Running", "Succeeded", "Failed"]))
    def pod_moves_on(self, number: int, phase: str) -> None:
        pods = [pod for pod in self.owned(world.POD) if may_run(pod)]
        if pods:
            self.cluster.set_phase(pods[number % len(pods)]["metadata"]["name"], phase)

    @rule(name=jobs)
    def all_workers_succeed(self, name: str) -> None:
        for pod in self.owned(world.POD):
            if may_run(pod) and self.worker_of(pod)[0] == name:
                self.cluster.set_phase(pod["metadata"]["name"], "Succeeded")

    @rule(number=numbers)
    def delete_service(self, number: int) -> None:
        services = self.owned(world.SERVICE)
        if services:
            self.cluster.delete(world.SERVICE, services[number % len(services)]["metadata"]["name"])

    @rule(number=numbers)
    def lead_a_service_astray(self, number: int) -> None:
        services = self.owned(world.SERVICE)
        if services:
            name = services[number % len(services)]["metadata"]["name"]
            self.cluster.patch(world.SERVICE, name, {"spec": {"selector": {"app": "other"}}})

    @rule(name=jobs, type=st.sampled_from(["train", "reid", "videoanalytics"]), index=st.integers(0, 2))
    def somebody_takes_a_name(self, name: str, type: str, index: int) -> None:
        metadata = {"name": f"{name}-{type}-{index}", "namespace": "ns", "annotations": FOREIGN}
        self.put_in_the_way({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": world.POD_SPEC})

    @rule(number=numbers)
    def somebody_copies_our_labels(self, number: int) -> None:
        pods = self.owned(world.POD)
        if pods:
            labels = pods[number % len(pods)]["metadata"]["labels"]
            metadata = {"name": "copy", "namespace": "ns", "labels": labels, "annotations": FOREIGN}
            self.put_in_the_way({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": world.POD_SPEC})

    @invariant()
    def there_are_never_two_workers_with_one_index(self) -> None:
        workers = [self.worker_of(pod) for pod in self.owned(world.POD) if pod["status"].get("phase") != "Failed"]
        assert len(workers) == len(set(workers))

    @precondition(lambda self: self.managers_count == 1)  # two that act at once cannot know what the other is about
    @invariant()
    def workers_of_an_old_and_a_new_job_of_one_name_never_run_at_once(self) -> None:
        running = {
            (self.worker_of(pod)[0], pod["metadata"]["ownerReferences"][0]["uid"])
            for pod in self.owned(world.POD)
            if may_run(pod)
        }
        assert len(running) == len({name for name, _ in running})

    def check(self) -> None:
        found = self.stored()
        uids = {job["metadata"]["uid"] for job in found}
        for child in [*self.owned(world.POD), *self.owned(world.SERVICE)]:
            assert child["metadata"]["ownerReferences"][0]["uid"] in uids
        for job in found:
            self.check_job(job)

    def check_job(self, job: Any) -> None:
        uid, name = job["metadata"]["uid"], job["metadata"]["name"]
        pods = [pod for pod in self.owned(world.POD) if pod["metadata"]["ownerReferences"][0]["uid"] == uid]
        assert job["status"]["active"] == sum(map(may_run, pods))
        if job["status"]["phase"] in ("Succeeded", "Failed"):
            assert not any(map(may_run, pods)), "a finished job keeps no worker"
            return
        workloads = self.workloads(job)
        wanted = {
            (name, uid, workload.worker.type, str(workload.worker.index or 0)): workload for workload in workloads
        }
        prefix = labels.prefix(job["kind"])
        digest = workloads[0].spec_hash
        live = {self.worker_of(pod): pod for pod in pods if pod["status"].get("phase") != "Failed"}
        current = {key for key, pod in live.items() if pod["metadata"]["labels"][prefix + "spec-hash"] == digest}
        text = succeeded_workers.text_of(job["status"]["conditions"])
        recorded = succeeded_workers.decode(text).successes if text else set()
        wanted = {key: each for key, each in wanted.items() if key in live or Success.of(each) not in recorded}
        blocked = self.kind(name) == world.FL and len(workloads) == 1
        if blocked or not all(map(self.has_models, workloads)) or self.is_taken_for_an_old_worker("copy", name, uid):
            assert self.condition(job, "Pending") == "True" or current == set(wanted)
            return
        free = {key for key, workload in wanted.items() if (world.POD, workload.name) not in self.foreign} | current
        assert set(live) == free, "no worker is missing and none is surplus"
        assert current == free, "none runs the old spec"
        worker = next(workload.worker for workload in workloads if workload.worker.port is not None)
        assert self.cluster.find(world.SERVICE, names.service_name(name, worker.type))["spec"]["selector"] == {
            prefix + "name": name,
            prefix + "uid": uid,
            prefix + "worker-type": worker.type,
        }
        assert (self.condition(job, "Pending") == "True") == (len(free) < len(wanted))
        assert job["status"]["observedGeneration"] == job["metadata"]["generation"]

    def is_taken_for_an_old_worker(self, pod: str, name: str, uid: str) -> bool:
        found = self.cluster.find(world.POD, pod)
        of, its_uid, *_ = self.worker_of(found) if found is not None else (None, None)
        return of == name and its_uid != uid


def may_run(pod: Any) -> bool:
    return (pod.get("status") or {}).get("phase") not in ("Succeeded", "Failed")


class RunningMachine(Machine):
    cached = (world.POD, world.SERVICE, world.DEPLOYMENT, world.MODEL)

    @initialize(kinds=st.permutations(RUNNING))
    def managers_start(self, kinds: Any) -> None:
        self.begin(kinds)

    @rule(number=numbers, propagation=st.sampled_from(["Background", "Foreground"]))
    def delete_deployment(self, number: int, propagation: str) -> None:
        found = self.owned(world.DEPLOYMENT)
        if found:
            name = found[number % len(found)]["metadata"]["name"]
            self.cluster.delete(world.DEPLOYMENT, name, propagation=propagation)

    @rule(number=numbers, replicas=st.integers(1, 3))
    def scale_deployment(self, number: int, replicas: int) -> None:
        found = self.owned(world.DEPLOYMENT)
        if found:
            name = found[number % len(found)]["metadata"]["name"]
            self.cluster.patch(world.DEPLOYMENT, name, {"spec": {"replicas": replicas}})

    @rule(number=numbers)
    def delete_pod(self, number: int) -> None:
        pods = self.owned(world.POD)
        if pods:
            self.cluster.delete(world.POD, pods[number % len(pods)]["metadata"]["name"], grace=0)

    @rule(number=numbers, waiting=st.booleans())
    def pod_crashes_or_gets_well(self, number: int, waiting: bool) -> None:
        pods = self.owned(world.POD)
        if pods:
            state = {"waiting": {"reason": "CrashLoopBackOff"}} if waiting else {"running": {}}
            status = {"containerStatuses": [{"name": "worker", "state": state}]}
            self.cluster.patch(
                world.POD, pods[number % len(pods)]["metadata"]["name"], {"status": status}, subresource="status"
            )

    @rule(name=jobs, suffix=st.sampled_from(["-deployment-edge", "-trackingworker-0", "-deployment-x", ""]))
    def somebody_has_a_deployment_like_ours(self, name: str, suffix: str) -> None:
        metadata = {"name": name + suffix, "namespace": "ns", "annotations": FOREIGN}
        labels = {"of": "others"}
        template = {"metadata": {"labels": labels}, "spec": copy.deepcopy(make.template()["spec"])}
        # Without pods, the Deployment controller has no reason to change the status again.
        spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
        manifest = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}
        if self.cluster.find(world.DEPLOYMENT, name + suffix) is None:
            self.cluster.create(manifest)
            self.cluster.run_deployments()
            self.foreign[world.DEPLOYMENT, name + suffix] = self.cluster.find(world.DEPLOYMENT, name + suffix)

    @precondition(lambda self: self.managers_count == 1)
    @invariant()
    def no_edge_worker_is_made_while_an_old_one_may_run(self) -> None:
        pods = [pod for pod in self.owned(world.POD) if may_run(pod)]
        for deployment in self.owned(world.DEPLOYMENT):
            worker = self.edge_worker_of(deployment)
            running = {
                pod["metadata"]["ownerReferences"][0]["uid"] for pod in pods if self.edge_worker_of(pod) == worker
            }
            assert worker is None or running <= {deployment["metadata"]["uid"]}

    def edge_worker_of(self, obj: Any) -> tuple[str, ...] | None:
        """The name of the service whose edge worker this is, and the worker."""
        name, _, type, index = self.worker_of(obj)
        return (name, type, index) if type in EXCLUSIVE else None

    def check(self) -> None:
        found = self.stored()
        uids = {job["metadata"]["uid"] for job in found}
        for child in [*self.owned(world.DEPLOYMENT), *self.owned(world.SERVICE)]:
            assert child["metadata"]["ownerReferences"][0]["uid"] in uids
        for job in found:
            self.check_service(job)

    def check_service(self, job: Any) -> None:
        uid, name = job["metadata"]["uid"], job["metadata"]["name"]
        workloads = self.workloads(job)
        wanted = {workload.name: workload.spec_hash for workload in workloads}
        live = {
            found["metadata"]["name"]: found["metadata"]["labels"][labels.hash_label(job["kind"])].partition("-")[
                0
            ]  # without the Model
            for found in self.owned(world.DEPLOYMENT)
            if found["metadata"]["ownerReferences"][0]["uid"] == uid
        }
        if "trackingWorkers" in job["spec"] and not job["spec"]["trackingWorkers"]:
            assert self.condition(job, "Pending") == "True"
            return
        assert live.keys() <= wanted.keys(), "no worker is surplus"
        possible = {
            workload.name
            for workload in workloads
            if self.has_models(workload) and (world.DEPLOYMENT, workload.name) not in self.foreign
        }
        assert possible <= live.keys(), "no worker is missing"
        assert {key: live[key] for key in possible} == {key: wanted[key] for key in possible}, "none has the old spec"
        assert (self.condition(job, "Pending") == "True") == (live != wanted)
        for worker in (workload.worker for workload in workloads):
            assert worker.port is None or self.cluster.find(world.SERVICE, names.service_name(name, worker.type))
        assert job["status"]["observedGeneration"] == job["metadata"]["generation"]
        assert job["status"]["active"] <= len(live)
        crashing = [
            pod
            for pod in self.owned(world.POD)
            if self.worker_of(pod)[1] == uid and "waiting" in str(pod["status"].get("containerStatuses"))
        ]
        assert (job["status"]["failed"] > 0) == bool(crashing)


class TwoCompletingManagers(CompletingMachine):
    managers_count = 2


class TwoRunningManagers(RunningMachine):
    managers_count = 2


# A long search: JOBS_EXAMPLES=1000 pytest tests/sedna/jobs/test_state_machines.py --timeout 0
# Failures are shown as found: shrinking them takes longer than reading them.
PROFILE = settings(
    max_examples=int(os.environ.get("JOBS_EXAMPLES", "3")),
    stateful_step_count=60,
    phases=[Phase.explicit, Phase.reuse, Phase.generate],
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.filter_too_much, HealthCheck.data_too_large],
)

for machine in (CompletingMachine, RunningMachine, TwoCompletingManagers, TwoRunningManagers):
    machine.TestCase.settings = PROFILE

TestOneManagerOfJobs = CompletingMachine.TestCase
TestTwoManagersOfJobs = TwoCompletingManagers.TestCase
TestOneManagerOfServices = RunningMachine.TestCase
TestTwoManagersOfServices = TwoRunningManagers.TestCase


def test_a_pod_that_has_copied_the_labels_of_a_pinned_worker_gets_no_tolerations() -> None:
    machine = CompletingMachine()
    machine.begin(COMPLETING)
    machine.everything_settles()
    machine.somebody_copies_our_labels(0)
    machine.teardown()
    machine.nobody_elses_objects_are_touched()
