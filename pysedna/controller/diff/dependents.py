"""Reads the pods and PersistentVolumeClaims on which the effects of a change depend."""

from informers import Client, LabelSelector, Object
from informers.kinds import POD
from pysedna.controller.children.model.tracking import ChildId
from pysedna.controller.diff.effects import Dependents, depends_on_claims, depends_on_pods
from pysedna.controller.diff.recording import Recording

_CLAIM = ("v1", "PersistentVolumeClaim")


def read_dependents(client: Client, child: ChildId, recording: Recording) -> Dependents:
    """Return the pods and claims that are needed to predict the effects of the recorded change of `child`.

    For most changes, neither is needed, and no request is sent. The claims include the edits in `recording`, because a
    reconcile may remove a claim's owner reference before it deletes the StatefulSet.

    :raises InformersError: the pods or claims cannot be listed
    """

    def read(kind: tuple[str, str], selector: LabelSelector | None = None) -> list[Object]:
        resource = client.resource(kind)
        return [*resource.iterate(namespace=child.key.namespace, label_selector=selector, metadata_only=True)]

    def edited(claim: Object) -> Object:
        recorded = recording.entries.get(ChildId.of(claim))
        return claim if recorded is None or recorded.after is None else Object.from_dict(recorded.after)

    entry = recording.entries[child]
    pods: list[Object] = []
    if depends_on_pods(child, entry):
        pods = read(
            POD, LabelSelector.from_dict((entry.before or entry.after or {}).get("spec", {}).get("selector") or {})
        )
    return Dependents(pods, [*map(edited, read(_CLAIM))] if depends_on_claims(child, entry) else ())
