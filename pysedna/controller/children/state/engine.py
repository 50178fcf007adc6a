"""`Engine`: the reconciler's state that the package `children` needs. An engine lives as long as its reconciler."""

from collections.abc import Callable
from dataclasses import dataclass

from informers import Object
from pysedna.controller.children.model import tracking
from pysedna.controller.children.model.tracking import Adopt, Owner
from pysedna.controller.children.state.owned import OwnedKinds
from pysedna.controller.loop.watching.own_versions import OwnVersions


@dataclass(frozen=True, slots=True)
class Engine:
    """The state shared by all reconciles of one reconciler.

    The fields `name`, `adopt` and `is_add_on` have the values of the options of `Manager.reconciler`.
    """

    name: str
    adopt: Adopt
    is_add_on: bool
    kinds: OwnedKinds
    own_versions: OwnVersions
    has_opted_out: Callable[[Object], bool]
    """A function that returns whether an object has opted out, which means that `manages` returns False for it."""

    def owner(self, obj: Object) -> Owner:
        """Return `obj` in its role as the owner of this reconciler's children."""
        return Owner(obj, self.name, self.adopt, self.is_add_on)

    @property
    def finalizer(self) -> str:
        """The finalizer of the reconciler."""
        return tracking.finalizer_of(self.name)
