"""`Declarations`: what a `setup` function has declared besides the work to run. It needs no client."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Sequence

from pysedna.controller.errors import DuplicateName
from pysedna.controller.rbac.declarations import Permit
from pysedna.controller.rbac.permission import Permission, without_redundant
from pysedna.controller.rbac.resources import Definition, Resources
from pysedna.controller.rbac.roles import RolePermit
from pysedna.controller.webhooks.conversion import Conversion, check_addition
from pysedna.controller.webhooks.webhook import Webhook
from workqueue.fork import after_fork

Permits = Callable[[Resources], Iterable[Permit | RolePermit]]
"""Returns the permits of a declaration. They may depend on the scope and the subresources of its kinds."""


class Declarations:
    """The webhooks, conversions and permissions of the manager with this `name` and these `namespaces`. Thread-safe."""

    def __init__(self, name: str, namespaces: Sequence[str] | None) -> None:
        self._name, self._namespaces = name, namespaces
        self._lock = threading.Lock()
        self._webhooks: dict[str, Webhook] = {}
        self._conversions: list[Conversion] = []
        self._permits: list[Permits] = []
        after_fork(self, Declarations._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()

    def add_webhooks(self, webhooks: Sequence[Webhook]) -> None:
        """Add all of them or, if a path is taken, none. Raises DuplicateName."""
        with self._lock:
            for webhook in webhooks:
                if webhook.path in self._webhooks:
                    raise DuplicateName(f"manager {self._name!r} already has a webhook at {webhook.path}")
            self._webhooks |= {webhook.path: webhook for webhook in webhooks}

    def add_conversion(self, conversion: Conversion) -> None:
        """See `Manager.conversion`."""
        with self._lock:
            check_addition(self._conversions, conversion)
            self._conversions.append(conversion)

    def add_permits(self, permits: Permits) -> None:
        """Include these in `permissions`."""
        with self._lock:
            self._permits.append(permits)

    def webhooks(self) -> list[Webhook]:
        """See `Manager.webhooks`."""
        with self._lock:
            return [*self._webhooks.values()]

    def conversions(self) -> list[Conversion]:
        """See `Manager.conversions`."""
        with self._lock:
            return [*self._conversions]

    def permissions(self, crds: Iterable[Definition]) -> list[Permission]:
        """See `Manager.permissions`."""
        resources = Resources(crds)
        with self._lock:
            permits = [permit for permits in self._permits for permit in permits(resources)]
        return without_redundant(each for permit in permits for each in permit.permissions(resources, self._namespaces))
