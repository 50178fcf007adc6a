"""The memory files of cgroups, in an ordinary directory. All sizes are MiB."""

from pathlib import Path

from qrm.demo.sandbox import MIB


def cgroup_v2(path: Path, usage: int, *, inactive: int = 0, limit: int | None = None, root: bool = False) -> None:
    path.mkdir(parents=True, exist_ok=True)
    stat = {"anon": usage - inactive, "file": inactive, "inactive_file": inactive}
    (path / "memory.stat").write_text("".join(f"{name} {size * MIB}\n" for name, size in stat.items()))
    if not root:
        (path / "memory.current").write_text(f"{usage * MIB}\n")
        (path / "memory.max").write_text(f"{limit * MIB if limit else 'max'}\n")


def cgroup_v1(path: Path, usage: int, *, inactive: int = 0, limit: int | None = None, root: bool = False) -> None:
    path.mkdir(parents=True, exist_ok=True)
    (path / "memory.stat").write_text(f"inactive_file 0\ntotal_inactive_file {inactive * MIB}\n")
    (path / "memory.usage_in_bytes").write_text(f"{usage * MIB}\n")
    (path / "memory.limit_in_bytes").write_text(f"{limit * MIB if limit else 9223372036854771712}\n")
