"""How soon an operator reacts to one edit while the watch that delivers the edit is busy with other objects."""

import statistics
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from itertools import count
from queue import SimpleQueue

import operators
from cluster import Cluster
from operators import GO, OURS, OURS_PLAIN, PAGE
from peers.page import CRD
from process import TIMEOUT, Process
from report import Figures, Table
from setting import Setting

from informers import Event

QUIET, BUSY, CHANGES = "quiet watch, ms", "busy watch, ms", "changes per second"
RATE, EDITS, OTHERS = 200, 50, 100

ABOUT = """
The operators from the table "Operators" run while the spec of one Page is edited {edits} times. A figure is the median
time from sending an edit until a watch shows the new status. In the second column, the annotations of {others} other
Pages change {rate} times per second meanwhile, and each change causes a reconcile that has nothing to write. The last
column is the rate that the benchmark has reached.
"""


def compare(setting: Setting) -> Table:
    """Measure both controllers in pysedna, and that in controller-runtime."""
    table = Table("Beside a busy watch", ABOUT.format(edits=setting.size(EDITS), others=OTHERS, rate=RATE))
    table.builds = operators.builds(setting.programs, (GO, OURS_PLAIN, OURS))
    setting.cluster.install_crds([CRD])
    table.measure({row: partial(measure, setting, row) for row in table.builds}, setting.rounds)
    return table


def measure(setting: Setting, row: str) -> Figures:
    """Time the reaction to edits of one Page: first with no other activity, and then while other Pages change."""
    cluster = setting.cluster
    namespace, pages = cluster.new_namespace(), cluster.client.resource(*PAGE)
    operators.create_pages(cluster, namespace, OTHERS)
    key = pages.create(operators.new_page("edited", namespace)).key
    published: SimpleQueue[float] = SimpleQueue()
    titles = map(str, count())

    def observe(event: Event) -> None:
        if event.object.key == key and operators.is_ready(event.object):
            published.put(time.monotonic())

    def reaction_ms() -> float:
        time.sleep(0.03)  # lets the previous reconcile end
        began = time.monotonic()
        pages.patch(key, {"spec": {"title": next(titles)}})
        return 1000 * (published.get(timeout=TIMEOUT) - began)

    def median_ms() -> float:
        return statistics.median(reaction_ms() for _ in range(setting.size(EDITS)))

    command = operators.command(setting.programs, row, namespace)
    with (
        cluster.watching(PAGE, namespace, observe, field_selector="metadata.name=edited"),
        Process(command, cluster.kubeconfig, NAMESPACE=namespace) as operator,
    ):
        operator.wait_until(lambda: len(operator.lines) > OTHERS, "all Pages were reconciled")
        operator.wait_until_idle()
        published.get(timeout=TIMEOUT)
        quiet = median_ms()
        with _changing_others(cluster, namespace) as changes:
            began, busy = time.monotonic(), median_ms()
            return {QUIET: quiet, BUSY: busy, CHANGES: len(changes) / (time.monotonic() - began)}


@contextmanager
def _changing_others(cluster: Cluster, namespace: str) -> Iterator[list[int]]:
    """Change the other Pages during the block. The yielded list gets an entry for each change."""
    changes: list[int] = []
    pages, stop = cluster.client.resource(*PAGE), threading.Event()

    def change() -> None:
        began = time.monotonic()
        for number in count():
            if stop.wait(began + number / RATE - time.monotonic()):
                return
            pages.patch(f"{namespace}/page-{number % OTHERS:05}", {"metadata": {"annotations": {"n": str(number)}}})
            changes.append(number)

    with ThreadPoolExecutor(1) as pool:
        changing = pool.submit(change)
        try:
            yield changes
        finally:
            stop.set()
    changing.result()
