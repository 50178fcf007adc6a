"""Validates namespaces and object names, for both the library and the command line. All functions here are pure.

An API server reports no error when a client lists an invalid namespace. The list is simply empty, and a cache syncs
without any objects. To expose such a mistake, this module rejects an invalid namespace name before it is used.
"""

import re
from collections.abc import Sequence

from informers.errors import InvalidNameError, ScopeError
from informers.key import ObjectKey
from informers.redaction import brief_repr
from informers.support.arguments import expect

type Namespaces = str | Sequence[str] | None

_DNS_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")  # RFC 1123
NAMESPACE_SYNTAX = "the name of one namespace (1 to 63 lower-case letters, digits and '-', with no '-' at either end)"
"""A description of the names that `is_namespace` accepts, for error messages."""


def is_namespace(name: str) -> bool:
    """Return whether `name` is a valid namespace name, like apimachinery's ``ValidateNamespaceName``."""
    return _DNS_LABEL.fullmatch(name) is not None


def check_namespace(name: str, argument: str = "namespace") -> None:
    """Raise InvalidNameError unless `name` is a valid namespace name."""
    if not is_namespace(name):
        raise InvalidNameError(f"{argument}: expected {NAMESPACE_SYNTAX}, got {brief_repr(name)}")


def as_namespace(namespace: str | None) -> str | None:
    """Validate a namespace argument, and return the name, or None for all namespaces.

    As in client-go, "" also means all namespaces. Raises TypeError if the argument is not a string or None, and
    InvalidNameError if the name is invalid.
    """
    if namespace is None or namespace == "":
        return None
    expect(isinstance(namespace, str), "namespace", "a string or None", namespace)
    check_namespace(namespace)
    return namespace


def as_namespaces(namespaces: Namespaces, argument: str = "namespace") -> tuple[str, ...] | None:
    """Return the sorted names of one or several namespaces, or None for all namespaces.

    Raises ValueError if the sequence is empty or a name is invalid.
    """
    if namespaces is None or namespaces == "":
        return None
    names = (namespaces,) if isinstance(namespaces, str) else tuple(sorted(set(namespaces)))
    if not names:
        raise ValueError(f"{argument}: expected at least one namespace, or None for all; got {namespaces!r}")
    if "" in names:
        raise ValueError(f'{argument}: "" (all namespaces) cannot be combined with others')
    for name in names:
        check_namespace(name, argument)
    return names


def check_name(what: str, name: str) -> None:
    """Raise InvalidNameError unless `name` is a valid URL path segment, like client-go's ``IsValidPathSegmentName``."""
    if name in ("", ".", "..") or "/" in name or "%" in name:
        raise InvalidNameError(f"{what} {brief_repr(name)}: must not be empty, '.' or '..', or contain '/' or '%'")


def check_scope(key: ObjectKey, kind: str, *, namespaced: bool) -> None:
    """Check that `key` has a valid namespace if the kind is namespaced, and no namespace if it is cluster-scoped.

    Raises ScopeError if the namespace is missing or not allowed, and InvalidNameError if its name is invalid.
    """
    if namespaced and not key.namespace:
        raise ScopeError(f"{kind} {key.name!r} needs a namespace, in its metadata or in a key 'namespace/name'")
    if not namespaced and key.namespace:
        raise ScopeError(f"{kind} {key.name!r} is cluster-scoped, but has namespace {key.namespace!r}")
    if namespaced:
        check_namespace(key.namespace, f"namespace of {kind} {key.name!r}")
