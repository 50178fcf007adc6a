"""The same operator in each library: every Page gets a ConfigMap, a Secret and a status. The programs are in peers/.

Each prints the name of a Page when it has reconciled it. Everything else is observed from outside.
"""

from __future__ import annotations

import base64
import time
from functools import partial
from pathlib import Path

from cluster import Cluster
from peers.ours import CRD
from process import Process
from programs import PEERS, Programs, version
from report import Figures, Goal, Table
from setting import Setting

from informers import Event, Object

GO, GO_APPLY = "controller-runtime", "controller-runtime, apply"
OURS, OURS_ASYNC, KOPF, CLOUDCOIL = "pysedna", "pysedna, async", "kopf", "cloudcoil"
CONVERGED, CPU, SERVER_CPU = "converged, s", "CPU ms per object", "server's CPU ms per object"
REQUESTS, RESTART, MEMORY, REPAIR = "requests per object", "restart, s", "peak MB", "repair p50, ms"

PAGE, CONFIG_MAP, SECRET = ("example.com/v1", "Page"), ("v1", "ConfigMap"), ("v1", "Secret")
TEXT = "Coming soon. " * 40
REPAIRS = 40

ABOUT = """
Each of {count:,} Pages gets a ConfigMap, a Secret, and a status with a Ready condition and observedGeneration; all of
this is checked afterwards. The Pages exist before the operator starts. Every operator has 4 workers, and neither
leader election, Events nor a rate limit. The programs are in `benchmarks/peers`.

- *Converged* is the time from the first reconcile until all Pages are Ready. CPU time counts from the first reconcile
  until the operator is idle. The server is kube-apiserver and etcd.
- *Requests* are counted by the server, without lists and watches.
- *Restart* is the time from starting a new process until it has checked every Page, imports and lists included.
- *Repair* is the time from deleting a ConfigMap until a watch shows the new one.
- controller-runtime uses `CreateOrUpdate`. The row "apply" uses server-side apply, as pysedna does, which costs the
  server more. It skips children that are up to date. Only pysedna turns off the server's search for duplicate keys.
- pysedna's operator is that of the README with a second child, started with `pysedna run`.
- kopf writes with the official client, whose imports are part of its memory and its restart. It needs a second handler
  to replace deleted children, and does not repair edited ones until it restarts. It runs without uvloop.
- cloudcoil uses `ctx.ensure`, as its documentation does, which reads each child from the server.
"""


def compare(setting: Setting) -> Table:
    """Measure all operators."""
    count, programs = setting.size(1000), setting.programs
    table = Table("Operators", ABOUT.format(count=count))
    table.caption = (
        f"One operator in four libraries: {count:,} objects with two children each, on a real kube-apiserver."
    )
    table.builds = {
        **dict.fromkeys((GO, GO_APPLY), f"{version(GO)}, {programs.go.build}"),
        **dict.fromkeys((OURS, OURS_ASYNC), programs.ours.build),
        KOPF: f"{version(KOPF)} with kubernetes {version('kubernetes')}, {programs.python_peers.build}",
        CLOUDCOIL: f"{version(CLOUDCOIL)}, {programs.python_peers.build}",
    }
    for row, cpu in ((OURS, 2.0), (OURS_ASYNC, 2.5)):
        limits = {REQUESTS: 1.0, CONVERGED: 1.3, CPU: cpu, MEMORY: 1.0, REPAIR: 1.2}
        table.goals += [Goal(row, column, limit, GO) for column, limit in limits.items()]
        table.goals.append(Goal(row, CONVERGED, 0.5, KOPF))
    setting.cluster.install_crds([CRD])
    table.measure({row: partial(measure, setting, row, count) for row in table.builds}, setting.rounds)
    return table


def scale(setting: Setting) -> Table:
    """Measure pysedna's operator with ten times as many objects."""
    counts = {f"{count:,} objects": count for count in (setting.size(1000), setting.size(10_000))}
    few, many = counts
    table = Table("Ten times the objects", f"The same operator in pysedna, on {setting.programs.ours.build}.")
    table.goals = [Goal(many, column, 1.25, few) for column in (CPU, REQUESTS)]
    setting.cluster.install_crds([CRD])
    table.measure({row: partial(measure, setting, OURS, count) for row, count in counts.items()}, rounds=1)
    return table


def measure(setting: Setting, row: str, count: int) -> Figures:
    """Let an operator converge in a new namespace, restart it, and delete some of its children."""
    cluster = setting.cluster
    namespace = cluster.new_namespace()
    start = partial(Process, _command(setting.programs, row, namespace), cluster.kubeconfig, NAMESPACE=namespace)
    _create_pages(cluster, namespace, count)
    ready: dict[str, float] = {}

    def observe(event: Event) -> None:
        if _is_ready(event.object):
            ready.setdefault(event.object.name, time.monotonic())

    with cluster.watching(PAGE, namespace, observe):
        requests, server_cpu = _requests(cluster), cluster.cpu()
        with start() as first:
            first.wait_until(lambda: len(ready) == count, "all Pages were Ready")
            first.wait_until_idle()
            figures = {
                CONVERGED: max(ready.values()) - min(first.lines.values()),
                CPU: 1000 * (first.cpu() - first.start_cpu) / count,
                SERVER_CPU: 1000 * (cluster.cpu() - server_cpu) / count,
                REQUESTS: (_requests(cluster) - requests) / count,
            }
            peak = first.peak_mb()
    config_maps = check(cluster, namespace)
    with start() as second:
        second.wait_until(lambda: len(second.lines) == count, "all Pages were reconciled after the restart")
        second.wait_until_idle()
        repair = cluster.repair_ms(config_maps[:REPAIRS])
        return figures | {
            RESTART: max(second.lines.values()) - second.started,
            MEMORY: max(peak, second.peak_mb()),
            REPAIR: repair,
        }


def check(cluster: Cluster, namespace: str) -> list[Object]:
    """Return the ConfigMaps. Raises RuntimeError unless every Page is Ready and has exactly its two children."""
    pages, config_maps, secrets = (
        [*cluster.client.resource(*kind).iterate(namespace=namespace)] for kind in (PAGE, CONFIG_MAP, SECRET)
    )
    wanted = {
        **{("ConfigMap", page.name): (page.uid, {"index.md": f"# {page.name}\n{TEXT}"}) for page in pages},
        **{("Secret", page.name): (page.uid, {"id": base64.b64encode(page.uid.encode()).decode()}) for page in pages},
    }
    found = {
        (child.kind, child.name): (child.controller and child.controller.uid, dict(child["data"]))
        for child in (*config_maps, *secrets)
    }
    wrong = {key for key in wanted | found if wanted.get(key) != found.get(key)}
    wrong |= {("Page", page.name) for page in pages if not _is_ready(page)}
    if wrong:
        raise RuntimeError(f"{len(wrong)} objects are wrong or missing, such as {' '.join(min(wrong))}")
    return config_maps


def _command(programs: Programs, row: str, namespace: str) -> list[str | Path]:
    pysedna = ("-m", "pysedna", "run", "--no-leader-elect", "--namespace", namespace)
    kopf = ("-m", "kopf", "run", "--standalone", "--quiet", "--namespace", namespace)
    program, arguments = {
        GO: (programs.go, ["operator", namespace]),
        GO_APPLY: (programs.go, ["apply", namespace]),
        OURS: (programs.ours, [*pysedna, f"{PEERS}/ours.py"]),
        OURS_ASYNC: (programs.ours, [*pysedna, f"{PEERS}/ours_async.py"]),
        KOPF: (programs.python_peers, [*kopf, f"{PEERS}/with_kopf.py"]),
        CLOUDCOIL: (programs.python_peers, [f"{PEERS}/with_cloudcoil.py", "run"]),
    }[row]
    return program.command(*arguments)


def _create_pages(cluster: Cluster, namespace: str, count: int) -> None:
    cluster.clear("example.com/pages", "configmaps", "secrets")  # the server holds as much for each contender
    page = {"metadata": {"name": "page-xxxxx", "namespace": namespace}, "spec": {"title": "page-xxxxx", "text": TEXT}}
    cluster.multiply(cluster.client.resource(*PAGE).create(page), "example.com/pages", count)


def _is_ready(page: Object) -> bool:
    status = page.get("status", {})
    conditions = {condition["type"]: condition["status"] for condition in status.get("conditions", ())}
    return conditions == {"Ready": "True"} and status.get("observedGeneration") == page.generation


def _requests(cluster: Cluster) -> float:
    return sum(
        count
        for labels, count in cluster.metric("apiserver_request_total")
        if labels["resource"] in ("pages", "configmaps", "secrets", "events")
        and labels["verb"] not in ("LIST", "WATCH")
    )
