"""`Recording`: what the dry runs of one reconcile would have stored. No I/O.

The server does not store the result of a dry run, but the reconcile continues as if the write had happened. For
example, the reconcile may put the checksum of a changed Secret into a pod template. So we use the `Recording` to make
the reconcile's later reads and writes behave as if the earlier writes had been stored.
"""

from dataclasses import dataclass, field
from subprocess import Popen
from typing import Any

from informers import FieldSelector, Json, LabelSelector, Object, ResourceInfo
from informers.rest import Request
from pysedna.controller.children.model.order import CRD, defined_kind
from pysedna.controller.children.model.tracking import ChildId
from pysedna.controller.helpers.changes import rebase
from pysedna.controller.loop.seen_secrets import SeenSecrets

# The response to a dry run keeps the object's old resourceVersion. We give a changed object this placeholder version.
NEW_VERSION = "new"


@dataclass(slots=True)
class RecordedObject:
    """An object as it is stored (`before`), and as it would be after the writes (`after`).

    Either state is None if the object does not exist at that point.

    :param is_deleted: whether the stored object would be deleted. `after` is then its replacement, if there is one
    :param propagation: the propagation policy of that deletion
    """

    before: Json | None
    after: Json | None
    is_deleted: bool = False
    propagation: str = ""

    @property
    def is_new(self) -> bool:
        """Whether the object would be newly created, instead of being an update of a stored object."""
        return self.before is None or self.is_deleted

    def update(self, result: Json) -> None:
        """Merge the result of a dry run into `after`.

        A reconcile may write the same object several times. The server computes each dry run from the stored object
        (`before`), so `result` lacks the changes of the earlier writes. Merging keeps those changes in `after`.
        """
        previous = self.after
        self.after = result if self.is_new else rebase(self.before, result, previous)
        if self.after is not None and self.after != previous:
            managers = result["metadata"].get("managedFields", [])
            self.after["metadata"] = self.after["metadata"] | {
                "resourceVersion": NEW_VERSION,
                "managedFields": managers,
            }


@dataclass(slots=True)
class Recording:
    """The results of the dry runs, in the order in which they were sent.

    :param rejected: for each object, the last write that the server rejected, with the request's body as `after`
    :param rejections: descriptions of the actions that the operator's code attempted and that we blocked
    :param subprocesses: the subprocesses that the operator's code has started
    """

    entries: dict[ChildId, RecordedObject] = field(default_factory=dict)
    rejected: dict[ChildId, RecordedObject] = field(default_factory=dict)
    rejections: list[str] = field(default_factory=list)
    subprocesses: list[Popen[Any]] = field(default_factory=list)
    secrets: SeenSecrets = field(default_factory=SeenSecrets)

    def correct_list(self, request: Request, page: Json) -> Json:
        """Return a page of a list response as it would be if the dry runs had been stored.

        All objects that the dry runs created or changed appear on the first page.
        """
        kind = request.info.group, request.info.kind
        written = {child.key: entry.after for child, entry in [*self.entries.items()] if child.group_kind == kind}
        items = [item for item in page.get("items") or () if Object.from_dict(item).key not in written]
        labels = LabelSelector.parse(request.query.get("labelSelector", ""))
        selector = FieldSelector.parse(request.query.get("fieldSelector", ""))
        for after in filter(None, () if request.query.get("continue") else written.values()):
            obj = Object.from_dict(after)
            if request.namespace in ("", obj.namespace) and labels.matches(obj.labels) and selector.matches(obj):
                items.append(after)
        # Sort the items as the server does. The reconcile function might compute a checksum of the list, and that
        # checksum must be the same as in a real run.
        return page | {"items": sorted(items, key=lambda item: str(Object.from_dict(item).key))}

    def defined_resource(self, api_version: str, kind: str, plural: str) -> ResourceInfo | None:
        """Return the resource with this kind or plural, if it is defined by a CRD that was written in a dry run."""
        for child, entry in [*self.entries.items()]:
            if child.group_kind == CRD and entry.after and (defined := defined_kind(entry.after)):
                spec = entry.after["spec"]
                versions = [f"{defined[0]}/{version['name']}" for version in spec["versions"]]
                if api_version in versions and (kind == defined[1] or plural == spec["names"]["plural"]):
                    return ResourceInfo(api_version, defined[1], spec["names"]["plural"], spec["scope"] == "Namespaced")
        return None

    def creates_definition(self, child: ChildId) -> bool:
        """Return whether the CRD for the kind of `child` is not stored yet, and has only been created in a dry run."""
        created = [
            entry.after for each, entry in [*self.entries.items()] if each.group_kind == CRD and entry.before is None
        ]
        return child.group_kind in map(defined_kind, filter(None, created))

    def would_resolve(self, message: str) -> bool:
        """Return whether an error reports a missing object that an earlier dry run has created, such as a Namespace."""
        created = [child for child, entry in [*self.entries.items()] if entry.before is None]
        return any(f'"{child.key.name}" not found' in message for child in created)
