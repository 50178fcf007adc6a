"""Pods for the tests of evictions."""

from typing import Any

from qrm.demo.sandbox import MIB, annotations_for
from qrm.pod_info import PodInfo
from qrm.pods import Pod


def info(name: str, priority: int, used: int = 100, request: int = 0, **fields: Any) -> PodInfo:
    """A running pod whose UID is its name. `used` and `request` are MiB."""
    pod = Pod("shop", name, name, annotations_for(priority))
    return PodInfo(pod=pod, used=used * MIB, request=request * MIB, **fields)
