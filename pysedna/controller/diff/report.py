"""`Preview`, the result for one object, and how many of them are grouped and counted. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

import msgspec

from pysedna.controller.diff.changes import Change
from pysedna.controller.diff.effects import Effect


@dataclass(frozen=True, slots=True)
class Preview:
    """What the reconciles of an object would do.

    :param error: why it was not previewed. `changes` then has those that were found until then
    """

    kind: str
    namespace: str
    name: str
    paused: bool = False
    changes: tuple[Change, ...] = ()
    error: str = ""


@dataclass(frozen=True, slots=True)
class Summary:
    """How many objects there are, and to how many of them each of these applies."""

    objects: int
    change: int
    restart_pods: int
    run_jobs: int
    delete_data: int
    refused: int
    not_previewed: int
    paused: int

    @property
    def exit_code(self) -> int:
        """That of ``kubectl diff``: 0 without changes, 1 with changes, 2 after an error."""
        return 2 if self.refused or self.not_previewed else int(self.change > 0)


def with_later_reconcile(first: Preview, later: Preview) -> Preview:
    """Return `first` with what only a later reconcile would do, which sees the status that `first` has left.

    Nothing has been stored, so the later reconcile repeats the changes of the first. It may generate other values.
    """

    def outline(change: Change) -> Change:
        return replace(change, fields=tuple(replace(each, old=None, new=None) for each in change.fields), reason="")

    known = [*map(outline, first.changes)]
    further = [change for change in later.changes if outline(change) not in known]
    if not further and not later.error:
        return first
    error = f"the function changes the status, and its next reconcile differs: {later.error or 'it changes more'}"
    return replace(first, changes=(*first.changes, *further), error=error)


def summarize(previews: Sequence[Preview]) -> Summary:
    """Count the objects."""

    def count(*wanted: str) -> int:
        return sum(any(not {c.action, *c.effects}.isdisjoint(wanted) for c in each.changes) for each in previews)

    return Summary(
        objects=len(previews),
        change=count("create", "change", "replace", "delete"),
        restart_pods=count(Effect.RESTART),
        run_jobs=count(Effect.RUN, Effect.RUN_AGAIN),
        delete_data=count(Effect.DELETE_DATA),
        refused=count("refused"),
        not_previewed=sum(bool(each.error) for each in previews),
        paused=sum(each.paused for each in previews),
    )


def group(previews: Sequence[Preview]) -> list[list[Preview]]:
    """Return the objects that have something to show. Those of a group differ only in their names and namespaces."""
    groups: dict[tuple[str, str], list[Preview]] = {}
    for each in previews:
        if each.changes or each.error:
            text = msgspec.json.encode([each.changes, each.error]).decode()
            for placeholder, name in (("\0name", each.name), ("\0namespace", each.namespace)):
                text = re.sub(rf"(?<![a-z0-9]){re.escape(name)}(?![a-z0-9])", placeholder, text) if name else text
            groups.setdefault((each.kind, text), []).append(each)
    return [*groups.values()]
