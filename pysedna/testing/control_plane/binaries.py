"""Finds the programs of the control plane: etcd, kube-apiserver, kube-controller-manager.

Each program is looked up in these places, in order: the program's own environment variable (``TEST_ASSET_ETCD``, ...),
the directory ``KUBEBUILDER_ASSETS``, and the cache of `pysedna install-kube`. The programs need not come from the same
place. For example, envtest's asset directories contain no kube-controller-manager, so that program comes from the
installed version that matches the API server.
"""

import os
import re
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from informers.support import trusted_path
from pysedna.testing.control_plane.errors import BinariesMissingError, SettingError
from pysedna.testing.control_plane.settings import ASSETS, PROGRAMS, Settings, variable

KUBERNETES_VERSION = "1.34.3"
ETCD_VERSION = "3.4.16"
ETCD, API_SERVER, CONTROLLER_MANAGER = PROGRAMS

_OLDEST_MINOR = 30
_VERSION = re.compile(r"v?(1\.([0-9]+)(\.[0-9]+(-(alpha|beta|rc)\.[0-9]+)?)?)")


def parse_version(text: str) -> str:
    """Validate a Kubernetes version such as 1.37 or v1.37.2, and return it without the "v". Raises SettingError."""
    if (found := _VERSION.fullmatch(text)) is None or int(found[2]) < _OLDEST_MINOR:
        raise SettingError(f"expected a version of Kubernetes from 1.{_OLDEST_MINOR} on, such as 1.37.0, got {text!r}")
    return found[1]


def cache_directory(settings: Settings, version: str = KUBERNETES_VERSION) -> Path:
    """Return the cache directory of a Kubernetes release, such as 1.37.2."""
    return settings.cache / f"{version}-etcd-{ETCD_VERSION}"


def installed(settings: Settings, version: str) -> Path | None:
    """Return the directory of an installed version, or None. 1.37 means the newest installed release of 1.37."""
    pattern = cache_directory(settings, f"{version}.*" if version.count(".") == 1 else version).name
    found = [each for each in settings.cache.glob(pattern) if all(is_program(each / name) for name in PROGRAMS)]
    return trusted_path(max(found, key=_release_order)) if found else None


def _release_order(directory: Path) -> tuple[int, bool, str]:
    release, _, stage = directory.name.partition("-etcd-")[0].partition("-")
    return int(release.rpartition(".")[2]), not stage, stage


def with_version(settings: Settings, version: str) -> Settings:
    """Return settings that select an installed version of Kubernetes. Raises BinariesMissingError if there is none."""
    if (directory := installed(settings, version)) is None:
        raise BinariesMissingError(f"Kubernetes {version} is not installed: {_advice(version)}")
    own_etcd = {name: path for name, path in settings.programs.items() if name == ETCD}
    return replace(settings, assets=directory, programs=own_etcd)


def find_binaries(settings: Settings, programs: Sequence[str] = PROGRAMS) -> Mapping[str, Path]:
    """Return the path of each program.

    :raises BinariesMissingError: a program is not found
    :raises SettingError: the directory of the assets is missing, or the versions of the programs do not fit together
    :raises PermissionError: the cache belongs to another user
    """
    minor = minor_version(server) if (server := _given(API_SERVER, settings)) else 0
    version = f"1.{minor}" if minor else ""
    cache = (installed(settings, version) if version else None) or cache_directory(settings)
    found = {name: path for name in programs if (path := _given(name, settings) or _cached(cache / name))}
    if missing := [name for name in programs if name not in found]:
        where = f"{settings.cache} and {ASSETS}={settings.assets}" if settings.assets else cache
        raise BinariesMissingError(f"{', '.join(missing)} not found in {where}: {_advice(version)}")
    if settings.assets and not settings.assets.is_dir():  # do not silently use the cached version instead
        raise SettingError(f"{ASSETS}={settings.assets}: not a directory")
    if API_SERVER in found and CONTROLLER_MANAGER in found:
        _check_skew(found[API_SERVER], found[CONTROLLER_MANAGER])
    return found


def _check_skew(server: Path, controllers: Path) -> None:
    """Enforce the skew policy of Kubernetes. Controllers that are too old drop new fields from the pods they create."""
    server_minor, minor = minor_version(server), minor_version(controllers)
    if server_minor and minor and minor not in (server_minor, server_minor - 1):
        raise SettingError(
            f"Kubernetes does not allow the controllers of 1.{minor} ({controllers}) with the API server of "
            f"1.{server_minor} ({server}): {_advice(f'1.{server_minor}')}"
        )


def minor_version(program: Path) -> int:
    """Return the minor version of a program of Kubernetes, such as 37, or 0 if the program reports none."""
    output = subprocess.run([program.absolute(), "--version"], capture_output=True, check=False).stdout
    return int(found[1]) if (found := re.search(rb"v1\.([0-9]+)", output)) else 0


def _advice(version: str) -> str:
    return f"run `pysedna install-kube --version {version}`" if version else "run `pysedna install-kube`"


def _given(name: str, settings: Settings) -> Path | None:
    if name in settings.programs:
        path = settings.programs[name]
        if not is_program(path):
            raise BinariesMissingError(f"{variable(name)}={path}: not an executable file")
        return path
    return settings.assets / name if settings.assets and is_program(settings.assets / name) else None


def _cached(path: Path) -> Path | None:
    return trusted_path(path) if is_program(path) else None


def is_program(path: Path) -> bool:
    """Return whether the path is an executable file."""
    return path.is_file() and os.access(path, os.X_OK)
