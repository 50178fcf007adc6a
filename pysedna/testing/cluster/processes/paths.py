"""Replaces paths and names of Services in texts, where a container cannot have private mounts. Pure functions."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping


def replacements(mount_paths: Iterable[str], root: str, exists: Callable[[str], bool]) -> dict[str, str]:
    """The prefix of paths that each mount path stands for, and its place below `root`.

    Parents that only exist because of the mount belong to it: with a mount at /data/train, a text may name /data.
    """
    found = {}
    for path in mount_paths:
        parts = path.strip("/").split("/")
        prefixes = ["/" + "/".join(parts[: count + 1]) for count in range(len(parts))]
        prefix = next((candidate for candidate in prefixes if not exists(candidate)), path)
        found[prefix] = root + prefix
    return found


def rewrite(text: str, paths: Mapping[str, str], hosts: Mapping[str, str]) -> str:
    """The text with paths and host names replaced, where they are not part of a longer one."""
    text = _replace(text, paths, before=r"[\w./~-]", after=r"(?=/|[^\w.-]|\.?$)")
    return _replace(text, hosts, before=r"[\w.-]", after=r"(?![\w-]|\.\w)")


def _replace(text: str, names: Mapping[str, str], *, before: str, after: str) -> str:
    if not names:
        return text
    choice = "|".join(re.escape(name) for name in sorted(names, key=len, reverse=True))
    return re.sub(f"(?<!{before})({choice}){after}", lambda match: names[match[1]], text)
