"""Facts that need no discovery request: the properties of the stable built-in kinds, and the plural of a kind.

The table `built_in_kinds.txt` is derived from the discovery documents and storage strategies of Kubernetes.
The script tests/kube/built_in_types.py generates the table. Each line has an apiVersion, a kind, and one word for each
property of that kind.
"""

import re
from collections.abc import Mapping, Sequence
from pathlib import Path

TRAITS: Mapping[tuple[str, str], Sequence[str]] = {
    (api_version, kind): words
    for api_version, kind, *words in map(str.split, Path(__file__).with_suffix(".txt").read_text().splitlines())
}
"""Maps (apiVersion, kind) to the properties of a built-in kind, such as "cluster" (its scope) and "short_names=cm"."""
_BUILT_IN_GROUPS = frozenset(api_version.rpartition("/")[0] for api_version, _ in TRAITS)


def is_custom_group(group: str) -> bool:
    """Return whether an API group is a custom group, rather than a group that the API server has built in.

    The suffix ".k8s.io" does not tell, because the kinds of the Gateway API, for example, are defined by CRDs.
    """
    return "." in group and group not in _BUILT_IN_GROUPS


def plural_of(kind: str) -> str:
    """Return the resource name for a kind, which is its regular English plural in lower case."""
    name = kind.lower()
    if name == "endpoints":
        return name
    if name.endswith(("s", "x", "z", "ch", "sh")):
        return f"{name}es"
    return re.sub(r"(?<=[^aeiou])y$", "ie", name) + "s"
