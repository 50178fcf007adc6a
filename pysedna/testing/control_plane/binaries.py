"""Finds the programs of the control plane: etcd, kube-apiserver, kube-controller-manager.

Each program is looked up in these places, in order: the program's own environment variable (``TEST_ASSET_ETCD``, ...),
the directory ``KUBEBUILDER_ASSETS``, and the cache of `pysedna install-kube`. The programs need not come from the same
place. For example, envtest's asset directories contain no kube-controller-manager, so that program can come from the
cache while the other two come from envtest.
"""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from informers.support import trusted_path
from pysedna.testing.control_plane.errors import BinariesMissingError
from pysedna.testing.control_plane.settings import ASSETS, PROGRAMS, Settings, variable

KUBERNETES_VERSION = "1.34.3"
ETCD_VERSION = "3.4.16"


def cache_directory(settings: Settings) -> Path:
    """Return the cache directory for the pinned versions of Kubernetes and etcd."""
    return settings.cache / f"{KUBERNETES_VERSION}-etcd-{ETCD_VERSION}"


def find_binaries(settings: Settings, programs: Sequence[str] = PROGRAMS) -> Mapping[str, Path]:
    """Return the path of each program.

    Raises BinariesMissingError if a program is not found, and PermissionError if the cache belongs to another user.
    """
    found: dict[str, Path] = {}
    missing: list[str] = []
    for name in programs:
        path = _find(name, settings)
        if path is None:
            missing.append(name)
        else:
            found[name] = path
    if missing:
        where = f"{cache_directory(settings)}" + (f" and {ASSETS}={settings.assets}" if settings.assets else "")
        raise BinariesMissingError(f"{', '.join(missing)} not found in {where}: run `pysedna install-kube`")
    return found


def _find(name: str, settings: Settings) -> Path | None:
    if name in settings.programs:
        path = settings.programs[name]
        if not is_program(path):
            raise BinariesMissingError(f"{variable(name)}={path}: not an executable file")
        return path
    if settings.assets and is_program(settings.assets / name):
        return settings.assets / name
    cached = cache_directory(settings) / name
    return trusted_path(cached) if is_program(cached) else None


def is_program(path: Path) -> bool:
    """Return whether the path is an executable file."""
    return path.is_file() and os.access(path, os.X_OK)
