"""Response formats: whole objects, their metadata, or tables, as requested by the Accept header.

Objects and their metadata are serialised once, and the bytes are reused for all clients. Tables contain ages, which
change over time, so a table is rendered anew for each response.
"""

from dataclasses import dataclass
from typing import Literal

import msgspec

from informers import BadRequestError, Json, NotAcceptableError
from pysedna.testing.apiserver.registry import tables
from pysedna.testing.apiserver.registry.kinds import Kind
from pysedna.testing.apiserver.store import Listing, Stored

type Form = Literal["object", "metadata", "table"]
_AS: dict[str, Form] = {"Table": "table", "PartialObjectMetadata": "metadata", "PartialObjectMetadataList": "metadata"}


def negotiate(accept: str) -> Form:
    """Return the first supported response format in an Accept header. Raises a 406 error if there is none."""
    for choice in (accept or "*/*").split(","):
        media, *parameters = (part.strip() for part in choice.split(";"))
        options = dict(part.split("=", 1) for part in parameters if "=" in part)
        if media not in ("*/*", "application/*", "application/json"):
            continue
        requested = options.get("as")
        if requested is None:
            return "object"
        if requested in _AS and options.get("v") == "v1" and options.get("g") == "meta.k8s.io":
            return _AS[requested]
    raise NotAcceptableError("406: Not Acceptable\n\nAvailable representations: application/json", details={})


@dataclass(frozen=True, slots=True)
class View:
    """Renders objects of one kind in one response format."""

    kind: Kind
    form: Form = "object"
    rows_hold: str = "Metadata"

    def __post_init__(self) -> None:
        if self.rows_hold not in ("Metadata", "Object", "None"):
            text = f"includeObject: Invalid value: \"{self.rows_hold}\": must be 'Metadata', 'Object', 'None', or empty"
            raise BadRequestError(f"Unable to convert to Table as requested: {text}")

    def encode_object(self, stored: Stored) -> bytes:
        """Return the response body for one object."""
        if self.form == "table":
            return self._table([stored], {"resourceVersion": str(stored.version)})
        return self._render(stored)

    def encode_list(self, listing: Listing) -> bytes:
        """Return the response body for a list."""
        metadata: Json = {"resourceVersion": str(listing.version)}
        if listing.continue_:
            metadata["continue"] = listing.continue_
        if listing.remaining is not None:
            metadata["remainingItemCount"] = listing.remaining
        if self.form == "table":
            return self._table(listing.items, metadata)
        kind, version = self.kind.list_kind, self.kind.api_version
        if self.form == "metadata":
            kind, version = "PartialObjectMetadataList", "meta.k8s.io/v1"
        head = msgspec.json.encode({"kind": kind, "apiVersion": version, "metadata": metadata})
        return head[:-1] + b',"items":[' + b",".join(map(self._item, listing.items)) + b"]}"

    def line(self, type: str, stored: Stored, *, first: bool) -> bytes:
        """Return one line of a watch response. In the table format, only the first line has the column definitions."""
        if self.form == "table":
            shown = [] if type == "BOOKMARK" else [stored]
            body = self._table(shown, {"resourceVersion": str(stored.version)}, with_headings=first)
        else:
            body = self._render(stored)
        return b'{"type":"' + type.encode() + b'","object":' + body + b"}\n"

    def _item(self, stored: Stored) -> bytes:
        """Encode one item of a list. As in Kubernetes, items of built-in kinds omit apiVersion and kind."""
        if self.form == "metadata" or self.kind.custom is not None:
            return self._render(stored)
        resource = self.kind.resource
        # In the stored JSON, apiVersion and kind always come first. Cut them off instead of encoding the object again.
        known = f'{{"apiVersion":"{resource.api_version}","kind":"{resource.kind}",'.encode()
        return b"{" + stored.raw.removeprefix(known) if stored.raw.startswith(known) else stored.raw

    def _render(self, stored: Stored) -> bytes:
        if self.form == "metadata":
            return stored.rendered("metadata", lambda item: msgspec.json.encode(tables.partial(item.object)))
        version = self.kind.api_version
        if stored.object["apiVersion"] == version:
            return stored.raw
        return stored.rendered(version, lambda item: msgspec.json.encode(self.kind.serve(item.object)))

    def _table(self, items: list[Stored], metadata: Json, *, with_headings: bool = True) -> bytes:
        objects = [self.kind.serve(stored.object) for stored in items]
        table = tables.table(self.kind, objects, metadata, rows_hold=self.rows_hold, with_headings=with_headings)
        return msgspec.json.encode(table)


def error_line(status: Json) -> bytes:
    """Return the line with the ERROR event that ends a watch."""
    return msgspec.json.encode({"type": "ERROR", "object": status}) + b"\n"
