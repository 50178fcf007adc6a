"""Requests of kubectl that the embedded cluster refuses. Supported ones are in tests/conformance/clients."""

from pathlib import Path

import pytest

from informers.objects.views import Json
from tests.support.api import Api
from tests.support.kubectl import Kubectl
from tests.support.objects import pod

PODS = "/api/v1/namespaces/default/pods"


@pytest.fixture
def kubectl(kubeconfig_file: Path, tmp_path: Path) -> Kubectl:
    return Kubectl(kubeconfig_file, tmp_path)


def test_an_unsupported_operation_is_refused_with_a_hint(api: Api, kubectl: Kubectl) -> None:
    api("POST", PODS, pod("a", nodeName="n"))
    assert kubectl("logs", "a") == ""  # a pod that runs no process has an empty log
    assert "use nodes that run pods as processes" in kubectl("exec", "a", "--", "ls", fails=True)


def test_drain_deletes_the_pods_of_a_node(api: Api, kubectl: Kubectl) -> None:
    api("POST", "/api/v1/nodes", {"metadata": {"name": "n"}})
    api("POST", PODS, pod("a", nodeName="n"))
    api("POST", PODS, pod("b"))
    kubectl("drain", "n", "--force", "--grace-period=0")
    assert api.get(PODS).names == ["b"]
    assert api.get("/api/v1/nodes/n").json["spec"]["unschedulable"] is True


def test_the_fields_of_a_job_that_need_more_than_its_controller_does_are_refused(api: Api) -> None:
    pod = {"containers": [{"name": "c", "image": "i"}], "restartPolicy": "Never"}
    job = {"metadata": {"name": "j"}, "spec": {"template": {"spec": pod}, "podFailurePolicy": {"rules": []}}}
    answer = api("POST", "/apis/batch/v1/namespaces/default/jobs", job)
    assert (answer.status, answer.json["details"]["causes"][0]["field"]) == (422, "spec.podFailurePolicy")


def test_explain_shows_the_fields_of_a_custom_kind_at_once(kubectl: Kubectl, widgets: Json) -> None:
    kubectl("create", "-f", "-", stdin=widgets)
    text = kubectl("explain", "widgets.spec")
    assert ["size", "<integer>", "-required-"] in [line.split() for line in text.splitlines()]
    assert "<ObjectMeta>" in kubectl("explain", "widgets")
