"""`probe` says what works, and leaves nothing behind."""

import os
from pathlib import Path

from qrm.bpf import HashMap, probe
from qrm.bpf.objects import BpfObject


def test_each_line_reports_a_capability_or_why_it_is_unavailable(bpffs: str) -> None:
    before = os.listdir(bpffs)
    found = probe(f"{bpffs}/folder/priorities")
    assert found.maps
    assert found.pins
    assert os.listdir(bpffs) == before
    for capability in (found.maps, found.pins, found.evaluator, found.kills, found.lower_scores):
        assert capability or capability.detail
        assert f"{'yes' if capability else 'no '}  {capability.what}" in str(found)


def test_a_path_that_cannot_hold_a_map_is_reported_with_the_remedy(bpf: None) -> None:
    found = probe("/proc/priorities")
    assert not found.pins
    assert "mount -t bpf" in found.pins.detail


def test_a_map_that_another_program_uses_already_is_effective(bpffs: str, policy: Path) -> None:
    path = f"{bpffs}/priorities"
    with (
        HashMap.open_or_create(path, name="priorities", max_entries=1) as priorities,
        BpfObject(policy, maps={"oom_priority": priorities}),
    ):
        found = probe(path)
    assert found.pins.detail == "it exists"
    assert found.evaluator
    assert found.evaluator.detail == "the program 'policy' uses it"
