"""`EdgeObject`: the form in which a job, Model or Dataset is sent to a local controller.

The manager sends a new or changed object in an `insert` message. A local controller decodes the message into the
object that it already has, so a field that is missing from the message keeps its old value. Some changes take effect
only if the object is first deleted from the node. Such changes give the `EdgeObject` a new `identity`.

User annotations are never sent, because the local controller acts on some annotations. For example, when a learning job
is deleted, the local controller deletes the directory given by the annotation `sedna.io/model-hot-update-config`.

Pod templates are not sent either. The local controller does not use them, and they may contain secrets of workers on
other nodes. Also, a single mistake in a template, such as the invalid quantity "2GB", would keep the local controller
from ever starting the job.
"""

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, NamedTuple

from informers import Object

CREDENTIAL = "sedna.io/credential"
# Matches the credential annotation in the compact JSON that `to_json` produces.
_CREDENTIALS = re.compile(rb'"%b":"(?:[^"\\]|\\.)*"' % re.escape(CREDENTIAL).encode())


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
    """How much in-memory state a local controller has for an object, such as which samples are new.

    The local controller builds up this state itself, and loses it on a restart. The manager assumes that the state is
    lost whenever the node reconnects, because a new connection may be the result of a restart.
    """

    UNKNOWN = 0
    # On the current connection, the local controller has received an earlier state of the object (`EdgeObject.replay`).
    # That earlier state made the local controller collect the job's samples again.
    REPLAYED = 1
    COMPLETE = 2  # the local controller has handled the object from the start, without a reconnect in between


@dataclass(frozen=True, slots=True)
class EdgeObject:
    """An object to be sent to the local controller of a node.

    :param key: the kind, namespace and name of the object.
    :param content: the JSON to send.
    :param identity: a hash of the values that cannot be changed in place on the node, such as the UID. When the
        identity changes, the old object is deleted from the node before the new content is sent.
    :param secret: whether the content has credentials. If so, it is sent only to authenticated nodes over TLS.
    :param needs: the in-memory state that the local controller needs for its next step. If the local controller might
        have lost some of that state, the object is deleted from the node and sent again.
    :param replay: an earlier state of the object, which makes the local controller collect the same samples again. If
        set, it is sent ahead of `content` whenever the object is created on the node.
    :param before_delete: a version of the object in which a directory's path is replaced by a dummy path. When a local
        controller deletes an object, it also removes the directory that the object refers to. So if the object is only
        being deleted in order to be sent again, this version is sent before the delete, and the directory survives.
    :param keys: a hash of the storage credentials. The local controller reads the credentials only once, so the object
        is deleted from the node and sent again when the hash changes. This is postponed while the field `needs` is
        `Memory.UNKNOWN`. The job's workers might be running at that time, and the local controller drops the results
        that they report while it does not have the job. The hash differs from `identity` in two ways. The node's
        reports on the object are accepted even after the hash has changed. And the hash is not stored in the ledger,
        the ConfigMap that records which objects were sent to the node.
    :param dataset: the Dataset from which the job gets its samples. The local controller keeps a pointer to the
        Dataset, so the job gets no more samples once that Dataset has been deleted from the node.
    :param may_exist: whether the node might already have the object although the manager has no record of sending it.
        For example, upstream Sedna's manager might have sent the object.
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
        """Return whether this object and `other` contain the same credentials.

        :param other: an earlier state of the object.
        """
        return self.secret == other.secret and _CREDENTIALS.findall(self.content) == _CREDENTIALS.findall(other.content)


def edge_object(obj: Object) -> EdgeObject:
    """Return the `EdgeObject` for a job or service for which the local controller only relays the workers' reports.

    The list of a federated job's trainers is left out, because the local controller does not use it. If every node got
    the list, the traffic would grow with the square of the number of nodes.

    :param obj: a job or service. Its templates, annotations and status are left out too.
    """
    spec = {name: value for name, value in obj.to_dict()["spec"].items() if name != "trainingWorkers"}
    return EdgeObject(Key.of(obj), content_of(obj, spec, {}), digest(obj.uid))


def edge_model(obj: Object, credential: Mapping[str, str] | None = None, *, root: str = "") -> EdgeObject:
    """Return the `EdgeObject` for a Model.

    :param credential: the S3 settings from the annotations and data of the Model's Secret.
    :param root: the directory at which the local controller sees its node's file system. If the Model's URL is a host
        path, `root` is prepended to it. The local controller does not add this prefix itself when it overwrites the
        model file.
    """
    spec = dict(obj.to_dict()["spec"])
    if spec["url"].startswith("/"):
        spec["url"] = root + spec["url"]
    annotations = {} if credential is None else {CREDENTIAL: to_json(credential)}
    return EdgeObject(Key.of(obj), content_of(obj, spec, annotations), digest(obj.uid), secret=credential is not None)


def edge_dataset(obj: Object, credential: Mapping[str, str] | None = None) -> EdgeObject:
    """Return the `EdgeObject` for a Dataset.

    A local controller keeps counting samples at the URL that it first received. So a new URL gives the Dataset a new
    `identity`, which makes the manager delete the Dataset from the node and send it again.

    The local controller reports the number of samples only once, and that report is lost if the connection breaks. So
    as long as the Dataset's status has no number of samples, the Dataset is deleted from the node and sent again after
    each reconnect.

    :param obj: the Dataset, with its status.
    :param credential: the S3 settings from the Dataset's Secret: `s3-endpoint`, `ACCESS_KEY_ID` and so on.
    """
    spec = dict(obj.to_dict()["spec"])
    spec["format"] = spec["format"].lower()  # incremental learning recognizes the format "txt" only in lower case
    counted = "numberOfSamples" in (obj.get("status") or {})
    return EdgeObject(
        Key.of(obj),
        content_of(obj, spec, {} if credential is None else {CREDENTIAL: to_json(credential)}),
        digest(obj.uid, spec["url"], spec.get("credentialName")),
        secret=credential is not None,
        needs=Memory.UNKNOWN if counted else Memory.COMPLETE,
    )


def content_of(obj: Object, spec: Mapping[str, Any], annotations: Mapping[str, str], **fields: Any) -> bytes:
    """Return the JSON to send for an object, with `spec` and `annotations` in place of the object's own.

    Pod templates are removed from the spec. `fields` are added as top-level fields, next to `spec`.
    """
    metadata = {"name": obj.name, "namespace": obj.namespace, "annotations": annotations}
    content = {"apiVersion": obj.api_version, "kind": obj.kind, "metadata": metadata, "spec": _without_templates(spec)}
    return to_json(content | fields).encode()


def _without_templates(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {name: _without_templates(item) for name, item in value.items() if name != "template"}
    return [_without_templates(item) for item in value] if isinstance(value, list) else value


def digest(*values: str | None) -> str:
    """Return a short hash of the given strings."""
    return hashlib.sha256(to_json(values).encode()).hexdigest()[:16]


def to_json(value: Any) -> str:
    """Return canonical JSON, so that equal values produce the same string."""
    return json.dumps(value, sort_keys=True, separators=(",", ":"))
