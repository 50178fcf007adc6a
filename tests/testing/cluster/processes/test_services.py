"""What pods know about Services, and which pods are behind them."""

from typing import Any

import pytest

from informers import Object
from pysedna.testing.cluster.processes.services import host_names, hostname, hosts_file, targets, variables


def service(name: str, namespace: str = "ns", **spec: Any) -> Object:
    spec = {"clusterIP": "127.96.0.1", "selector": {"app": "a"}, "ports": [{"port": 80}], **spec}
    return Object.from_dict(
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": namespace}, "spec": spec}
    )


def pod(ip: str, *, ready: str = "True", app: str = "a", **metadata: Any) -> Object:
    return Object.from_dict(
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": ip, "namespace": "ns", "labels": {"app": app}, **metadata},
            "spec": {"containers": [{"name": "c", "ports": [{"name": "web", "containerPort": 8080}]}]},
            "status": {"podIP": ip, "conditions": [{"type": "Ready", "status": ready}]},
        }
    )


def test_short_names_are_those_of_the_own_namespace() -> None:
    services = [service("a"), service("b", "other", clusterIP="127.96.0.2"), service("c", clusterIP="None")]
    names = host_names(services, "ns")
    assert {name for name, address in names.items() if address == "127.96.0.1"} == {
        "a",
        "a.ns",
        "a.ns.svc",
        "a.ns.svc.cluster.local",
    }
    assert "b.other" in names
    assert "b" not in names


def test_the_hosts_file_lists_the_pod_its_host_aliases_and_the_services() -> None:
    aliases = [{"ip": "10.0.0.1", "hostnames": ["db", "db.example.com"]}]
    found = {**pod("127.244.0.2").to_dict(), "spec": {"hostname": "me", "hostAliases": aliases}}
    lines = hosts_file(found, [service("a", clusterIP="127.96.0.1")]).splitlines()
    assert lines[:5] == [
        "127.0.0.1 localhost",
        "::1 localhost",
        "127.244.0.2 me",
        "10.0.0.1 db db.example.com",
        "127.96.0.1 a",
    ]


@pytest.mark.parametrize(
    ("spec", "expected"),
    [({}, "p" * 63), ({"hostname": "me"}, "me"), ({"hostname": "me", "hostNetwork": True, "nodeName": "edge"}, "edge")],
)
def test_the_name_of_a_host_is_that_of_its_pod_or_node(spec: dict[str, Any], expected: str) -> None:
    assert hostname({"metadata": {"name": "p" * 70}, "spec": spec}) == expected


def test_variables_name_the_first_port() -> None:
    found = variables([service("my-agg", ports=[{"port": 80}, {"port": 81}])])
    assert found == {"MY_AGG_SERVICE_HOST": "127.96.0.1", "MY_AGG_SERVICE_PORT": "80"}


@pytest.mark.parametrize(
    ("port", "expected"),
    [({"port": 80}, 80), ({"port": 80, "targetPort": 81}, 81), ({"port": 80, "targetPort": "web"}, 8080)],
)
def test_a_port_leads_to_the_target_port_of_each_ready_pod(port: dict[str, Any], expected: int) -> None:
    deleted = pod("127.244.0.5", deletionTimestamp="2027-01-15T08:00:00Z")
    pods = [pod("127.244.0.2"), pod("127.244.0.3", ready="False"), pod("127.244.0.4", app="b"), deleted]
    assert targets(service("a", ports=[port]), pods) == {("127.96.0.1", 80): [("127.244.0.2", expected)]}


@pytest.mark.parametrize(
    "spec", [{"selector": {}}, {"clusterIP": "None"}, {"ports": [{"port": 53, "protocol": "UDP"}]}], ids=str
)
def test_some_services_are_not_relayed(spec: dict[str, Any]) -> None:
    assert targets(service("a", **spec), [pod("127.244.0.2")]) == {}
