"""Generates `pysedna/apiserver/builtin/types.json` with the Go program in the folder `clientgo/types`.

Run `python -m tests.kube.built_in_types` after a change of the program, the list of kinds or the Kubernetes version.
"""

from __future__ import annotations

import json
from pathlib import Path

from pysedna.apiserver.builtin import kinds
from pysedna.apiserver.builtin.kinds import BUILT_IN
from tests.kube.go_programs import go

FILE = Path(kinds.__file__).with_name("types.json")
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


def generated() -> str:
    """Return the text of the file, with one type per line."""
    roots = sorted(["/".join(identity) for identity in BUILT_IN] + REQUESTS)
    # Only the OpenAPI documents of this module are read; none of it is compiled.
    version = go("list", "-m", "-f={{.Version}}", "k8s.io/api").strip().replace("v0.", "v1.")
    source = json.loads(go("mod", "download", "-json", f"k8s.io/kubernetes@{version}"))["Dir"]
    table = json.loads(go("run", "-trimpath", "-buildvcs=false", "./types", f"{source}/api/openapi-spec/v3", *roots))
    parts = [
        f"{json.dumps(part)}: {{\n"
        + ",\n".join(f"{json.dumps(name)}: {json.dumps(value)}" for name, value in table[part].items())
        + "\n}"
        for part in ("kinds", "types")
    ]
    return ",\n".join(["{\n" + f'"atomic": {json.dumps(table["atomic"])}', *parts]) + "\n}\n"


if __name__ == "__main__":
    FILE.write_text(generated())
