"""The CRDs of other projects can be installed, and their examples get the same verdict from every server."""

from collections.abc import Iterator

import pytest

from informers import Client, InvalidError
from informers.objects.views import Json
from pysedna.testing import ControlPlane, FakeClient
from pysedna.testing.cluster import LocalCluster
from tests.support.releases import published_crds, published_examples

RULE_NAME = "spec.failurePolicy.rules[0].name"
REFUSED = [
    ("GatewayClass", "invalid-controller", "spec.controllerName"),
    ("InferenceService", "cifar10", "spec.predictor.tensorflow.resources.requests.cpu"),
    ("InferenceService", "income", "spec.predictor.sklearn.resources.requests.cpu"),
    ("InferenceService", "moviesentiment", "spec.predictor.sklearn.resources.requests.cpu"),
    ("InferenceService", "moviesentiment", "spec.predictor.sklearn.resources.requests.cpu"),
    ("JobSet", "failjobset-action-example", RULE_NAME),
    ("JobSet", "host-maintenance-event-model", RULE_NAME),
    ("JobSet", "onjobfailurereasons-podfailurepolicy-example", RULE_NAME),
    ("JobSet", "onjobfailurereasons-present-example", RULE_NAME),
    ("JobSet", "restartjobset-action-example", RULE_NAME),
    ("JobSet", "rjimr-action-example", RULE_NAME),
    ("ReferenceGrant", "missing-from", "spec.from"),
    ("ReferenceGrant", "missing-ns", "spec.from[0].namespace"),
    ("ReferenceGrant", "missing-to", "spec.to"),
    ("TLSRoute", "invalid-hostname", "spec.hostnames"),
    ("TLSRoute", "no-hostname", "spec.hostnames"),
]
"""The kind, name and first invalid field of each example that kube-apiserver refuses."""


@pytest.fixture(params=["fake", "embedded", pytest.param("real", marks=[pytest.mark.kube, pytest.mark.releases])])
def client(request: pytest.FixtureRequest) -> Iterator[Client]:
    """A client of a server that has all the definitions. It is not shared, because they slow down discovery."""
    definitions = published_crds()
    assert len(definitions) == 109
    if request.param == "fake":
        yield FakeClient(kinds=definitions)
    elif request.param == "embedded":
        with LocalCluster(nodes=()) as cluster:
            cluster.install_crds(definitions)
            yield cluster.client
    else:
        plane: ControlPlane = request.getfixturevalue("own_control_plane")
        plane.install_crds(definitions)
        yield plane.client


def invalid_field(client: Client, example: Json) -> str:
    """Return the first field for which the server refuses an object, or ""."""
    resource = client.resource(example["apiVersion"], example["kind"])
    metadata = {**example["metadata"], "namespace": "default" if resource.info().namespaced else ""}
    try:
        resource.create({**example, "metadata": metadata}, dry_run=True, field_validation="Ignore")
    except InvalidError as error:
        return min({cause["field"] for cause in error.details["causes"]} - {"<nil>"}, default="<nil>")
    return ""


@pytest.mark.slow
@pytest.mark.needs_cel
def test_published_examples_get_the_verdict_of_a_real_server(client: Client) -> None:
    refused = [
        (example["kind"], example["metadata"].get("name"), field)
        for example in published_examples()
        if (field := invalid_field(client, example))
    ]
    assert sorted(refused) == REFUSED
