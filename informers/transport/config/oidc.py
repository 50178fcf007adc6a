"""The ``oidc`` auth provider of a kubeconfig: an ID token, and the refresh token that renews it.

This is the only auth provider that kubectl still supports. Reference: OpenID Connect Core 1.0, section 12. Error
messages never quote a response from the issuer, because the response may contain the tokens.
"""

import base64
import json
from contextlib import closing
from typing import Any
from urllib.parse import quote_plus, urlencode, urlsplit, urlunsplit

from informers.errors import ConfigError
from informers.transport.config.kubeconfig_schema import Section
from informers.transport.dialer import Server
from informers.transport.exchange import Exchange
from informers.transport.pool import Pool
from informers.transport.proxy import environment_proxy
from informers.transport.tls import Certificates
from informers.transport.urls import Login, split_url

_TIMEOUT = 15.0
_EXPIRY_MARGIN = 10.0
_LONGEST_RESPONSE = 1 << 20


class OidcConfig(Section):
    """The ``config`` of the oidc auth provider in a kubeconfig."""

    is_strict = True

    idp_issuer_url: str
    client_id: str
    client_secret: str = ""
    id_token: str = ""
    refresh_token: str = ""
    idp_certificate_authority: str = ""
    idp_certificate_authority_data: str = ""
    extra_scopes: str = ""  # unused here: scopes are requested at login, and a token refresh keeps them

    def seconds_left(self, now: float) -> float:
        """Return the seconds for which the ID token remains usable, counted from the Unix time `now`.

        Raises ConfigError if the token is not a JSON web token.
        """
        if not self.id_token:
            return 0.0
        try:
            _, claims, _ = self.id_token.split(".")
            return float(json.loads(base64.urlsafe_b64decode(claims + "==")).get("exp", 0)) - _EXPIRY_MARGIN - now
        except ValueError, TypeError, AttributeError:
            raise ConfigError("oidc: id-token: expected a JSON web token") from None


def refresh_tokens(config: OidcConfig, authority: bytes | None) -> dict[str, str]:
    """Ask the issuer for new tokens, and return the fields of `config` to update. Raises ConfigError."""
    if not config.refresh_token:
        raise ConfigError("oidc: there is no valid id-token and no refresh-token; log in again")
    certificates = Certificates.from_pem(authority, None, None)
    issuer, _ = split_url(config.idp_issuer_url, "oidc: idp-issuer-url")
    status, metadata = _request(f"{issuer}/.well-known/openid-configuration", certificates)
    if not isinstance(endpoint := metadata.get("token_endpoint"), str):
        raise ConfigError(f"oidc: {issuer} did not name its token_endpoint (status {status})")

    form = {"grant_type": "refresh_token", "refresh_token": config.refresh_token}
    login = Login(quote_plus(config.client_id), quote_plus(config.client_secret))
    status, tokens = _request(endpoint, certificates, form, login)
    # The request above sends the client ID and secret with basic authentication. Some issuers accept them only as form
    # fields (RFC 6749, section 2.3.1). So if the request has failed, repeat it with both values in the form.
    if status != 200:
        form["client_id"] = config.client_id
        if config.client_secret:
            form["client_secret"] = config.client_secret
        status, tokens = _request(endpoint, certificates, form)
    if not tokens.get("id_token"):
        raise ConfigError(f"oidc: {issuer} did not renew the id-token (status {status}); log in again")
    return {"id-token": tokens["id_token"], "refresh-token": tokens.get("refresh_token") or config.refresh_token}


def _request(
    url: str, certificates: Certificates, form: dict[str, str] | None = None, login: Login | None = None
) -> tuple[int, dict[str, Any]]:
    """Send a GET request, or a POST request if `form` is given.

    Return the status code and the decoded JSON body. If the status is not 200, an empty dict replaces the body.
    """
    address, _ = split_url(url, "oidc: token_endpoint")
    method, body = ("POST", urlencode(form).encode()) if form else ("GET", None)
    headers = {"Accept-Encoding": "identity", "User-Agent": "pysedna informers"}
    if form:
        headers["Content-Type"] = "application/x-www-form-urlencoded"
    if login:
        headers["Authorization"] = login.authorization
    parts = urlsplit(url)
    origin = address.removesuffix(parts.path.rstrip("/"))
    target = urlunsplit(("", "", parts.path or "/", parts.query, ""))
    exchange, content = Exchange(None), b""
    exchange.set_timeout(_TIMEOUT)
    try:
        with (
            closing(Pool(Server(origin, certificates, proxy=environment_proxy(address)))) as pool,
            closing(pool.send(exchange, method, target, headers.items(), body)) as response,
        ):
            for portion in response:
                if len(content := content + portion) > _LONGEST_RESPONSE:
                    break
        return response.status, dict(json.loads(content)) if response.status == 200 else {}
    except OSError as error:
        raise ConfigError(f"oidc: {address}: {error}") from None
    except ValueError, TypeError:
        raise ConfigError(f"oidc: {address}: expected a JSON object") from None
