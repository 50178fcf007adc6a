"""`Placement`: which NUMA nodes a container may use, according to its pod's annotations."""

import enum
import json
from collections.abc import Mapping
from typing import Any

from qrm.errors import InvalidRequest
from qrm.qos import ENHANCEMENT_KEY, LAST, QoSLevel, memory_enhancement, qos_level


class Placement(enum.Enum):
    """Which NUMA nodes a container may use."""

    BOUND = "bound"
    """The NUMA nodes that the resource manager chose from the topology hints. The memory is reserved on these nodes."""

    OPEN = "open"
    """All NUMA nodes without `BOUND` containers. These nodes must have enough memory for all `OPEN` containers."""

    NOT_EXCLUSIVE = "not exclusive"
    """All NUMA nodes that no container uses exclusively. No memory is reserved for the container's request."""

    ANY = "any"
    """All NUMA nodes. No memory is reserved for the container's request."""


_PLACEMENTS = {
    (QoSLevel.DEDICATED, True): Placement.BOUND,
    (QoSLevel.SHARED, True): Placement.BOUND,
    (QoSLevel.SHARED, False): Placement.OPEN,
    (QoSLevel.SYSTEM, True): Placement.NOT_EXCLUSIVE,
    (QoSLevel.SYSTEM, False): Placement.ANY,
    (QoSLevel.RECLAIMED, True): Placement.ANY,
    (QoSLevel.RECLAIMED, False): Placement.ANY,
}


def placement_of(annotations: Mapping[str, str], *, ceiling: int = LAST) -> tuple[Placement, bool]:
    """Return the placement of a pod's containers, and whether they use their NUMA nodes exclusively.

    The QoS level `system_cores` is privileged. The requests of its pods are not counted against the node's memory, and
    these pods may use NUMA nodes to which other pods are bound. Any pod can claim this level in an annotation. So the
    privileges are granted only if the pod is allowed to have an OOM priority in the range of `system_cores`, according
    to `ceiling`. A `system_cores` pod without that permission is placed like a `shared_cores` pod.

    :param ceiling: the highest priority that the pod may have
    :raises QrmError: the annotations are invalid, or ask for something that is not supported
    """
    level, enhancement = qos_level(annotations), memory_enhancement(annotations)
    if level is QoSLevel.SYSTEM and ceiling < level.band[0]:
        level = QoSLevel.SHARED
    binding, exclusive = _flag(enhancement, "numa_binding"), _flag(enhancement, "numa_exclusive")
    placement = _PLACEMENTS.get((level, binding))
    if placement is None:
        raise InvalidRequest(f'{level.value} needs "numa_binding": "true" in the annotation {ENHANCEMENT_KEY}')
    return placement, exclusive and binding and level is QoSLevel.DEDICATED


def _flag(enhancement: Mapping[str, Any], key: str) -> bool:
    value = enhancement.get(key, False)
    if value is True or value == "true":
        return True
    if value is False or value == "false":
        return False
    raise InvalidRequest(f'{ENHANCEMENT_KEY}: {key}: expected "true" or "false", got {json.dumps(value):.80}')
