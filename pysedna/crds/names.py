"""The API server's rules for the names in a CustomResourceDefinition.

These names are copied into generated code, manifests and shell commands, usually before any API server has seen them.
"""

import re
from collections.abc import Mapping
from typing import Any

from informers.support import brief_repr

_LABEL = "[a-z]([a-z0-9-]{0,61}[a-z0-9])?"  # RFC 1035
_PART = "[a-z0-9]([a-z0-9-]*[a-z0-9])?"
_NAME = (_LABEL, "a name of at most 63 lower-case letters, digits and '-'")
_KIND = (f"(?ai){_LABEL}", "a name of at most 63 letters, digits and '-'")
_DOMAIN = (rf"(?=.{{1,253}}$){_PART}(\.{_PART})+", "a domain such as 'example.com'")
_RULES = {"group": _DOMAIN, "version": _NAME, "kind": _KIND, "listKind": _KIND, "plural": _NAME, "singular": _NAME}
_RULES |= {"shortNames": _NAME, "categories": _NAME, "metadata.name": _DOMAIN}


def check_names(definition: Mapping[str, Any]) -> None:
    """Raise ValueError if a CRD lacks its group, kind or versions, or has a name that the API server rejects."""
    match definition:
        case {"spec": {"group": group, "names": {"kind": kind, **names}, "versions": [_, *_] as versions}}:
            found = [("kind", kind), ("group", group)]
        case _:
            raise ValueError("expected a CustomResourceDefinition with spec.group, spec.names.kind and spec.versions")
    found += [("version", each.get("name") if isinstance(each, Mapping) else None) for each in versions]
    found += [(field, names[field]) for field in ("plural", "singular", "listKind") if names.get(field)]
    for field in ("shortNames", "categories"):
        listed = names.get(field) or []
        found += [(field, name) for name in (listed if isinstance(listed, list) else [None])]
    match definition:
        case {"metadata": {"name": name}}:
            found.append(("metadata.name", name))
    for field, name in found:
        pattern, expected = _RULES[field]
        if not isinstance(name, str) or not re.fullmatch(pattern, name):
            subject = field if field == "kind" else f"{kind}: {field}"
            raise ValueError(f"{subject}: expected {expected}, got {brief_repr(name)}")
