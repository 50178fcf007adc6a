"""Sharded replicas in real processes, behind a link that delays every request to a real API server."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from urllib.parse import urlsplit

import msgspec
import pytest

from leaderelection import BUCKETS, Config, LeaseLock, Record
from leaderelection.shards import LEADER, ROSTER, Member
from pysedna.testing import ControlPlane
from tests.support.waiting import TIMEOUT, eventually

pytestmark = [pytest.mark.kube, pytest.mark.slow]

ROUND_TRIP, REPLICAS = 1.2, 3
OPERATOR = "def setup(manager):\n    manager.controller('maps', ('v1', 'ConfigMap'), lambda key, context: None)\n"


@contextmanager
def slow_link(server: str) -> Iterator[str]:
    """Yield the URL of a TCP relay to `server` that delays each direction by half the round trip."""

    async def forward(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            while data := await source.read(1 << 16):
                loop.call_later(ROUND_TRIP / 2, lambda data=data: sink.is_closing() or sink.write(data))
        loop.call_later(ROUND_TRIP / 2, sink.close)

    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        far_reader, far_writer = await asyncio.open_connection(target.hostname, target.port)
        try:
            await asyncio.gather(forward(reader, far_writer), forward(far_reader, writer))
        finally:
            if stop.is_set():
                writer.close()
                far_writer.close()

    with asyncio.Runner() as runner:
        loop, target, stop = runner.get_loop(), urlsplit(server), asyncio.Event()
        listener = runner.run(asyncio.start_server(relay, "127.0.0.1", 0))
        thread = threading.Thread(target=loop.run_until_complete, args=(stop.wait(),))
        thread.start()
        try:
            yield f"https://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
        finally:
            loop.call_soon_threadsafe(stop.set)
            thread.join()
            listener.close()


def members(record: Record | None) -> list[Member]:
    entries = {} if record is None else record.table
    return [msgspec.json.decode(text, type=Member) for name, text in entries.items() if name != ROSTER]


def test_three_replicas_share_the_buckets_and_stay_up_at_a_round_trip_of_more_than_a_second(tmp_path: Path) -> None:
    def has_renewed_for_two_leases() -> bool:
        assert [replica.poll() for replica in replicas] == [None] * REPLICAS
        found = members(lock.get(TIMEOUT))
        if sorted(len(member.buckets - {LEADER}) for member in found) == [BUCKETS // 3, *[BUCKETS // 3 + 1] * 2]:
            renewals.update((member.identity, member.renew_time) for member in found)
        counts = Counter(identity for identity, _ in renewals)
        return min(counts.values(), default=0) >= 2 * Config().lease_duration / Config().retry_period

    with ExitStack() as stack:
        plane, renewals = stack.enter_context(ControlPlane(controllers=())), set[tuple[str, int]]()
        (lock := LeaseLock(plane.client, "default/maps")).create(Record(), TIMEOUT)
        address = stack.enter_context(slow_link(plane.client.server))
        (tmp_path / "kubeconfig").write_text(Path(plane.kubeconfig).read_text().replace(plane.client.server, address))
        (tmp_path / "maps.py").write_text(OPERATOR)
        command = [sys.executable, "-m", "pysedna", "run", str(tmp_path / "maps.py"), "--sharded", "--http=127.0.0.1:0"]
        command += [f"--kubeconfig={tmp_path / 'kubeconfig'}", "--lease-name=maps", "--lease-namespace=default"]
        replicas = [stack.enter_context(subprocess.Popen(command)) for _ in range(REPLICAS)]
        for replica in replicas:
            stack.callback(replica.kill)
        eventually(has_renewed_for_two_leases, "the shares are equal, and have been renewed", interval=0.5)
