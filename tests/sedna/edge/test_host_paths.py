"""Which paths of a node an operator's list allows."""

import pytest

from pysedna.sedna.edge import HostPaths


@pytest.mark.parametrize(
    ("allowed", "accepted", "rejected"),
    [
        ("/", "/model /data/ /etcetera /opt/models /mnt/etc", "/ // /. /etc //etc/ /./etc/x /var/lib/kubelet /opt"),
        ("/", "/data/..x", "/data/../etc /data/.. etc ./data /rootfs/etc /proc/1/root /home/me/.ssh"),
        ("/data/ /models", "/data /data/a/b //models/m", "/ /database /output"),
        ("/ /dev/video0", "/data /dev/video0", "/dev /dev/sda"),
        ("/opt /home", "/opt/models /home/me", "/opt /opt/cni/bin /opt/kb-data /opt/kb-data/kb.sqlite3"),
        ("", "", "/data"),
    ],
)
def test_a_path_allows_its_subdirectories_except_system_directories(allowed: str, accepted: str, rejected: str) -> None:
    paths = HostPaths(tuple(allowed.split()))
    assert [path for path in f"{accepted} {rejected}".split() if paths.check(path) is None] == accepted.split()


def test_a_url_without_a_scheme_is_a_host_path() -> None:
    assert HostPaths(()).check_url("s3://bucket/etc") is None
    assert HostPaths().check_url("etc/shadow") == "host path 'etc/shadow' must be absolute and must not contain '..'"


@pytest.mark.parametrize("path", ["data", "/data/../etc", ""])
def test_allowed_paths_are_absolute(path: str) -> None:
    with pytest.raises(ValueError, match="expected an absolute path"):
        HostPaths((path,))
