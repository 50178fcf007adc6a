"""Random writes by several managers have the same results on the embedded cluster as on a real API server.

Two differences are known, and avoided by the random writes: `docs/reference/pysedna.testing.rst` has them.
"""

import json
from collections.abc import Iterator
from contextlib import suppress
from random import Random
from typing import Any

import pytest

from informers import Client
from informers.errors import ApiError, NotFoundError
from informers.objects.views import Json
from pysedna.testing import BinariesMissingError, ControlPlane
from pysedna.testing.cluster import LocalCluster
from tests.kube.random_writes import KINDS, Kind, Write, definition, writes
from tests.support.cluster import kubernetes_version

pytestmark = [pytest.mark.kube, pytest.mark.timeout(600)]

OBJECTS = 20
WRITES = 10
ADDED_BY_ADMISSION = {
    "Pod": ("preemptionPolicy", "priority", "serviceAccount", "serviceAccountName", "tolerations"),
    "Service": ("clusterIP", "clusterIPs"),
}
"""Members of the spec that differ between any two clusters."""


@pytest.fixture(scope="module")
def servers() -> Iterator[tuple[Client, Client]]:
    """A real API server and an embedded one, both without controllers, which would write too."""
    plane = ControlPlane(controllers=())
    try:
        plane.start()
    except BinariesMissingError as error:
        pytest.skip(str(error))
    try:
        with LocalCluster(controllers=False) as embedded:
            for cluster in (plane, embedded):
                cluster.install_crds([definition()])
            yield plane.client, embedded.client
    finally:
        plane.stop()


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
def test_random_writes_have_the_same_results(servers: tuple[Client, Client], kind: Kind) -> None:
    if kind.name in ("Pod", "Deployment") and kubernetes_version(servers[0]) < (1, 34):
        pytest.skip("older servers give pods no generation, and pod templates a creationTimestamp of null")
    for number in range(OBJECTS):
        for server in servers:
            _remove(server, kind)
        history = []
        for write in writes(kind, Random(f"{kind.name} {number}"), WRITES):
            real, embedded = (_written(server, kind, write) for server in servers)
            history.append([write.name, write.subresource, write.query])
            assert embedded == real, f"object {number}: {json.dumps(history)}"


def _request(server: Client, method: str, path: str, body: object = None, **options: Any) -> Json:
    data = None if body is None else json.dumps(body).encode()
    answer: Json = json.loads(server.raw(method, path, body=data, **options))
    return answer


def _remove(server: Client, kind: Kind) -> None:
    path, headers = f"{kind.path}/x", {"Content-Type": "application/merge-patch+json"}
    for method, body, query in (
        ("PATCH", {"metadata": {"finalizers": None}}, {}),
        ("DELETE", None, {"gracePeriodSeconds": "0"}),
    ):
        with suppress(NotFoundError):
            _request(server, method, path, body, headers=headers, query=query)


def _written(server: Client, kind: Kind, write: Write) -> Json:
    """Send a write, and return what should be the same everywhere: the object, or the status code and the conflicts."""
    path = kind.path if write.method == "POST" else f"{kind.path}/x"
    headers = {"Content-Type": write.content}
    try:
        current = {} if write.method == "POST" or write.name == "apply" else _request(server, "GET", path)
        body = write.change(current)
        answer = _request(server, write.method, path + write.subresource, body, headers=headers, query=write.query)
    except ApiError as error:
        causes = error.details.get("causes") or () if error.status == 409 else ()
        return {"code": error.status, "conflicts": sorted((cause["message"], cause["field"]) for cause in causes)}
    return _comparable(answer)


def _comparable(obj: Json) -> Json:
    metadata = obj["metadata"]
    for name in ("uid", "creationTimestamp", "resourceVersion"):
        metadata.pop(name, None)
    entries = metadata.get("managedFields", [])
    for entry in entries:
        entry["time"] = "time" in entry
    entries.sort(key=lambda entry: (entry["operation"], entry["manager"], entry.get("subresource", "")))
    for name in ADDED_BY_ADMISSION.get(obj["kind"], ()):
        obj["spec"].pop(name, None)
    if obj["kind"] == "Pod":
        obj["status"].pop("qosClass", None)
        for entry in entries:  # who writes before the first apply owns them too
            entry["fieldsV1"].get("f:spec", {}).pop("f:tolerations", None)
            entry["fieldsV1"].get("f:status", {}).pop("f:qosClass", None)
    return obj
