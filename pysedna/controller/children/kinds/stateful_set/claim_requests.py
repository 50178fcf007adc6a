"""`ClaimRequests`: reads and changes the PersistentVolumeClaims of a StatefulSet. `claims` plans the changes."""

from collections.abc import Iterator
from functools import partial

from informers import (
    ApiError,
    Json,
    Object,
)
from pysedna.controller.children.kinds.stateful_set import claims, replacing
from pysedna.controller.children.kinds.stateful_set.claims import CLAIM
from pysedna.controller.children.model.desired import Desired
from pysedna.controller.children.model.readiness import readiness
from pysedna.controller.children.model.stateful_sets import (
    by_ordinal,
    deletes_claims,
    ordinals,
    pod_name,
    templates,
)
from pysedna.controller.children.requests.client import ChildClient
from pysedna.controller.children.rules import changes
from pysedna.controller.errors import TemporaryError


class ClaimRequests:
    """Reads, resizes and releases the claims of an owner's StatefulSets during one reconcile."""

    def __init__(self, client: ChildClient) -> None:
        self._client, self._owner = client, client.owner

    def check_none_is_larger(self, child: Desired, stored: Object) -> None:
        """Raise if the replacement would lower the size in a claim template below the size of an existing claim."""
        if ("spec", "volumeClaimTemplates") in changes.unchanged(child, stored):
            return  # our claim templates are unchanged, so only admission control can have changed the stored sizes
        for template, stored_template, existing in self._volumes(child, stored):
            for claim in existing.values():
                if claims.size(template) < min(claims.size(stored_template), claims.size(claim)):
                    raise claims.shrinkage(claim, template)

    def enforce_retain(self, child: Desired, stored: Object) -> None:
        """Release the claims if `stored` has ``whenDeleted: Retain``, and the manifest does not ask for Delete."""
        is_retained = not deletes_claims(child.manifest.get("spec", {}))
        if child.owns.update and is_retained and replacing.may_have_switched_to_retain(stored):
            self.release(stored)

    def release(self, stored: Object) -> None:
        """Remove the owner reference to `stored`, a StatefulSet with ``whenDeleted: Retain``, from each claim.

        When a user changes the policy from Delete to Retain, the StatefulSet controller removes that reference only
        from the claims of existing pods. With ``OrderedReady``, the controller also stops at the first pod that is not
        ready. The garbage collector would delete all other claims together with the StatefulSet.

        We list all claims of the namespace, because the ordinals of the claims can have gaps, and the labels of a claim
        can come from an earlier selector.
        """
        release = partial(claims.release, stored, None, "its StatefulSet has whenDeleted: Retain")
        for claim in self._client.resource(CLAIM).iterate(namespace=stored.namespace, metadata_only=True):
            self._client.change(claim, release)

    def detach(self, stored: Object) -> None:
        """Remove the owner references through which the claims would be deleted together with `stored` or its pods.

        The StatefulSet controller also removes these references, but it might not have processed every claim yet.
        """
        spec, cause = stored.to_dict()["spec"], "its StatefulSet is about to be replaced"
        for existing in self._claims(stored).values():
            for ordinal, claim in existing.items():
                pod = pod_name(stored.name, ordinal) if ordinal in ordinals(spec) else None
                self._client.change(claim, partial(claims.release, stored, pod, cause))

    def resize(self, child: Desired, stored: Object) -> tuple[bool, str]:
        """Resize the claims.

        Return two values: whether the claims of all replicas have the desired size, and a message for the Ready
        condition that says what the resize is waiting for.
        """
        is_done, is_ready, waiting = True, readiness(stored).ready, ""
        replicas, to_resize = ordinals(stored["spec"]), []
        for template, stored_template, existing in () if child.read else self._volumes(child, stored):
            # If no replica uses a claim, only its name suggests that it belongs to our StatefulSet. So do not resize
            # the claim until a replica uses it.
            in_use = [claim for ordinal, claim in existing.items() if ordinal in replicas]
            claims.check_not_shrunk(self._owner.latest, template, in_use)
            staying = [claim for claim in in_use if claim.deletion_timestamp is None]
            if len(staying) < len(replicas):  # a missing claim will be created with the size in the stored template
                is_done &= claims.size(template) <= claims.size(stored_template)
            to_resize += [(template, claim) for claim in staying]
        for template, listed in to_resize:
            if (claim := self._resize(listed, template)) is None:
                continue
            if claims.size(claim) < claims.size(template):
                is_done = False
                if is_ready:  # if the StatefulSet is not ready, it is more useful to report why its pod does not start
                    waiting = waiting or f"the {CLAIM.kind} {claim.name} has to be bound before it can grow"
            elif pending := claims.pending_resize(claim, template):
                is_done, waiting = False, waiting or pending
        return is_done, waiting

    def _resize(self, claim: Object, template: Json) -> Object | None:
        try:
            return self._client.change(claim, partial(claims.resize, self._owner.latest, template))
        except ApiError as error:
            if error.retriable:
                raise
            raise TemporaryError(
                f"{CLAIM.kind} {claim.key} cannot grow to {claims.storage(template)}: {error}"
            ) from error

    def _volumes(self, child: Desired, stored: Object) -> Iterator[tuple[Json, Json, dict[int, Object]]]:
        """Yield (desired template, stored template, claims by ordinal) for each claim template that stays."""
        stored_templates, existing = templates(stored.to_dict()["spec"]), self._claims(stored)
        for name, template in templates(child.manifest.get("spec", {})).items():
            if name in stored_templates:
                yield template, stored_templates[name], existing[name]

    def _claims(self, stored: Object) -> dict[str, dict[int, Object]]:
        """Return the existing claims by template and ordinal, including the claims that a scale-down has left behind.

        The list request has no label selector, because the labels of a claim can come from an earlier selector.
        """
        names = templates(stored["spec"])
        listed = self._client.resource(CLAIM).iterate(namespace=stored.namespace) if names else ()
        similar = [claim for claim in listed if f"-{stored.name}-" in claim.name]
        return {name: by_ordinal(f"{name}-{stored.name}", similar) for name in names}
