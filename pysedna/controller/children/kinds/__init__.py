"""Adds the rules of one kind to the steps of a reconcile, and may send requests for them.

- `hooks`: `KindRules`, the hooks that the top layer calls for every kind. To add a kind, subclass it and list it below.
- `task`: the Jobs, Pods and custom objects that a cleanup waits for.
- `job`: not running a completed Job again, and its TTL.
- `secret`: stringData, noticing changed values without a digest, and the warning about a lost generated Secret.
- `stateful_set`: growing volumes, and replacing a StatefulSet without losing its claims or pods.

Facts about a kind that the lower layers need too are in `model` and `rules`.
"""

from collections.abc import Mapping

from pysedna.controller.children.kinds.hooks import KindRules
from pysedna.controller.children.kinds.job import JobRules
from pysedna.controller.children.kinds.secret import SecretRules
from pysedna.controller.children.kinds.stateful_set.steps import StatefulSetRules
from pysedna.controller.children.kinds.task import TaskRules, is_task

SPECIAL_KINDS: Mapping[tuple[str, str], type[KindRules]] = {
    ("", "Secret"): SecretRules,
    ("apps", "StatefulSet"): StatefulSetRules,
    ("batch", "Job"): JobRules,
}


def rules_for(group: str, kind: str) -> type[KindRules]:
    """Return the rules for a kind of children."""
    return SPECIAL_KINDS.get((group, kind)) or (TaskRules if is_task(group, kind) else KindRules)
