"""Paths and host names in the texts of containers without private mounts."""

import pytest

from pysedna.testing.cluster.processes.paths import replacements, rewrite

PATHS = {"/data": "/r/data", "/home/model": "/r/home/model"}
HOSTS = {"agg.default": "127.96.0.1", "agg.default.svc": "127.96.0.1"}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("/data", "/r/data"),
        ("--file=/data/train.npz", "--file=/r/data/train.npz"),
        ("/data:/home/model/x", "/r/data:/r/home/model/x"),
        ("open('/data')", "open('/r/data')"),
        ("/database /my/data data /data-2 /data.txt", "/database /my/data data /data-2 /data.txt"),
        ("http://agg.default:80/data", "http://127.96.0.1:80/data"),
        ("agg.default.svc", "127.96.0.1"),
        ("agg.default.example.com my-agg.default", "agg.default.example.com my-agg.default"),
    ],
)
def test_only_whole_paths_and_names_are_replaced(text: str, expected: str) -> None:
    assert rewrite(text, PATHS, HOSTS) == expected


def test_parents_that_exist_only_because_of_a_mount_belong_to_it() -> None:
    real = {"/home", "/etc", "/etc/passwd"}
    found = replacements(["/data/train", "/home/model", "/etc/passwd"], "/r", real.__contains__)
    assert found == {"/data": "/r/data", "/home/model": "/r/home/model", "/etc/passwd": "/r/etc/passwd"}
