"""`ReconcilerSpec`: the validated arguments of `Manager.reconciler`, and the permissions that they require. No I/O."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from informers import Kind, Object, ObjectKey, kind_of
from informers.support import expect
from pysedna.controller.children import causes
from pysedna.controller.children.kinds import rules_for
from pysedna.controller.children.kinds.rules import KindRules
from pysedna.controller.children.order import CRD
from pysedna.controller.children.tracking import Adopt, finalizer_of
from pysedna.controller.context import Context
from pysedna.controller.function import ReconcileResult
from pysedna.controller.loop.watches import CacheOptions, Owns
from pysedna.controller.rbac.declarations import Permit, for_selected
from pysedna.controller.rbac.resources import Resources
from pysedna.controller.reconciler.subject import has_status, is_custom

Function = Callable[[Any, Context], ReconcileResult]

_NAME = re.compile(r"[a-z0-9]([\w.-]{0,61}[a-z0-9])?", re.ASCII | re.IGNORECASE)  # a label value


def default_name(kind: Kind, manager: str) -> str:
    """Return the default name of a reconciler, such as "shop.app.example.com".

    The name includes the manager's name, because other programs may reconcile the same kind.
    """
    group = kind_of(kind).group if is_custom(kind) else ""
    name = re.sub(r"[^a-z0-9.]+", "-", f"{manager}.{kind_of(kind).kind}.{group}".lower()).strip(".-")
    return name if len(name) <= 63 else f"{name[:54]}-{hashlib.sha256(name.encode()).hexdigest()[:8]}"


@dataclass(frozen=True)
class ReconcilerSpec:
    """See `Manager.reconciler`."""

    name: str
    kind: Kind
    reconcile: Function
    finalize: Function | None
    owns: Sequence[Owns]
    adopt: Adopt
    former_finalizers: Sequence[str]
    report_status: bool
    forget: Callable[[ObjectKey], None] | None = None
    while_paused: Function | None = None
    manages: Callable[[Object], bool] | None = None

    def __post_init__(self) -> None:
        if not _NAME.fullmatch(self.name):
            raise ValueError(
                f"name must be a label value (at most 63 letters, digits, '-', '_' or '.'), not {self.name!r}"
            )

    @cached_property
    def reports_status(self) -> bool:
        """Whether the library adds its conditions and observedGeneration to the status.

        The status of a built-in kind is left to that kind's own controller.
        """
        return self.report_status and is_custom(self.kind) and has_status(self.kind)

    @property
    def finalizers(self) -> set[str]:
        """The finalizers that this reconciler removes."""
        return {finalizer_of(self.name), *self.former_finalizers}

    @property
    def needs_finalizer(self) -> bool:
        """Whether every managed object gets our finalizer.

        The option `manages` requires the finalizer even without a `finalize` function. When `manages` returns False for
        an object, only the finalizer tells us that we managed the object earlier and have to clean up.
        """
        return self.finalize is not None or self.manages is not None

    def is_managed(self, obj: Object) -> bool:
        """Return `manages(obj)`, or True if the option `manages` is not set. Exceptions from `manages` propagate."""
        result = self.manages is None or self.manages(obj)
        # Require a real bool. If the user's function `manages` lacks a `return`, it returns None. That would count as
        # False, and we would prune the children of all objects. An async `manages` returns a coroutine, which would
        # count as True.
        expect(isinstance(result, bool), "the result of manages", "True or False", result)
        return result

    def has_opted_out(self, obj: Object) -> bool:
        """Return whether `manages` returns False for `obj`. If `manages` raises, the result is False."""
        try:
            return not self.is_managed(obj)
        except Exception:  # noqa: BLE001 - an error in user code must not block the deletion of the object
            return False

    def is_finalizing(self, obj: Object) -> bool:
        """Return whether `obj` needs our cleanup, because it is being deleted or `manages` now returns False for it."""
        if not (finalizers := obj.finalizers):
            return False
        is_deleted = obj.deletion_timestamp is not None
        if finalizer_of(self.name) in finalizers:
            # Check for a deletion first, so that an exception in `manages` cannot block the deletion.
            return is_deleted or not self.is_managed(obj)
        # The object may have the finalizer of an earlier operator (`former_finalizers`). All operators built on kopf
        # share one finalizer name, so that finalizer could belong to an unrelated operator. Clean up only if the user's
        # function `manages` accepts the object.
        return is_deleted and not self.finalizers.isdisjoint(finalizers) and self.is_managed(obj)

    def permits(self, options: CacheOptions, resources: Resources) -> Iterator[Permit]:
        """Yield the RBAC permissions that the library itself needs. `options` selects the objects to reconcile."""
        if is_custom(self.kind) and has_status(self.kind):
            yield for_selected(self.kind, options, ["patch"], "status" if resources.has_status(self.kind) else "")
        if (
            self.needs_finalizer
            or self.former_finalizers
            or any(self._is_noted(child, resources) for child in self.owns)
            or any(_rules(child).annotates_owner(child) for child in self.owns)
        ):
            yield for_selected(self.kind, options, ["patch"])
        for child in self.owns:
            # A server-side apply is a patch, and is also authorized as a create if the object is new.
            yield for_selected(child.kind, child, ["get", "create", "patch"])
            if child.prune is not False or child.replace or any(self._is_noted(each, resources) for each in self.owns):
                yield for_selected(child.kind, child, ["delete"])
            if self.reports_status and kind_of(child.kind) in causes.WORKLOADS:
                yield from (Permit(kind, ["list"], child.namespaces) for kind in (causes.POD, causes.EVENT))
            for kind, verbs, subresource in _rules(child).other_requests(child):
                yield Permit(kind, verbs, child.namespaces, subresource)

    def _is_noted(self, child: Owns, resources: Resources) -> bool:
        """Return whether we may have to patch the reconciled object because of a child of this kind.

        The patch adds our finalizer, or notes which Jobs have completed.
        """
        outside = child.trusted_namespaces is not None or not resources[child.kind].namespaced
        kind = kind_of(child.kind)
        return (kind.group, kind.kind) in (CRD, ("batch", "Job")) or (outside and resources[self.kind].namespaced)


def _rules(child: Owns) -> type[KindRules]:
    kind = kind_of(child.kind)
    return rules_for(kind.group, kind.kind)
