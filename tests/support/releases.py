"""Manifests that other projects publish, from the folder in the variable RELEASES. Without it, a test is skipped.

The folder has files of JSON compressed with xz: `crds`, `examples`, and one with two releases per project.
"""

import json
import lzma
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from informers.objects.views import Json


@dataclass(frozen=True, slots=True)
class Releases:
    """Two releases of a project, and the namespace to install them in."""

    namespace: str
    old: list[Json]
    new: list[Json]


def published_crds() -> list[Json]:
    """Return the CustomResourceDefinitions of a dozen projects."""
    return list(_load("crds"))


def published_examples() -> list[Json]:
    """Return objects of these kinds. Some are invalid."""
    return list(_load("examples"))


def projects() -> list[str]:
    """Return the names of the projects that have releases; none without the variable."""
    files = Path(folder).glob("*.json.xz") if (folder := os.environ.get("RELEASES")) else ()
    return sorted({file.name.removesuffix(".json.xz") for file in files} - {"crds", "examples"})


def releases(project: str) -> Releases:
    """Return the releases of a project, such as "istio"."""
    found = _load(project)
    return Releases(found["namespace"], found["old"], found["new"])


def _load(name: str) -> Any:
    folder = os.environ.get("RELEASES") or pytest.skip("RELEASES does not name a folder with published manifests")
    if not (file := Path(folder, f"{name}.json.xz")).exists():
        pytest.skip(f"the folder in RELEASES has no {file.name}")
    return json.loads(lzma.decompress(file.read_bytes()))
