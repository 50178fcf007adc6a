"""`Settings`: reads envtest's environment variables. No other module reads these variables."""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from informers.support import checked
from pysedna.testing.control_plane.errors import SettingError

PROGRAMS = ("etcd", "kube-apiserver", "kube-controller-manager")
"""The programs of a control plane, in the order in which they start."""

ASSETS = "KUBEBUILDER_ASSETS"
EXISTING = "USE_EXISTING_CLUSTER"
START_TIMEOUT = "KUBEBUILDER_CONTROLPLANE_START_TIMEOUT"
STOP_TIMEOUT = "KUBEBUILDER_CONTROLPLANE_STOP_TIMEOUT"

START_SECONDS = 60.0
STOP_SECONDS = 20.0

_UNITS = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "ns": 1e-9}
_DURATION_PART = re.compile(r"(\d+\.?\d*|\.\d+)(ns|us|µs|ms|s|m|h)")


@checked
@dataclass(frozen=True, slots=True)
class Settings:
    """The settings of a `ControlPlane`, which are usually read from environment variables."""

    cache: Path
    """The cache for installed programs, with one directory per version."""
    assets: Path | None = None
    """A directory with the programs, as created by setup-envtest."""
    programs: Mapping[str, Path] = field(default_factory=dict)
    """The paths of individual programs, by program name."""
    use_existing_cluster: bool = False
    start_timeout: float = START_SECONDS
    """Seconds that each server may take to become ready."""
    stop_timeout: float = STOP_SECONDS
    """Seconds that a server may take to exit before it is killed."""

    @classmethod
    def from_environment(cls, environment: Mapping[str, str] | None = None) -> Settings:
        """Read envtest's environment variables.

        :param environment: the variables; by default `os.environ`
        :raises SettingError: a flag or a duration is malformed
        """
        env = os.environ if environment is None else environment
        cache_home = env.get("XDG_CACHE_HOME") or ""
        # The XDG specification says to ignore XDG_CACHE_HOME if it is a relative path.
        home = Path(cache_home) if cache_home.startswith("/") else Path(env.get("HOME") or Path.home()) / ".cache"
        return cls(
            cache=home / "pysedna" / "kube",
            assets=Path(env[ASSETS]) if env.get(ASSETS) else None,
            programs={name: Path(env[variable(name)]) for name in PROGRAMS if env.get(variable(name))},
            use_existing_cluster=_flag(env, EXISTING),
            start_timeout=_duration(env, START_TIMEOUT, START_SECONDS),
            stop_timeout=_duration(env, STOP_TIMEOUT, STOP_SECONDS),
        )


def variable(program: str) -> str:
    """Return the environment variable that holds the path of a program, such as ``TEST_ASSET_KUBE_APISERVER``."""
    return "TEST_ASSET_" + program.upper().replace("-", "_")


def _flag(env: Mapping[str, str], name: str) -> bool:
    value = env.get(name, "").lower()
    if value not in ("", "true", "false"):
        raise SettingError(f"{name}={env[name]}: expected true or false")
    return value == "true"


def _duration(env: Mapping[str, str], name: str, default: float) -> float:
    """Parse a duration in Go's format, such as 1m30s, to seconds."""
    value = env.get(name, "")
    if not value:
        return default
    parts = _DURATION_PART.findall(value)
    if "".join(number + unit for number, unit in parts) != value:
        raise SettingError(f"{name}={value}: expected a duration such as 90s or 1m30s")
    return sum(float(number) * _UNITS[unit] for number, unit in parts)
