"""Applies patches: JSON patch (with the library jsonpatch), JSON merge patch, strategic merge patch.

Server-side apply is implemented in `pysedna.testing.apiserver.apply`. This module only decodes the body of an apply.
"""

import re
from copy import deepcopy
from typing import Any

import jsonpatch
import jsonpointer
import msgspec

from informers import BadRequestError, InvalidError, Json, UnsupportedMediaTypeError, yaml
from pysedna.testing.apiserver import documents
from pysedna.testing.apiserver.apply.schema import Schema
from pysedna.testing.apiserver.registry.strategic_merge import strategic_merge

JSON = "application/json-patch+json"
MERGE = "application/merge-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
APPLY = "application/apply-patch+yaml"
_MAX_OPERATIONS = 10_000
_MAX_COPIED = 3 << 20
"""The number of bytes that the copy operations of one patch may add, as in Kubernetes.

Without a limit, a few dozen copy operations could exhaust any amount of memory.
"""
_MAY_DIFFER_IN_YAML = re.compile(rb"[\x7f-\xff]|\\u[dD]|\.0+[],}\s]")
"""Matches the characters, escapes and numbers (1.0) that a YAML parser may read differently than a JSON parser.

Kubernetes parses the body of an apply request as YAML. If this pattern does not match a JSON body, both parsers give
the same result, and the faster JSON parser is used.
"""


def check(media_type: str, *, custom: bool) -> None:
    """Raise a 415 error for an unsupported patch type. Custom resources do not support strategic merge patches."""
    accepted = [JSON, MERGE, APPLY] if custom else [JSON, MERGE, STRATEGIC, APPLY]
    if media_type not in accepted:
        raise UnsupportedMediaTypeError(
            f"the body of the request was in an unknown format - accepted media types include: {', '.join(accepted)}"
        )


def apply(media_type: str, patch: Any, target: Json, schema: Schema) -> Json:
    """Return a patched copy of `target`.

    `schema` is the schema of the object's kind, which only strategic merge patches need. Raises a 400 error for a
    malformed patch, and a 422 error for a patch that does not apply.
    """
    if media_type == JSON:
        try:
            return json_patch(patch, target)
        except InvalidError as error:
            text = f"the server rejected our request due to an error in our request: {error.message}"
            raise InvalidError(text) from error
    if not isinstance(patch, dict):
        raise BadRequestError(f"error decoding patch: json: cannot unmarshal {type(patch).__name__} into an object")
    if media_type == STRATEGIC:
        return strategic_merge(target, patch, schema)
    result: Json = merge_patch(target, patch)
    return result


def read(media_type: str, body: bytes) -> Any:
    """Decode a patch. Raises a 400 error if the patch is malformed."""
    if media_type != APPLY or not _MAY_DIFFER_IN_YAML.search(body):
        try:
            return documents.read(body)
        except ValueError as error:
            if media_type != APPLY:
                raise BadRequestError(f"error decoding patch: {error}") from error
    try:
        # The API server rejects a body that is not valid YAML. But `yaml.load` is as lenient as kubectl: it accepts
        # such a body if the body is valid JSON. Prepending the YAML document marker "---" makes the body invalid JSON,
        # so that `yaml.load` accepts only valid YAML.
        return documents.normalize(yaml.load(b"--- " + body if body.startswith(b"{") else body))
    except ValueError as error:
        raise BadRequestError(f"error decoding YAML: {error}") from error


def json_patch(patch: Any, target: Json) -> Json:
    """Return a copy of `target` with a JSON patch applied.

    Raises a 400 error for a malformed patch, and a 422 error for a patch that does not apply.
    """
    if not isinstance(patch, list) or any(not isinstance(operation, dict) for operation in patch):
        raise BadRequestError("error decoding patch: json: cannot unmarshal, expected a list of operations")
    if len(patch) > _MAX_OPERATIONS:
        raise BadRequestError(f"The allowed maximum operations in a JSON patch is {_MAX_OPERATIONS}, got {len(patch)}")
    try:
        result = deepcopy(target)
        copied = 0
        for operation in patch:
            if operation.get("op") == "copy":
                copied += len(msgspec.json.encode(jsonpointer.resolve_pointer(result, operation["from"])))
                if copied > _MAX_COPIED:
                    raise InvalidError(f"the copy operations of a JSON patch may add at most {_MAX_COPIED} bytes")
            result = jsonpatch.apply_patch(result, [operation], in_place=True)
        result = documents.normalize(result)  # reject a result that the operations have nested too deeply
    except (jsonpatch.JsonPatchException, jsonpointer.JsonPointerException, KeyError, TypeError) as error:
        raise InvalidError(str(error)) from error
    except (RecursionError, ValueError) as error:
        raise BadRequestError(f"error applying patch: {error}") from error
    if not isinstance(result, dict):
        raise BadRequestError("error decoding patch: the result is not an object")
    return result


def merge_patch(target: Any, patch: Any) -> Any:
    """Apply a JSON merge patch (RFC 7386). The result may share parts with `target`.

    Unlike the RFC, and like Kubernetes, this also removes the null fields of objects within a new list.
    """
    if isinstance(patch, list) and not isinstance(target, dict):
        return [merge_patch(None, item) for item in patch]
    if not isinstance(patch, dict):
        return patch
    result = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            result.pop(name, None)
        else:
            result[name] = merge_patch(result.get(name), value)
    return result
