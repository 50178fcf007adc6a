"""`Placement`: which NUMA nodes a container may use, as its pod's annotations ask for."""

from __future__ import annotations

import enum
import json
from collections.abc import Mapping
from typing import Any

from qrm.errors import InvalidRequest
from qrm.qos import ENHANCEMENT_KEY, LAST, QoSLevel, memory_enhancement, qos_level


class Placement(enum.Enum):
    """Which NUMA nodes a container may use."""

    BOUND = "bound"
    """The nodes that the resource manager chose among the hints. Their memory is set aside for the container."""

    OPEN = "open"
    """All nodes without bound containers. Their memory must suffice for all containers that share them."""

    NOT_EXCLUSIVE = "not exclusive"
    """All nodes without an exclusive container. The memory is not counted."""

    ANY = "any"
    """All nodes. The memory is not counted."""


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

    The memory of `system_cores` is not counted, and may be on the nodes of other pods. So a pod whose ceiling does not
    allow that level is placed as `shared_cores`.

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
