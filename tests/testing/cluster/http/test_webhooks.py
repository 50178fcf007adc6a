"""What only the embedded cluster does with webhooks, and what an API server says about broken ones."""

import base64
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from informers import yaml
from informers.errors import ApiError, InternalError
from informers.objects.views import Json
from pysedna.admission import Certificate
from pysedna.admission.review import Request, Response, allow, deny
from pysedna.admission.server import AdmissionServer
from pysedna.cli.qrm.webhook import command, handlers
from pysedna.testing import self_signed
from pysedna.testing.apiserver.registry.admission.responses import CallError, read
from pysedna.testing.apiserver.registry.admission.webhooks import apply_patch
from qrm.ceilings import Ceilings
from qrm.qos import ENHANCEMENT_KEY
from qrm.webhook import Rules
from tests.support.api import Api
from tests.support.command_line import CliRunner
from tests.support.objects import pod

CONFIGURATIONS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
MAPS = "/api/v1/namespaces/default/configmaps"
SERVICES = "/api/v1/namespaces/default/services"
REVIEW = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview"}


def validate(request: Request) -> Response:
    """Warn about everything, and deny what is called "bad"."""
    return (
        deny("bad name", warnings=["first"]) if request.name == "bad" else allow(warnings=["first", 'a "b"', "first"])
    )


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Path]:
    return self_signed(tmp_path_factory.mktemp("service"), "hook.default.svc")


@pytest.fixture
def server(pair: tuple[Path, Path]) -> Iterator[AdmissionServer]:
    with AdmissionServer("127.0.0.1:0", Certificate(*pair), {"/maps": validate}) as server:
        yield server


def configuration(pair: tuple[Path, Path], **members: Any) -> Json:
    """A webhook behind the Service `hook`."""
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"], "operations": ["CREATE"]}
    client = {
        "service": {"name": "hook", "namespace": "default", "path": "/maps"},
        "caBundle": base64.b64encode(pair[0].read_bytes()).decode(),
    }
    webhook = {"name": "a.b.c", "admissionReviewVersions": ["v1"], "sideEffects": "None", "rules": [rule]}
    members = {"timeoutSeconds": 30, **members}  # the machine may be busy
    return {"metadata": {"name": "a"}, "webhooks": [{**webhook, "clientConfig": client, **members}]}


def service(target: int | str) -> Json:
    return {
        "metadata": {"name": "hook"},
        "spec": {"selector": {"app": "h"}, "ports": [{"port": 443, "targetPort": target}]},
    }


def test_a_service_leads_to_its_target_port_on_this_machine(
    api: Api, pair: tuple[Path, Path], server: AdmissionServer
) -> None:
    assert api("POST", CONFIGURATIONS, configuration(pair)).status == 201

    def said() -> str:
        return str(api("POST", f"{MAPS}?dryRun=All", {"metadata": {"name": "bad"}}).json["message"])

    post = 'failed to call webhook: Post "https://hook.default.svc:443/maps?timeout=30s": '
    assert said() == f'Internal error occurred: failed calling webhook "a.b.c": {post}service "hook" not found'
    api("POST", SERVICES, service(server.port))
    assert said() == 'admission webhook "a.b.c" denied the request: bad name'

    api("DELETE", f"{SERVICES}/hook")
    api("POST", SERVICES, service("https"))
    assert said().endswith('no endpoints available for service "hook"')
    body = pod(containers=[{"name": "m", "image": "a", "ports": [{"name": "https", "containerPort": server.port}]}])
    body["metadata"]["labels"] = {"app": "h"}
    api("POST", "/api/v1/namespaces/default/pods", body)
    assert said() == 'admission webhook "a.b.c" denied the request: bad name'


def test_a_service_leads_to_a_webhook_in_a_pod_of_a_process_node(api: Api, pair: tuple[Path, Path]) -> None:
    with AdmissionServer("127.0.0.2:0", Certificate(*pair), {"/maps": validate}) as server:
        api("POST", SERVICES, service(server.port))
        api("POST", CONFIGURATIONS, configuration(pair))
        body = pod()
        body["metadata"]["labels"] = {"app": "h"}
        api("POST", "/api/v1/namespaces/default/pods", body)
        status = {"podIP": "127.0.0.2", "conditions": [{"type": "Ready", "status": "True"}]}
        assert api.patch("/api/v1/namespaces/default/pods/p/status", {"status": status}).status == 200
        denied = api("POST", MAPS, {"metadata": {"name": "bad"}})
    assert denied.json["message"] == 'admission webhook "a.b.c" denied the request: bad name'


def test_a_certificate_that_the_bundle_does_not_cover_is_refused(
    api: Api, pair: tuple[Path, Path], server: AdmissionServer, issue: Callable[[str], tuple[Path, Path]]
) -> None:
    api("POST", SERVICES, service(server.port))
    api("POST", CONFIGURATIONS, configuration(issue("other")))
    failed = api("POST", MAPS, {"metadata": {"name": "a"}})
    assert failed.status == 500
    assert "tls: failed to verify certificate: x509: " in failed.json["message"]


@pytest.mark.parametrize(("status", "accepted"), [(201, True), (301, False), (500, False)])
def test_only_a_successful_response_counts_as_an_answer(
    api: Api,
    pair: tuple[Path, Path],
    server: AdmissionServer,
    monkeypatch: pytest.MonkeyPatch,
    status: int,
    accepted: bool,
) -> None:
    respond = server.respond
    monkeypatch.setattr(server, "respond", lambda path, body: (status, *respond(path, body)[1:]))
    api("POST", SERVICES, service(server.port))
    api("POST", CONFIGURATIONS, configuration(pair))
    assert api("POST", MAPS, {"metadata": {"name": "a"}}).status == (201 if accepted else 500)


def test_a_bundle_without_certificates_counts_as_a_failure(api: Api, pair: tuple[Path, Path]) -> None:
    client = {"url": "https://127.0.0.1:1", "caBundle": "YQ=="}
    api("POST", CONFIGURATIONS, configuration(pair, clientConfig=client))
    failed = api("POST", MAPS, {"metadata": {"name": "a"}})
    assert 'webhook "a.b.c": could not get REST client: unable to load root certificates' in failed.json["message"]


def test_warnings_reach_the_client_once_also_with_an_error(
    api: Api, pair: tuple[Path, Path], server: AdmissionServer
) -> None:
    api("POST", SERVICES, service(server.port))
    api("POST", CONFIGURATIONS, configuration(pair))
    made = api("POST", MAPS, {"metadata": {"name": "a"}, "extra": 1})
    assert made.headers.getlist("Warning") == [
        '299 - "unknown field \\"extra\\""',
        '299 - "first"',
        '299 - "a \\"b\\""',
    ]
    denied = api("POST", MAPS, {"metadata": {"name": "bad"}})
    assert (denied.status, denied.headers.getlist("Warning")) == (403, ['299 - "first"'])


@pytest.mark.parametrize("metadata", [None, 5, {"labels": 5}])
def test_a_malformed_scale_or_binding_is_refused_before_webhooks_see_it(
    api: Api, pair: tuple[Path, Path], deployment: Json, metadata: object
) -> None:
    api("POST", "/api/v1/namespaces/default/pods", pod())
    api("POST", "/apis/apps/v1/namespaces/default/deployments", deployment)
    selector = {"matchExpressions": [{"key": "a", "operator": "DoesNotExist"}]}
    api("POST", CONFIGURATIONS, configuration(pair, objectSelector=selector))
    scale = {"metadata": metadata, "spec": {"replicas": 1}}
    assert api("PUT", "/apis/apps/v1/namespaces/default/deployments/d/scale", scale).status == 400
    binding = {"metadata": metadata, "target": {"name": "n"}}
    bound = api("POST", "/api/v1/namespaces/default/pods/p/binding", binding).status
    assert bound == (400 if isinstance(metadata, dict) else 201)


@pytest.mark.parametrize("operations", [[{"op": "add", "path": "", "value": 5}], [{"op": "remove"}], [{"op": 5}]])
def test_a_patch_that_cannot_be_applied_is_an_internal_error(operations: list[Json]) -> None:
    with pytest.raises(InternalError, match="Internal error occurred: "):
        apply_patch({"metadata": {}}, operations, dict)


@pytest.mark.needs_cel
def test_the_printed_configuration_of_pysedna_webhook_can_be_tried(api: Api, tmp_path: Path) -> None:
    files = self_signed(tmp_path, "pysedna-webhook.kube-system.svc")
    options = [f"--certificate={files[0]}", f"--key={files[1]}", "--print-config", "--failure-policy=Fail"]
    secret, configuration = yaml.load_all(CliRunner().invoke(command, options).output)
    configuration["webhooks"][0]["timeoutSeconds"] = 30  # the machine may be busy
    body, pods = pod(), "/api/v1/namespaces/default/pods"
    with AdmissionServer("127.0.0.1:0", Certificate(*files), handlers(Rules(Ceilings(others=199)))) as server:
        kube_system = "/api/v1/namespaces/kube-system"
        behind = {**service(server.port), "metadata": {"name": "pysedna-webhook"}}
        assert api("POST", f"{kube_system}/services", behind).status == 201
        assert api("POST", f"{kube_system}/secrets", secret).status == 201
        assert api("POST", CONFIGURATIONS, configuration).status == 201
        body["metadata"]["annotations"] = {ENHANCEMENT_KEY: '{"oom_priority": 500}'}
        refused = api("POST", pods, body)
        assert "oom_priority: 500 is not allowed; shared_cores allows 0 to 99" in refused.json["message"]
    assert "failed calling webhook" in api("POST", pods, body).json["message"]
    assert api("POST", pods, pod()).status == 201  # without a priority, a pod does not depend on the webhook


def test_a_match_condition_cannot_use_the_authorizer(api: Api, pair: tuple[Path, Path]) -> None:
    condition = {"name": "a", "expression": "authorizer.group('').resource('pods').check('get').allowed()"}
    refused = api("POST", CONFIGURATIONS, configuration(pair, matchConditions=[condition]))
    assert refused.status == 422
    assert "authorizer is not supported by the embedded cluster" in refused.json["message"]


@pytest.mark.parametrize(
    ("response", "message"),
    [
        (None, "webhook response was absent"),
        ({"uid": "b"}, 'expected response.uid="a", got "b"'),
        ({"uid": "a", "patch": "W10="}, "validating webhook may not return response.patch"),
        ({"uid": "a", "patchType": "JSONPatch"}, "validating webhook may not return response.patchType"),
        ({"uid": "a", "allowed": "false"}, "Expected `bool`, got `str` - at `$.response.allowed`"),
        ({"uid": "a", "status": {"code": "403"}}, "Expected `int | null`, got `str` - at `$.response.status.code`"),
        ([], "Expected `object | null`, got `array` - at `$.response`"),
    ],
)
def test_an_invalid_answer_counts_as_a_failure(response: object, message: str) -> None:
    with pytest.raises(CallError) as failure:
        read("a.b.c", "a", json.dumps({**REVIEW, "response": response}).encode(), mutating=False)
    assert str(failure.value) == f"received invalid webhook response: {message}"


@pytest.mark.parametrize(
    ("status", "code", "message"),
    [
        (None, 400, " without explanation"),
        ({"reason": "Forbidden"}, 400, ": Forbidden"),
        ({"code": 200, "message": "no"}, 400, ": no"),
        ({"code": 409, "message": "no"}, 409, ": no"),
    ],
)
def test_a_denial_always_has_an_error_code_and_an_explanation(status: Json | None, code: int, message: str) -> None:
    response = {"uid": "a", "allowed": False, "status": status}
    answer = read("a.b.c", "a", json.dumps({**REVIEW, "response": response}).encode(), mutating=False)
    assert isinstance(answer.error, ApiError)
    assert answer.error.status == code
    assert answer.error.message == f'admission webhook "a.b.c" denied the request{message}'
