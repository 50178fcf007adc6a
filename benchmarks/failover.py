"""Operators behind a load balancer, while an API server hangs, restarts or rejects requests, or connections are cut.

Each scene starts new operators, which run side by side and so experience the same failure. A scene that did not affect
the operators would show short delays. So each scene checks that it took place, and raises RuntimeError otherwise.
"""

import json
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from http.client import HTTPException

import etcd_pause
import operators
from api_servers import SHUTDOWN_DELAY, ApiServer, api_servers, rejecting
from audit import Request
from edits import INTERVAL, KINDS, Operator, editing, running
from load_balancer import LoadBalancer, load_balancer
from operators import GO, OURS, PAGE
from peers.page import CRD
from process import TIMEOUT, wait_until
from report import Figures, Table
from setting import Setting

HANG, RESTART, REJECTED, IDLE = "hung server, s", "rolling restart, s", "429s, s", "idle timeout, s"
RELISTS, REQUESTS = "relists", "idle, requests per watch and minute"
HTTP_HANG = "hung server in HTTP mode, s"
PAGES = 100
# A watch cache keeps at least 75 s of history, and doubles its capacity of 100 events as necessary. At this interval,
# the history of 200 events expires after 80 s. With slightly more frequent changes, that would take almost 150 s.
CHANGE_INTERVAL = 0.4


@dataclass(frozen=True, slots=True)
class Timing:
    """The durations of the scenes, in seconds."""

    hang: int
    """How long Pages are edited after a server has been frozen."""
    rejection: int
    idle_timeout: int
    longest_delay: int
    """How long the benchmark waits for the result of an edit."""
    first_bookmark: int
    """How long the watches behind haproxy in HTTP mode are open before the hang."""


FULL = Timing(hang=50, rejection=40, idle_timeout=20, longest_delay=200, first_bookmark=60)
QUICK = Timing(hang=1, rejection=3, idle_timeout=3, longest_delay=25, first_bookmark=0)

ABOUT = """
Three kube-apiservers share one etcd, and run behind {haproxy} in TCP mode. haproxy checks `/readyz` every 2 s. After
three failed checks, a server gets no new connections, but its existing connections stay open. The two operators from
the table "Operators" run at the same time, each with its own service account and namespace. Both have the default
connection settings of their libraries, and run without leader election.

Every {interval} s, the benchmark edits another Page of each operator, through a fourth API server that is not behind
haproxy. The first five columns show the *worst delay* from an edit until the operator has stored the Page's new status.
The benchmark waits at most {timing.longest_delay} s for a status, so that figure would mean "at least
{timing.longest_delay} s".

- *Hung server:* the server that has all watches of both operators is suspended with SIGSTOP, and is never resumed. The
  watches are only a few seconds old and have just delivered events, so the timeouts of both libraries have almost their
  full time left.
- *Hung server in HTTP mode:* the same hang, for a second pair of operators behind a haproxy that terminates TLS and
  answers their pings itself. These watches are a minute old, so they have received their first bookmark.
- *Rolling restart:* the servers are restarted one after the other, starting with the server that has all watches. After
  SIGTERM, a server keeps serving for {shutdown_delay} s while its `/readyz` fails (`--shutdown-delay-duration`).
- *429s:* for {timing.rejection} s, API Priority and Fairness rejects every new request of the operators. So the delay
  cannot be less than {timing.rejection} s, and the rest of the delay is the backoff of the operator.
- *Idle timeout:* haproxy closes each connection that has been silent for {timing.idle_timeout} s. The operators have
  nothing to do, while objects of the same kinds change in another namespace. After the servers have dropped the
  operators' initial resourceVersions from their history, the scene continues for one and a half idle timeouts. Only
  then are the Pages edited. *Relists* are the full lists during this scene, including streamed lists.
- *Requests per watch and minute* are counted in the audit log of another API server, where a pair of operators stays
  idle during all these scenes, for about nine minutes. HTTP/2 pings are not requests.
- *etcd pause:* only pysedna runs in this scene, with leader election and {watches} watches. etcd is suspended for
  {pause} s, just before a renewal of the Lease. Every list request counts, even a list of one object.

A run fails if a scene did not take place as described, for example if an operator received no 429.
"""

type Results = dict[str, Figures]
"""The figures of a scene, by row."""


def compare(setting: Setting) -> Table:
    """Measure both operators in all scenes."""
    programs, timing = setting.programs, QUICK if setting.quick else FULL
    haproxy = programs.haproxy.build or "haproxy"
    about = ABOUT.format(
        haproxy=haproxy,
        interval=INTERVAL,
        timing=timing,
        shutdown_delay=SHUTDOWN_DELAY,
        watches=setting.size(etcd_pause.NAMESPACES) * len(KINDS),
        pause=etcd_pause.SECONDS,
    )
    table = Table("When an API server fails", about, builds=operators.builds(programs, (GO, OURS)))
    for row, program in ((GO, programs.go), (OURS, programs.ours)):
        if problems := [needed.problem for needed in (programs.haproxy, program) if needed.path is None]:
            table.missing[row] = problems[0]
    setting.cluster.install_crds([CRD])
    rows = [row for row in table.builds if row not in table.missing]
    table.measure_together(rows, partial(measure, setting, timing, rows), setting.rounds)
    return table


def measure(setting: Setting, timing: Timing, rows: list[str]) -> Results:
    """Play all scenes on new servers."""
    cluster = setting.cluster
    operators.clear(cluster)
    with (
        api_servers(cluster, 4) as (undisturbed, *servers),
        load_balancer(setting.programs.haproxy, cluster, servers) as balancer,
        load_balancer(setting.programs.haproxy, cluster, [undisturbed]) as calm,
    ):
        with _counting_idle_requests(setting, timing, calm, rows) as idle:
            # The idle timeout comes first, because the other scenes enlarge the history of the watch caches. The hang
            # comes last, because its server stays frozen.
            plays = (idle_timeout, rejections, rolling_restart, hang)
            scenes = [play(setting, timing, balancer, rows) for play in plays]
        paused = {OURS: etcd_pause.measure(setting, calm)} if OURS in rows else {}
    scenes = [*reversed(scenes), idle, paused]  # the order of the columns
    return {row: {column: value for scene in scenes for column, value in scene.get(row, {}).items()} for row in rows}


def hang(setting: Setting, timing: Timing, balancer: LoadBalancer, rows: list[str]) -> Results:
    """Freeze the server that the operators are connected to, through load balancers in TCP mode and in HTTP mode."""
    server = balancer.servers[0]
    with (
        load_balancer(setting.programs.haproxy, setting.cluster, balancer.servers, mode="http") as proxy,
        _running_at(server, setting, proxy, rows) as proxied,
    ):
        time.sleep(timing.first_bookmark)
        with _running_at(server, setting, balancer, rows) as started:
            server.process.freeze()
            end, limit = time.monotonic() + timing.hang, timing.longest_delay
            with editing(setting, [*started, *proxied]):
                wait_until(lambda: not balancer.is_up(server), "the load balancer had noticed the hung server")
                if not balancer.connections(server):
                    raise RuntimeError("the connections to the hung server were closed when its health check failed")
                time.sleep(max(0, end - time.monotonic()))
            pairs = zip(started, proxied, strict=True)
            return {tcp.row: {HANG: tcp.delay(limit), HTTP_HANG: http.delay(limit)} for tcp, http in pairs}


def rolling_restart(setting: Setting, timing: Timing, balancer: LoadBalancer, rows: list[str]) -> Results:
    """Restart each server, and wait until the load balancer uses it again. A quick run restarts only one server."""
    with _running_at(balancer.servers[0], setting, balancer, rows) as started:
        with editing(setting, started):
            for server in balancer.servers[: 1 if setting.quick else None]:
                if not server.process.stop(TIMEOUT):
                    raise RuntimeError(f"{server.name} did not exit within {TIMEOUT:g} s after SIGTERM")
                server.start()
                server.wait_until_ready()
                wait_until(partial(balancer.is_up, server), "the load balancer used the restarted server")
        return {operator.row: {RESTART: operator.delay(timing.longest_delay)} for operator in started}


def rejections(setting: Setting, timing: Timing, balancer: LoadBalancer, rows: list[str]) -> Results:
    """Let all servers reject the requests of the operators."""
    with running(setting, balancer, rows, pages=setting.size(PAGES)) as started:
        users = [operator.user for operator in started]
        with rejecting(setting.cluster, balancer.servers, users), editing(setting, started):
            before = [operator.requests() for operator in started]
            time.sleep(timing.rejection)
            for operator, earlier in zip(started, before, strict=True):
                check_rejected(operator.row, since(earlier, operator.requests()))
        return {operator.row: {REJECTED: operator.delay(timing.longest_delay)} for operator in started}


def idle_timeout(setting: Setting, timing: Timing, balancer: LoadBalancer, rows: list[str]) -> Results:
    """Leave operators idle behind a load balancer with a short idle timeout."""
    haproxy, servers = setting.programs.haproxy, balancer.servers
    # A server fills its watch cache for a custom kind only after the first request for that kind. A watch from an
    # earlier version would expire on such a server, which would force any client to list again.
    wait_until(lambda: all(map(_can_watch_pages, servers)), "all servers had filled their watch caches")
    with (
        load_balancer(haproxy, setting.cluster, servers, idle_timeout=timing.idle_timeout) as impatient,
        running(setting, impatient, rows, pages=1) as cut,
    ):
        before = [operator.requests() for operator in cut]
        with _expecting_idle_timeout(impatient):
            _change_other_objects(setting, servers, extra=1.5 * timing.idle_timeout)
        with editing(setting, cut):
            time.sleep(INTERVAL)
        return {
            operator.row: {
                IDLE: operator.delay(timing.longest_delay),
                RELISTS: sum(request.is_full_list for request in since(earlier, operator.requests())),
            }
            for operator, earlier in zip(cut, before, strict=True)
        }


def since(earlier: Sequence[Request], requests: Sequence[Request]) -> list[Request]:
    """Return the requests that had not been received yet when `earlier` was read."""
    known = {request.id for request in earlier}
    return [request for request in requests if request.id not in known]


def check_rejected(row: str, requests: Sequence[Request]) -> None:
    """Raise RuntimeError unless an operator has had responses, and all of them were 429."""
    statuses = {request.status for request in requests if request.status is not None}
    if statuses != {429}:
        raise RuntimeError(f"{row}: expected only responses with status 429, got {sorted(statuses) or 'none'}")


def check_watches(row: str, requests: Mapping[str, Sequence[Request]], server: str) -> None:
    """Raise RuntimeError unless all watches of an operator are open at one server. `requests` is keyed by server."""
    watches = {name: sum(request.is_open_watch for request in received) for name, received in requests.items()}
    if not sum(watches.values()) == watches[server] >= len(KINDS):
        raise RuntimeError(f"{row}: expected {len(KINDS)} open watches, all at {server}, got {watches}")


@contextmanager
def _counting_idle_requests(
    setting: Setting, timing: Timing, balancer: LoadBalancer, rows: list[str]
) -> Iterator[Results]:
    """Leave operators idle during the block. The yielded results are filled in when the block ends."""
    results: Results = {}
    with running(setting, balancer, rows, pages=1) as started:
        before, began = [operator.requests() for operator in started], time.monotonic()
        yield results
        minutes = (time.monotonic() - began) / 60
        for operator, earlier in zip(started, before, strict=True):
            results[operator.row] = {REQUESTS: len(since(earlier, operator.requests())) / len(KINDS) / minutes}
        with editing(setting, started):
            time.sleep(INTERVAL)
        if max(operator.delay(timing.longest_delay) for operator in started) == timing.longest_delay:
            raise RuntimeError("an operator whose idle requests were counted no longer reconciles its Page")


@contextmanager
def _running_at(
    server: ApiServer, setting: Setting, balancer: LoadBalancer, rows: list[str]
) -> Iterator[list[Operator]]:
    """Start operators whose connections all lead to one server."""

    def check(operator: Operator) -> None:
        check_watches(operator.row, {each.name: each.requests(operator.user) for each in balancer.servers}, server.name)

    balancer.use_only(server)
    with running(setting, balancer, rows, pages=setting.size(PAGES)) as started:
        balancer.use_all()
        for operator in started:
            try:
                check(operator)
            except RuntimeError:  # the operator may just be renewing a watch
                time.sleep(0.3)
                check(operator)
        yield started


@contextmanager
def _expecting_idle_timeout(balancer: LoadBalancer) -> Iterator[None]:
    """Open a watch without events or bookmarks, and raise RuntimeError if the watch is still open at the end."""
    path = "/api/v1/namespaces/empty/configmaps?watch=true"
    with balancer.servers[0].request("GET", path, port=balancer.port) as connection:
        response = connection.getresponse()
        yield
        try:
            response.read()
        except HTTPException:  # the response ended without its last chunk
            return
        except TimeoutError:
            pass
    raise RuntimeError("the load balancer did not cut a silent watch")


def _change_other_objects(setting: Setting, servers: list[ApiServer], *, extra: float) -> None:
    """Change objects in a new namespace until the history before them has expired, and then for `extra` seconds.

    A quick run does not wait for the history to expire.
    """
    namespace = setting.cluster.new_namespace()
    objects, watches = [], []
    for kind in KINDS:
        resource, metadata = setting.cluster.client.resource(*kind), {"name": "other", "namespace": namespace}
        created = resource.create(operators.new_page(**metadata) if kind == PAGE else {"metadata": metadata})
        objects.append((resource, created.key))
        folder = f"/{'apis' if kind == PAGE else 'api'}/{kind[0]}/namespaces/{namespace}/{resource.info().plural}"
        watches.append(f"{folder}?watch=true&resourceVersion={created.resource_version}")

    def change() -> None:
        time.sleep(CHANGE_INTERVAL)
        for resource, key in objects:
            resource.patch(key, {"metadata": {"annotations": {"changed": str(time.monotonic())}}})

    def change_until_expired() -> bool:
        change()
        return setting.quick or all(_is_expired(server, watch) for server in servers for watch in watches)

    wait_until(change_until_expired, "the history of the watch caches had expired")
    end = time.monotonic() + extra
    while time.monotonic() < end:
        change()


def _can_watch_pages(server: ApiServer) -> bool:
    with server.request("GET", f"/apis/{PAGE[0]}/pages?watch=true&resourceVersion=0") as connection:
        return connection.getresponse().status == 200


def _is_expired(server: ApiServer, watch: str) -> bool:
    with server.request("GET", watch) as connection:
        response = connection.getresponse()
        if response.status != 200:  # a server answers 429 while it fills its watch cache for a new kind
            return False
        event = json.loads(response.readline())
    return bool(event["type"] == "ERROR" and event["object"]["code"] == 410)
