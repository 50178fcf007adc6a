"""`Declaration`: validates the children that the reconcile function passes, and registers them as desired.

Nothing is written here. A child that an earlier reconcile has found up to date is not even decoded, see `findings`.
"""

from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import NamedTuple

from informers import Json, KindNotFoundError, Object, to_json
from informers.objects import encode_model, from_object
from informers.support import expect
from pysedna.controller.children.kinds import rules_for
from pysedna.controller.children.kinds.hooks import KindRules
from pysedna.controller.children.model import tracking
from pysedna.controller.children.model.desired import Desired, desired
from pysedna.controller.children.model.inherited import without_inherited
from pysedna.controller.children.model.order import CRD, defined_kind
from pysedna.controller.children.model.result import Child, Outcome
from pysedna.controller.children.model.tracking import ChildId, Owner
from pysedna.controller.children.requests.client import ChildClient
from pysedna.controller.children.rules import retention
from pysedna.controller.children.state import findings
from pysedna.controller.children.state.findings import Examiner
from pysedna.controller.errors import TemporaryError
from pysedna.controller.helpers.changes import merge_patch, with_changes
from pysedna.controller.loop.watching.caches import get_live

_EDITABLE = ("labels", "annotations", "finalizers")  # the metadata that the reconcile function may edit in a child


class _Given(NamedTuple):
    """A child that was passed to `Context.apply_children`, and that has to be compared with the stored child."""

    child: Child
    data: Json
    fingerprint: Hashable


class Stage(NamedTuple):
    """One list of children that was passed to `Context.apply_children`."""

    outcomes: list[Outcome]  # of all children, in the order in which they were passed
    to_compare: list[Desired]  # the children that are not known to be up to date


class Declaration:
    """The desired children of one reconcile, as far as the reconcile function has passed them."""

    def __init__(self, client: ChildClient, examiner: Examiner) -> None:
        self._client, self._examiner = client, examiner
        self._owner, self._engine, self._attempt = client.owner, client.owner.engine, client.owner.attempt
        self.outcomes: dict[ChildId, Outcome] = {}
        """An entry for each desired child. `Stages` fills in what has become of the child."""
        self.to_compare: dict[ChildId, Desired] = {}
        """The desired children, without those that were known to be up to date."""
        self.fingerprints: dict[ChildId, Hashable] = {}
        """The `findings.fingerprint` of each child in `to_compare`."""
        self.definitions: dict[tuple[str, str], Desired] = {}
        """The desired CRDs, by the group and kind that they define."""
        self.rules: dict[tuple[str, str], KindRules] = {}
        """The `KindRules` of the desired children, by group and kind."""
        # The children that we have returned to the reconcile function, by uid and resourceVersion.
        self._read: dict[tuple[str, str], Object] = {}

    def hand_out(self, children: Sequence[Object]) -> None:
        """Note that the reconcile function is about to get these stored children."""
        for child in children:
            # The reconcile function may edit this child and pass it to `apply_children`. Keep the original, so that we
            # can compute what was edited.
            self._read[child.uid, child.resource_version] = child
            self._attempt.seen_secrets.add((child.api_version, child.kind), child)

    def passed_back(self) -> set[ChildId]:
        """Return the desired children that the reconcile function has read and passed back, edited or not."""
        return {child.id for child in self.to_compare.values() if child.read is not None}

    def add(self, stages: Sequence[Iterable[Child]]) -> list[Stage]:
        """Validate all children before any is written, and register them as desired."""
        expect(stages, "children", "a list or a generator of objects", stages)
        of_owner = findings.owner_inputs(self._owner.latest)
        received = [[self._receive(child, of_owner) for child in stage] for stage in stages]
        given = [[each for each in stage if isinstance(each, _Given)] for stage in received]
        for each in chain(*given):
            if each.data["kind"] == CRD[1] and (kind := defined_kind(each.data)):
                self.definitions[kind] = self._desired(each.child, each.data)
        to_compare = [[self._desired(each.child, each.data) for each in stage] for stage in given]
        to_compare = retention.keep_namespaces(to_compare, partial(self._engine.kinds.stored, self._owner.latest))
        in_order = chain(*to_compare)

        def register(each: _Given | Outcome) -> Outcome:
            if isinstance(each, _Given):
                child = next(in_order)
                self.to_compare[child.id], self.fingerprints[child.id] = child, each.fingerprint
                each = Outcome(child.id, child.owns)
            if self.outcomes.setdefault(each.id, each) is not each:
                raise ValueError(f"{each.id} is listed twice: give each child of a kind its own metadata.name")
            return each

        return [Stage([*map(register, stage)], new) for stage, new in zip(received, to_compare, strict=True)]

    def _receive(self, child: Child, of_owner: bytes) -> _Given | Outcome:
        """Return the outcome of a child that is known to be up to date. Convert any other child to JSON."""
        if not isinstance(child, Object):
            is_passed_back, encoded = False, encode_model(child)
        else:
            is_passed_back = self._read.get(version := (child.uid, child.resource_version)) is child
            encoded = encode_model(version) if is_passed_back else child.to_json()
        fingerprint = findings.fingerprint(child, encoded, of_owner)
        if (found := self._examiner.earlier.by_manifest.get(fingerprint)) is not None:
            stored, rules = found.obj, self._rules_of(found.id.group_kind)
            owned = self._engine.kinds[stored.api_version, stored.kind]
            if owned.cached(stored.key) is stored and rules.other_inputs(found.id) == found.other_inputs:
                self._examiner.current.by_manifest[fingerprint] = found
                if rules.confidential_field and not is_passed_back:
                    self._attempt.seen_secrets.add_manifest((stored.api_version, stored.kind), encoded)
                return Outcome(found.id, owned.owns, stored, judged=found.judged(owned.owns))
        data = to_json(child)
        expect(data.get("apiVersion") and data.get("kind"), "children", "objects with apiVersion and kind", data)
        self._attempt.seen_secrets.add((data["apiVersion"], data["kind"]), data)
        return _Given(child, data, fingerprint)

    def _rules_of(self, group_kind: tuple[str, str]) -> KindRules:
        if (rules := self.rules.get(group_kind)) is None:
            rules = self.rules[group_kind] = rules_for(*group_kind)(self._client)
        return rules

    def _desired(self, child: Child, data: Json) -> Desired:
        kind = data["apiVersion"], data["kind"]
        owned = self._engine.kinds[kind]
        namespaced, scalable = self._traits(kind, data)
        rules = self._rules_of((kind[0].rpartition("/")[0], kind[1]))
        result = desired(
            data,
            self._owner.latest,
            owned.owns,
            namespaced=namespaced,
            scalable=scalable,
            normalize=rules.normalize,
            confidential_field=rules.confidential_field,
        )
        if not owned.trusts(namespace := result.id.key.namespace, owner=self._owner.obj.key):
            raise ValueError(
                f"{result.id} cannot be a child of {self._owner.latest}, because its namespace is not trusted: "
                f'add "{namespace}" to Owns({result.id.kind}, trusted_namespaces=[...])'
            )
        if not owned.cache.covers(result.id.key):
            option = f"Owns({result.id.kind}, namespaces={sorted([*owned.cache.informer.namespaces, namespace])})"
            raise ValueError(f"the namespace of {result.id} is not watched: add it to the manager's, or use {option}")
        if (read := self._origin(result, data.get("metadata") or {})) is not None:
            edit = {} if child is read else _edit(self._owner.latest, read, child, data)  # an Object is immutable
            if edit.keys() - {"metadata"} and not owned.owns.update:
                raise ValueError(f"{result.id} was edited, but its kind has update=False: write it with context.client")
            return replace(result, read=read, edit=edit)
        labels = result.manifest["metadata"].get("labels", {}) | {tracking.CONTROLLER: self._engine.name}
        if owned.owns.label_selector and not owned.cache.label_selector.matches(labels):
            raise ValueError(f"{result.id} would not be watched: its labels must match {owned.owns.label_selector}")
        return result

    def _traits(self, kind: tuple[str, str], child: Json) -> tuple[bool, bool]:
        """Return whether a kind is namespaced, and whether it can be scaled."""
        try:
            info = self._client.resource(kind).info()
        # The API server does not know the kind. If the kind's CRD is itself a desired child, read the scope from the
        # CRD's manifest. If not, guess the scope. The unknown kind is reported later, when we try to write `child`.
        except KindNotFoundError:
            if definition := self.definitions.get((kind[0].rpartition("/")[0], kind[1])):
                return definition.manifest["spec"].get("scope") == "Namespaced", False
            return bool((child.get("metadata") or {}).get("namespace") or self._owner.obj.namespace), False
        return info.namespaced, "scale" in info.subresources

    def _origin(self, child: Desired, metadata: Json) -> Object | None:
        """Return the stored object from which `child` came, if the reconcile function read it and passed it back.

        Return None if `child` is a new manifest, or a copy of a different object.
        """
        if not (uid := metadata.get("uid")):
            return None
        version = metadata.get("resourceVersion", "")
        read = self._read.get((uid, version)) or get_live(self._client.resource(child.kind), child.id.key)
        if read is None or (read.uid, read.key) != (uid, child.id.key):
            return None
        if read.resource_version != version:
            raise TemporaryError(f"{child.id} has changed since the reconcile read it")
        return read


def _edit(owner: Owner, read: Object, child: Child, data: Json) -> Json:
    """Return a merge patch from `read` to `child`, which holds the edits that the reconcile function has made."""
    stored = read.to_dict()
    before = stored if isinstance(child, Mapping) else to_json(from_object(read, type(child)))
    if before == data:
        return {}
    # Converting `read` to a model class has dropped the fields that the class does not know, and has added defaults.
    # These differences must not end up in the patch. So pass both the unedited and the edited model through
    # `with_changes`, and compare the two results.
    patch = merge_patch(with_changes(stored, before, before), with_changes(stored, before, data))
    patch.pop("status", None)
    metadata = {name: value for name, value in patch.pop("metadata", {}).items() if name in _EDITABLE}
    metadata = without_inherited(metadata, owner.obj, is_referenced=owner.is_referenced_by(read))
    return patch | ({"metadata": metadata} if metadata else {})
