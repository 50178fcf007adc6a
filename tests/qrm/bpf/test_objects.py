"""`BpfObject` loads object files with libbpf, and says why if it cannot."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from qrm.bpf import BpfError, HashMap
from qrm.bpf.objects import BpfObject

WITHOUT_LIBBPF = """
import sys
from qrm.bpf import libbpf, probe
from qrm.node import Node, NodeConfig
from qrm.pod_sources import FilePods
from pathlib import Path

libbpf._SONAME = "libbpf.so.missing"
print(probe().maps.detail)
print(*Node(NodeConfig(), FilePods(Path(sys.argv[1])), print).agent.status().problems)
"""


def patched(policy: Path, folder: Path, old: bytes, new: bytes) -> Path:
    """Return a copy of an object file in which a string is replaced with one of the same length."""
    assert old in policy.read_bytes()
    copy = folder / policy.name
    copy.write_bytes(policy.read_bytes().replace(old, new))
    return copy


def test_a_rejected_program_is_explained_by_the_verifier_and_nothing_is_printed(
    policy: Path, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    proprietary = patched(policy.with_name("harness.bpf.o"), tmp_path, b"GPL\0", b"EUL\0")
    with pytest.raises(BpfError, match=r"^load harness\.bpf\.o: .*cannot call GPL-restricted function"):
        BpfObject(proprietary)
    assert capfd.readouterr() == ("", "")


def test_a_map_that_the_file_does_not_define_is_rejected(policy: Path) -> None:
    with HashMap.create(name="test", max_entries=1) as other, pytest.raises(BpfError, match="defines no map 'other'"):
        BpfObject(policy, maps={"other": other})


def test_a_map_with_other_keys_than_the_file_defines_is_rejected(policy: Path) -> None:
    with HashMap.create(name="test", max_entries=1) as narrow:
        narrow.key_size = 4
        with pytest.raises(BpfError, match="expected keys of 4 and values of 8 bytes, found 8 and 8"):
            BpfObject(policy, maps={"oom_priority": narrow})


def bpf_descriptors() -> int:
    links = (os.path.realpath(entry.path) for entry in list(os.scandir("/proc/self/fd")))
    return sum("anon_inode:bpf" in link for link in links)


def test_nothing_stays_open_after_closing_or_a_failed_attachment(policy: Path, tmp_path: Path) -> None:
    before = bpf_descriptors()
    with BpfObject(policy) as loaded:
        loaded.attach()
        assert bpf_descriptors() > before
    nowhere = BpfObject(patched(policy, tmp_path, b"task_rename", b"nonexistent"))
    with pytest.raises(BpfError, match=r"attach the program 'policy' of policy\.bpf\.o: .*nonexistent"):
        nowhere.attach()
    assert bpf_descriptors() == before


def test_without_libbpf_the_agent_uses_oom_score_adj_and_names_the_package(tmp_path: Path) -> None:
    pods = tmp_path / "pods.json"
    pods.write_text('{"kind": "PodList", "items": []}')
    done = subprocess.run([sys.executable, "-c", WITHOUT_LIBBPF, pods], stdout=subprocess.PIPE, text=True, check=True)
    message, backends = done.stdout.splitlines()
    assert message.startswith("libbpf is missing: install the package libbpf1 on Debian")
    assert "oom-score-adj" in backends.split()
