"""`Selection` filters the objects of a list or watch by namespace, labels and fields. `Listing` is a page of a list."""

import base64
import binascii
from dataclasses import dataclass
from functools import lru_cache

import msgspec

from informers import BadRequestError, FieldSelector, Json, LabelSelector, SelectorError
from pysedna.testing.apiserver import documents
from pysedna.testing.apiserver.store.types import ResourceType, Stored

# Cache the parsed selectors, because clients send the same few selectors again and again.
_parse_labels = lru_cache(LabelSelector.parse)
_parse_fields = lru_cache(FieldSelector.parse)


@dataclass(frozen=True, slots=True)
class Selection:
    """Selects objects of one resource."""

    namespace: str
    labels: LabelSelector
    fields: FieldSelector

    @classmethod
    def parse(
        cls, resource: ResourceType, namespace: str | None, label_selector: str | None, field_selector: str | None
    ) -> Selection:
        """Parse the selectors of a request.

        Raises `BadRequestError` for invalid syntax, and for a field selector that the resource does not support.
        """
        try:
            labels = _parse_labels(label_selector or "")
        except SelectorError as error:
            raise BadRequestError(f"unable to parse requirement: {error}") from error
        try:
            fields = _parse_fields(field_selector or "")
        except SelectorError as error:
            raise BadRequestError(f"invalid selector: {error}") from error
        unknown = fields.fields - {"metadata.name", "metadata.namespace", *resource.fields}
        if unknown:
            raise BadRequestError(f"field label not supported: {min(unknown)}")
        return cls(namespace or "", labels, fields)

    @property
    def selective(self) -> bool:
        return not (self.labels.empty and self.fields.empty)

    def matches(self, stored: Stored) -> bool:
        if self.namespace and stored.key.namespace != self.namespace:
            return False
        if not self.labels.matches(stored.object["metadata"].get("labels")):
            return False
        return self.fields.matches(stored.object)


@dataclass(frozen=True, slots=True)
class Listing:
    """One page of a list: the items sorted by key, the list's resource version, and the continue token."""

    items: list[Stored]
    version: int
    continue_: str = ""
    remaining: int | None = None
    """The number of objects after this page. None on the last page, and in a list with a label or field selector."""


def encode_continue(version: int, start: str) -> str:
    token: Json = {"v": "meta.k8s.io/v1", "rv": version, "start": start}
    return base64.urlsafe_b64encode(msgspec.json.encode(token)).decode().rstrip("=")


def decode_continue(token: str) -> tuple[int, str]:
    """Return the resource version and the position (`namespace/name`) at which a continue token resumes the list.

    The version -1 stands for the latest version. Raises `BadRequestError` if the token is malformed.
    """
    try:
        decoded = documents.read(base64.urlsafe_b64decode(token + "=" * (-len(token) % 4)))
        version, start = decoded["rv"], decoded["start"]
    except (binascii.Error, ValueError, KeyError, TypeError) as error:
        raise BadRequestError(f"invalid continue token: continue key is not valid: {error}") from error
    if not isinstance(version, int) or not isinstance(start, str) or decoded.get("v") != "meta.k8s.io/v1":
        raise BadRequestError("invalid continue token: continue key is not valid: encoded version not recognized")
    return version, start
