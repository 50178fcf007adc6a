"""An embedded cluster rejects the other users of the machine."""

import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from pysedna.testing import LocalCluster
from pysedna.testing.cluster.http import peers

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="need Linux")

REQUEST = """
import sys, urllib.error, urllib.request
for _ in range(20):
    try:
        print(urllib.request.urlopen(sys.argv[1]).status)
    except urllib.error.HTTPError as error:
        print(error.status, error.read().decode())
"""
TABLE = """  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 0100007F:C350 01 00000000:00000000 00:00000000 00000000     0        0 11 1
   1: 0100007F:C350 0100007F:1F90 01 00000000:00000000 00:00000000 00000000  1000        0 12 1
   2: 0100007F:C351 0100007F:1F90 06 00000000:00000000 03:00000000 00000000     0        0 0 3
"""


@pytest.mark.parametrize(("port", "user"), [(50000, 1000), (50001, None), (50002, None)])
def test_only_an_open_socket_in_the_table_has_an_owner(port: int, user: int | None) -> None:
    assert peers.owner_in_table(TABLE, ("127.0.0.1", port), ("127.0.0.1", 8080)) == user


@pytest.mark.parametrize(("host", "table"), [("127.0.0.1", "/proc/net/tcp"), ("::1", "/proc/net/tcp6")])
def test_an_own_connection_belongs_to_this_user_until_it_is_closed(host: str, table: str) -> None:
    try:
        server = socket.create_server((host, 0), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
    except OSError:
        pytest.skip(f"this machine has no address {host}")
    with server:
        with socket.create_connection(far := server.getsockname()[:2]) as client:
            near = client.getsockname()[:2]
            assert peers.owner_in_table(Path(table).read_text(), near, far) == os.getuid()
            if (found := peers.owner_by_sock_diag(near, far)) is None:
                pytest.skip("this kernel has no sock_diag")
            assert found == os.getuid()
        assert peers.owner_by_sock_diag(near, far) is None
        assert peers.owner_by_sock_diag(far, (host, 1)) is None, "a listener is no connection"


@pytest.mark.parametrize("has_sock_diag", [True, False])
def test_another_user_is_rejected_on_each_connection(
    ordinary_python: list[str], has_sock_diag: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if not has_sock_diag:
        monkeypatch.setattr(peers, "_NETLINK_SOCK_DIAG", 31)
    with LocalCluster(controllers=False) as cluster:
        assert cluster.client.resource("v1", "Secret").list().items == []
        command = [*ordinary_python, "-c", REQUEST, f"{cluster.address}/api/v1/secrets"]
        answers = subprocess.run(command, capture_output=True, text=True, check=True, cwd="/").stdout.splitlines()
    assert [answer.startswith("403 ") and "not of user 65534" in answer for answer in answers] == [True] * 20
