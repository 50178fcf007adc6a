"""The operators of operators.py with the API server 10 ms away, as in a cluster, and with two or ten children."""

import re
import statistics
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import operators
from operators import CPU, GO, GO_WAVES, KOPF, OURS, PAGE, REQUESTS, SERVER_CPU
from peers.page import CRD
from process import Process
from report import Figures, NotAvailableError, Table
from setting import Setting

from informers import Event

TWO, TEN, BURST = "2 children, ms", "10 children, ms", "burst, s"
ROUND_TRIP_MS, AT_ONCE, ONE_BY_ONE, WARM_UP = 10, 150, 9, 3
ROWS = (GO, GO_WAVES, OURS, KOPF)

ABOUT = """
The same operator is implemented with each library. For each custom resource of the kind Page, the operator creates
child objects and then writes the Page's status. A proxy adds {delay} ms to each round trip to the API server, because
writes in a real cluster wait for the network and for etcd. The operator is already running, with 4 workers, when a Page
is created. The time is measured from the creation of the Page until its status is written.

- *2 children* is the time for one Page whose children are a ConfigMap and a Secret. *10 children* is the time for one
  Page whose children form a typical application, including a Deployment and RBAC objects. Each round creates {warm_up}
  Pages to warm up, and then takes the median of {singles} Pages that are created one at a time.
- *Burst* is the time for {count} Pages that are created in quick succession, with ten children each. The columns for
  CPU time and requests are measured during this burst.
- pysedna writes the ten children in two *waves*, which are groups of concurrent requests. The other operators write one
  child after the other, as most operators do. The exception is the row "side by side", in which the Go operator uses an
  `errgroup` to write the same two waves as pysedna.
"""


def compare(setting: Setting) -> Table:
    """Measure the operators behind the proxy."""
    about = ABOUT.format(delay=ROUND_TRIP_MS, singles=ONE_BY_ONE, warm_up=WARM_UP, count=setting.size(AT_ONCE))
    table = Table(f"With the API server {ROUND_TRIP_MS} ms away", about)
    table.caption = f"With the API server {ROUND_TRIP_MS} ms away: time until the status is written"
    table.builds = operators.builds(setting.programs, ROWS)
    setting.cluster.install_crds([CRD])
    try:
        with _delayed(setting) as kubeconfig:
            table.measure({row: partial(measure, setting, row, kubeconfig) for row in ROWS}, setting.rounds)
    except NotAvailableError as error:
        table.missing = dict.fromkeys(ROWS, f"the proxy is written in Go: {error}")
    return table


def measure(setting: Setting, row: str, kubeconfig: str) -> Figures:
    """Run an operator with two children per Page, and again with ten."""
    cluster, count = setting.cluster, setting.size(AT_ONCE)
    with _running(setting, row, kubeconfig, children=2) as operator:
        two = operator.median_ms()
    with _running(setting, row, kubeconfig, children=10) as operator:
        ten = operator.median_ms()
        requests = operators.requests(cluster) + count  # those that create the Pages are not the operator's
        cpu, server_cpu = operator.process.cpu(), cluster.cpu()
        burst = operator.seconds_for(count)
        operator.process.wait_until_idle()
        return {
            TWO: two,
            TEN: ten,
            BURST: burst,
            CPU: 1000 * (operator.process.cpu() - cpu) / count,
            SERVER_CPU: 1000 * (cluster.cpu() - server_cpu) / count,
            REQUESTS: (operators.requests(cluster) - requests) / count,
        }


class _Operator:
    """A running operator, and when each of its Pages became Ready."""

    def __init__(self, setting: Setting, namespace: str, process: Process, ready: Mapping[str, float]) -> None:
        self.process = process
        self._pages, self._namespace, self._ready = setting.cluster.client.resource(*PAGE), namespace, ready

    def seconds_for(self, count: int) -> float:
        """Create Pages. Return the time from the server's response to the first one until all are Ready."""
        names = [f"page-{len(self._ready) + number}" for number in range(count)]
        created = []
        for name in names:
            self._pages.create(operators.new_page(name, self._namespace))
            created.append(time.monotonic())
        self.process.wait_until(lambda: all(name in self._ready for name in names), "all Pages were Ready")
        return max(self._ready[name] for name in names) - created[0]

    def median_ms(self) -> float:
        """Create Pages one at a time, each after the work for the previous one has ended."""
        seconds = []
        for _ in range(WARM_UP + ONE_BY_ONE):
            seconds.append(self.seconds_for(1))
            self.process.wait_until_idle(0.04)
        return 1000 * statistics.median(seconds[WARM_UP:])


@contextmanager
def _running(setting: Setting, row: str, kubeconfig: str, *, children: int) -> Iterator[_Operator]:
    cluster = setting.cluster
    operators.clear(cluster)
    namespace = cluster.new_namespace()
    command = operators.command(setting.programs, row, namespace)
    ready: dict[str, float] = {}

    def observe(event: Event) -> None:
        if operators.is_ready(event.object):
            ready.setdefault(event.object.name, time.monotonic())

    with (
        cluster.watching(PAGE, namespace, observe),
        Process(command, kubeconfig, NAMESPACE=namespace, CHILDREN=str(children)) as process,
    ):
        cluster.wait_until_idle()
        yield _Operator(setting, namespace, process, ready)
    operators.check(cluster, namespace, application=children == 10)


@contextmanager
def _delayed(setting: Setting) -> Iterator[str]:
    """Run the proxy, and yield the path of a kubeconfig that leads through it."""
    direct = Path(setting.cluster.kubeconfig).read_text()
    server = re.findall(r"https://([\w.]+:\d+)", direct)[0]
    command = setting.programs.go.command("delay", server, f"{ROUND_TRIP_MS}ms")
    with Process(command, "") as proxy, tempfile.NamedTemporaryFile("w") as file:
        proxy.wait_until(lambda: proxy.lines, "the proxy was listening")
        print(direct.replace(server, next(iter(proxy.lines))), file=file, flush=True)
        yield file.name
