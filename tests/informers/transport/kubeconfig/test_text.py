"""`Client.from_kubeconfig_text` is safe for a kubeconfig that somebody else has written."""

import base64
import json
import sys

import pytest

from informers import Client, ConfigError, yaml

VERSION = "client.authentication.k8s.io/v1beta1"


def config(user=None, **cluster):
    return {
        "apiVersion": "v1",
        "current-context": "a",
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a", "namespace": "shop"}}],
        "clusters": [{"name": "a", "cluster": {"server": "https://127.0.0.1:1", **cluster}}],
        "users": [{"name": "a", "user": user or {"token": "t"}}],
    }


@pytest.mark.parametrize(
    ("field", "document"),
    [
        ("exec", config({"exec": {"apiVersion": VERSION, "command": "missing"}})),
        ("auth-provider", config({"auth-provider": {"name": "oidc"}})),
        ("tokenFile", config({"tokenFile": "missing", "token": "t"})),
        ("client-certificate", config({"client-certificate": "missing", "client-key-data": "eA=="})),
        ("client-key", config({"client-certificate-data": "eA==", "client-key": "missing"})),
        ("certificate-authority", config(**{"certificate-authority": "missing"})),
        ("insecure-skip-tls-verify", config(**{"insecure-skip-tls-verify": True})),
        ("server", config(server="http://127.0.0.1:1")),
        ("server", config(server="127.0.0.1:1")),
    ],
)
def test_commands_files_and_unverified_servers_need_trust(field, document):
    with pytest.raises(ConfigError, match=f"^kubeconfig text: {field} .*pass trusted=True"):
        Client.from_kubeconfig_text(json.dumps(document))


def test_an_unknown_field_outside_the_user_is_named_in_one_warning(caplog):
    for _ in range(2):
        Client.from_kubeconfig_text(json.dumps(config(**{"min-connection-pool-size": 3}))).close()
    (message,) = caplog.messages
    assert "cluster 'a': unsupported field 'min-connection-pool-size'" in message


def test_a_plugin_runs_only_with_trust(tmp_path):
    credential = json.dumps({"apiVersion": VERSION, "kind": "ExecCredential", "status": {"token": "t"}})
    program = f"open({str(tmp_path / 'ran')!r}, 'w').close(); print({credential!r})"
    text = json.dumps(config({"exec": {"apiVersion": VERSION, "command": sys.executable, "args": ["-c", program]}}))
    with pytest.raises(ConfigError):
        Client.from_kubeconfig_text(text)
    assert not (tmp_path / "ran").exists()
    Client.from_kubeconfig_text(text, trusted=True).close()
    assert (tmp_path / "ran").exists()


def test_only_the_chosen_context_has_to_be_safe():
    document = config()
    document["users"].append({"name": "other", "user": {"tokenFile": "missing"}})
    Client.from_kubeconfig_text(json.dumps(document)).close()


@pytest.mark.parametrize(
    "save",
    [str, str.encode, lambda text: "\ufeff" + text.replace("\n", "\r\n"), lambda text: text.encode("utf-16")],
)
def test_a_text_may_be_saved_in_any_usual_way(save):
    with Client.from_kubeconfig_text(save(yaml.dump(config()))) as client:
        assert (client.server, client.namespace) == ("https://127.0.0.1:1", "shop")


def test_the_undecoded_value_of_a_secret_is_explained():
    with pytest.raises(ConfigError, match="got base64; decode it first"):
        Client.from_kubeconfig_text(base64.b64encode(yaml.dump(config()).encode()))
