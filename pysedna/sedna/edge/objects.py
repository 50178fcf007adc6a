"""What a local controller is sent about an object: `EdgeObject`.

A local controller decodes each insert on top of the object that it already has, so a missing field keeps its old value.
Some changes take effect only if the object is deleted first: those change its `identity`.

Annotations of users are never sent. The local controller acts on some of them: with a learning job it deletes the
directory that the annotation `sedna.io/model-hot-update-config` names.

Nor are pod templates. It has no use for them, they may hold secrets of workers on other nodes, and after one mistake in
a template, such as the quantity "2GB", it never starts the job.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, NamedTuple

from informers import Object

CREDENTIAL = "sedna.io/credential"
_CREDENTIALS = re.compile(rb'"%b":"(?:[^"\\]|\\.)*"' % re.escape(CREDENTIAL).encode())  # as `to_json` writes it


class Key(NamedTuple):
    """Identifies an object as local controllers do: by its lower-case kind, its namespace and its name."""

    kind: str
    namespace: str
    name: str

    @classmethod
    def of(cls, obj: Object) -> Key:
        """Return the key of an object.

        :param obj: a job, Model or Dataset.
        """
        return cls(obj.kind.lower(), obj.namespace, obj.name)

    def __str__(self) -> str:
        return "/".join(self)


class Memory(IntEnum):
    """How much a local controller knows about an object beyond what it was sent, such as which samples are new.

    It keeps this in memory only, and loses it when it restarts. A new connection may mean that it has restarted.
    """

    UNKNOWN = 0
    REPLAYED = 1  # it has seen the object's replay since the connection began
    COMPLETE = 2  # it has handled the object from the start since the connection began


@dataclass(frozen=True, slots=True)
class EdgeObject:
    """An object for the local controller of a node.

    `content` is the JSON to send. If `identity` changes, the old object is deleted first. `secret`: the content has
    credentials, and may be sent only to authenticated nodes over TLS.

    `needs` is the memory that the local controller needs for its next step. If it may have less, the object is deleted
    and sent again, preceded by the `replay`, if there is one: an earlier state of the object, which makes the local
    controller collect the same samples again.

    `before_delete`: a harmless state of the object, sent before the object is deleted to be replaced. When a local
    controller deletes an object, it cleans up what the last content names.

    `keys` identifies credentials that the local controller reads only once. If they change, the object is deleted and
    sent again, but only when it `needs` memory: between the two frames, the results of its workers would be dropped.
    Unlike with a new `identity`, its reports still count, and nothing about the keys is in the ledger.

    `dataset`: the local controller keeps a pointer to this object, which gets no more samples once it is deleted.

    `may_exist`: the node may have the object although the ledger does not say so, for example from Sedna's manager.
    """

    key: Key
    content: bytes = field(repr=False)
    identity: str = ""
    secret: bool = False
    needs: Memory = Memory.UNKNOWN
    replay: bytes | None = field(default=None, repr=False)
    before_delete: bytes | None = field(default=None, repr=False)
    keys: str = field(default="", repr=False)
    dataset: Key | None = None
    may_exist: bool = False

    def has_keys_of(self, other: EdgeObject) -> bool:
        """Return whether both have the same credentials.

        :param other: an earlier state of the object.
        """
        return self.secret == other.secret and _CREDENTIALS.findall(self.content) == _CREDENTIALS.findall(other.content)


def edge_object(obj: Object) -> EdgeObject:
    """Return what a local controller needs of an object on which it only relays reports.

    :param obj: a job or service. Its templates, annotations and status are left out.
    """
    return EdgeObject(Key.of(obj), content_of(obj, obj.to_dict()["spec"], {}), digest(obj.uid))


def edge_model(obj: Object, credential: Mapping[str, str] | None = None, *, root: str = "") -> EdgeObject:
    """Return what a local controller needs of a Model. `credential`: the annotations and data of its Secret.

    `root`: where the local controller sees the file system of its node. To replace a model, it writes to the URL as it
    is.
    """
    spec = dict(obj.to_dict()["spec"])
    if spec["url"].startswith("/"):
        spec["url"] = root + spec["url"]
    annotations = {} if credential is None else {CREDENTIAL: to_json(credential)}
    return EdgeObject(Key.of(obj), content_of(obj, spec, annotations), digest(obj.uid), secret=credential is not None)


def edge_dataset(obj: Object, credential: Mapping[str, str] | None = None) -> EdgeObject:
    """Return what a local controller needs of a Dataset.

    Samples are counted at the URL of the first insert, so another URL is another identity. The count is reported once,
    so until it has arrived, the Dataset is sent again after each interruption.

    :param obj: the Dataset, with its status.
    :param credential: the S3 settings in its Secret: `s3-endpoint`, `ACCESS_KEY_ID` and so on.
    """
    spec = dict(obj.to_dict()["spec"])
    spec["format"] = spec["format"].lower()  # incremental learning reads "txt" only in lower case
    counted = "numberOfSamples" in (obj.get("status") or {})
    return EdgeObject(
        Key.of(obj),
        content_of(obj, spec, {} if credential is None else {CREDENTIAL: to_json(credential)}),
        digest(obj.uid, spec["url"], spec.get("credentialName")),
        secret=credential is not None,
        needs=Memory.UNKNOWN if counted else Memory.COMPLETE,
    )


def content_of(obj: Object, spec: Mapping[str, Any], annotations: Mapping[str, str], **fields: Any) -> bytes:
    """Return an object as JSON, with these parts instead of its own. `fields`: those next to the spec."""
    metadata = {"name": obj.name, "namespace": obj.namespace, "annotations": annotations}
    content = {"apiVersion": obj.api_version, "kind": obj.kind, "metadata": metadata, "spec": _without_templates(spec)}
    return to_json(content | fields).encode()


def _without_templates(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {name: _without_templates(item) for name, item in value.items() if name != "template"}
    return [_without_templates(item) for item in value] if isinstance(value, list) else value


def digest(*values: str | None) -> str:
    """Return a short hash of some texts."""
    return hashlib.sha256(to_json(values).encode()).hexdigest()[:16]


def to_json(value: Any) -> str:
    """Return JSON that is the same for equal values."""
    return json.dumps(value, sort_keys=True, separators=(",", ":"))
