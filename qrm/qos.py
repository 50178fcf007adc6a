"""The rules of the `oom_priority` annotation: which priorities a pod may ask for, and which priority it gets.

`priority_of` returns a priority, and a description of any problem with the annotations. The webhook rejects a pod if
there is a problem. The agent on the node uses the returned priority even then, because the pod may have been created
while the webhook was down.

Each QoS level has a band, which is the range of priorities that pods of that level may ask for.
"""

import enum
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from qrm.errors import InvalidOomPriority

LEVEL_KEY = "katalyst.kubewharf.io/qos_level"
ENHANCEMENT_KEY = "katalyst.kubewharf.io/memory_enhancement"
PRIORITY_KEY = "oom_priority"

MAX_ENHANCEMENT_LENGTH = 2048
"""The maximum length of the annotation `memory_enhancement`.

Kubernetes allows 256 KiB, but an annotation of that size would take too long to parse on the node.
"""

LAST = 300
"""The priority of pods that are killed only when no other pod is left. Allowed for every QoS level."""

IGNORED = -300
"""The priority that opts a pod out, so that the kernel treats the pod as usual. Allowed for every QoS level."""


class QoSLevel(enum.Enum):
    """A QoS level of Katalyst. The value is its name in the annotation."""

    RECLAIMED = "reclaimed_cores"
    SHARED = "shared_cores"
    DEDICATED = "dedicated_cores"
    SYSTEM = "system_cores"

    @property
    def band(self) -> range:
        """The priorities that pods of this level may ask for."""
        return _BANDS[self]


_BANDS = {
    QoSLevel.RECLAIMED: range(-100, 0),
    QoSLevel.SHARED: range(100),
    QoSLevel.DEDICATED: range(100, 200),
    QoSLevel.SYSTEM: range(200, 300),
}


def qos_level(annotations: Mapping[str, str]) -> QoSLevel:
    """Return the pod's QoS level, which is `shared_cores` by default.

    :param annotations: the pod's `metadata.annotations`
    :raises InvalidOomPriority: the annotation names an unknown level
    """
    name = annotations.get(LEVEL_KEY, QoSLevel.SHARED.value)
    try:
        return QoSLevel(name)
    except ValueError:
        known = ", ".join(level.value for level in QoSLevel)
        message = f"{LEVEL_KEY}: expected one of {known}, got {name!r:.80}"
        raise InvalidOomPriority(message, QoSLevel.SHARED.band[0]) from None


def memory_enhancement(annotations: Mapping[str, str]) -> dict[str, Any]:
    """Return the settings in the pod's `memory_enhancement` annotation.

    :raises InvalidOomPriority: the annotation is too long, or not a JSON object
    """
    text = annotations.get(ENHANCEMENT_KEY, "{}")
    if len(text) > MAX_ENHANCEMENT_LENGTH:
        message = f"{ENHANCEMENT_KEY}: expected at most {MAX_ENHANCEMENT_LENGTH} characters"
        raise InvalidOomPriority(message, qos_level(annotations).band[0])
    try:
        enhancement = json.loads(text, parse_constant=_reject)
    except (ValueError, RecursionError) as error:
        message = f"{ENHANCEMENT_KEY}: invalid JSON: {error}"
        raise InvalidOomPriority(message, qos_level(annotations).band[0]) from None
    if isinstance(enhancement, dict):
        return enhancement
    message = f"{ENHANCEMENT_KEY}: expected a JSON object, got {text:.80}"
    raise InvalidOomPriority(message, qos_level(annotations).band[0])


def _reject(constant: str) -> None:
    """Reject NaN and Infinity, which Python accepts although they are not JSON.

    Katalyst ignores an annotation that contains them.
    """
    raise ValueError(f"{constant} is not a JSON value")


class OomPriority(int):
    """How important a pod is when memory runs out: the kernel kills the pod with the lowest priority first."""

    @classmethod
    def parse(cls, annotations: Mapping[str, str]) -> Self | None:
        """Return the priority that the annotations ask for, or None if they do not ask for one.

        :param annotations: the pod's `metadata.annotations`
        :raises InvalidOomPriority: the value is not an integer, or is outside the range that the pod's QoS level allows
        """
        level = qos_level(annotations)
        lowest, highest = level.band[0], level.band[-1]
        enhancement = memory_enhancement(annotations)
        if PRIORITY_KEY not in enhancement:
            return None
        given = enhancement[PRIORITY_KEY]
        allowed = f"{level.value} allows {lowest} to {highest}, {LAST} (killed last) and {IGNORED} (ignored)"
        if isinstance(given, str) and re.fullmatch(r"[+-]?[0-9]{1,9}", given):
            given = int(given)
        if not isinstance(given, int) or isinstance(given, bool):
            message = f"{PRIORITY_KEY}: expected an integer, got {json.dumps(given):.80}; {allowed}"
            raise InvalidOomPriority(message, lowest)
        if given in level.band or given in (LAST, IGNORED):
            return cls(given)
        message = f"{PRIORITY_KEY}: {str(given)[:20]} is not allowed; {allowed}"
        raise InvalidOomPriority(message, min(max(given, lowest), highest))

    @classmethod
    def effective(cls, level: QoSLevel, parsed: int | None) -> Self:
        """Return `parsed`, or the lowest priority that the QoS level allows if `parsed` is None.

        :param level: the pod's QoS level, which determines the range of allowed priorities
        :param parsed: the result of `parse`
        """
        return cls(level.band[0] if parsed is None else parsed)


@dataclass(frozen=True, slots=True)
class Assignment:
    """The priority that a pod gets, and how the pod came to have that priority."""

    priority: OomPriority
    automatic: bool
    """Whether no annotation has asked for the priority, which is then the default or the priority of a critical pod.

    An automatic priority can be lower on a particular node; see `qrm.oom.automatic`.
    """
    problem: str
    """Why the pod does not get the priority that it asks for; "" if there is no problem."""


def priority_of(
    annotations: Mapping[str, str], *, ceiling: int = LAST, critical: bool = False, node_critical: bool = False
) -> Assignment:
    """Return the priority that a pod gets on the node, and a description of any problem.

    An integer outside the range that the pod's QoS level allows is replaced by the nearest priority in that range. Any
    other invalid value is treated as unset. A critical pod without a valid priority or QoS level gets `LAST`. A
    node-critical pod without a valid priority gets `IGNORED`, because the kubelet already protects it. These two
    priorities, and the priority of a pod without annotations, are automatic.

    No pod gets a priority above `ceiling`. A pod may opt out of priorities, by asking for `IGNORED`, only if `ceiling`
    is 300. The reason is that a pod that opts out keeps the `oom_score_adj` that the kubelet gave it, which is very low
    for a Guaranteed pod. By opting out, any Guaranteed pod could therefore outlive more important pods.

    A node-critical pod gets `IGNORED` instead of its ceiling. Such a pod may be the node's network plugin, so a ceiling
    must not take away the protection that the pod has from the kubelet.

    :param annotations: the pod's `metadata.annotations`
    :param ceiling: the highest priority that the pod may have; see `Ceilings`
    :param critical: whether the pod is static or has a system priority class
    :param node_critical: whether the pod's priority class is `system-node-critical`
    """
    try:
        parsed, problem = OomPriority.parse(annotations), ""
        default: int = OomPriority.effective(qos_level(annotations), None)
    except InvalidOomPriority as error:
        parsed, problem, default = None, str(error), error.fallback
    critical = critical and all(annotations.get(LEVEL_KEY) != level.value for level in QoSLevel)
    if parsed is not None:
        requested, source = int(parsed), f"{PRIORITY_KEY} {parsed}"
    elif critical or node_critical:
        requested, source = IGNORED if node_critical else LAST, "protection as a critical pod"
    else:
        # `source` names what the pod asked for, for the error message. It is "" if the pod has no QoS level annotation.
        requested, source = default, annotations.get(LEVEL_KEY, "")
    automatic = parsed is None and (critical or node_critical or not (problem or LEVEL_KEY in annotations))
    needed = LAST if requested == IGNORED else requested
    if needed <= ceiling or (node_critical and requested == IGNORED):
        return Assignment(OomPriority(requested), automatic, problem)
    if source and not problem:
        problem = f"{source} needs a ceiling of {needed}, but the namespace has the ceiling {ceiling} (see --ceiling)"
    capped = min(default, ceiling) if parsed == IGNORED else ceiling
    return Assignment(OomPriority(IGNORED if node_critical else capped), automatic, problem)
