"""`Ceilings`: the highest priority that the pods of each namespace may have.

Anyone who can create a pod can write its annotations and give it a system priority class, so a pod's own fields cannot
be trusted. Each namespace therefore has a ceiling, which is set in the options of the node agent and the webhook. Only
an administrator can change those options. The function `qrm.qos.priority_of` enforces the ceilings.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Self

from informers.objects import is_namespace
from qrm.qos import LAST, QoSLevel

MIRROR_KEY = "kubernetes.io/config.mirror"
"""The annotation that identifies the mirror pod of a static pod.

Static pods may have any priority, but a user cannot get that privilege by forging this annotation. The API server does
not allow adding the annotation to an existing pod. And if a user creates a new pod with it, no kubelet starts that pod.
"""

_OTHERS = "*"
_ALLOWED = range(QoSLevel.RECLAIMED.band[0], LAST + 1)
_ENTRY = re.compile(r"(.*)=(-?[0-9]{1,9})")


@dataclass(frozen=True, slots=True)
class Ceilings:
    """The highest priority in each namespace.

    The default ceiling is 300 in `kube-system` and 0 in all other namespaces. A pod without annotations has the
    priority 0. A tenant's pods cannot get a priority above 0 until an administrator raises the namespace's ceiling.
    """

    namespaces: Mapping[str, int] = field(default_factory=lambda: {"kube-system": LAST})
    others: int = 0
    """The highest priority in the namespaces that are not in `namespaces`."""

    @classmethod
    def parse(cls, entries: Iterable[str]) -> Self:
        """Return the ceilings that result when `entries` override the default ceilings.

        :param entries: strings such as `shop=199`, or `*=99` for all namespaces without a ceiling of their own. If a
            namespace appears more than once, the last entry wins.
        :raises ValueError: an entry is malformed, or its priority is not between -100 and 300
        """
        ceilings = {**DEFAULT_CEILINGS.namespaces, _OTHERS: DEFAULT_CEILINGS.others}
        for entry in entries:
            match = _ENTRY.fullmatch(entry)
            if match is None or not (match[1] == _OTHERS or is_namespace(match[1])) or int(match[2]) not in _ALLOWED:
                raise ValueError(
                    f"expected NAMESPACE=PRIORITY or {_OTHERS}=PRIORITY with a priority from {_ALLOWED[0]} to {LAST}, "
                    f"got {entry!r:.80}"
                )
            ceilings[match[1]] = int(match[2])
        others = ceilings.pop(_OTHERS)
        return cls(ceilings, others)

    def for_pod(self, namespace: str, annotations: Mapping[str, str]) -> int:
        """Return the highest priority that a pod may have.

        Static pods may have any priority, because only someone with access to the node's files can define them.

        :param namespace: the pod's namespace
        :param annotations: the pod's `metadata.annotations`
        """
        return LAST if MIRROR_KEY in annotations else self.namespaces.get(namespace, self.others)


DEFAULT_CEILINGS = Ceilings()
"""The highest priority in each namespace, unless an administrator configures other limits."""
