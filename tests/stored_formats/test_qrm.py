"""An agent finds the allocations and the priorities that an earlier version has left on the node."""

import ctypes
import json
import os
import struct
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from qrm.bpf import HashMap, MapConfig
from qrm.bpf.links import links_folder
from qrm.oom.running import native_values, stored_natives
from qrm.plugin.memory import NodeMemory
from qrm.plugin.state_file import StateFile
from qrm.plugin.topology import NumaNode

SAMPLES = Path(__file__).parent / "samples/8393b4c1/qrm"
MAP = json.loads((SAMPLES / "map.json").read_text())  # what the kernel has reported; keys and values are bytes in hex
GIB = 2**30


def test_each_container_keeps_its_numa_nodes_and_its_memory(tmp_path: Path) -> None:
    path = tmp_path / "state"
    path.touch(0o600)
    path.write_bytes((SAMPLES / "state").read_bytes())
    with closing(StateFile(path)) as file:
        pods, error = file.open()
    memory = NodeMemory(tuple(NumaNode(id, 0, 8 * GIB, 8 * GIB) for id in range(3)), pods)
    found = {
        f"{each.namespace}/{each.pod}/{name}": (memory.nodes(each), memory.size(each) // GIB)
        for containers in pods.values()
        for name, each in containers.items()
    }
    assert (error, [*pods]) == ("", ["uid-db", "uid-cache", "uid-web"])
    assert found == {
        "shop/db/main": ((0,), 8),
        "shop/cache/main": ((1,), 1),
        "shop/web/open": ((2,), 1),
        "shop/web/not_exclusive": ((1, 2), 1),
        "shop/web/any": ((0, 1, 2), 1),
    }


def libbpf(function: str, *arguments: Any, **options: Any) -> int:
    """Answer as a kernel in which the sample is pinned, because a real map needs root."""
    match function, arguments:
        case "bpf_obj_get", (path,) if path == MAP["path"].encode():
            return os.open(os.devnull, os.O_RDONLY)
        case "bpf_obj_get_info_by_fd", (_, info, _):
            fields = struct.pack("5I", MAP["map_type"], 1, MAP["key_size"], MAP["value_size"], MAP["max_entries"])
            ctypes.memmove(info, fields, len(fields))
        case "bpf_map_lookup_elem", (_, key, value):
            stored = bytes.fromhex(MAP["entries"][ctypes.string_at(key, MAP["key_size"]).hex()])
            ctypes.memmove(value, stored, len(stored))
        case _:
            raise AssertionError(f"unexpected call: {function}{arguments}")
    return 0


@pytest.mark.skipif(sys.byteorder != "little", reason="the sample comes from a little-endian machine")
def test_the_pinned_map_is_found_and_gives_each_cgroup_its_priority(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in ("maps", "libbpf"):
        monkeypatch.setattr(f"qrm.bpf.{module}.call", libbpf)
    config = MapConfig()
    with HashMap.open_or_create(config.path, name=config.name) as priorities:
        assert (priorities.lookup(4242), priorities.lookup(2**63 + 5)) == (-100, 300)
    assert links_folder(config.path) == MAP["links"]


def test_the_attribute_of_a_cgroup_gives_each_process_its_original_value(monkeypatch: pytest.MonkeyPatch) -> None:
    attributes = json.loads((SAMPLES.parents[1] / "d532132c/qrm/cgroup-attributes.json").read_text())
    # Not every file system has extended attributes.
    monkeypatch.setattr(os, "getxattr", lambda cgroup, name: attributes[name].encode(), raising=False)
    assert native_values(stored_natives("cgroup"), {1: -997, 2: 400}) == {1: 936, 2: 1000}
