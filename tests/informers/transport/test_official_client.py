"""A client can take the configuration of the official client, and everything else works without that package."""

import subprocess
import sys
import traceback
from contextlib import nullcontext

import pytest
from kubernetes.client import ApiClient, Configuration

from informers import Client, ConfigError, TlsError, UnauthorizedError


def from_official(**settings):
    configuration = Configuration(
        "https://api.invalid", dict.fromkeys(["BearerToken", "authorization"], "Bearer official")
    )
    for name, value in {"proxy": None, "no_proxy": None, **settings}.items():
        setattr(configuration, name, value)
    with ApiClient() as official:
        official.configuration = configuration
        return Client.from_api_client(official)


def answer(connection, request):
    connection.answer({})


def test_a_kubeconfig_and_a_service_account_are_read_without_the_official_client(kubeconfig, service_account):
    source = (
        "import sys; sys.modules['kubernetes'] = None\n"
        "from informers import Client\n"
        f"print(Client.from_kubeconfig({str(kubeconfig('https://192.0.2.1', {'token': 't'}))!r}).server)\n"
        "from informers.transport.config import endpoint\n"
        f"endpoint.SERVICE_ACCOUNT = endpoint.Path({str(service_account)!r})\n"
        "print(Client.in_cluster().server)\n"
    )
    done = subprocess.run([sys.executable, "-c", source], capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["https://192.0.2.1", "https://[fd00::1]:443"]


def test_the_token_and_trusted_certificate_of_the_official_client_are_used(serve, server_tls, certificates):
    server = serve(answer, tls=server_tls)
    with from_official(host=server.url, ssl_ca_cert=str(certificates / "server.crt")) as client:
        client.raw("GET", "/x")
    assert server.asked[0].headers["authorization"] == "Bearer official"


def test_a_refused_token_is_not_sent_again(serve):
    server = serve(lambda connection, request: connection.answer({}, 401))
    with from_official(host=server.url) as client, pytest.raises(UnauthorizedError):
        client.raw("GET", "/x")
    assert len(server.asked) == 1


def test_the_login_of_its_proxy_is_sent(serve):
    proxy = serve(answer)
    with from_official(host="http://api.invalid", proxy=f"http://u:%70@127.0.0.1:{proxy.port}") as client:
        client.raw("GET", "/x")
    assert proxy.asked[0].headers["proxy-authorization"] == "Basic dTpw"


@pytest.mark.parametrize(
    "settings",
    [{"host": "api.invalid:6443"}, {"host": "https://u:hunter2/@a"}, {"proxy": "http://u:hunter2@a:port"}],
    ids=["no scheme", "host", "proxy"],
)
def test_an_invalid_url_is_refused_without_its_password(settings):
    with pytest.raises(ConfigError, match="invalid URL") as caught:
        from_official(**settings)
    assert "hunter2" not in "".join(traceback.format_exception(caught.value))


def test_its_proxy_gets_its_headers_unless_no_proxy_covers_the_server(serve):
    proxy, server = serve(answer), serve(answer)
    for no_proxy in ("other.invalid", "127.0.0.0/8"):
        settings = {"proxy": proxy.url, "proxy_headers": {"X-Team": "edge"}, "no_proxy": no_proxy}
        with from_official(host=server.url, **settings) as client:
            client.raw("GET", "/x")
    assert [(each.path, each.headers["x-team"]) for each in proxy.asked] == [(f"{server.url}/x", "edge")]
    assert [each.path for each in server.asked] == ["/x"]


@pytest.mark.parametrize(("name", "is_accepted"), [(None, False), ("other", False), ("127.0.0.1", True), (False, True)])
def test_assert_hostname_decides_which_name_the_certificate_needs(serve, server_tls, certificates, name, is_accepted):
    host = f"https://localhost:{serve(answer, tls=server_tls).port}"
    with (
        from_official(host=host, ssl_ca_cert=str(certificates / "ca.crt"), assert_hostname=name) as client,
        nullcontext() if is_accepted else pytest.raises(TlsError, match="mismatch"),
    ):
        client.raw("GET", "/x")


@pytest.mark.parametrize("settings", [{"assert_hostname": False}, {"assert_hostname": "127.0.0.1"}], ids=str)
def test_the_certificate_of_a_proxy_needs_the_name_of_the_proxy(serve, server_tls, certificates, settings):
    proxy = serve(lambda connection, request: connection.answer({}, 403), tls=server_tls)
    settings = settings | {"host": "https://api.invalid", "ssl_ca_cert": str(certificates / "ca.crt")}
    with (
        from_official(proxy=f"https://localhost:{proxy.port}", **settings) as client,
        pytest.raises(TlsError, match="mismatch"),
    ):
        client.raw("GET", "/x")
    assert proxy.asked == []
