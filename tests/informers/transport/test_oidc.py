"""The tokens that the oidc auth provider renews are saved in the kubeconfig."""

import base64
import json
import os

import pytest

from informers.transport.config.kubeconfig import KubeconfigSource


def token(*, expires):
    """A JSON web token. Its signature is not checked by a client."""
    claims = json.dumps({"exp": expires}).encode()
    return f"e30.{base64.urlsafe_b64encode(claims).decode().rstrip('=')}.signature"


FRESH = token(expires=4e9)


@pytest.fixture
def oidc(serve):
    """oidc(meanwhile) -> a provider that issues FRESH, and a user with an expired token. It calls `meanwhile` first."""

    def start(meanwhile=lambda: None):
        def issue(connection, request):
            if request.path == "/.well-known/openid-configuration":
                connection.answer({"token_endpoint": f"{provider.url}/token"})
            else:
                meanwhile()
                connection.answer(
                    {"access_token": "a", "token_type": "Bearer", "id_token": FRESH, "refresh_token": "second"}
                )

        provider = serve(issue, discovery=False)
        config = {
            "idp-issuer-url": provider.url,
            "client-id": "id",
            "client-secret": "secret",
            "id-token": token(expires=1),
            "refresh-token": "first",
        }
        return provider, {"auth-provider": {"name": "oidc", "config": config}}

    return start


def test_an_expired_token_of_an_oidc_provider_is_refreshed_and_saved(oidc, kubeconfig):
    provider, user = oidc()
    path = kubeconfig("https://192.0.2.1", user)
    for _ in range(2):  # the second time, the token comes from the file
        assert KubeconfigSource(path).load().headers() == {"Authorization": f"Bearer {FRESH}"}
    assert [request.path for request in provider.asked] == ["/.well-known/openid-configuration", "/token"]


@pytest.mark.parametrize("changed", ["config", "other"])
def test_saving_a_token_keeps_concurrent_changes_to_the_kubeconfig(oidc, kubeconfig, tmp_path, changed):
    _, user = oidc(lambda: (tmp_path / changed).write_text("changed: meanwhile"))
    path = kubeconfig("https://192.0.2.1", user)
    (tmp_path / "other").write_text("{}")
    source = KubeconfigSource(f"{path}{os.pathsep}{tmp_path / 'other'}")
    assert source.load().headers() == {"Authorization": f"Bearer {FRESH}"}
    assert (tmp_path / changed).read_text() == "changed: meanwhile"


def test_a_kubeconfig_is_replaced_atomically_and_keeps_its_mode_and_symlink(oidc, kubeconfig, tmp_path):
    link = tmp_path / "link"
    link.symlink_to(kubeconfig("https://192.0.2.1", oidc()[1]))
    link.chmod(0o640)
    before = link.read_text()
    with link.open() as reader:
        KubeconfigSource(link).load()
        assert reader.read() == before
    assert FRESH in link.read_text()
    assert (link.is_symlink(), link.stat().st_mode & 0o777) == (True, 0o640)
