"""`Registry`: adds defaults, validation, admission and subresources on top of the store, independently of HTTP.

A registry is not thread-safe. To read objects, use `Registry.store` directly. To write them, use the class `Writes`.
"""

import secrets
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import NoReturn, Protocol

from informers import BadRequestError, ForbiddenError, Json, ObjectKey
from informers.objects import rfc3339
from pysedna.testing.apiserver.builtin.defaults import set_defaults
from pysedna.testing.apiserver.builtin.reading import read
from pysedna.testing.apiserver.builtin.rules import hooks
from pysedna.testing.apiserver.registry import crd
from pysedna.testing.apiserver.registry.admission import configurations
from pysedna.testing.apiserver.registry.custom_objects import CustomObjects
from pysedna.testing.apiserver.registry.kinds import SERVED, Kind, Kinds, built_in
from pysedna.testing.apiserver.registry.managed_fields import Writer, server_side_apply, update_managed_fields
from pysedna.testing.apiserver.store import Event, FieldError, Hooks, Store, invalid
from pysedna.testing.apiserver.store.failures import UNSUPPORTED, unknown_fields

SUFFIX_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
_NAMESPACES = ("default", "kube-node-lease", "kube-public", "kube-system")
_NO_METADATA = {"metadata": None}
_JOB_FIELDS = ("backoffLimitPerIndex", "manualSelector", "maxFailedIndexes", "podFailurePolicy", "successPolicy")


@dataclass(frozen=True, slots=True)
class WriteOptions:
    """The options of a write.

    By default, unknown fields in the object are dropped with a warning. With `strict` they cause an error, and with
    `quiet` they are dropped silently.

    `manager` is the field manager that will own the fields that the write changes. With `force`, a server-side apply
    takes over conflicting fields from other managers.
    """

    dry_run: bool = False
    strict: bool = False
    quiet: bool = False
    manager: str = "unknown"
    force: bool = False
    warnings: list[str] = field(default_factory=list)
    """Collects the warnings to send to the client along with the response."""


class SavedState(Protocol):
    """Persists the objects of a registry across restarts."""

    version: int
    """The newest resource version that was saved before the restart."""

    def objects(self) -> Iterator[tuple[str, Json]]:
        """Yield all saved objects, each with the qualified name of its resource, such as `deployments.apps`."""

    def append(self, event: Event) -> None:
        """Save one write. This method is called before the client gets its response."""

    def reject(self, problem: str) -> NoReturn:
        """Raise the error that says why the objects cannot be restored."""


class Registry:
    """The state of the cluster and the rules for changing it.

    :param committed: a function that is called after each write
    :param now: a function that returns the time for timestamps, in seconds since the epoch
    :param new_suffix: a function that returns the suffix to append to a generateName
    :param standalone: whether the registry is used without the embedded cluster, as in `FakeClient`. A standalone
        registry starts without namespaces, and accepts objects in namespaces that do not exist. It also accepts all
        Job fields, whereas the embedded cluster rejects the fields that its Job controller does not implement.
    """

    def __init__(
        self,
        *,
        state: SavedState | None,
        committed: Callable[[Event], None],
        history_limit: int = 10_000,
        first_version: int = 1,
        now: Callable[[], float] = time.time,
        new_uid: Callable[[], str] = lambda: str(uuid.uuid4()),
        new_suffix: Callable[[], str] = lambda: "".join(secrets.choice(SUFFIX_ALPHABET) for _ in range(5)),
        standalone: bool = False,
    ) -> None:
        self.now = now
        self._standalone = standalone
        self.required_namespaces: set[str] = set()
        """The namespaces that have to exist even in a standalone registry."""
        self.kinds = Kinds()
        self.unchecked_rules: set[tuple[str, str]] = set()
        """The kind and the text of each CEL rule or pattern that was skipped in a write."""
        self._committed = committed
        self._deleting_definitions: set[ObjectKey] = set()
        self._namespaces = built_in("Namespace")
        self._definitions = built_in("CustomResourceDefinition")
        self.store = Store(
            now=now,
            new_uid=new_uid,
            new_suffix=new_suffix,
            version=state.version if state is not None else first_version,
            history_limit=history_limit,
            journal=state.append if state is not None else None,
            committed=self._after,
        )
        for kind in SERVED:
            self.store.register(kind.resource, self._built_in_hooks(kind))
        if state is not None:
            self._restore(state)
        for name in () if standalone else _NAMESPACES:
            if self.store.find(self._namespaces.resource, ObjectKey("", name)) is None:
                self.store.create(self._namespaces.resource, {"metadata": {"name": name}})

    # Decoding and checking request bodies

    def decode(self, kind: Kind, old: Json | None, body: Json, subresource: str | None, options: WriteOptions) -> Json:
        """Check the kind of an object, and return it with its defaults and without its unknown fields.

        `old` is the object that the write changes, if it exists.
        """
        name, api_version = kind.resource.kind, kind.api_version
        if kind.custom is not None and not body.get("kind"):
            raise BadRequestError(
                f"the object provided is unrecognized (must be of type {name}): Object 'Kind' is missing"
            )
        default = api_version if kind.custom is None else ""
        found = (str(body.get("apiVersion") or default), str(body.get("kind") or name))
        if found != (api_version, name):
            if kind.custom is not None and found[0] == api_version:
                problem = FieldError.invalid("kind", found[1], f"must be {name}")
                raise invalid(kind.resource.group, found[1], str(metadata_of(body).get("name", "")), [problem])
            version = found[0].rpartition("/")[2]
            if kind.custom is not None and found[1] == name:
                text = f"the API version in the data ({found[0]}) does not match the expected API version"
                raise BadRequestError(f"{text} ({api_version})")
            text = f'{found[1]} in version "{version}" cannot be handled as a {name}: it is {found[0]}, {found[1]}'
            raise BadRequestError(text)
        obj = {**body, "apiVersion": api_version, "kind": name}
        obj, dropped = read(kind.resource, obj, old)
        if kind.custom is not None:
            obj, unknown = kind.custom.schema.prune(obj)
            dropped += unknown
        elif name == "Job" and not self._standalone:
            _check_job(obj)
        if dropped and options.strict:
            raise unknown_fields(kind.resource, sorted(dropped))
        if not options.quiet:
            options.warnings.extend(f'unknown field "{path}"' for path in sorted(dropped))
        if kind.custom is not None:
            return kind.custom.schema.default(obj)
        if subresource == "status":
            return obj
        return set_defaults(kind.resource, obj)

    def check_namespace(self, kind: Kind, namespace: str, obj: Json) -> None:
        """Raise an error if the namespace does not exist or is terminating."""
        given = obj["metadata"].get("namespace")
        if given and given != namespace:
            return  # the object and the request name different namespaces; the store will report this error
        look_up = self.store.find if self._standalone and namespace not in self.required_namespaces else self.store.get
        found = look_up(self._namespaces.resource, ObjectKey("", namespace))
        if found is not None and "deletionTimestamp" in found.object["metadata"]:
            name = obj["metadata"].get("name", "")
            text = f"unable to create new content in namespace {namespace} because it is being terminated"
            cause = {
                "reason": "NamespaceTerminating",
                "message": f"namespace {namespace} is being terminated",
                "field": "metadata.namespace",
            }
            details = {"name": name, "kind": kind.resource.plural, "causes": [cause]}
            details |= {"group": kind.resource.group} if kind.resource.group else {}
            raise ForbiddenError(f'{kind.resource.qualified} "{name}" is forbidden: {text}', details=details)

    # Field ownership

    def update_managed_fields(
        self, kind: Kind, old: Json | None, obj: Json, subresource: str | None, options: WriteOptions
    ) -> Json:
        """Return a decoded object with its `metadata.managedFields` updated for this write."""
        return update_managed_fields(kind.resource, old, obj, self._writer(subresource, options))

    def server_side_apply(
        self, kind: Kind, old: Json | None, config: Json, subresource: str | None, options: WriteOptions
    ) -> Json:
        """Return the object that results from a server-side apply of `config`.

        Raises `ConflictError` if the apply would change fields that other managers own.
        """
        resource = replace(kind.resource, version=kind.version)
        with decoding(kind.resource.kind):
            obj = server_side_apply(resource, old, config, self._writer(subresource, options), force=options.force)
        if kind.custom is None:
            return self.decode(kind, old, obj, subresource, options)
        # As in Kubernetes, an applied custom object is pruned only when it is stored. So validation sees its nulls, and
        # a field that is pruned raises the generation at each apply. An apply that changes nothing adds no defaults.
        obj = read(kind.resource, obj)[0]
        return obj if old is not None and old | _NO_METADATA == obj | _NO_METADATA else kind.custom.schema.default(obj)

    def _writer(self, subresource: str | None, options: WriteOptions) -> Writer:
        return Writer(options.manager, subresource or "", rfc3339(self.now()))

    # Hooks of the store

    def _built_in_hooks(self, kind: Kind) -> Hooks:
        if kind.resource.kind.endswith("WebhookConfiguration"):
            return Hooks(configurations.preparer(kind.resource))
        if kind != self._definitions:
            return hooks(kind.resource, self.store)

        def prepare(obj: Json, old: Json | None, subresource: str | None) -> Json:
            if subresource is None:
                with decoding(kind.resource.kind):
                    obj = crd.prepare(obj, old, now=rfc3339(self.now()))
                    crd.kinds(obj)  # to reject a definition that could not be served
            return obj

        return Hooks(prepare)

    # CustomResourceDefinitions

    def _after(self, event: Event) -> None:
        if event.resource.kind == self._definitions.resource.kind:
            if event.type == "DELETED":
                self._deleting_definitions.discard(event.stored.key)
                self._withdraw(event.stored.object)
            else:
                self.serve(event.stored.object, (event.previous.object if event.previous else {}).get("spec"))
                if "deletionTimestamp" in event.stored.object["metadata"]:
                    self._deleting_definitions.add(event.stored.key)
        self._committed(event)

    def serve(self, definition: Json, before: Json | None = None) -> None:
        """Start serving the kinds of a CustomResourceDefinition, which must already have its defaults.

        `before` is the previous spec of the definition. If the spec is unchanged, nothing happens.
        """
        if definition["spec"] == before:
            return
        served = crd.kinds(definition)
        self.kinds.remove(definition["metadata"]["name"])
        for kind in served:
            self.kinds.add(kind)
        if served:
            resource = served[0].resource
            self.store.register(resource, CustomObjects(definition, served, self.unchecked_rules).hooks)
            # The stored objects are pruned and defaulted by the new schema.
            self.store.restore(resource, [stored.object for stored in self.store.list(resource).items])

    def _withdraw(self, definition: Json) -> None:
        served = self.kinds.named(definition["metadata"]["name"])
        self.kinds.remove(definition["metadata"]["name"])
        if served:
            self.store.unregister(served[0].resource)

    def settle(self) -> None:
        """Delete the objects of each terminating CustomResourceDefinition, and then the definition itself."""
        for key in list(self._deleting_definitions):
            definition = self.store.get(self._definitions.resource, key)
            served = self.kinds.named(key.name)
            if served:
                self.store.delete_collection(served[0].resource)
                if self.store.count(served[0].resource):
                    continue
            metadata = definition.object["metadata"]
            finalizers = [
                finalizer for finalizer in metadata.get("finalizers") or [] if finalizer != crd.CLEANUP_FINALIZER
            ]
            if finalizers != metadata.get("finalizers"):
                changed = {**definition.object, "metadata": {**metadata, "finalizers": finalizers}}
                self.store.update(self._definitions.resource, key, changed)

    def _restore(self, state: SavedState) -> None:
        found: dict[str, list[Json]] = {}
        for resource, obj in state.objects():
            found.setdefault(resource, []).append(obj)
        definitions = found.pop(self._definitions.resource.qualified, [])
        self.store.restore(self._definitions.resource, definitions)
        for definition in definitions:
            self.serve(definition)
            if "deletionTimestamp" in definition["metadata"]:
                self._deleting_definitions.add(ObjectKey("", definition["metadata"]["name"]))
        for resource, objects in found.items():
            served = self.kinds.named(resource)
            if not served:
                state.reject(f"contains {resource}, but not their CustomResourceDefinition")
            self.store.restore(served[0].resource, objects)


@contextmanager
def decoding(kind: str) -> Iterator[None]:
    """Turn an exception into a 400 error if a value of the wrong type caused the exception.

    A real API server reports such values with a 400 error when it decodes the request into Go types.
    """
    try:
        yield
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        text = f'{kind} in version "v1" cannot be handled as a {kind}: {type(error).__name__}: {error}'
        raise BadRequestError(text) from error


def metadata_of(body: Json) -> Json:
    metadata = body.get("metadata")
    return metadata if isinstance(metadata, dict) else {}


def _check_job(job: Json) -> None:
    """Raise InvalidError if the Job sets fields that the embedded cluster's Job controller would ignore."""
    spec = job.get("spec") or {}
    problems = [FieldError.forbidden(f"spec.{name}", UNSUPPORTED) for name in _JOB_FIELDS if spec.get(name)]
    if problems:
        raise invalid("batch", "Job", str(job["metadata"].get("name", "")), problems)
