"""Errors in a configuration, and when it is read again. kubeconfig/ compares its meaning with kubectl."""

import json
import os
import stat
import subprocess
import sys
import threading
import time
import traceback

import pytest

from informers import Client, ConfigError, ConnectionRefused, TlsError, UnauthorizedError
from informers.transport.config.endpoint import InClusterSource, UrlSource
from informers.transport.config.kubeconfig import KubeconfigSource
from tests.support.waiting import eventually

STORED = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "namespace": "ns", "uid": "u"}}
UNAUTHORIZED = {"kind": "Status", "reason": "Unauthorized", "message": "Unauthorized", "code": 401}


def answer(connection, request):
    connection.answer(STORED)


def accepting(*tokens):
    def handle(connection, request):
        if request.headers.get("authorization") in [f"Bearer {token}" for token in tokens]:
            connection.answer(STORED)
        else:
            connection.answer(UNAUTHORIZED, 401)

    return handle


@pytest.fixture
def plugin(tmp_path):
    """plugin(body of a Python program) -> exec section of a kubeconfig"""

    def write(program, **section):
        path = tmp_path / "plugin"
        path.write_text(f"#!{sys.executable}\nimport json, os, sys, time\n{program}\n")
        path.chmod(path.stat().st_mode | stat.S_IXUSR)
        return {
            "exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": str(path), "interactiveMode": "Never"}
            | section
        }

    return write


CREDENTIAL = """
def answer(**status):
    print(json.dumps({"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": status}))
"""


def test_credentials_that_are_withheld_for_lack_of_tls_are_logged_once(kubeconfig, caplog):
    source = KubeconfigSource(kubeconfig("api.example:6443", {"token": "t"}))
    source.load(source.load())
    assert caplog.messages == [
        "the credentials of user 'u' are not sent, because http://api.example:6443 does not use https"
    ]


def test_an_unsupported_field_is_named_with_the_supported_ones(kubeconfig):
    with pytest.raises(ConfigError, match=r"user 'u': unsupported field 'token-file' \(supported: .*tokenFile"):
        Client.from_kubeconfig(kubeconfig("https://127.0.0.1:1", {"token-file": "t"}))


def test_the_option_to_impersonate_replaces_all_fields_of_the_kubeconfig(serve, kubeconfig):
    server = serve(answer)
    path = kubeconfig(server.url, {"as": "admin", "as-groups": ["system:masters"]})
    with Client.from_kubeconfig(path, impersonate="bob") as client:
        client.raw("GET", "/x")
    assert server.asked[0].headers["impersonate-user"] == "bob"
    assert "impersonate-group" not in server.asked[0].headers


def test_an_empty_name_does_not_turn_impersonation_off():
    with pytest.raises(ValueError, match="needs the name of a user"):
        Client.from_url("http://127.0.0.1:1", impersonate="")


def test_a_kubeconfig_may_be_a_pipe(kubeconfig):
    with subprocess.Popen(["cat", kubeconfig("http://127.0.0.1:1")], stdout=subprocess.PIPE) as process:
        source = KubeconfigSource(f"/dev/fd/{process.stdout.fileno()}")
        assert source.load(source.load()).server == "http://127.0.0.1:1"


def test_the_environment_names_the_file(serve, kubeconfig, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig("http://127.0.0.1:1")))
    with Client.from_kubeconfig() as client:
        assert client.server == "http://127.0.0.1:1"


def test_several_files_are_merged_and_a_context_may_be_named(kubeconfig, tmp_path):
    first = kubeconfig("http://127.0.0.1:1", name="first")
    second = json.loads(first.read_text())
    second["contexts"][0]["name"] = "other"
    second["contexts"][0]["context"]["cluster"] = "d"
    second["clusters"][0] = {"name": "d", "cluster": {"server": "http://127.0.0.1:2"}}
    (tmp_path / "second").write_text(json.dumps(second))
    path = f"{first}{os.pathsep}{tmp_path / 'second'}"
    assert KubeconfigSource(path, "other").load().server == "http://127.0.0.1:2"
    assert KubeconfigSource(path, "main").load().server == "http://127.0.0.1:1"


def test_an_unknown_context_is_refused_with_those_that_exist(kubeconfig):
    path = kubeconfig("http://127.0.0.1:1")
    with pytest.raises(ConfigError, match=r"no context 'prod' \(found: main\)$"):
        Client.from_kubeconfig(path, context="prod")


@pytest.mark.parametrize(
    "content",
    [
        "", "{", "[]", "5", "{}", "clusters: []", '{"current-context": "x"}',
        '{"current-context": "x", "contexts": [{"name": "x", "context": {"cluster": "nope"}}], "clusters": []}',
        '{"current-context": "y", "contexts": [{"name": "x", "context": {"cluster": "c"}}], "clusters": []}',
        "\tnot: yaml: at all",
    ],
)  # fmt: skip
def test_a_broken_kubeconfig_is_refused_with_its_name(tmp_path, content):
    path = tmp_path / "broken"
    path.write_text(content)
    with pytest.raises(ConfigError, match="broken"):
        Client.from_kubeconfig(path)


@pytest.mark.parametrize(
    "content",
    [
        b"hello",
        b"[]",
        b"5",
        b"\xff\xfe\x00",
        b"clusters: 5\ncurrent-context: x",
        b'{"a": "\xff"}',
        pytest.param(b'{"users":' * 200_000, id="deep"),
    ],
)
def test_a_file_that_is_not_a_kubeconfig_is_refused(tmp_path, content):
    path = tmp_path / "letter"
    path.write_bytes(content)
    with pytest.raises(ConfigError, match="letter: not a kubeconfig"):
        Client.from_kubeconfig(path)


def test_a_missing_kubeconfig_is_refused_with_its_name(tmp_path):
    with pytest.raises(ConfigError, match=r"nowhere.*file not found"):
        Client.from_kubeconfig(tmp_path / "nowhere")


def test_without_any_kubeconfig_one_error_names_the_files_and_the_alternatives(tmp_path, monkeypatch):
    files = [str(tmp_path / "first"), str(tmp_path / "second")]
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(files))
    with pytest.raises(ConfigError) as caught:
        Client.from_kubeconfig()
    for part in (*files, "KUBECONFIG", "pass the path", "pysedna localcluster"):
        assert part in str(caught.value)
    assert "".join(traceback.format_exception(caught.value)).count("Traceback") == 1


def test_a_missing_certificate_file_is_named(kubeconfig):
    path = kubeconfig("https://127.0.0.1:1", **{"certificate-authority": "/nowhere/ca.crt"})
    with pytest.raises(ConfigError, match=r"/nowhere/ca\.crt"):
        Client.from_kubeconfig(path)


@pytest.mark.parametrize("url", ["", "127.0.0.1:80", "ftp://x", "http://", "unix:///x"])
def test_an_invalid_server_url_is_refused(url):
    with pytest.raises(ConfigError):
        Client.from_url(url)


def test_proxies_of_the_environment_are_not_used_for_this_machine(serve, kubeconfig, monkeypatch):
    monkeypatch.setenv("HTTP_PROXY", "http://127.0.0.1:1")
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
    server = serve(answer)
    with Client.from_url(server.url) as client:
        client.raw("GET", "/x")
    with Client.from_kubeconfig(kubeconfig(server.url)) as client:
        client.raw("GET", "/x")


def test_a_plugin_can_ask_the_user_to_log_in(kubeconfig, plugin, capfd):
    user = plugin(CREDENTIAL + "print('please log in', file=sys.stderr); answer(token='t')")
    KubeconfigSource(kubeconfig("https://127.0.0.1:1", user)).load()
    assert capfd.readouterr().err == "please log in\n"


@pytest.mark.parametrize(
    ("program", "reason"),
    [
        ("sys.exit(3)", "exit code 3"),
        ("print('hello')", "not an ExecCredential"),
        ("print('[]')", "not an ExecCredential"),
        (CREDENTIAL + "answer()", "neither a token nor a client certificate"),
        (CREDENTIAL + "answer(token='t', expirationTimestamp='soon')", "expirationTimestamp"),
        (CREDENTIAL.replace("/v1", "/v1beta1") + "answer(token='t')", "apiVersion"),
    ],
)
def test_a_plugin_that_fails_is_an_error_that_says_why(kubeconfig, plugin, program, reason):
    with pytest.raises(ConfigError, match=reason):
        Client.from_kubeconfig(kubeconfig("https://127.0.0.1:1", plugin(program)))


def test_a_plugin_that_does_not_exist_is_an_error_with_its_hint(kubeconfig, plugin):
    user = plugin("", command="/nowhere/login", installHint="install it")
    with pytest.raises(ConfigError, match=r"/nowhere/login.*install it"):
        Client.from_kubeconfig(kubeconfig("https://127.0.0.1:1", user))


def test_a_plugin_that_hangs_is_ended(kubeconfig, plugin, monkeypatch):
    monkeypatch.setattr("informers.transport.config.exec_plugin.LONGEST_RUN", 0.3)
    with pytest.raises(ConfigError, match=r"did not finish within 0\.3 s"):
        Client.from_kubeconfig(kubeconfig("https://127.0.0.1:1", plugin("time.sleep(60)")))


@pytest.fixture
def no_pause(monkeypatch):
    """A configuration that did not help is loaded again at once, instead of after 5 s."""
    monkeypatch.setattr("informers.transport.config.credentials._PAUSE", 0.0)


def test_refused_credentials_are_loaded_again_once(serve_tls, kubeconfig, no_pause):
    server = serve_tls(accepting("new"))
    path = kubeconfig(server.url, {"token": "old"})
    with Client.from_kubeconfig(path) as client:
        kubeconfig(server.url, {"token": "new"})
        assert client.resource("v1", "Pod").create(STORED).uid == "u"
        assert [request.method for request in server.asked] == ["GET", "POST", "POST"]
        kubeconfig(server.url, {"token": "wrong"})
        server.handler = accepting("other")
        with pytest.raises(UnauthorizedError):
            client.raw("GET", "/x")
    assert len(server.asked) == 5


def test_credentials_are_loaded_again_by_one_thread_for_all(serve_tls, kubeconfig, plugin, tmp_path):
    runs = tmp_path / "runs"
    program = CREDENTIAL + (
        f"runs = open({str(runs)!r}, 'a+'); runs.write('x'); runs.flush(); runs.seek(0)\n"
        "time.sleep(0.2)\nanswer(token='t%d' % len(runs.read()))"
    )
    server = serve_tls(accepting("t2"))
    with Client.from_kubeconfig(kubeconfig(server.url, plugin(program))) as client:
        threads = [threading.Thread(target=client.raw, args=("GET", "/x")) for _ in range(6)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        client.raw("GET", "/x")
    assert len(runs.read_text()) == 2


@pytest.mark.parametrize(
    ("failure", "runs"),
    [
        (None, 1),
        (ConnectionRefused("connection refused"), 1),
        (TlsError("the certificate is not accepted"), 1),
        (UnauthorizedError("Unauthorized", status=401), 2),
    ],
    ids=["none", "refused connection", "TLS", "401"],
)
def test_a_plugin_runs_again_only_if_its_token_may_be_at_fault(kubeconfig, plugin, tmp_path, failure, runs):
    log = tmp_path / "runs"
    program = CREDENTIAL + f"open({str(log)!r}, 'a').write('x')\nanswer(token='t')"
    source = KubeconfigSource(kubeconfig("https://127.0.0.1:1", plugin(program)))
    source.load(source.load(), failure)
    assert len(log.read_text()) == runs


def test_the_expiry_of_a_plugins_credential_is_ignored_once_the_plugin_is_removed(kubeconfig, plugin):
    program = CREDENTIAL + "answer(token='t', expirationTimestamp='2001-01-01T00:00:00Z')"
    source = KubeconfigSource(kubeconfig("https://127.0.0.1:1", plugin(program)))
    assert source.load().expires < time.monotonic()
    kubeconfig("https://127.0.0.1:1", {"token": "t"})
    assert source.load().expires > time.monotonic()


def test_a_credential_is_renewed_before_it_expires(serve_tls, kubeconfig, plugin, tmp_path):
    runs = tmp_path / "runs"
    program = CREDENTIAL + (
        "from datetime import datetime, timedelta, timezone\n"
        f"runs = open({str(runs)!r}, 'a+'); runs.write('x'); runs.flush(); runs.seek(0); count = len(runs.read())\n"
        "left = 1.0 if count == 1 else 3600\n"
        "until = datetime.now(timezone.utc) + timedelta(seconds=left)\n"
        "answer(token='t%d' % count, expirationTimestamp=until.isoformat())"
    )
    server = serve_tls(answer)
    with Client.from_kubeconfig(kubeconfig(server.url, plugin(program))) as client:
        eventually(lambda: client.raw("GET", "/x") and server.asked[-1].headers["authorization"] == "Bearer t2")
        assert server.connections == 1  # nothing that concerns connections has changed


def test_a_renewal_that_fails_leaves_the_old_credentials_in_use(serve_tls, kubeconfig, no_pause):
    server = serve_tls(accepting("old"))
    path = kubeconfig(server.url, {"token": "old"})
    with Client.from_kubeconfig(path) as client:
        path.write_text("{")
        client.raw("GET", "/x")
        server.handler = accepting("new")
        with pytest.raises(UnauthorizedError) as caught:
            client.raw("GET", "/x")
        assert isinstance(caught.value.__cause__, ConfigError)
        kubeconfig(server.url, {"token": "new"})
        client.raw("GET", "/x")


def test_a_plugin_that_is_slower_than_the_request_does_not_hold_it(
    serve_tls, kubeconfig, plugin, tmp_path, request_time
):
    first, release = tmp_path / "first", tmp_path / "release"
    program = CREDENTIAL + (
        f"if not os.path.exists({str(first)!r}):\n"
        f"    open({str(first)!r}, 'w')\n"
        "    answer(token='t1')\n"
        "else:\n"
        f"    while not os.path.exists({str(release)!r}): time.sleep(0.01)\n"
        "    answer(token='t2')"
    )
    server = serve_tls(accepting("t2"))
    path = kubeconfig(server.url, plugin(program))
    with Client.from_kubeconfig(path, on_request=lambda trace: request_time.advance(600)) as client:
        with pytest.raises(UnauthorizedError):
            client.raw("GET", "/x", timeout=600)
        release.touch()
        client.raw("GET", "/x", timeout=6000)  # waits for the plugin, which is still running


def test_in_a_cluster_the_service_account_is_used_and_read_again(service_account):
    endpoint = InClusterSource().load()
    assert endpoint.server == "https://[fd00::1]:443"
    assert endpoint.headers()["Authorization"].lower() == "bearer t1"
    assert endpoint.expires is not None
    (service_account / "token").write_text("t2")
    again = InClusterSource().load(endpoint)
    assert again.headers()["Authorization"].lower() == "bearer t2"
    assert again.pool is endpoint.pool


def test_the_environment_leads_to_a_kubeconfig_or_to_the_service_account(kubeconfig, service_account, monkeypatch):
    monkeypatch.delenv("KUBECONFIG", raising=False)
    with Client.from_environment() as client:
        assert client.server == "https://[fd00::1]:443"
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig("http://127.0.0.1:1")))
    with Client.from_environment() as client:
        assert client.server == "http://127.0.0.1:1"


def test_in_cluster_config_outside_of_a_cluster_is_an_error(monkeypatch):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    with pytest.raises(ConfigError, match="in-cluster"):
        Client.in_cluster()


def test_changed_certificates_make_new_connections(tmp_path, kubeconfig, certificates):
    authority = tmp_path / "ca"
    authority.write_bytes((certificates / "ca.crt").read_bytes())
    path = kubeconfig("https://127.0.0.1:1", **{"certificate-authority": str(authority)})
    source = KubeconfigSource(path)
    first = source.load()
    assert source.load(first).pool is first.pool
    authority.write_bytes((certificates / "other.crt").read_bytes())
    assert source.load(first).pool is not first.pool


def test_reloading_a_url_source_keeps_its_connection_pool():
    source = UrlSource("http://127.0.0.1:1/")
    first = source.load()
    assert first.server == "http://127.0.0.1:1"
    assert source.load(first).pool is first.pool


@pytest.mark.parametrize(("given", "expected"), [("team", "team"), ("", "default"), (None, "default")])
def test_the_namespace_of_a_client_is_that_of_its_context(kubeconfig, given, expected):
    path = kubeconfig("https://192.0.2.1")
    config = json.loads(path.read_text())
    config["contexts"][0]["context"]["namespace"] = given
    path.write_text(json.dumps(config))
    with Client.from_kubeconfig(path) as client:
        assert client.namespace == expected


@pytest.mark.parametrize(("variable", "expected"), [("", "team"), ("other", "other")])
def test_the_namespace_of_a_client_in_a_pod_is_that_of_the_pod(service_account, monkeypatch, variable, expected):
    (service_account / "namespace").write_text("team\n")
    monkeypatch.setenv("POD_NAMESPACE", variable)
    with Client.in_cluster() as client:
        assert client.namespace == expected
