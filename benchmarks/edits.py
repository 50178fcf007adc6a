"""Runs operators behind a load balancer, edits their Pages, and measures how long each edit waits for its result.

The edits and the observation use the cluster's own API server, so they are not affected by the scenes in failover.py.
"""

import itertools
import math
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field

import audit
import operators
from load_balancer import LoadBalancer
from operators import CONFIG_MAP, PAGE, SECRET
from process import Process
from setting import Setting

from informers import Event, ObjectKey
from pysedna.testing import User

KINDS = (PAGE, CONFIG_MAP, SECRET)
"""The kinds that the operators watch."""
INTERVAL = 0.5
"""Seconds between two edits for each operator."""

RULES = (
    {"apiGroups": ["example.com"], "resources": ["pages", "pages/status"], "verbs": ["*"]},
    {"apiGroups": [""], "resources": ["configmaps", "secrets"], "verbs": ["*"]},
)


@dataclass(frozen=True, slots=True)
class Version:
    """A generation of a Page, and the time on the monotonic clock at which it was edited or became Ready."""

    page: str
    generation: int
    time: float


def worst_delay(edits: Sequence[Version], results: Sequence[Version]) -> float:
    """Return the longest time from an edit to the first result that includes the edit, or infinity if there is none."""

    def delay(edit: Version) -> float:
        later = (result for result in results if result.page == edit.page and result.generation >= edit.generation)
        return min((result.time for result in later), default=math.inf) - edit.time

    return max(map(delay, edits))


@dataclass(slots=True)
class Operator:
    """A running operator, which has its own user and its own namespace with Pages."""

    row: str
    user: User
    balancer: LoadBalancer
    process: Process
    pages: list[ObjectKey]
    edits: list[Version] = field(default_factory=list)
    results: list[Version] = field(default_factory=list)

    def observe(self, event: Event) -> None:
        """Record the result in an event of a Page."""
        if operators.is_ready(event.object):
            self.results.append(Version(event.object.name, event.object.generation, time.monotonic()))

    def requests(self) -> list[audit.Request]:
        """Return the requests that all servers have received from the operator."""
        return [request for server in self.balancer.servers for request in server.requests(self.user)]

    def wait_until_converged(self) -> None:
        """Wait until all Pages are Ready and the operator is idle."""
        self.process.wait_until(
            lambda: len({result.page for result in self.results}) == len(self.pages), "all Pages were Ready"
        )
        self.process.wait_until_idle()

    def delay(self, limit: float) -> float:
        """Wait for the results of the edits, and return the worst delay in seconds, but at most `limit`."""

        def is_known() -> bool:
            overdue = [edit for edit in self.edits if time.monotonic() - edit.time > limit]
            is_blind = bool(overdue) and worst_delay(overdue, self.results) > limit
            return is_blind or worst_delay(self.edits, self.results) < math.inf

        self.process.wait_until(is_known, "all edits had a result")
        return min(limit, worst_delay(self.edits, self.results))


@contextmanager
def running(setting: Setting, balancer: LoadBalancer, rows: Iterable[str], *, pages: int) -> Iterator[list[Operator]]:
    """Start the operators of these rows side by side, and yield them when they have converged."""
    cluster, resource = setting.cluster, setting.cluster.client.resource(*PAGE)
    prepared = []
    for row in rows:
        namespace = cluster.new_namespace()
        keys = [resource.create(operators.new_page(f"page-{number}", namespace)).key for number in range(pages)]
        prepared.append((row, namespace, cluster.add_user("operator", rules=RULES, namespace=namespace), keys))
    with ExitStack() as stack:
        started = []
        for row, namespace, user, keys in prepared:
            command = operators.command(setting.programs, row, namespace)
            process = stack.enter_context(Process(command, balancer.kubeconfig(user), NAMESPACE=namespace))
            started.append(Operator(row, user, balancer, process, keys))
            stack.enter_context(cluster.watching(PAGE, namespace, started[-1].observe))
        for operator in started:
            operator.wait_until_converged()
        yield started


@contextmanager
def editing(setting: Setting, started: list[Operator]) -> Iterator[None]:
    """Keep editing the Pages of the operators.

    A new event of a Page would end the Page's backoff in the work queue, and so would hide a slow retry. Therefore each
    edit goes to the next Page.
    """
    resource, stop = setting.cluster.client.resource(*PAGE), threading.Event()

    def edit() -> None:
        for number in itertools.count():
            for operator in started:
                began, key = time.monotonic(), operator.pages[number % len(operator.pages)]
                page = resource.patch(key, {"spec": {"title": f"edit {number}"}})
                operator.edits.append(Version(page.name, page.generation, began))
            if stop.wait(INTERVAL):
                return

    with ThreadPoolExecutor(thread_name_prefix="edits") as executor:
        edited = executor.submit(edit)
        try:
            yield
        finally:
            stop.set()
        edited.result()
