"""The addresses that only our own clients may connect to."""

import json
from pathlib import Path

import pytest

from pysedna.controller.diff.api_servers import ApiServers


@pytest.fixture
def servers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ApiServers:
    files = {
        "chosen": [{"server": "https://staging.example.com"}, {"server": "https://127.0.0.1:6443"}],
        "variable": [{"server": "https://[2001:db8::1]:8443", "proxy-url": "socks5://bastion:1080"}],
        ".kube/config": [{"server": "https://production.example.com/k8s/clusters/a"}],
    }
    (tmp_path / ".kube").mkdir()
    (tmp_path / "malformed").write_text("clusters: 3")
    for name, clusters in files.items():
        (tmp_path / name).write_text(json.dumps({"clusters": [{"cluster": each} for each in clusters]}))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path}/missing:{tmp_path}/malformed:{tmp_path}/variable")
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.96.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "443")
    return ApiServers(str(tmp_path / "chosen"))


@pytest.mark.parametrize(
    ("host", "port"),
    [
        (b"Staging.example.com.", "443"),
        ("production.example.com", 443),
        ("localhost", 6443),
        ("::ffff:127.0.0.1", 6443),
        ("2001:db8:0::1", 8443),
        ("bastion", 1080),
        ("10.96.0.1", 443),
        ("kubernetes.default.svc", 443),
    ],
)
def test_every_cluster_that_a_client_may_choose_is_known_in_any_spelling(
    servers: ApiServers, host: str | bytes, port: str | int
) -> None:
    assert servers.has(host, port)


@pytest.mark.parametrize(("host", "port"), [("localhost", 5432), ("example.com", 443)])
def test_other_hosts_and_ports_are_not_api_servers(servers: ApiServers, host: str, port: int) -> None:
    assert not servers.has(host, port)
