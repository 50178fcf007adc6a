"""The rules for sites and waves together, under any order of edits, outages, stale records and commands.

The machine runs only the pure rules. A manager that is killed between storing a record and changing the worker, or
that reads old records after a change of the leader, is one of its steps.
"""

from collections import Counter
from dataclasses import dataclass, field

import pytest
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from pysedna.sedna.jobs.children.problems import DOWNLOAD_FAILED, DOWNLOADING, Problem
from pysedna.sedna.jobs.children.references import Version
from pysedna.sedna.jobs.rollouts import site as rules
from pysedna.sedna.jobs.rollouts import waves
from pysedna.sedna.jobs.rollouts.records import OnTrial, Pods, Revision, Rollout, Site, State, Ticket
from tests.sedna.jobs.rollouts.container import Container

SITES = st.integers(0, 7)
AGES = st.sampled_from([0, 0, 0, 1, 2, 5])  # how many changes a cache has not seen
URLS = st.sampled_from(["good1", "good2", "good3", "crash1", "crash2", "hang", "expired", "goodbrief"])
TEMPLATES = st.sampled_from(["t1", "t2", "bad", "brief"])
TIMING = rules.Timing(deadline=60, min_ready=15)


@dataclass
class Node:
    """One site. A spec hash is "TEMPLATE-URL". `pod` is the spec hash that really runs.

    A pod with "brief" in its hash has no readiness probe and is in a crash loop, and so is any pod while `is_faulty`.
    `is_broken` makes any pod fail its probe at any time.
    """

    records: list[Site]
    template: str = "t1"
    live: str | None = None
    pod: str | None = None
    downloads: dict[tuple[str, object], bool] = field(default_factory=dict)
    is_online: bool = True
    is_paused: bool = False
    is_broken: bool = False
    is_faulty: bool = False
    is_down_for_rollout: bool = False
    started: float = 0.0
    container: Container = field(default_factory=lambda: Container(0.0))

    @property
    def serves(self) -> bool:
        return "good" in str(self.pod) and "bad" not in str(self.pod) and self.container.runs and not self.is_broken

    def facts(self, latest: Version, rollout: Rollout | None, ticket: Ticket | None, has_cache: bool) -> rules.Facts:
        startup: rules.Startup = "behind old pods" if self.pod is not None else "under way"
        if self.pod is not None and self.pod == (self.records[-1].target or self.live):
            startup = "ready" if self.serves else "under way" if "hang" in str(self.pod) else "error"
        state: State = "Serving" if self.serves else "Failing" if startup == "error" else "Starting"

        def with_version(version: Version) -> Revision:
            return Revision(spec_hash=f"{self.template}-{version.url}", version=version)

        restarts = self.container.restarts
        pods = Pods(uids=f"{self.pod} {self.started}", restarts=restarts, are_ready=self.serves)
        health = rules.Health(state if self.is_online else "Offline", startup, "it crashes", pods, restarts=restarts)
        return rules.Facts(
            with_version(latest), with_version, self.live, health, rollout, ticket, TIMING, has_cache=has_cache
        )


@dataclass
class Victim:
    """A serving site that was given a bad model."""

    name: str
    attempt: str
    has_new_template: bool = False


def older[T](history: list[T], age: int) -> T:
    return history[max(0, len(history) - 1 - age)]


class Fleet(RuleBasedStateMachine):
    @initialize(sites=st.integers(1, 8), limit=st.integers(1, 3), has_cache=st.booleans())
    def start(self, sites: int, limit: int, has_cache: bool) -> None:
        self.has_cache = has_cache
        self.now, self.limit, self.version = 0.0, limit, Version(url="good1")
        self.nodes: dict[str, Node] = {}
        self.rollouts: list[Rollout | None] = [None]
        self.request: waves.Resume | None = None
        self.victims: list[Victim] = []
        for _ in range(sites):
            self.create_service()
        self.run(rounds=6)

    def name(self, index: int) -> str:
        return sorted(self.nodes)[index % len(self.nodes)]

    # Users

    @rule(url=URLS)
    def edit_model(self, url: str) -> None:
        self.version = Version(url=url)

    @rule(index=SITES, template=TEMPLATES)
    def edit_service(self, index: int, template: str) -> None:
        """If a site has tried a new template together with the model, the template may have been at fault.

        So a correction of that template gives the model another chance.
        """
        name = self.name(index)
        if template != self.nodes[name].template:
            self.victims = [each for each in self.victims if not (each.name == name and each.has_new_template)]
        self.nodes[name].template = template

    @rule(template=TEMPLATES)
    def edit_all_services(self, template: str) -> None:
        for index in range(len(self.nodes)):
            self.edit_service(index, template)

    @rule()
    def create_service(self) -> None:
        name = f"site-{len(self.nodes)}"
        self.nodes[name] = Node([Site(kind="Service", name=name, worker="edge", namespace="ns", model="model")])

    @rule(skip=st.none() | SITES)
    def resume(self, skip: int | None) -> None:
        if (rollout := self.rollouts[-1]) is not None:
            self.request = waves.Resume(rollout.attempt, () if skip is None else (self.name(skip),))

    @rule(index=SITES, flag=st.sampled_from(["is_online", "is_paused", "is_broken", "is_faulty"]))
    def toggle(self, index: int, flag: str) -> None:
        node = self.nodes[self.name(index)]
        setattr(node, flag, not getattr(node, flag))
        node.is_down_for_rollout &= not (node.is_broken or node.is_faulty)

    @rule(seconds=st.sampled_from([1, 11, 31, 601]))
    def pass_time(self, seconds: float) -> None:
        self.now += seconds

    # The cluster

    @rule(index=SITES)
    def run_kubelet(self, index: int) -> None:
        node = self.nodes[self.name(index)]
        if node.is_online:
            node.downloads = dict.fromkeys(node.downloads, True)
            if node.pod is None:
                node.started, node.container = self.now, Container(self.now)
            node.pod = node.live if node.pod in (None, node.live) else None
            node.is_down_for_rollout &= not (node.serves and node.pod == node.live)

    @rule(ages=st.lists(AGES, min_size=8, max_size=8))
    def reconcile_model(self, ages: list[int]) -> None:
        sites = {name: older(node.records, ages[index % 8]) for index, (name, node) in enumerate(self.nodes.items())}
        before = self.rollouts[-1]
        after = waves.decide(before, self.version, sites, limit=self.limit, resume=self.request, now=self.now)
        if new := [name for name, each in after.tickets.items() if each.number > sites[name].answered]:
            unready = [name for name, site in sites.items() if waves.is_unready(site, after)]
            is_issued = before is None or any(before.tickets.get(name) != after.tickets[name] for name in new)
            assert not is_issued or (after.halt is None and len({*after.tickets, *unready}) <= self.limit)
        self.rollouts += [after] if after != before else []
        for name in after.skipped:
            self.nodes[name].is_down_for_rollout = False

    @rule(index=SITES, age=AGES, is_killed=st.sampled_from([False, False, False, True]))
    def reconcile_site(self, index: int, age: int, is_killed: bool) -> None:
        name, rollout = self.name(index), older(self.rollouts, age)
        node, ticket = self.nodes[name], rollout.tickets.get(name) if rollout else None
        if node.is_online:
            node.container.advance(self.now, is_faulty=node.is_faulty or "brief" in str(node.pod))
        before, facts = node.records[-1], node.facts(self.version, rollout, ticket, self.has_cache)
        if node.is_paused:
            node.records.append(rules.pause(before, ticket))
            return
        site = rules.judge(before, facts, self.now)
        goal = rules.goal_of(site, facts)
        site = rules.proceed(site, facts, goal, self.download(node, goal, site.repeats), self.now)
        node.records += [site] if site != before else []
        if goal is not None and site.target == goal.spec_hash:
            assert site.ticket is not None or not node.serves, "a serving worker is replaced without a place"
        if site.ticket not in (None, before.ticket) and node.container.restarts:
            assert self.now >= node.container.since + TIMING.min_ready, "a worker in a crash loop has got a place"
        if site.good is not None and "brief" in site.good.spec_hash:
            first = next((each.good or each.failure for each in node.records if each.good or each.failure), None)
            assert site.good == first, "a template that crashes counts as good, although it is not the first template"
            assert site.failure is None or site.failure.spec_hash != site.good.spec_hash
        node.is_down_for_rollout &= site.target is not None  # a failed rollback gives its place back
        revision = rules.revision_to_run(site, facts)
        if not is_killed and revision.spec_hash != node.live:
            self.replace_worker(name, revision.spec_hash)

    def download(self, node: Node, goal: Revision | None, run: int) -> Problem | None:
        key = (goal.spec_hash if goal else "", run)
        node.downloads = {key: node.downloads.get(key, False)}
        if not node.downloads[key]:
            return Problem(DOWNLOADING, "wait")
        return Problem(DOWNLOAD_FAILED, "403") if "expired" in key[0] else None

    def replace_worker(self, name: str, spec_hash: str) -> None:
        node, rollout = self.nodes[name], self.rollouts[-1]
        changes_model = node.live is not None and spec_hash.split("-")[1] != node.live.split("-")[1]
        site = node.records[-1]
        is_counted = rollout is not None and name not in rollout.skipped and isinstance(site.stage, OnTrial)
        if site.ticket is not None and node.serves and node.pod == node.live and is_counted:
            node.is_down_for_rollout = True
            if changes_model and "good" not in spec_hash:
                self.victims.append(Victim(name, site.ticket.attempt))
        if site.good is not None and spec_hash.split("-")[0] != site.good.spec_hash.split("-")[0]:
            for victim in self.victims:
                victim.has_new_template |= victim.name == name
        node.live = spec_hash

    @rule(rounds=st.integers(1, 6))
    def run(self, rounds: int) -> None:
        """Let each part take its turns with fresh caches."""
        for _ in range(rounds):
            for index in range(len(self.nodes)):
                self.reconcile_site(index, 0, is_killed=False)
                self.no_more_sites_are_down_than_the_limit_allows()
                self.run_kubelet(index)
            self.reconcile_model([0] * 8)
            self.now += 6

    # Properties

    @invariant()
    def no_more_sites_are_down_than_the_limit_allows(self) -> None:
        assert sum(node.is_down_for_rollout for node in self.nodes.values()) <= self.limit

    @invariant()
    def a_bad_model_stops_only_one_site_in_each_attempt(self) -> None:
        assert max(Counter(each.attempt for each in self.victims).values(), default=0) <= 1

    def teardown(self) -> None:
        """A good model reaches every site that is online and not paused, once the user has skipped the stuck sites."""
        if not hasattr(self, "nodes"):
            return
        self.version = Version(url="good-at-last")
        for node in self.nodes.values():
            node.is_broken, node.is_faulty, node.template = False, False, "t3"
        reachable = [node for node in self.nodes.values() if node.is_online and not node.is_paused]
        for _ in range(70 + 10 * len(self.nodes)):  # with one place, the sites go one after the other
            self.run(rounds=1)
            rollout = self.rollouts[-1]
            assert rollout is not None
            assert rollout.halt is None
            held = [name for name in rollout.tickets if self.nodes[name] not in reachable]
            if stuck := tuple(name for name in held if self.nodes[name].records[-1].target is not None):
                self.request = waves.Resume(rollout.attempt, (*rollout.skipped, *stuck))
            if all(node.pod == f"{node.template}-good-at-last" for node in reachable):
                return
        raise AssertionError(f"the rollout is stuck: {self.rollouts[-1]}, {[node.records[-1] for node in reachable]}")


Fleet.TestCase.settings = settings(stateful_step_count=50, phases=[Phase.generate])  # shrinking takes minutes
TestFleet = Fleet.TestCase


@pytest.mark.parametrize(("template", "trials"), [("t1", 1), ("t2", 2)], ids=["old template", "new template"])
def test_an_edit_of_the_failed_service_allows_one_more_trial_only_if_its_template_was_new(
    template: str, trials: int
) -> None:
    fleet = Fleet()
    fleet.start(sites=5, limit=3, has_cache=True)
    fleet.edit_model("crash1")
    fleet.edit_service(0, template)
    fleet.run(rounds=20)

    fleet.edit_service(0, "t3")
    fleet.run(rounds=20)

    used = {(name, site.ticket) for name, node in fleet.nodes.items() for site in node.records if site.ticket}
    assert len(used) == trials
    assert fleet.rollouts[-1] is not None
    assert fleet.rollouts[-1].halt is not None
    assert all(node.serves for node in fleet.nodes.values())
