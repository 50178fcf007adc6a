"""Generates the tables of `pysedna.testing.apiserver.builtin` from the Kubernetes version that `clientgo/go.mod` names.

Run `python -m tests.kube.built_in_types` after a change of that version, or of the Go program in `clientgo/types`.
"""

import json
import re
from collections.abc import Iterator
from pathlib import Path

from tests.kube.go_programs import go

PACKAGE = Path(__file__).parents[2] / "pysedna"
SUBRESOURCES = ("approval", "binding", "finalize", "scale", "status")
"""The subresources that the registry implements."""
TRAITS = {
    "generation": r"\.Generation = 1\b",
    "returns_deleted": r"ReturnDeletedObject: +true",
    "conditional_update": r"\) AllowUnconditionalUpdate\(.*\n((\t.*)?\n)*\treturn false.*\n}",
}
"""What discovery does not show, and how to recognize it in a kind's package below `pkg/registry`."""
EXTENSION_SERVERS = {
    "APIService": ["conditional_update"],
    "CustomResourceDefinition": ["generation", "conditional_update"],
}
"""The traits of the kinds that have no such package."""
REQUESTS = [
    "authentication.k8s.io/v1/SelfSubjectReview",
    "authentication.k8s.io/v1/TokenRequest",
    "authorization.k8s.io/v1/LocalSubjectAccessReview",
    "authorization.k8s.io/v1/SelfSubjectAccessReview",
    "authorization.k8s.io/v1/SelfSubjectRulesReview",
    "authorization.k8s.io/v1/SubjectAccessReview",
    "autoscaling/v1/Scale",
    "policy/v1/Eviction",
    "v1/Binding",
    "v1/DeleteOptions",
]
"""Kinds that are sent, but not stored."""


def generate() -> dict[Path, str]:
    """Return the text of each table."""
    # This module is only read, not compiled.
    version = go("list", "-m", "-f={{.Version}}", "k8s.io/api").strip().replace("v0.", "v1.")
    source = Path(json.loads(go("mod", "download", "-json", f"k8s.io/kubernetes@{version}"))["Dir"])
    rows = list(_kinds(source))
    lines = [f"{version:32}{kind:34}{' '.join(words)}".rstrip() + "\n" for version, kind, words in rows]
    roots = sorted([f"{version}/{kind}" for version, kind, _ in rows] + REQUESTS)
    return {
        PACKAGE.parent / "informers/objects/built_in_kinds.txt": "".join(lines),
        PACKAGE / "testing/apiserver/builtin/types.json": _types(source, roots),
    }


def _kinds(source: Path) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the stored kinds of each group's preferred version, if that is stable. The core group comes first."""
    discovery = source / "api" / "discovery"
    groups = json.loads((discovery / "apis.json").read_text())["groups"]
    preferred = sorted(group["preferredVersion"]["groupVersion"] for group in groups)
    for path in ["api/v1", *(f"apis/{version}" for version in preferred if re.search(r"/v\d+$", version))]:
        document = json.loads((discovery / f"{path.replace('/', '__')}.json").read_text())
        resources = {resource["name"]: resource for resource in document["resources"]}
        for plural, resource in resources.items():
            if "watch" not in resource["verbs"]:
                continue
            lists = {
                "short_names": resource.get("shortNames"),
                "categories": resource.get("categories"),
                "subresources": [name for name in SUBRESOURCES if f"{plural}/{name}" in resources],
            }
            words = [] if resource["namespaced"] else ["cluster"]
            words += EXTENSION_SERVERS.get(resource["kind"]) or _traits(source, plural)
            words += [f"{name}={','.join(values)}" for name, values in lists.items() if values]
            yield document["groupVersion"], resource["kind"], words


def _traits(source: Path, plural: str) -> list[str]:
    files = source.glob("pkg/registry/*/*/storage/storage.go")
    (storage,) = (file for file in files if re.search(rf'(Qualified|group)Resource\b.*"{plural}"', file.read_text()))
    code = storage.read_text() + (storage.parents[1] / "strategy.go").read_text()
    return [trait for trait, pattern in TRAITS.items() if re.search(pattern, code)]


def _types(source: Path, roots: list[str]) -> str:
    """Return the types of these kinds and of their fields, one per line."""
    table = json.loads(go("run", "./types", f"{source}/api/openapi-spec/v3", *roots))
    parts = [
        f"{json.dumps(part)}: {{\n"
        + ",\n".join(f"{json.dumps(name)}: {json.dumps(value)}" for name, value in table[part].items())
        + "\n}"
        for part in ("kinds", "types")
    ]
    return ",\n".join(["{\n" + f'"atomic": {json.dumps(table["atomic"])}', *parts]) + "\n}\n"


if __name__ == "__main__":
    for file, text in generate().items():
        file.write_text(text)
