"""`model_builder`: creates model objects of the official client, for `Object.decode`.

The models are pydantic classes since release 37 of the client; before that, they are generated classes with an
`openapi_types` table.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

import msgspec

__all__ = ["model_builder"]

S = TypeVar("S")


def model_builder(cls: type[S]) -> Callable[[dict[str, Any]], S] | None:
    """Return a function that creates a model from plain data; None if `cls` is not a model class."""
    validate = getattr(cls, "model_validate", None)
    if validate is not None:
        return validate  # type: ignore[no-any-return]
    if hasattr(cls, "openapi_types"):
        return lambda data: _deserialize(cls, data)
    return None


class _Response:
    """The only part of an HTTP response that the old deserializer reads."""

    def __init__(self, data: bytes) -> None:
        self.data = data


def _deserialize(cls: type[S], data: dict[str, Any]) -> S:
    """Create a generated model, which only the `ApiClient` of the same release can do."""
    from kubernetes.client import ApiClient, Configuration

    api_client: Any = ApiClient(Configuration())
    try:
        model: S = api_client.deserialize(_Response(msgspec.json.encode(data)), cls)
        return model
    finally:
        api_client.close()
