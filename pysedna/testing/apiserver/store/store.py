"""`Store`: holds all resources, with one resource version counter and one bounded history of events.

The callback `journal` is called with each event before the event takes effect. If `journal` raises an exception, the
store is left unchanged. The callback `committed` is called after the event has taken effect.
"""

from collections.abc import Callable, Iterable

from informers import BadRequestError, Json, ObjectKey
from pysedna.testing.apiserver.store import deletion, failures, metadata
from pysedna.testing.apiserver.store.history import Table
from pysedna.testing.apiserver.store.selection import Listing, Selection, decode_continue, encode_continue
from pysedna.testing.apiserver.store.types import DeleteOptions, Deletion, Event, EventType, Hooks, ResourceType, Stored
from pysedna.testing.apiserver.store.watch import Watch, last_state

_NAME_ATTEMPTS = 8


class Store:
    """A versioned in-memory store of API objects. Not thread-safe.

    Dicts passed to the store must not be changed afterwards.

    :param now: a function that returns the time in seconds since the epoch
    :param new_uid: a function that returns a new uid
    :param new_suffix: a function that returns the suffix to append to a generateName
    """

    def __init__(
        self,
        *,
        now: Callable[[], float],
        new_uid: Callable[[], str],
        new_suffix: Callable[[], str],
        version: int = 1,
        history_limit: int = 10_000,
        journal: Callable[[Event], None] | None = None,
        committed: Callable[[Event], None] | None = None,
    ) -> None:
        self._now = now
        self._new_uid = new_uid
        self._new_suffix = new_suffix
        self._history_limit = history_limit
        self._journal = journal
        self._committed = committed
        self._tables: dict[str, Table] = {}
        self._held_events = 0
        self.has_garbage_collector = False
        """Whether anything removes the finalizer `orphan`. Otherwise no kind gets that finalizer by default."""
        self.version = version
        """The resource version of the last write."""
        self.compacted = version
        """The resource version up to which the history was compacted.

        Watches and lists that ask for an older resource version raise `ExpiredError`.
        """

    # Resources

    def register(self, resource: ResourceType, hooks: Hooks | None = None) -> None:
        """Add a resource. If it exists already, replace its type and hooks and keep its objects."""
        table = self._tables.get(resource.qualified)
        if table is None:
            self._tables[resource.qualified] = Table(resource, hooks or Hooks())
        else:
            table.resource, table.hooks = resource, hooks or Hooks()

    def unregister(self, resource: ResourceType) -> None:
        """Remove a resource and all its objects. Its watches receive no further events."""
        table = self._tables.pop(resource.qualified, None)
        self._held_events -= len(table.events) if table is not None else 0

    def restore(self, resource: ResourceType, objects: Iterable[Json]) -> None:
        """Add objects that an earlier store has saved. They keep their resource versions, and cause no events.

        The objects are not validated.
        """
        table = self._table(resource)
        for obj in objects:
            meta = obj["metadata"]
            key = resource.key(meta.get("namespace", ""), meta["name"])
            table.put(Stored(key, table.hooks.to_stored(obj), int(meta["resourceVersion"])))

    def count(self, resource: ResourceType) -> int:
        return len(self._table(resource).objects)

    # Reads

    def get(self, resource: ResourceType, key: ObjectKey, *, resource_version: str | None = None) -> Stored:
        """Return the latest state of an object.

        Raises `NotFoundError` if the object does not exist, and a 504 error if the store has not yet reached
        `resource_version`.
        """
        self._check_reached(failures.parse_version(resource_version))
        found = self.find(resource, key)
        if found is None:
            raise failures.not_found(resource, key.name)
        return found

    def find(self, resource: ResourceType, key: ObjectKey) -> Stored | None:
        """Return the latest state of an object, or None if the object does not exist."""
        return self._table(resource).get(key)

    def list(
        self,
        resource: ResourceType,
        *,
        namespace: str | None = None,
        label_selector: str | None = None,
        field_selector: str | None = None,
        limit: int | None = None,
        continue_: str | None = None,
        resource_version: str | None = None,
        resource_version_match: str | None = None,
    ) -> Listing:
        """Return one page of the objects as they were at one resource version, sorted by namespace and name.

        :raises BadRequestError: a selector or the continue token is invalid
        :raises InvalidError: the options cannot be combined
        :raises ExpiredError: the version was compacted. If the continue token has expired, the error carries a new
            token for the rest of the list
        :raises ServerTimeoutError: the store has not yet reached the version (status 504)
        """
        table = self._table(resource)
        selection = Selection.parse(resource, namespace, label_selector, field_selector)
        asked = failures.parse_version(resource_version)
        _check_match(asked, resource_version_match, continue_)
        if continue_:
            version, start = self._resume(continue_)
        else:
            exact = resource_version_match == "Exact" or (bool(limit) and not resource_version_match)
            version, start = self._snapshot(asked, exact=exact), ""
        overlay = table.overlay(version)
        return _page(selection, version, limit, table.walk(start, selection.namespace, overlay))

    def watch(
        self,
        resource: ResourceType,
        *,
        namespace: str | None = None,
        label_selector: str | None = None,
        field_selector: str | None = None,
        resource_version: str | None = None,
        resource_version_match: str | None = None,
        send_initial_events: bool | None = None,
        allow_bookmarks: bool = False,
    ) -> Watch:
        """Return a watch that starts after `resource_version`.

        Without a resource version, or with "0", the watch starts with an ADDED event for each current object.

        If the history of `resource_version` was compacted, this method still succeeds, and the first call of
        `Watch.poll` raises `ExpiredError`. A real API server, too, reports an expired resource version only after the
        server has sent its 200 response.
        """
        table = self._table(resource)
        selection = Selection.parse(resource, namespace, label_selector, field_selector)
        asked = failures.parse_version(resource_version)
        if send_initial_events is not None and resource_version_match != "NotOlderThan":
            text = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan"
            raise failures.invalid_options("resourceVersionMatch", text)
        if send_initial_events is None and resource_version_match:
            text = "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided"
            raise failures.invalid_options("resourceVersionMatch", text)
        if send_initial_events:
            self._check_reached(asked)
        initial: list[Stored] = []
        from_present = send_initial_events or (not asked and send_initial_events is None)
        if from_present:
            asked = None
            initial = [stored for stored in table.walk("", selection.namespace, {}) if selection.matches(stored)]
        return Watch(
            table,
            selection,
            version=asked or self.version,
            bounds=lambda: (self.version, self.compacted),
            initial=initial,
            end_bookmark=bool(from_present and allow_bookmarks),
        )

    # Writes

    def create(self, resource: ResourceType, obj: Json, *, namespace: str = "", dry_run: bool = False) -> Stored:
        """Create an object, generating a name if it has none.

        Raises `AlreadyExistsError` if the name is taken. Errors raised by the hooks are passed on.
        """
        table = self._table(resource)
        draft = metadata.for_create(resource, obj, namespace)
        for _ in range(_NAME_ATTEMPTS):
            name = draft["metadata"].get("name")
            if not name:
                name = metadata.generate_name(draft["metadata"]["generateName"], self._new_suffix())
            taken = table.get(resource.key(namespace, name))
            if taken is None or draft["metadata"].get("name"):
                break
        else:
            raise failures.already_exists(resource, name)
        new = metadata.set_identity(draft, name=name, uid=self._new_uid(), now=self._now())
        new = table.hooks.to_stored(_prepare(table, new, None, None))
        # Report a name conflict only after validation, because a real API server validates before it writes to etcd.
        if taken is not None:
            raise failures.already_exists(resource, name, deleting="deletionTimestamp" in taken.object["metadata"])
        return self._commit("ADDED", table, resource.key(namespace, name), new, None, dry_run)

    def store_draft(self, resource: ResourceType, draft: Stored) -> Stored:
        """Store `draft`, which a dry run of `create` returned. Raises `AlreadyExistsError` if the name is taken."""
        table = self._table(resource)
        if table.get(draft.key) is not None:
            raise failures.already_exists(resource, draft.key.name)
        return self._commit("ADDED", table, draft.key, draft.object, None, dry_run=False)

    def update(
        self,
        resource: ResourceType,
        key: ObjectKey,
        obj: Json,
        *,
        subresource: str | None = None,
        dry_run: bool = False,
    ) -> Stored:
        """Replace an object, or the part that a subresource (status, finalize, binding) updates.

        If the object is being deleted and the update removes its last finalizer, the object is removed. An update that
        changes nothing returns the stored object, with its old resource version. Errors raised by the hooks are passed
        on.

        :raises NotFoundError: the object does not exist
        :raises ConflictError: the resourceVersion or uid does not match the stored object
        :raises BadRequestError: the name or namespace does not match `key`
        :raises InvalidError: the update is invalid
        """
        table = self._table(resource)
        old = self.get(resource, key)
        before = table.hooks.to_served(old.object, obj.get("apiVersion", resource.api_version))
        new = metadata.for_update(resource, key, Stored(key, before, old.version), obj, subresource)
        new = _prepare(table, new, before, subresource)
        if subresource is None:
            new = metadata.with_generation(resource, before, new)
        new = table.hooks.to_stored(new)
        if deletion.is_finished(table, new):
            self._remove(table, old, dry_run)
            return Stored(key, new, old.version)
        if metadata.is_unchanged(old.object, new):
            return old
        return self._commit("MODIFIED", table, key, new, old, dry_run)

    def delete(
        self, resource: ResourceType, key: ObjectKey, options: DeleteOptions | None = None, *, dry_run: bool = False
    ) -> Deletion:
        """Delete an object, or mark it for deletion.

        Raises `NotFoundError` if the object does not exist, and `ConflictError` if a precondition does not hold.
        """
        table = self._table(resource)
        options = options or DeleteOptions()
        old = self.get(resource, key)
        deletion.check(table, old, options)
        if self.has_garbage_collector:
            options = deletion.with_default_policy(table, old.object, options)
        marked = deletion.mark(table, old.object, options, self._now())
        if marked is None:
            return Deletion(self._remove(table, old, dry_run), gone=True)
        if not metadata.same(old.object, marked):
            old = self._commit("MODIFIED", table, key, marked, old, dry_run)
        if deletion.is_finished(table, marked):
            return Deletion(self._remove(table, old, dry_run), gone=True)
        return Deletion(old, gone=False)

    def delete_collection(
        self,
        resource: ResourceType,
        options: DeleteOptions | None = None,
        *,
        namespace: str | None = None,
        label_selector: str | None = None,
        field_selector: str | None = None,
        dry_run: bool = False,
    ) -> Listing:
        """Delete all matching objects one by one, and return them as they were before the deletion."""
        chosen = self.list(resource, namespace=namespace, label_selector=label_selector, field_selector=field_selector)
        for stored in chosen.items:
            self.delete(resource, stored.key, options, dry_run=dry_run)
        return chosen

    # History

    def compact(self, version: int | None = None) -> None:
        """Remove the events up to `version` (by default all events) from the history.

        Afterwards, lists and watches that ask for an older resource version raise `ExpiredError`.
        """
        version = self.version if version is None else min(version, self.version)
        if version <= self.compacted:
            return
        self.compacted = version
        for table in self._tables.values():
            table.forget(version)
        self._held_events = sum(len(table.events) for table in self._tables.values())

    def _commit(
        self, type: EventType, table: Table, key: ObjectKey, new: Json, previous: Stored | None, dry_run: bool
    ) -> Stored:
        if dry_run:
            return Stored(key, new, previous.version if previous is not None else 0)
        version = self.version + 1
        return self._record(
            table, Event(type, table.resource, Stored(key, metadata.with_version(new, version), version), previous)
        )

    def _remove(self, table: Table, old: Stored, dry_run: bool) -> Stored:
        if dry_run:
            return old
        return self._record(table, Event("DELETED", table.resource, last_state(old, self.version + 1), old))

    def _record(self, table: Table, event: Event) -> Stored:
        if self._journal is not None:
            self._journal(event)
        self.version = event.version
        if event.type == "DELETED":
            table.remove(event.stored.key)
        else:
            table.put(event.stored)
        table.events.append(event)
        self._held_events += 1
        if self._held_events > self._history_limit:
            self.compact(self.version - self._history_limit * 3 // 4)
        if self._committed is not None:
            self._committed(event)
        return event.stored

    def _table(self, resource: ResourceType) -> Table:
        table = self._tables.get(resource.qualified)
        if table is None:
            raise failures.no_such_resource()
        return table

    def _check_reached(self, version: int | None) -> None:
        if version is not None and version > self.version:
            raise failures.too_large(version, self.version)

    def _snapshot(self, asked: int | None, *, exact: bool) -> int:
        """Return the resource version at which to list: `asked` if an exact match is required, else the latest."""
        self._check_reached(asked)
        if not asked or not exact:
            return self.version
        if asked < self.compacted:
            raise failures.list_too_old()
        return asked

    def _resume(self, token: str) -> tuple[int, str]:
        version, start = decode_continue(token)
        if version < 0:
            return self.version, start
        self._check_reached(version)
        if version < self.compacted:
            raise failures.continue_too_old(encode_continue(-1, start))
        return version, start


def _prepare(table: Table, new: Json, old: Json | None, subresource: str | None) -> Json:
    prepare = table.hooks.prepare
    return new if prepare is None else prepare(new, old, subresource)


def _check_match(asked: int | None, match: str | None, continue_: str | None) -> None:
    """Reject the combinations of resourceVersion, resourceVersionMatch and continue that the API server rejects."""
    if not match:
        if continue_ and asked:
            raise BadRequestError("specifying resource version is not allowed when using continue")
        return
    if continue_:
        raise failures.invalid_options(
            "resourceVersionMatch", "resourceVersionMatch is forbidden when continue is provided"
        )
    if asked is None:
        text = "resourceVersionMatch is forbidden unless resourceVersion is provided"
        raise failures.invalid_options("resourceVersionMatch", text)
    if match not in ("Exact", "NotOlderThan"):
        problem = failures.FieldError.unsupported("resourceVersionMatch", match, ["Exact", "NotOlderThan", ""])
        raise failures.invalid("meta.k8s.io", "ListOptions", "", [problem])
    if match == "Exact" and asked == 0:
        text = 'resourceVersionMatch "exact" is forbidden for resourceVersion "0"'
        raise failures.invalid_options("resourceVersionMatch", text)


def _page(selection: Selection, version: int, limit: int | None, walk: Iterable[Stored]) -> Listing:
    items: list[Stored] = []
    following = iter(walk)
    for stored in following:
        if limit and len(items) == limit:
            remaining = None if selection.selective else 1 + sum(1 for _ in following)
            return Listing(items, version, encode_continue(version, str(items[-1].key) + "\0"), remaining)
        if selection.matches(stored):
            items.append(stored)
    return Listing(items, version)
