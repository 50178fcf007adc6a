"""Adapts the function of a `Webhook` to admission reviews.

This module decodes the objects of a review, calls the function, and builds the response. It does no I/O.
"""

import re
from functools import partial
from typing import Any

from informers import Json, Kind, MalformedObjectError, Object, to_json
from informers.objects import apply_changes
from pysedna.admission.review import Handler, Request, Response, allow, deny, only_releases, patch
from pysedna.controller.loop.runtime import Values
from pysedna.controller.webhooks.request import AdmissionRequest, Denial
from pysedna.controller.webhooks.webhook import Webhook

_PROBLEM_AND_PATH = re.compile(r"(.*) - at `\$\.(.+)`", re.DOTALL)  # the format of msgspec's validation errors


def handler(webhook: Webhook, lifespans: Values | None = None) -> Handler:
    """Return the handler that an `AdmissionServer` serves at `webhook.path`."""
    return partial(_review, webhook, {} if lifespans is None else lifespans)


def _review(webhook: Webhook, lifespans: Values, review: Request) -> Response:
    if review.operation == "CONNECT" or review.operation not in webhook.operations:
        return allow()
    if review.operation == "UPDATE" and only_releases(review.object, review.old_object):
        return allow()
    request = AdmissionRequest[Any](
        operation=review.operation,
        namespace=review.namespace,
        user=review.user.name,
        groups=review.user.groups,
        dry_run=review.dry_run,
        lifespans=lifespans,
    )
    sent = review.old_object if review.operation == "DELETE" else review.object
    try:
        obj = _decode(sent, webhook.kind)
    except ValueError as error:
        found = _PROBLEM_AND_PATH.fullmatch(str(error))
        return _denial(review, [Denial(found[2], found[1]) if found else Denial("", str(error))], [])
    if review.operation == "UPDATE":
        try:
            request.old = _decode(review.old_object, webhook.kind)
        except ValueError as error:  # the stored object is invalid; only warn, because this update may repair it
            request.warn(f"the stored object is invalid, so the update is checked like a new object: {error}")
    # A model class may drop or reformat fields, so only the function's changes are applied to the object that was sent.
    # If the kind has no model class, the function changes that object itself.
    before = to_json(obj) if webhook.mutating and obj is not sent else None
    result = webhook.function(obj, request)
    # The webhook function must return None, so treat any other result as a mistake. The function's author may think
    # that returning False denies the request, or that a returned copy is stored. Ignoring the result would silently
    # admit the object as is.
    if result is not None:
        advice = "change the object in place" if webhook.mutating else "call request.deny(...)"
        raise TypeError(f"expected the function to {advice} and return None, got {type(result).__name__}")
    if request.denials:
        return _denial(review, request.denials, request.warnings)
    if not webhook.mutating:
        return allow(warnings=request.warnings)
    after = to_json(obj)
    return patch(after if before is None else apply_changes(sent, before, after), warnings=request.warnings)


def _decode(data: Json, kind: Kind) -> Any:
    """Decode `data` into an instance of `kind`. If `kind` is not a class, return `data` unchanged.

    Raises ValueError if `data` does not fit the class.
    """
    if not isinstance(kind, type):
        return data
    obj = Object.from_dict(data)
    try:
        return obj.decode(kind)
    except MalformedObjectError as error:
        raise ValueError(str(error).removeprefix(f"{obj!r} as {kind.__name__}: ")) from None


def _denial(review: Request, denials: list[Denial], warnings: list[str]) -> Response:
    """Return the response that denies the request for the given reasons.

    If every denial names a field, the response is an Invalid error as built by apimachinery's ``NewInvalid``. kubectl
    prints such an error field by field. Otherwise the response is a Forbidden error.
    """
    problems = [f"{field}: {message}" if field else message for field, message in denials]
    summary = problems[0] if len(problems) == 1 else f"[{', '.join(problems)}]"
    if not all(denial.field for denial in denials):
        return deny(summary, warnings=warnings)
    metadata = (review.object or review.old_object)["metadata"]
    name = metadata.get("name") or metadata.get("generateName") or ""
    group, kind = review.kind.group, review.kind.kind
    causes = [{"reason": "FieldValueInvalid", "field": field, "message": message} for field, message in denials]
    details = {"group": group, "kind": kind, "name": name, "causes": causes}
    return deny(f'{kind} "{name}" is invalid: {summary}', code=422, details=details, warnings=warnings)
