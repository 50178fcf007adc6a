"""The credentials with which local controllers open the stores of Datasets, Models and jobs."""

from __future__ import annotations

import base64
from collections.abc import Callable, Iterable, Mapping

from informers import Client, ForbiddenError, InvalidNameError, NotFoundError, Object, ObjectKey
from pysedna.controller import EventRecorder
from pysedna.sedna import hub
from pysedna.sedna.edge.claims import EdgeSink
from pysedna.sedna.edge.errors import InsecureConnection, InvalidCredential
from pysedna.sedna.edge.objects import EdgeObject, Key

_NEEDED = ("s3-endpoint", "ACCESS_KEY_ID", "SECRET_ACCESS_KEY")
_SENT = (*_NEEDED, "s3-usehttps")


def credential_of(obj: Object, client: Client) -> dict[str, str] | None:
    """Return the S3 settings in the Secret that an object names; None if it names none, or the token for a hub.

    Raises NotFoundError, InvalidNameError, and InvalidCredential for a Secret that would make a local controller crash.
    """
    name = obj["spec"].get("credentialName")
    if not name or hub.parse(obj["spec"].get("url", "")):
        return None
    secret = client.resource("v1", "Secret").get(ObjectKey(obj.namespace, name))
    data = {key: base64.b64decode(value).decode(errors="replace") for key, value in (secret.get("data") or {}).items()}
    credential = {key: value for key, value in {**secret.annotations, **data}.items() if key in _SENT}
    if missing := [key for key in _NEEDED if not credential.get(key)]:
        needs = "the annotation s3-endpoint and the keys ACCESS_KEY_ID and SECRET_ACCESS_KEY"
        raise InvalidCredential(f"Secret {name} has no {', '.join(missing)}: it needs {needs}")
    return credential


def claim_with_credentials(
    sink: EdgeSink, obj: Object, wanted: Callable[[], Mapping[str, Iterable[EdgeObject]]], recorder: EventRecorder
) -> str | None:
    """Claim what `wanted` returns for `obj`. If credentials prevent it, claim nothing and record an event.

    Returns the message of that event, or that of `EdgeSink.withheld`. Raises ForbiddenError, also with an event, if the
    manager may not read Secrets.
    """
    owner = Key.of(obj)
    try:
        sink.claim(owner, wanted())
    except (NotFoundError, InvalidNameError, InvalidCredential, InsecureConnection) as error:
        sink.claim(owner, {})
        reason = "SecretNotFound" if isinstance(error, NotFoundError | InvalidNameError) else type(error).__name__
        message = f"the node does not get this {owner.kind}: {error}"
        recorder.event(obj, "Warning", reason, message)
        return message
    except ForbiddenError as error:
        recorder.event(obj, "Warning", "SecretForbidden", f"the node does not get this {owner.kind}: {error}")
        raise
    return sink.withheld(owner)
