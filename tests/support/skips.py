"""A plugin that skips the tests of missing engines, and summarizes all skipped tests by what is missing.

`pytest -rs` lists each with its reason.
"""

import re
from collections import Counter
from importlib.util import find_spec
from pathlib import Path

import pytest

ENGINES = {"needs_cel": "cel_expr_python", "needs_re2": "re2"}
# The first pattern that is found in a reason decides. Other reasons are shown as they are.
MISSING = {
    r"kubectl": "kubectl (`make kube` installs it)",
    r"install-kube|etcdctl|rattler": "a real control plane (`make kube` installs it)",
    r"chromium": "Chromium (Debian: apt install chromium)",
    r"minio": "MinIO (conda-forge: minio-server)",
    r"no go on": "Go",
    r"libbpf is missing": "libbpf (Debian: apt install libbpf1)",
    r"SEDNA_[A-Z]+|KATALYST_PROTO|RELEASES": "files or programs of other projects (CONTRIBUTING.md)",
    r"\broot\b|CAP_[A-Z]+|cgroup|BPF|namespace|mounts|not permitted|Permission denied": "root, or other privileges",
}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--save-skipped", type=Path, metavar="FILE", help="List the skipped tests for `pytest @FILE`.")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for marker, module in ENGINES.items():
        if find_spec(module) is None:
            for item in items:
                if item.get_closest_marker(marker):
                    item.add_marker(pytest.mark.skip(f"need {module}, which setup.cfg leaves out on this Python"))


def what_is_missing(reason: str) -> str:
    return next((f"need {what}" for pattern, what in MISSING.items() if re.search(pattern, reason)), reason)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    reports = terminalreporter.stats.get("skipped", [])
    if file := config.getoption("save_skipped"):
        file.write_text("".join(f"{report.nodeid}\n" for report in reports))
    if reports:
        terminalreporter.section("skipped tests (-rs lists them)")
    counts = Counter(what_is_missing(report.longrepr[2].removeprefix("Skipped: ")) for report in reports)
    for missing, count in counts.most_common():
        terminalreporter.line(f"{count:5} {missing}")
