"""What is known about kinds without asking a server: the stable built-in kinds, and how resources are named.

The table `built_in_kinds.txt` is derived from the discovery documents and storage strategies of Kubernetes;
tests/kube/built_in_types.py generates it. A line has the apiVersion, the kind, and words for its properties.
"""

import re
from collections.abc import Mapping, Sequence
from pathlib import Path

TRAITS: Mapping[tuple[str, str], Sequence[str]] = {
    (api_version, kind): words
    for api_version, kind, *words in map(str.split, Path(__file__).with_suffix(".txt").read_text().splitlines())
}
"""The properties of the built-in kinds, such as "cluster" and "short_names=cm", by apiVersion and kind."""


def plural_of(kind: str) -> str:
    """Return the regular English plural of a kind in lower case, which is the name of its resource."""
    name = kind.lower()
    if name == "endpoints":
        return name
    if name.endswith(("s", "x", "z", "ch", "sh")):
        return f"{name}es"
    return re.sub(r"(?<=[^aeiou])y$", "ie", name) + "s"
