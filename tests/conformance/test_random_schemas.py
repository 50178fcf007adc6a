"""The same writes of custom objects with random schemas have the same results in memory and on a real API server.

SCHEMA_SEEDS chooses the schemas, as in SCHEMA_SEEDS=1-1000. A failure names its seed.
"""

import json
import os
from collections.abc import Iterator
from itertools import batched
from typing import Any

import pytest

from informers import Json
from pysedna.testing import ControlPlane, FakeClient
from pysedna.testing.apiserver.registry.schema.decoding import with_integers
from pysedna.testing.apiserver.registry.schema.rules import has_rules
from pysedna.testing.control_plane.install import wait_until_served
from tests.conformance.random_schemas import Generator
from tests.conformance.writing.raw_client import RawClient

pytestmark = [pytest.mark.kube, pytest.mark.needs_re2]

FIRST, LAST = map(int, os.environ.get("SCHEMA_SEEDS", "1-6").split("-"))
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
FIELDS, OBJECTS, WRITES = 12, 60, 4
"""The fields of each spec, the objects of each definition, and the writes of each object."""


class Case:
    """A definition with two versions that differ in their defaults, limits and rules, and writes of its objects."""

    def __init__(self, seed: int, *, rules: bool) -> None:
        self.seed = seed
        self.group = f"{'rules' if rules else 'plain'}-{seed}.example.com"
        self._generator = generator = Generator(seed, rules=rules)
        fields = {f"f{index}": generator.schema() for index in range(FIELDS)}
        self._fields = {
            name: {key: generator.version_of(each) for key, each in fields.items()} for name in ("v1", "v2")
        }
        if generator.chance(0.5):
            del self._fields[generator.random.choice(["v1", "v2"])]["f0"]
        self._shapes = fields
        names = {"kind": "Widget", "plural": "widgets"}
        self.definition = {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": f"widgets.{self.group}"},
            "spec": {"group": self.group, "scope": "Cluster", "names": names, "versions": [*self._versions()]},
        }

    def _versions(self) -> Iterator[Json]:
        for name, fields in self._fields.items():
            # Each object uses one field, so each field gets its own parent, and the defaults of the others stay out.
            wrapped = {key: {"type": "object", "properties": {"value": each}} for key, each in fields.items()}
            part = {"type": "object", "properties": wrapped}
            schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": part, "status": part}}}
            yield {
                "name": name,
                "served": True,
                "storage": name == "v1",
                "schema": schema,
                "subresources": {"status": {}},
            }

    def difference(self, name: str, real: RawClient, fake: RawClient) -> str:
        """Write one object to both servers several times, and describe the first difference."""
        generator, choose = self._generator, self._generator.random.choice
        field = choose([*self._shapes])
        schemas = {version: fields.get(field) for version, fields in self._fields.items()}
        # If an object has managers in two versions, a real server cannot apply a field that one version lacks.
        versions = choose([["v1"], ["v1"], ["v2"], *([["v1", "v2"]] if all(schemas.values()) else [])])
        value, history = generator.value(self._shapes[field]), []
        exists = False
        for _ in range(WRITES):
            version = choose(versions)
            verb = choose(["apply", "apply", "merge", "status"] if exists else ["apply", "create"])
            if any(map(has_rules, schemas.values())):
                value = with_integers(value)  # to the rules of a real server, 1.0 is no integer, and differs from 1
            write = verb, version, {field: {"value": value}}
            expected, found = (_outcome(self._send(api, name, *write)) for api in (real, fake))
            history.append(write)
            if json.dumps(found, sort_keys=True) != json.dumps(expected, sort_keys=True):
                schemas = {each: schemas[each] for each in sorted({"v1", *versions})}
                return json.dumps(
                    {"seed": self.seed, "schemas": schemas, "writes": history, "real": expected, "fake": found}
                )
            exists = exists or "rejected" not in expected
            value = generator.edited(value, self._shapes[field])
        return ""

    def _send(self, api: RawClient, name: str, verb: str, version: str, content: Json) -> Json:
        path = f"/apis/{self.group}/{version}/widgets"
        obj = {"apiVersion": f"{self.group}/{version}", "kind": "Widget", "metadata": {"name": name}, "spec": content}
        match verb:
            case "create":
                return api.create(path, obj)
            case "apply":
                return api.apply(f"{path}/{name}", obj, force="true")
            case "merge":
                return api.merge(f"{path}/{name}", {"spec": content})
        return api.merge(f"{path}/{name}/status", {"status": content})


def _outcome(answer: Json) -> dict[str, Any]:
    if answer["kind"] == "Status":
        # Clients treat a request that cannot be decoded (400) like an invalid one (422).
        return {"rejected": {400: 422}.get(answer["code"], answer["code"])}
    return {"generation": answer["metadata"]["generation"], "spec": answer.get("spec"), "status": answer.get("status")}


@pytest.mark.parametrize(
    "seeds", list(batched(range(FIRST, LAST + 1), 20, strict=False)), ids=lambda seeds: str(seeds[0])
)
@pytest.mark.parametrize("rules", [False, pytest.param(True, marks=pytest.mark.needs_cel)], ids=["plain", "rules"])
def test_both_servers_store_and_reject_the_same(
    seeds: tuple[int, ...], rules: bool, control_plane: ControlPlane
) -> None:
    real, fake = RawClient(control_plane.client), RawClient(FakeClient())
    cases = []
    try:
        for case in (Case(seed, rules=rules) for seed in seeds):
            answer = real.create(DEFINITIONS, case.definition)
            if answer["kind"] == "Status" and "cost exceeds budget" in answer["message"]:
                continue  # the in-memory server does not estimate the cost of a rule
            cases.append(case)
            for each in (answer, fake.create(DEFINITIONS, case.definition)):
                assert each["kind"] != "Status", f"seed {case.seed}: {each['message']}"
        assert cases
        wait_until_served(control_plane.client, [case.definition for case in cases], timeout=60)
        differences = [
            found for case in cases for index in range(OBJECTS) if (found := case.difference(f"w{index}", real, fake))
        ]
    finally:
        for case in cases:
            real.delete(f"{DEFINITIONS}/widgets.{case.group}")
    assert not differences, "\n".join(
        [f"{len(differences)} differences; the shortest:", *sorted(differences, key=len)[:8]]
    )
