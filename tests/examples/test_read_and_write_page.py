"""The functions of docs/howto/read-and-write.md that need a real API server, with only the permissions of that page."""

import base64
from collections.abc import Iterator
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from informers import Client, ForbiddenError
from pysedna.testing import ControlPlane
from tests.controller.children.apps import POD, pod_spec
from tests.examples.test_documents import ROOT, python_blocks
from tests.kube.serving_certificate import serving_certificate
from tests.support.waiting import eventually

pytestmark = pytest.mark.kube

CERTIFICATES = "certificates.k8s.io"
RUNNING = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}


@pytest.fixture(scope="module")
def shown() -> dict[str, Any]:
    names: dict[str, Any] = {}
    for page in ("read-and-write.md", "kubeconfig.md"):  # the second page shows how to connect with a token
        for block in python_blocks((ROOT / "docs/howto" / page).read_text()):
            exec(block, names)
    return names


@pytest.fixture
def space(control_plane: ControlPlane) -> Iterator[str]:
    namespaces = control_plane.client.resource("v1", "Namespace")
    yield (name := namespaces.create({"metadata": {"generateName": "page-"}}).name)
    namespaces.delete(name)


def permitted(plane: ControlPlane, name: str, *rules: tuple[str, str, str]) -> Client:
    listed = [{"verbs": [verb], "apiGroups": [group], "resources": [resource]} for verb, group, resource in rules]
    return plane.add_user(name, rules=listed).client


def test_a_budget_lets_one_of_two_bound_pods_be_evicted(
    control_plane: ControlPlane, space: str, shown: dict[str, Any]
) -> None:
    client = permitted(control_plane, space, ("create", "", "pods/binding"), ("create", "", "pods/eviction"))
    pods, budgets = (
        control_plane.client.resource(POD),
        control_plane.client.resource("policy/v1", "PodDisruptionBudget"),
    )
    eventually(lambda: control_plane.client.resource("v1", "ServiceAccount").list(namespace=space).items)
    made = [pods.create({"metadata": {"namespace": space, "name": name}, "spec": pod_spec()}) for name in "ab"]
    for pod in made:
        shown["bind"](client, pod, "n1")
        assert pods.patch(pod.key, {"status": RUNNING}, subresource="status")["spec"]["nodeName"] == "n1"
    key = budgets.create(
        {"metadata": {"namespace": space, "name": "a"}, "spec": {"minAvailable": 1, "selector": {}}}
    ).key
    eventually(lambda: budgets.get(key)["status"]["disruptionsAllowed"] == 1)
    assert [shown["evict"](client, pod) for pod in made] == [True, False]
    for pod in made:
        pods.delete(pod.key, grace_period=0)  # no kubelet would confirm the deletion
    assert shown["evict"](client, made[0]), "a pod that is gone counts as evicted"


def test_a_certificate_request_is_approved(control_plane: ControlPlane, space: str, shown: dict[str, Any]) -> None:
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name.from_rfc4514_string("CN=a"))
    pem = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()).public_bytes(
        serialization.Encoding.PEM
    )
    spec = {"request": base64.b64encode(pem).decode(), "signerName": "example.com/a", "usages": ["client auth"]}
    requests = control_plane.client.resource(f"{CERTIFICATES}/v1", "CertificateSigningRequest")
    requests.create({"metadata": {"name": space}, "spec": spec})
    rules = [("get", "certificatesigningrequests"), ("update", "certificatesigningrequests/approval")]
    rules.append(("approve", "signers"))
    client = permitted(control_plane, space, *((verb, CERTIFICATES, what) for verb, what in rules))
    for _ in range(2):
        shown["approve"](client, space)
    assert [each["type"] for each in requests.get(space)["status"]["conditions"]] == ["Approved"]


def test_a_requested_token_connects_as_its_service_account(
    control_plane: ControlPlane, space: str, shown: dict[str, Any]
) -> None:
    control_plane.client.resource("v1", "ServiceAccount").create({"metadata": {"namespace": space, "name": "web"}})
    token = shown["request_token"](
        permitted(control_plane, space, ("create", "", "serviceaccounts/token")), space, "web"
    )
    with (
        shown["connect"](control_plane.address, token, serving_certificate(control_plane)[0]) as client,
        pytest.raises(ForbiddenError, match=f"system:serviceaccount:{space}:web"),
    ):
        client.resource(POD).list()
