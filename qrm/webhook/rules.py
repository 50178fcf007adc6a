"""`Rules`: which pods the webhook admits."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from qrm.ceilings import DEFAULT_CEILINGS, Ceilings
from qrm.errors import InvalidOomPriority
from qrm.qos import ENHANCEMENT_KEY, LEVEL_KEY, PRIORITY_KEY, OomPriority, memory_enhancement, priority_of

_KNOWN = (PRIORITY_KEY, "numa_binding", "numa_exclusive", "rss_overuse_threshold")
_FIELD = "metadata.annotations"
_MAX_ANNOTATION = 256 << 10  # the API server's limit for the total size of an object's annotations


class Decision(NamedTuple):
    """Whether a pod is admitted."""

    problem: str = ""
    """Why the pod is rejected; "" if it is admitted."""
    field: str = ""
    """The path of the invalid field, or "" if no field is invalid.

    For example, the path is "" if the priority is valid but too high for the namespace.
    """
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Rules:
    """The rules that decide which pods the webhook admits."""

    ceilings: Ceilings = DEFAULT_CEILINGS
    """The highest priority that the annotations may ask for in each namespace."""

    def decide(self, pod: Mapping[str, Any] | None, old: Mapping[str, Any] | None, *, namespace: str) -> Decision:
        """Decide whether to admit the creation or update of a pod.

        An update is always admitted if it changes neither the QoS level nor the annotation `memory_enhancement`. So an
        existing pod can be updated and deleted even if it breaks the rules. Such a pod might have been created before
        the webhook was installed, or before a rule became stricter.

        :param pod: `request.object` of the AdmissionReview; None if the pod is being deleted
        :param old: `request.oldObject`; None for a new pod
        :param namespace: the namespace of the request, because the metadata of a new pod may lack the namespace
        """
        if pod is None or _priority_annotations(pod) == _priority_annotations(old):
            return Decision()
        metadata, annotations = pod["metadata"], _annotations(pod)
        name = f"pod {namespace[:63]}/{metadata.get('name') or metadata.get('generateName', '')[:252] + '*':.253}"
        for key in (LEVEL_KEY, ENHANCEMENT_KEY):
            value: object = annotations.get(key, "")
            if not isinstance(value, str) or len(value) > _MAX_ANNOTATION:
                return Decision(f"{name}: {key}: expected a string of at most {_MAX_ANNOTATION >> 10} KiB", _FIELD)
        try:
            priority = OomPriority.parse(annotations)
        except InvalidOomPriority as error:
            return Decision(f"{name}: {error}", _FIELD)
        problem = priority_of(annotations, ceiling=self.ceilings.for_pod(namespace, annotations)).problem
        if problem:
            return Decision(f"{name}: {problem}")
        if priority is None and (unknown := _unknown_keys(annotations)):
            return Decision(warnings=(f"{name}: {ENHANCEMENT_KEY}: unknown key: {', '.join(unknown)}",))
        return Decision()


def _annotations(pod: Mapping[str, Any] | None) -> Mapping[str, str]:
    return (pod["metadata"].get("annotations") if pod is not None else None) or {}


def _priority_annotations(pod: Mapping[str, Any] | None) -> tuple[str | None, str | None]:
    """Return the values of the pod's QoS level annotation and of its `memory_enhancement` annotation."""
    annotations = _annotations(pod)
    return annotations.get(LEVEL_KEY), annotations.get(ENHANCEMENT_KEY)


def _unknown_keys(annotations: Mapping[str, str]) -> list[str]:
    """Return the unknown keys in `memory_enhancement`, which may be misspellings of `oom_priority`.

    Unprintable characters in the keys are escaped.
    """
    return [repr(key)[1:-1][:80] for key in memory_enhancement(annotations) if key not in _KNOWN]
