"""Pure functions that rewrite mount paths and Service names in a container's command and environment.

The rewriting is needed for a container without a private mount namespace. Such a container has no volume mounts and no
/etc/hosts file of its own.
"""

import re
from collections.abc import Callable, Iterable, Mapping


def replacements(mount_paths: Iterable[str], root: str, exists: Callable[[str], bool]) -> dict[str, str]:
    """Return a mapping from the path prefixes that need rewriting to their locations below `root`.

    If a parent directory of a mount path does not exist on this machine, the parent is rewritten too. For example, if a
    volume is mounted at /data/train and this machine has no /data, then /data and all paths below it are rewritten.
    """
    found = {}
    for path in mount_paths:
        parts = path.strip("/").split("/")
        prefixes = ["/" + "/".join(parts[: count + 1]) for count in range(len(parts))]
        prefix = next((candidate for candidate in prefixes if not exists(candidate)), path)
        found[prefix] = root + prefix
    return found


def rewrite(text: str, paths: Mapping[str, str], hosts: Mapping[str, str]) -> str:
    """Replace paths and host names in a text, except where they are part of a longer name."""
    text = _replace(text, paths, before=r"[\w./~-]", after=r"(?=/|[^\w.-]|\.?$)")
    return _replace(text, hosts, before=r"[\w.-]", after=r"(?![\w-]|\.\w)")


def _replace(text: str, names: Mapping[str, str], *, before: str, after: str) -> str:
    if not names:
        return text
    choice = "|".join(re.escape(name) for name in sorted(names, key=len, reverse=True))
    return re.sub(f"(?<!{before})({choice}){after}", lambda match: names[match[1]], text)
