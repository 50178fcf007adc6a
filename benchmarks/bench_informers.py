"""How fast does an informer fill its cache and follow a watch, compared with client-go's and other Python clients?

    python benchmarks/bench_informers.py             # every table
    python benchmarks/bench_informers.py clients     # one table; --help lists them

Server and clients are separate processes; informer_runs.py describes how they work together.
"""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial

import script
from informer_runs import (
    ASYNCIO,
    GO_DYNAMIC,
    GO_JSON,
    GO_PROTOBUF,
    LIGHTKUBE,
    LIST,
    LIST_CPU,
    LIST_PEAK,
    MEDIAN,
    OFFICIAL,
    OURS,
    P99,
    PEERS_BY_NAME,
    REFERENCES,
    WATCH,
    WATCH_CPU,
    WATCH_PEAK,
    Peer,
    Server,
)
from tables import Figures, Run, Table

PODS = 20_000
KOPF_PODS = 1_000
SLOW_EVENTS = 1_000
ours, protobuf = PEERS_BY_NAME[OURS], PEERS_BY_NAME[GO_PROTOBUF]


def clients(table: Table, quick: bool) -> None:
    """All clients, with as many pods as fit into minutes."""
    pods, few, slow_events = (200, 100, 100) if quick else (PODS, KOPF_PODS, SLOW_EVENTS)
    with Server(pods, pods) as server, Server(few, slow_events) as small:
        runs: dict[str, Run] = {
            name: partial(PEERS_BY_NAME[name].throughput, server) for name in (OURS, GO_JSON, GO_PROTOBUF)
        }
        for name in (OFFICIAL, LIGHTKUBE, ASYNCIO):
            runs[name] = partial(PEERS_BY_NAME[name].throughput, server, events=slow_events)
        runs[f"kopf ({few:,} pods)"] = partial(PEERS_BY_NAME["kopf"].throughput, small)
        runs |= {name: partial(PEERS_BY_NAME[name].throughput, server) for name in REFERENCES}
        table.measure(
            f"Clients: list {pods:,} pods, then follow {pods:,} events",
            runs,
            about=(
                "Pods of 6.5 KB as JSON (4.3 KB as protobuf), a third of it managedFields, come over loopback from a "
                "server of prebuilt bytes, in pages of 500, without TLS or compression. Each client caches them with "
                "an index by `spec.nodeName` and adds each key to a work queue; the clock stops after the last "
                f"handler. kopf lists {few:,} pods, because its time per pod grows with their number. kopf, "
                f"lightkube, kubernetes_asyncio and the official client follow {slow_events:,} events only. lightkube "
                "and kubernetes_asyncio have no informer: they list once and watch once. client-go decodes whole "
                "objects on arrival and keeps managedFields; pysedna drops managedFields, compresses the rest and "
                "decodes it when it is read. `CPU us` is processor time per object, `MB` the peak of resident memory."
            ),
            changed=(
                "Changed since 2026-12-17: pysedna compresses its cache, the last row used orjson, and the goals for "
                "memory are stricter. The goals relative to protobuf have moved to the next table."
            ),
        )
    for column, limit in ((LIST, 8.0), (WATCH, 14.0)):
        table.goal(f"{column}, relative to {GO_JSON}", table.ratio(OURS, GO_JSON, column), at_least=limit)
    for column in (LIST_PEAK, WATCH_PEAK):
        table.goal(column, table.spread(OURS, column), at_most=80.0)


def fastest(table: Table, quick: bool) -> None:
    """The two fastest clients, in enough rounds to tell how far apart they are."""
    pods = 200 if quick else PODS
    table.turns *= 1 if quick else 7
    uncompressed = f"{OURS}, compress=False"
    with Server(pods, pods) as server:
        table.measure(
            f"Against protobuf: {pods:,} pods, {pods:,} events",
            {
                OURS: partial(ours.throughput, server),
                uncompressed: partial(ours.throughput, server, "--compress=0"),
                GO_PROTOBUF: partial(protobuf.throughput, server),
            },
            about="The same work in seven times as many rounds, because the ratio of one round can be off by a third.",
        )
    for row in (OURS, uncompressed):
        for column in (LIST, WATCH):
            table.goal(f"{row}: {column}, relative to protobuf", table.ratio(row, GO_PROTOBUF, column), at_least=1.5)


def latency(table: Table, quick: bool) -> None:
    """From the wire to the reconciler."""
    pods, count = (100, 20) if quick else (1_000, 500)
    with Server(pods, 0) as server:
        table.measure(
            f"Event to reconcile: {count} events, one every 5 ms",
            {name: partial(PEERS_BY_NAME[name].latency, server, count) for name in (OURS, GO_JSON, GO_PROTOBUF)},
            about="From the moment before the server writes an event to the start of the reconciler for its object.",
            changed="Changed since 2026-11-30: events used to be 20 ms apart, and there were 5 rounds.",
        )
    table.goal(MEDIAN, table.spread(OURS, MEDIAN), at_most=1.0)
    table.goal(P99, table.spread(OURS, P99), at_most=5.0)


def settings(table: Table, quick: bool) -> None:
    """What common settings cost."""
    pods = 200 if quick else PODS
    with Server(pods, pods) as server:
        runs: dict[str, Run] = {
            OURS: partial(ours.throughput, server),
            f"{OURS}, index by a Python function": partial(ours.throughput, server, "--index=function"),
            f"{OURS}, handlers read labels and status": partial(ours.throughput, server, "--read=1"),
            GO_PROTOBUF: partial(protobuf.throughput, server),
            f"{GO_PROTOBUF}, on one core": partial(protobuf.throughput, server, "--cores=1"),
            f"{GO_PROTOBUF}, managedFields dropped": partial(protobuf.throughput, server, "--strip"),
            GO_DYNAMIC: partial(PEERS_BY_NAME[GO_DYNAMIC].throughput, server),
        }
        if server.tls_url:
            for name in (OURS, GO_PROTOBUF):
                runs[f"{name}, TLS"] = partial(PEERS_BY_NAME[name].throughput, server, f"--tls={server.tls_url}")
        table.measure(
            f"Settings: {pods:,} pods, {pods:,} events",
            runs,
            about="client-go uses every core unless told otherwise, so it competes with the server on a small machine.",
        )


def streamed(table: Table, quick: bool) -> None:
    """The list streamed by a watch, as newer servers offer it."""
    pods = 200 if quick else PODS
    with Server(pods, pods, watch_list=True) as server:
        table.measure(
            f"List streamed by a watch: {pods:,} pods, {pods:,} events",
            {OURS: partial(ours.throughput, server), GO_PROTOBUF: partial(protobuf.throughput, server)},
            about="The server sends the initial list as events of the watch (`sendInitialEvents`).",
        )


def size(table: Table, quick: bool) -> None:
    """Does an object cost more in a large cache?"""
    pods = 200 if quick else PODS
    sizes = (pods // 4, pods, 5 * pods)
    with ExitStack() as stack:
        runs: dict[str, Run] = {}
        servers = [stack.enter_context(Server(size, pods)) for size in sizes]
        for name in (OURS, GO_PROTOBUF):
            for server in servers:
                runs[f"{name}, {server.pods:,} pods"] = partial(PEERS_BY_NAME[name].throughput, server)
        table.measure(f"Size of the cache: {pods:,} events", runs)
    least, most = (f"{OURS}, {size:,} pods" for size in (sizes[0], sizes[-1]))
    for column in (LIST_CPU, WATCH_CPU):
        text = f"{column} with {sizes[-1]:,} pods, relative to {sizes[0]:,}"
        table.goal(text, table.ratio(most, least, column), at_most=1.25)
    table.goal(f"{LIST_PEAK} with {sizes[-1]:,} pods", table.spread(most, LIST_PEAK), at_most=220.0)


def handlers(table: Table, quick: bool) -> None:
    """One handler, and ten handlers of one informer."""
    pods = 200 if quick else PODS
    one, ten = "one handler", "ten handlers"
    with Server(pods, pods) as server:
        runs: dict[str, Run] = {
            f"{name}, {text}": partial(PEERS_BY_NAME[name].throughput, server, f"--handlers={count}")
            for name in (OURS, GO_PROTOBUF)
            for text, count in ((one, 1), (ten, 10))
        }
        table.measure(
            f"Handlers of one informer: {pods:,} pods, {pods:,} events",
            runs,
            about="Each handler adds the keys to its own work queue, as the controllers of one manager do.",
            changed="Changed since 2026-11-30: the ten handlers used to share one work queue and waited for its lock.",
        )
    for column in (LIST_CPU, WATCH_CPU):
        ratio = table.ratio(f"{OURS}, {ten}", f"{OURS}, {one}", column)
        table.goal(f"{column} with {ten}, relative to {one}", ratio, at_most=2.0)


def idle(table: Table, quick: bool) -> None:
    """Informers without events, except for a bookmark now and then."""
    seconds, share = (0.5 if quick else 10.0), "CPU % of a core"
    count = 20 if quick else 500
    with Server(1, 0, bookmark=7.5) as server:

        def run(peer: Peer, unit: str) -> Figures:
            found = peer.run(server, f"--informers={count}", f"--idle={seconds:g}{unit}")
            return {share: 100 * found["cpu"] / found["wall"], "MB": found["peak"] / 2**20}

        table.measure(
            f"{count} idle informers for {seconds:g} s",
            {OURS: partial(run, ours, ""), GO_PROTOBUF: partial(run, protobuf, "s")},
            about="The server sends all bookmarks at once every 7.5 s, eight times as often as an API server.",
            changed=(
                "Changed since 2026-12-17: there used to be 50 informers with 100 pods each; now each has one pod. The "
                "goal is still 1% per 50 informers."
            ),
        )
    table.goal(share, table.spread(OURS, share), at_most=count / 50)


main = script.command(
    "Informers",
    {
        "clients": clients,
        "fastest": fastest,
        "latency": latency,
        "settings": settings,
        "streamed": streamed,
        "size": size,
        "handlers": handlers,
        "idle": idle,
    },
)

if __name__ == "__main__":
    main()
