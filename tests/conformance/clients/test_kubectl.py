"""kubectl, command by command."""

import json
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from informers.objects.views import Json
from tests.conformance.manifests import unscheduled_pod
from tests.support.cluster import Cluster
from tests.support.kubectl import Kubectl, require_kubectl
from tests.support.waiting import eventually

pytestmark = [
    pytest.mark.skipif(shutil.which("kubectl") is None, reason="no kubectl on the PATH"),
    pytest.mark.slow,  # tests/testing/cluster/http/test_kubectl.py has the commands that matter most
]


@pytest.fixture
def create(cluster: Cluster, namespace: str) -> Callable[[Json], Any]:
    """create(object): without kubectl."""

    def make(obj: Json) -> Any:
        resource = cluster.client.resource(obj["apiVersion"], obj["kind"])
        return resource.create({**obj, "metadata": {**obj["metadata"], "namespace": namespace}})

    return make


def test_create_subcommands_create_built_in_objects(kubectl: Kubectl, namespace: str) -> None:
    kubectl("create", "configmap", "c", "--from-literal=a=b")
    kubectl("create", "secret", "generic", "s", "--from-literal=a=b")
    kubectl("create", "serviceaccount", "sa")
    kubectl("create", "service", "clusterip", "web", "--tcp=80:8080")
    kubectl("create", "deployment", "web", "--image=busybox:1", "--replicas=0", "--port=80")
    assert kubectl("get", "configmap/c", "secret/s", "-o", "jsonpath={.items[*].data.a}") == "b Yg=="
    assert kubectl("get", "service", "web", "-o", "jsonpath={.spec.ports[0].targetPort}") == "8080"
    assert kubectl("get", "deployment", "web", "-o", "jsonpath={.spec.template.spec.containers[*].name}") == "busybox"
    kubectl("create", "namespace", f"{namespace}-more")
    kubectl("delete", "namespace", f"{namespace}-more", "--wait=false")


def test_get_shows_tables_objects_and_names(create: Callable[[Json], Any], kubectl: Kubectl) -> None:
    create(unscheduled_pod("a", nodeName="n1"))
    create(unscheduled_pod("b"))
    lines = kubectl("get", "pods", "-o", "wide").splitlines()
    assert lines[0].split()[:7] == ["NAME", "READY", "STATUS", "RESTARTS", "AGE", "IP", "NODE"]
    assert [line.split()[:4] for line in lines[1:]] == [["a", "0/1", "Pending", "0"], ["b", "0/1", "Pending", "0"]]
    assert kubectl("get", "po", "-o", "name", "--field-selector", "spec.nodeName=n1") == "pod/a\n"
    assert json.loads(kubectl("get", "pod", "b", "-o", "json"))["spec"]["containers"][0]["image"] == "busybox:1"
    assert "pod/a" in kubectl("get", "all")
    assert '"nope" not found' in kubectl("get", "pod", "nope", fails=True)
    assert """doesn't have a resource type "nopes\"""" in kubectl("get", "nopes", fails=True)


def test_get_pages_through_many(create: Callable[[Json], Any], kubectl: Kubectl) -> None:
    for number in range(25):
        create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"c{number:02}"}})
    names = kubectl("get", "cm", "--chunk-size=10", "-o", "name", "--field-selector=metadata.name!=kube-root-ca.crt")
    assert names.split() == [f"configmap/c{number:02}" for number in range(25)]


def test_get_follows_changes(create: Callable[[Json], Any], kubectl: Kubectl, namespace: str, deployment: Json) -> None:
    create(deployment)
    command = ["kubectl", "-n", namespace, "get", "deployments", "-w", "--no-headers"]
    with subprocess.Popen(command, env=kubectl.environment, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline().split()[:2] == ["d", "0/2"]
        kubectl("scale", "deployment", "d", "--replicas=5")
        shown = (line.split()[:2] for line in process.stdout)
        assert next(cells for cells in shown if cells != ["d", "0/2"]) == ["d", "0/5"]
        process.terminate()


def test_describe_shows_an_object_with_its_events(
    create: Callable[[Json], Any], kubectl: Kubectl, namespace: str
) -> None:
    created = create(unscheduled_pod("a", nodeName="n1"))
    create(
        {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": "a.1"},
            "involvedObject": {"kind": "Pod", "name": "a", "namespace": namespace, "uid": created.uid},
            "reason": "Pulled",
            "message": "pulled it",
            "type": "Normal",
            "count": 1,
            "source": {"component": "kubelet"},
            "firstTimestamp": "2020-01-01T00:00:00Z",
            "lastTimestamp": "2020-01-01T00:00:00Z",
        }
    )
    text = kubectl("describe", "pod", "a")
    assert "Image:        busybox:1" in text
    assert "pulled it" in text
    assert "pod/a" in kubectl("get", "events")


def test_apply_reports_created_unchanged_and_configured(kubectl: Kubectl, deployment: Json) -> None:
    assert kubectl("apply", "-f", "-", stdin=deployment) == "deployment.apps/d created\n"
    assert kubectl("apply", "-f", "-", stdin=deployment) == "deployment.apps/d unchanged\n"
    containers = deployment["spec"]["template"]["spec"]["containers"]
    containers.insert(0, {"name": "side", "image": "side:1"})
    assert kubectl("apply", "-f", "-", stdin=deployment) == "deployment.apps/d configured\n"
    del containers[1]
    assert "configured" in kubectl("apply", "-f", "-", stdin=deployment)
    found = json.loads(kubectl("get", "deployment", "d", "-o", "json"))
    assert [container["name"] for container in found["spec"]["template"]["spec"]["containers"]] == ["side"]
    assert kubectl("diff", "-f", "-", stdin=deployment) == ""
    containers[0]["image"] = "side:2"
    assert "+      - image: side:2" in kubectl("diff", "-f", "-", stdin=deployment, fails=True)


def test_apply_on_the_server_takes_over_from_apply_on_the_client(kubectl: Kubectl, deployment: Json) -> None:
    def apply(*args: str, fails: bool = False) -> str:
        return kubectl("apply", *args, "-f", "-", stdin=deployment, fails=fails)

    apply()
    assert apply("--server-side") == "deployment.apps/d serverside-applied\n"
    deployment["spec"]["replicas"] = 0
    assert "+  replicas: 0" in kubectl("diff", "--server-side", "-f", "-", stdin=deployment, fails=True)
    apply("--server-side")
    kubectl("set", "image", "deployment/d", "main=other:1")
    refused = apply("--server-side", fails=True)
    assert 'conflict with "kubectl-set"' in refused
    assert '.spec.template.spec.containers[name="main"].image' in refused
    apply("--server-side", "--force-conflicts")
    found = json.loads(kubectl("get", "deployment", "d", "-o", "json", "--show-managed-fields"))
    assert found["spec"]["template"]["spec"]["containers"][0]["image"] == "busybox"
    appliers = [entry["manager"] for entry in found["metadata"]["managedFields"] if entry["operation"] == "Apply"]
    assert "kubectl" in appliers
    apply()


def test_edit_saves_the_edited_object(
    create: Callable[[Json], Any], kubectl: Kubectl, tmp_path: Path, deployment: Json
) -> None:
    create(deployment)
    editor = tmp_path / "editor"
    editor.write_text('#!/bin/sh\nsed -i "s/replicas: 2/replicas: 7/" "$1"\n')
    editor.chmod(0o755)
    assert kubectl("edit", "deployment", "d", EDITOR=str(editor)) == "deployment.apps/d edited\n"
    assert kubectl("get", "deployment", "d", "-o", "jsonpath={.spec.replicas}") == "7"


@pytest.mark.parametrize(
    ("kind", "patch"),
    [
        ("strategic", '{"spec":{"template":{"spec":{"containers":[{"name":"main","image":"new"}]}}}}'),
        ("merge", '{"spec":{"template":{"spec":{"containers":[{"name":"main","image":"new"}]}}}}'),
        ("json", '[{"op":"replace","path":"/spec/template/spec/containers/0/image","value":"new"}]'),
    ],
)
def test_patch_works_with_each_patch_type(
    create: Callable[[Json], Any], kubectl: Kubectl, deployment: Json, kind: str, patch: str
) -> None:
    create(deployment)
    assert kubectl("patch", "deployment", "d", "--type", kind, "-p", patch) == "deployment.apps/d patched\n"
    path = "jsonpath={.spec.template.spec.containers[*].image}"
    assert kubectl("get", "deployment", "d", "-o", path) == "new"


def test_label_annotate_set_image_and_scale_update_a_deployment(
    create: Callable[[Json], Any], kubectl: Kubectl, deployment: Json
) -> None:
    create(deployment)
    kubectl("label", "deployment", "d", "a=b")
    kubectl("annotate", "deployment", "d", "c=d")
    kubectl("set", "image", "deployment/d", "main=other:1")
    assert kubectl("scale", "deployment", "d", "--replicas=5") == "deployment.apps/d scaled\n"
    assert kubectl("scale", "deployment", "d", "--replicas=6", "--current-replicas=5") == "deployment.apps/d scaled\n"
    assert "Expected replicas to be 5" in kubectl(
        "scale", "deployment", "d", "--replicas=7", "--current-replicas=5", fails=True
    )
    found = json.loads(kubectl("get", "deployment", "d", "-o", "json"))
    assert (found["metadata"]["labels"], found["metadata"]["annotations"]["c"]) == ({"a": "b"}, "d")
    assert found["spec"]["replicas"] == 6


def test_delete_removes_pods_unless_a_finalizer_holds_them(create: Callable[[Json], Any], kubectl: Kubectl) -> None:
    for name in "abc":
        create(unscheduled_pod(name))
    assert kubectl("delete", "pod", "a").startswith('pod "a" deleted')  # newer ones add the namespace
    kubectl("patch", "pod", "b", "--type=merge", "-p", '{"metadata":{"finalizers":["example.com/hold"]}}')
    kubectl("delete", "pod", "b", "--wait=false")
    assert "Terminating" in kubectl("get", "pod", "b")
    kubectl("patch", "pod", "b", "--type=merge", "-p", '{"metadata":{"finalizers":null}}')
    kubectl("delete", "pods", "--all")
    assert kubectl("get", "pods", "-o", "name") == ""


def test_wait_returns_on_a_condition_a_jsonpath_value_and_a_deletion(
    create: Callable[[Json], Any], kubectl: Kubectl, namespace: str
) -> None:
    create(unscheduled_pod("a"))
    waits = [["--for=condition=Ready"], ["--for=jsonpath={.status.phase}=Running"], ["--for=delete"]]
    command = ["kubectl", "-n", namespace, "wait", "pod/a", "--timeout=30s"]
    running = [subprocess.Popen([*command, *wait], env=kubectl.environment, stdout=subprocess.PIPE) for wait in waits]
    status = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
    kubectl("patch", "pod", "a", "--subresource=status", "--type=merge", "-p", json.dumps(status))
    for process in running[:2]:
        assert b"condition met" in process.communicate()[0]
    kubectl("delete", "pod", "a")
    running[2].communicate()
    assert [process.returncode for process in running] == [0, 0, 0]
    assert "timed out" in kubectl("wait", "ns/default", "--for=condition=Nothing", "--timeout=1s", fails=True)


def test_rollout_is_followed(create: Callable[[Json], Any], kubectl: Kubectl, deployment: Json) -> None:
    create({**deployment, "spec": {**deployment["spec"], "replicas": 0}})
    assert "successfully rolled out" in kubectl("rollout", "status", "deployment/d", "--timeout=30s")
    kubectl("set", "image", "deployment/d", "main=other:1")
    assert "successfully rolled out" in kubectl("rollout", "status", "deployment/d", "--timeout=30s")


def test_jobs_and_autoscalers_have_their_columns(kubectl: Kubectl, deployment: Json) -> None:
    require_kubectl(34)  # 1.32 creates autoscalers with autoscaling/v1
    kubectl("create", "job", "once", "--image=busybox:1")
    assert kubectl("get", "jobs", "--no-headers").split()[:3] == ["once", "Running", "0/1"]
    kubectl("create", "-f", "-", stdin=deployment)
    kubectl("autoscale", "deployment", "d", "--min=2", "--max=3")
    cells = kubectl("get", "hpa", "--no-headers").split()
    assert cells[:6] == ["d", "Deployment/d", "cpu:", "<unknown>/80%", "2", "3"]


def test_auth_reports_the_user_and_the_permissions(kubectl: Kubectl) -> None:
    assert kubectl("auth", "can-i", "create", "pods") == "yes\n"
    assert "*.*" in kubectl("auth", "can-i", "--list")
    assert "Username" in kubectl("auth", "whoami")


def test_explain_shows_the_fields_of_a_kind(kubectl: Kubectl) -> None:
    text = kubectl("explain", "pod.spec.containers.ports")
    assert "FIELD: ports <[]ContainerPort>" in text
    assert ["containerPort", "<integer>", "-required-"] in [line.split() for line in text.splitlines()]
    assert "<IntOrString>" in kubectl("explain", "service.spec.ports.targetPort")


def test_custom_resources_can_be_applied_listed_scaled_and_deleted(
    kubectl: Kubectl, group: str, definition: Json, widget: Callable[..., Json]
) -> None:
    kubectl("create", "-f", "-", stdin=definition)
    kubectl.wait_for_crd(f"widgets.{group}")
    assert kubectl("apply", "-f", "-", stdin=widget("w", size=3)) == f"widget.{group}/w created\n"
    assert kubectl("get", f"widgets.{group}", "--no-headers").split() == ["w", "3"]
    assert kubectl("get", definition["spec"]["names"]["shortNames"][0], "-o", "name") == f"widget.{group}/w\n"
    assert kubectl("apply", "-f", "-", stdin=widget("w", size=4)) == f"widget.{group}/w configured\n"
    assert "Size:  4" in kubectl("describe", f"widgets.{group}", "w")
    refused = kubectl("apply", "-f", "-", stdin=widget("w", size=40), fails=True)
    assert "spec.size: Invalid value: 40: spec.size in body should be less than or equal to 10" in refused
    assert 'unknown field "spec.typo"' in kubectl("apply", "-f", "-", stdin=widget("w", typo=1), fails=True)
    kubectl("scale", f"widgets.{group}", "w", "--replicas=5")
    assert "widgets" in kubectl("api-resources", f"--api-group={group}")
    kubectl("delete", "crd", f"widgets.{group}")
    eventually(lambda: kubectl.run("get", f"widgets.{group}").returncode != 0)


def test_an_unknown_kind_is_named(kubectl: Kubectl) -> None:
    thing = {"apiVersion": "absent.example.com/v1", "kind": "Thing", "metadata": {"name": "t"}}
    refused = kubectl("apply", "-f", "-", stdin=thing, fails=True)
    assert 'no matches for kind "Thing" in version "absent.example.com/v1"' in refused
