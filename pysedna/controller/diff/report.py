"""`Preview`, the result for one object, and functions that sort, group and count previews. No I/O."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

import msgspec

from informers import ObjectKey
from pysedna.controller.diff.changes import Change
from pysedna.controller.diff.effects import Effect

_NOT_PREVIEWED = "not previewed"
# The effects and actions, beginning with the most harmful.
_HARM = (
    Effect.DELETE_DATA,
    Effect.STOP,
    Effect.RESTART,
    _NOT_PREVIEWED,
    "rejected",
    Effect.RUN_AGAIN,
    Effect.RUN,
    "delete",
    "replace",
    "change",
    "create",
    "held",
)


@dataclass(frozen=True, slots=True)
class Preview:
    """What the reconciles of an object would do.

    :param error: why the preview may be incomplete, in which case the object is reported as "not previewed". `changes`
        then holds the changes that were found before the error
    """

    kind: str
    namespace: str
    name: str
    paused: bool = False
    changes: tuple[Change, ...] = ()
    error: str = ""


@dataclass(frozen=True, slots=True)
class Summary:
    """The total number of objects, and the number of objects with each kind of outcome, such as restarted pods.

    :param objects_losing_data: the kinds and keys of the objects counted in `delete_data`, such as "Shop default/books"
    """

    objects: int
    change: int
    restart_pods: int
    stop_pods: int
    run_jobs: int
    delete_data: int
    rejected: int
    not_previewed: int
    paused: int
    objects_losing_data: tuple[str, ...]

    @property
    def exit_code(self) -> int:
        """The exit code, as in ``kubectl diff``: 0 without changes, 1 with changes, 2 after an error."""
        return 2 if self.rejected or self.not_previewed else int(self.change > 0)


def with_later_reconcile(first: Preview, later: Preview) -> Preview:
    """Return the preview `first`, extended by the changes that only the `later` reconcile of the object would make.

    If a previewed reconcile changes the object's status, we preview another reconcile with the new status. The dry runs
    of the first reconcile have stored nothing, so the later reconcile repeats those changes. Generated values, such as
    random passwords, may differ in the repetition. So we recognize a repeated change by its fields, not by its values.
    """

    def outline(change: Change) -> Change:
        return replace(change, fields=tuple(replace(each, old=None, new=None) for each in change.fields), reason="")

    known = [*map(outline, first.changes)]
    further = [change for change in later.changes if outline(change) not in known]
    if not further and not later.error:
        return first
    error = f"the function changes the status, and its next reconcile differs: {later.error or 'it makes more changes'}"
    return replace(first, changes=(*first.changes, *further), error=error)


def summarize(previews: Sequence[Preview]) -> Summary:
    """Count the previewed objects, in total and by outcome."""

    def count(*words: str) -> int:
        return sum(not _words(each.changes).isdisjoint(words) for each in previews)

    losing_data = [each for each in previews if Effect.DELETE_DATA in _words(each.changes)]
    return Summary(
        objects=len(previews),
        change=count("create", "change", "replace", "delete"),
        restart_pods=count(Effect.RESTART),
        stop_pods=count(Effect.STOP),
        run_jobs=count(Effect.RUN, Effect.RUN_AGAIN),
        delete_data=len(losing_data),
        rejected=count("rejected"),
        not_previewed=sum(bool(each.error) for each in previews),
        paused=sum(each.paused for each in previews),
        objects_losing_data=tuple(f"{each.kind} {ObjectKey(each.namespace, each.name)}" for each in losing_data),
    )


def by_harm(previews: Sequence[Preview]) -> list[Preview]:
    """Sort the objects, and the changes of each object, so that the most harmful come first. The sort is stable."""

    def rank(words: set[str]) -> int:
        return next((index for index, word in enumerate(_HARM) if word in words), len(_HARM))

    def with_sorted_changes(preview: Preview) -> Preview:
        return replace(preview, changes=tuple(sorted(preview.changes, key=lambda change: rank(_words([change])))))

    def rank_object(preview: Preview) -> int:
        return rank(_words(preview.changes) | ({_NOT_PREVIEWED} if preview.error else set()))

    return sorted(map(with_sorted_changes, previews), key=rank_object)


def group(previews: Sequence[Preview]) -> list[list[Preview]]:
    """Group the previews that have changes or an error.

    Two previews are in the same group if they are equal apart from the name and namespace of the reconciled object.
    """
    groups: dict[tuple[str, str], list[Preview]] = {}
    for each in previews:
        if each.changes or each.error:
            text = msgspec.json.encode([each.changes, each.error]).decode()
            for placeholder, name in (("\0name", each.name), ("\0namespace", each.namespace)):
                text = re.sub(rf"(?<![a-z0-9]){re.escape(name)}(?![a-z0-9])", placeholder, text) if name else text
            groups.setdefault((each.kind, text), []).append(each)
    return [*groups.values()]


def _words(changes: Sequence[Change]) -> set[str]:
    return {word for change in changes for word in (change.action, *change.effects)}
