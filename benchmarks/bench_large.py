"""What do informers and controllers cost at the size of large clusters? docs/howto/sizing.md is based on these tables.

    python benchmarks/bench_large.py             # every table
    python benchmarks/bench_large.py million     # one table; --help lists them

It uses the server and the clients of bench_informers.py, and needs Go for the server.
"""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial

import peer_programs
import pod_templates
import script
from informer_runs import (
    GO_PROTOBUF,
    LIST,
    LIST_CPU,
    LIST_PEAK,
    OURS,
    P99,
    PEERS_BY_NAME,
    WATCH,
    WATCH_CPU,
    WATCH_PEAK,
    Peer,
    Server,
    delay_figures,
    own_program,
)
from tables import Figures, Run, Spread, Table

SYNC, REST, OTHER, RATE = "s to sync", "MB when idle", "other bytes per pod", "events/s"
PYTHONS = ("3.11", "3.14", "3.14t")
ours, protobuf = PEERS_BY_NAME[OURS], PEERS_BY_NAME[GO_PROTOBUF]


def varied(table: Table, quick: bool) -> None:
    """Pods that are harder to compress."""
    pods = 250 if quick else 100_000
    with Server(pods, pods // 5, template=pod_templates.varied()) as server:
        table.measure(
            f"{pods:,} varied pods, {server.events:,} events",
            {OURS: partial(ours.throughput, server), GO_PROTOBUF: partial(protobuf.throughput, server)},
            about=(
                "Each pod of 7.2 KB has eight environment variables, four annotations, two images and two container "
                "IDs that no other pod has: 576 random characters. The pods in the other tables are more alike than "
                "those of a real cluster."
            ),
        )
    table.goal(f"{LIST_PEAK}, relative to {GO_PROTOBUF}", table.ratio(OURS, GO_PROTOBUF, LIST_PEAK), at_most=0.1)


def per_object(table: Table, quick: bool) -> None:
    """The memory of a cache alone."""
    pods = 250 if quick else 100_000
    with (
        Server(pods // 5, pods // 5) as few,
        Server(pods, pods) as alike,
        Server(pods, pods, template=pod_templates.varied()) as unlike,
    ):
        fewer = f"only {few.pods:,} similar pods"
        table.measure(
            f"Memory per object: {pods:,} pods, each changed once",
            {
                fewer: partial(_caches, few),
                "similar pods": partial(_caches, alike),
                "varied pods": partial(_caches, unlike),
                "varied pods, compress=False": partial(_caches, unlike, "--compress=0"),
            },
            about=(
                "One informer with an index by node and a handler, without a work queue. `JSON bytes` is the size in "
                "the cache. `other bytes` is all other growth of the process from before the list until it is idle: "
                "keys, indexes, buffers, and memory that is free but was not returned to the system."
            ),
        )
    table.goal(OTHER, table.spread("similar pods", OTHER), at_most=600.0)
    pairs = zip(table.rounds.get(fewer, ()), table.rounds.get("similar pods", ()), strict=False)
    growth = Spread.of((pods * large[OTHER] - few.pods * small[OTHER]) / (pods - few.pods) for small, large in pairs)
    table.goal(f"{OTHER} beyond the first {few.pods:,}, which leaves out the buffers", growth, at_most=600.0)


def million(table: Table, quick: bool) -> None:
    """Does anything grow faster than the number of objects?"""
    pods, template = 1_000 if quick else 1_000_000, pod_templates.small()
    tenth = pods // 10

    def run(peer: Peer, server: Server) -> Figures:
        found = peer.throughput(server)
        return {SYNC: server.pods / found[LIST]} | {name: found[name] for name in (LIST_CPU, WATCH_CPU, LIST_PEAK)}

    few, many = f"{OURS}, {tenth:,} pods", f"{OURS}, {pods:,} pods"
    with Server(tenth, tenth, template=template) as small, Server(pods, tenth, template=template) as large:
        table.measure(
            f"{pods:,} pods of 0.3 KB, {tenth:,} events",
            {
                few: partial(run, ours, small),
                many: partial(run, ours, large),
                f"{GO_PROTOBUF}, {pods:,} pods": partial(run, protobuf, large),
            },
            about="With ten times the pods, a quadratic step would cost ten times as much per pod.",
        )
    for column in (LIST_CPU, WATCH_CPU):
        table.goal(f"{column} with {pods:,} pods, relative to {tenth:,}", table.ratio(many, few, column), at_most=2.0)


def one_piece(table: Table, quick: bool) -> None:
    """A list without pages."""
    pods = 250 if quick else 32_500
    with Server(pods, pods, one_piece=True) as server:
        table.measure(
            f"A list of {pods:,} pods in one response",
            {OURS: partial(ours.throughput, server), GO_PROTOBUF: partial(protobuf.throughput, server)},
            about="The server ignores the limit, as an API server may for `prefer_stale`. 32,500 pods are 200 MB.",
        )


def selectors(table: Table, quick: bool) -> None:
    """Many informers of one kind."""
    count, each = (5, 2) if quick else (100, 200)
    pods, on_all_nodes = count * each, 250 * each
    with Server(pods, pods, watch_list=True) as whole, Server(on_all_nodes, on_all_nodes, watch_list=True) as divided:
        table.measure(
            f"{count} informers with different selectors: {pods:,} pods, each changed once",
            {
                "1 informer": partial(_caches, whole),
                f"{count} informers": partial(_caches, divided, f"--selectors={count}"),
            },
            about=f"Each informer selects the {each} pods of one node. All start together, and the lists are streamed.",
        )


def controllers(table: Table, quick: bool) -> None:
    """From the wire to the reconcilers, at fixed rates and at the limit."""
    goal = "20 controllers, one reconciles, 10,000/s"
    rows = {  # events, rate, option
        "1 controller, 200/s": (400, 200, "--controllers=1"),
        "1 controller, no limit": (20_000, 0, "--controllers=1"),
        "20 controllers, one reconciles, 200/s": (400, 200, "--divide=1"),
        "20 controllers, one reconciles, 5,000/s": (20_000, 5_000, "--divide=1"),
        goal: (50_000, 10_000, "--divide=1"),
        "20 controllers, one reconciles, no limit": (20_000, 0, "--divide=1"),
        "20 controllers, all reconcile, no limit": (2_000, 0, "--divide=0"),
    }
    with ExitStack() as stack:
        runs: dict[str, Run] = {}
        for name, (events, rate, option) in rows.items():
            pods = 40 if quick else events
            server = stack.enter_context(Server(pods, pods, rate=rate))
            runs[name] = partial(_controllers, server, option, f"--rate={rate}")
        table.measure(
            "Events into the controllers of one manager",
            runs,
            about=(
                "All controllers receive every event. Either a predicate lets one of them reconcile it, or all do. A "
                "reconcile only gets its pod from the cache. Each event changes another pod, so none is merged with "
                "another. The delay is the time from when the server was due to send an event to its reconcile; it "
                "grows during the run (5 s at 10,000/s) if the process falls behind."
            ),
        )
    table.goal(f"{P99} at 10,000 events/s", table.spread(goal, P99), at_most=250.0)


def busy(table: Table, quick: bool) -> None:
    """An informer that has to compete for the GIL."""
    pods = 40 if quick else 1_500
    with Server(pods, pods) as server:

        def run(*options: str) -> Figures:
            found = ours.throughput(server, *options)
            return {name: found[name] for name in (LIST, WATCH)}

        tls = f"--tls={server.tls_url}"
        table.measure(
            f"Beside a thread that computes all the time: {pods:,} pods, {pods:,} events",
            {
                "without TLS": partial(run, "--busy=0.005"),
                "TLS": partial(run, "--busy=0.005", tls),
                "TLS, sys.setswitchinterval(0.0002)": partial(run, "--busy=0.0002", tls),
            },
            about="After each read the informer waits for the GIL, by default 5 ms. Over TLS, a read is at most 16 KB.",
        )


def pythons(table: Table, quick: bool) -> None:
    """The same work on other interpreters."""
    pods, flood = (40, 40) if quick else (20_000, 50_000)
    with Server(pods, pods) as server, Server(flood, flood, rate=10_000) as paced:

        def run(python: str) -> Figures:
            found = own_program("ours.py", python=python).throughput(server)
            limit = _controllers(server, "--divide=1", python=python)[RATE]
            delay = _controllers(paced, "--divide=1", "--rate=10000", python=python)[P99]
            kept = {name: found[name] for name in (LIST, WATCH, WATCH_PEAK)}
            return kept | {f"{RATE} into 20 controllers": limit, f"{P99} at 10,000/s": delay}

        table.measure(
            f"Versions of Python: {pods:,} pods, {pods:,} events",
            {f"Python {python}": partial(run, python) for python in PYTHONS},
            about=(
                "3.14t is the free-threaded build. The interpreters are those on the PATH, such as `python3.14t`; "
                "how they were compiled affects the figures, too."
            ),
        )


def _caches(server: Server, *options: str) -> Figures:
    found = own_program("caches.py").run(server, f"--events={server.events}", *options)
    listed, watched = found["list"], found["watch"]
    return {
        SYNC: listed["wall"],
        WATCH_CPU: 1e6 * watched["cpu"] / watched["objects"],
        "MB at the peak": max(listed["peak"], watched["peak"]) / 2**20,
        REST: found["rest"] / 2**20,
        "JSON bytes per pod": found["stored"] / listed["objects"],
        OTHER: (found["rest"] - found["before"] - found["stored"]) / listed["objects"],
    }


def _controllers(server: Server, *options: str, python: str = "") -> Figures:
    found = own_program("controllers.py", python=python).run(server, f"--events={server.events}", *options)
    figures = {RATE: server.events / found["wall"], "CPU us per event": 1e6 * found["cpu"] / server.events}
    return {**figures, **delay_figures(found["delays"])} if found["delays"] else figures


main = script.command(
    "Large clusters",
    {
        "varied": varied,
        "per-object": per_object,
        "million": million,
        "one-piece": one_piece,
        "selectors": selectors,
        "controllers": controllers,
        "busy": busy,
        "pythons": pythons,
    },
    needs=partial(peer_programs.go_program, "server"),
)

if __name__ == "__main__":
    main()
