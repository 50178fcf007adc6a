"""A kubeconfig, a credential plugin and the proxy variables mean what they mean to kubectl.

Each row says what the server sees. One test holds the client to it, and another one kubectl. In a row, ``<port>`` is
the peer's port, ``<home>`` the working directory, ``<pem:FILE>`` a file of the `pki`, and ``<base64:FILE>`` its base64.
"""

import base64
import json
import logging
import os
import re
import shutil
import socket
import subprocess
import traceback
from dataclasses import dataclass, field

import pytest

from informers import Client, ConfigError, DnsError, TlsError
from tests.support.kubectl import require_kubectl

SECRET = "hunter2"
PEER = "127.0.0.1:<port>"
REMOTE = "https://api.corp.invalid"  # only a proxy can reach it
NEARBY = "https://0.0.0.0:<port>"  # leads to this machine, but is not a loopback address
V1 = "client.authentication.k8s.io/v1"
ALICE = {"client-certificate": "pki/alice.crt", "client-key": "pki/alice.key"}
ALICE_DATA = {"client-certificate-data": "<base64:alice.crt>", "client-key-data": "<base64:alice.key>"}
ALICE_ISSUED = {"clientCertificateData": "<pem:alice.crt>", "clientKeyData": "<pem:alice.key>"}
NO_CA = {"certificate-authority": None}
EXTENSIONS = {"extensions": [{"name": "tool", "extension": {"a": None}}]}


def sees(**differences):
    return {"path": "/version", "tls": True, "gzip": True, "auth": f"Bearer {SECRET}"} | differences


OK, PROXIED, PLAIN = sees(), sees(proxy="http"), sees(tls=False, auth=None)
ISSUED = sees(auth="Bearer issued")


@dataclass
class Case:
    expected: dict | type[Exception]
    kubectl: dict | type[Exception] | None = None  # only for the differences in docs/reference/differences.md
    server: str = f"https://{PEER}"
    cluster: dict = field(default_factory=dict)
    user: dict | None = field(default_factory=lambda: {"token": SECRET})
    context: dict = field(default_factory=dict)
    top: dict = field(default_factory=dict)
    files: dict = field(default_factory=dict)  # in ~/.kube
    env: dict = field(default_factory=dict)
    certificate: str = "under-root"

    def kubeconfig(self):
        cluster = {"server": self.server, "certificate-authority": "pki/root.crt"} | self.cluster
        return {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "main",
            "contexts": [{"name": "main", "context": {"cluster": "c", "user": "u"} | self.context}],
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "u", "user": self.user}],
        } | self.top


def users(**entries):
    return {"users": [{"name": name, "user": user} for name, user in entries.items()]}


def merged(expected, first, files=None, **options):
    """A file in another folder comes before the usual one."""
    files = {"other/config": first} | (files or {})
    return Case(expected, files=files, env={"KUBECONFIG": ".kube/other/config:.kube/config"}, **options)


def yaml_user(expected, text, **options):
    return merged(expected, f"users:\n- name: u\n  user:\n    {text}\n", **options)


FILES = {
    "in the home folder": Case(OK),
    "empty variable": Case(OK, env={"KUBECONFIG": ""}),
    "missing, empty and repeated paths": Case(OK, env={"KUBECONFIG": "no::/dev/null:.kube/config:.kube/config"}),
    "a folder": Case(ConfigError, env={"KUBECONFIG": ".kube:.kube/config"}),
    "content instead of a path": Case(ConfigError, env={"KUBECONFIG": f"users:\n- user: {{token: {SECRET}}}"}),
    "no version and kind": Case(OK, top={"apiVersion": None, "kind": None}),
    "another version": Case(ConfigError, top={"apiVersion": "v2"}),
    "another kind": Case(ConfigError, top={"kind": "Pod"}),
    "preferences": Case(OK, top={"preferences": {"colors": True}}),
    "extensions": Case(OK, top=EXTENSIONS, cluster=EXTENSIONS, context=EXTENSIONS, user={"token": SECRET} | EXTENSIONS),
    "namespace": Case(OK, context={"namespace": "team"}),
    "unknown context": Case(ConfigError, top={"current-context": "other"}),
    "unknown user": Case(ConfigError, context={"user": "other"}),
    "repeated name": Case(ConfigError, top={"users": [{"name": "u", "user": {"token": SECRET}}] * 2}),
    "mistakes in unused entries": Case(OK, top=users(u={"token": SECRET}, v={"new": 1, "exec": {}})),
    "first entry wins as a whole": merged(sees(auth="Bearer a"), users(u={"token": "a"}), user=ALICE | {"as": "bob"}),
    "first current context wins": merged(ConfigError, {"current-context": "other"}),
    "empty current context": merged(OK, {"current-context": "", "users": None}),
    "paths start at their own file": merged(sees(auth="Bearer a"), users(u={"tokenFile": "t"}), {"other/t": "a"}),
    "only a comment": merged(OK, "# nothing"),
    "byte order mark": merged(OK, "\ufeffkind: Config\r\n"),
    "second document": merged(OK, "kind: Config\n---\ncurrent-context: other"),
    "repeated key": yaml_user(OK, f"token: old\n    token: {SECRET}"),
    "merge key": yaml_user(sees(auth="Bearer a"), "<<: {token: a}"),
    "a date is a string": yaml_user(sees(auth="Bearer 2001-01-01"), "token: 2001-01-01"),
    "yes is a boolean": yaml_user(ConfigError, "token: yes"),
    "open quote": yaml_user(ConfigError, f'token: "{SECRET}'),
    "token read as an alias": yaml_user(ConfigError, f"token: *{SECRET}"),
    "token read as a key": yaml_user(ConfigError, f"{{token {SECRET}}}"),
    "token read as the user": yaml_user(ConfigError, f"token:{SECRET}"),
    "unknown field": Case(OK, top={"new": SECRET}),
    "unknown field of a context": Case(OK, context={"new": SECRET}),
    "unknown field of a cluster": Case(OK, cluster={"new": SECRET}),
    "unknown field of a user": Case(ConfigError, kubectl=OK, user={"token": SECRET, "As": "bob"}),
    "field beside the user": yaml_user(ConfigError, f"token: {SECRET}\n  as: bob", kubectl=OK),
}

CLUSTERS = {
    "trailing slash": Case(OK, server=f"https://{PEER}/"),
    "path": Case(sees(path="/k8s/c-1/version"), server=f"https://{PEER}/k8s/c-1/"),
    "query and fragment": Case(sees(path="/a/version"), server=f"https://{PEER}/a?b={SECRET}#c"),
    "upper case": Case(OK, server="HTTPS://LOCALHOST:<port>"),
    "login": Case(sees(auth="Basic dTpw"), server=f"https://u:%70@{PEER}"),
    "login with a slash": Case(ConfigError, server=f"https://u:{SECRET}/@{PEER}"),
    "login for an unknown host": Case(DnsError, server=f"https://u:{SECRET}@api.corp.invalid"),
    "http gets no token": Case(PLAIN, server=f"http://{PEER}"),
    "http gets no password": Case(PLAIN, server=f"http://{PEER}", user={"username": "u", "password": SECRET}),
    "no scheme": Case(PLAIN, server=PEER),
    "no scheme, a name": Case(PLAIN, server="localhost:<port>/"),
    "no scheme, a path": Case(ConfigError, server=f"{PEER}/a"),
    "another scheme": Case(ConfigError, server=f"ftp://{PEER}"),
    "empty fields": Case(OK, cluster={"proxy-url": "", "tls-server-name": "", "certificate-authority-data": ""}),
    "the api-version that RKE1 writes": Case(OK, cluster={"api-version": "v1"}),
    "disable-compression": Case(sees(gzip=False), cluster={"disable-compression": True}),
    "server name": Case(OK, cluster={"tls-server-name": "a.corp.invalid"}),
    "wrong server name": Case(TlsError, cluster={"tls-server-name": "a.b.corp.invalid"}),
    "insecure": Case(OK, cluster=NO_CA | {"insecure-skip-tls-verify": True}, certificate="expired"),
    "insecure as a string": Case(ConfigError, cluster=NO_CA | {"insecure-skip-tls-verify": "false"}),
    "insecure with an authority": Case(ConfigError, cluster={"insecure-skip-tls-verify": True}),
    "authority data": Case(OK, cluster=NO_CA | {"certificate-authority-data": "\r\n<base64:root.crt>\n"}),
    "authority data in PEM": Case(ConfigError, cluster=NO_CA | {"certificate-authority-data": "<pem:root.crt>"}),
    "authority twice": Case(ConfigError, cluster={"certificate-authority-data": "<base64:root.crt>"}),
    "absolute path": Case(OK, cluster={"certificate-authority": "<home>/.kube/pki/root.crt"}),
    "path with dots": Case(OK, cluster={"certificate-authority": "no/../pki/root.crt"}),
    "system's authorities": Case(OK, cluster=NO_CA, env={"SSL_CERT_FILE": ".kube/pki/root.crt"}),
    "unknown to the system": Case(TlsError, cluster=NO_CA),
}


def chain(expected, certificate, bundle="<pem:root.crt>", **options):
    cluster = {"certificate-authority": "bundle"}
    return Case(expected, certificate=certificate, cluster=cluster, files={"bundle": bundle}, **options)


BROKEN_PEM = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
NAMESAKES = "<pem:root.crt><pem:root-2.crt>"
CHAINS = {
    "authority without key usage": chain(OK, "under-no-usage", "<pem:no-usage.crt>"),
    "authority that may not sign": chain(TlsError, "under-wrong-usage", "<pem:wrong-usage.crt>"),
    "authority with a short key": chain(OK, "under-rsa1024", "<pem:rsa1024.crt>"),
    "authority for other names": chain(TlsError, "under-constrained", "<pem:constrained.crt>"),
    "expired authority": chain(TlsError, "under-expired-root", "<pem:expired-root.crt>"),
    "authority replaces the system's": chain(
        TlsError, "under-no-usage", env={"SSL_CERT_FILE": ".kube/pki/no-usage.crt"}
    ),
    "first of two authorities of one name": chain(OK, "under-root", NAMESAKES),
    "second of two authorities of one name": chain(OK, "under-root-2", NAMESAKES),
    "neither of two authorities of one name": chain(TlsError, "under-no-usage", NAMESAKES),
    "two authorities of one name, and a chain": chain(OK, "untidy-chain", "<pem:root-2.crt><pem:root.crt>"),
    "two authorities of one name, and a proxy": chain(
        PROXIED, "under-root-2", NAMESAKES, server=REMOTE, env={"HTTPS_PROXY": f"http://{PEER}"}
    ),
    "two authorities of one name, and another host": chain(
        TlsError, "under-root-2", NAMESAKES, server="https://other.invalid", env={"HTTPS_PROXY": f"http://{PEER}"}
    ),
    "first of two self-signed of one name": chain(OK, "self-signed", "<pem:self-signed.crt><pem:self-signed-2.crt>"),
    "second of two self-signed of one name": chain(OK, "self-signed-2", "<pem:self-signed.crt><pem:self-signed-2.crt>"),
    "intermediate is sent": chain(OK, "chain"),
    "intermediate is missing": chain(TlsError, "under-intermediate"),
    "intermediate is trusted": chain(OK, "under-intermediate", "<pem:intermediate.crt>"),
    "unordered": chain(OK, "untidy-chain"),
    "signed by a client": chain(TlsError, "forged-chain"),
    "signed by a trusted leaf": chain(TlsError, "under-alice", "<pem:alice.crt>"),
    "leaf is trusted": chain(OK, "under-root", "<pem:under-root.crt>"),
    "self-signed": chain(OK, "self-signed", "<pem:self-signed.crt>"),
    "self-signed authority": chain(OK, "self-signed-ca", "<pem:self-signed-ca.crt>"),
    "Ed25519": chain(OK, "ed25519"),
    "expired": chain(TlsError, "expired"),
    "only a common name": chain(TlsError, "localhost", server="https://localhost:<port>"),
    "only for clients": chain(TlsError, "for-clients"),
    "only for any purpose": chain(TlsError, "for-anything", kubectl=OK),
    "only for signing certificates": chain(TlsError, "for-certificates", kubectl=OK),
    "untidy bundle": chain(OK, "under-root", f"# Zürich\n<pem:alice.key>{BROKEN_PEM}<pem:root.crt><pem:root.crt>end"),
    "empty bundle": chain(ConfigError, "under-root", "", kubectl=OK, env={"SSL_CERT_FILE": ".kube/pki/root.crt"}),
    "bundle without certificates": chain(ConfigError, "under-root", BROKEN_PEM),
}


def acting(expected, fields, **options):
    return Case(expected, user={"token": SECRET} | fields, **options)


USERS = {
    "anonymous": Case(sees(auth=None), kubectl=ConfigError, user=None),
    "token of another type": Case(ConfigError, user={"token": [SECRET]}),
    "token of two lines": Case(ConfigError, user={"token": f"{SECRET}\nx"}),
    "token with a line break": Case(OK, kubectl=ConfigError, user={"token": f"{SECRET}\n"}),
    "token file": Case(OK, user={"tokenFile": "t"}, files={"t": f" {SECRET}\r\n"}),
    "token file before token": Case(OK, user={"tokenFile": "t", "token": "old"}, files={"t": SECRET}),
    "token if the file is missing": Case(OK, user={"tokenFile": "t", "token": SECRET}),
    "empty token file": Case(ConfigError, user={"tokenFile": "t"}, files={"t": ""}),
    "token instead of its path": Case(ConfigError, user={"tokenFile": SECRET}),
    "password": Case(sees(auth="Basic dTrDpA=="), user={"username": "u", "password": "ä"}),
    "no password": Case(sees(auth="Basic dTo="), user={"username": "u"}),
    "password and token": Case(ConfigError, user={"username": "u", "password": SECRET, "token": SECRET}),
    "certificate": Case(sees(auth=None, client="alice"), user=ALICE),
    "certificate data and token": Case(sees(client="alice"), user=ALICE_DATA | {"token": SECRET}),
    "certificate twice": Case(ConfigError, user=ALICE | ALICE_DATA),
    "key and chain in one file": Case(
        sees(auth=None, client="chain"),
        user=dict.fromkeys(ALICE, "pem"),
        files={"pem": "<pem:chain.key><pem:chain.crt>"},
    ),
    "certificate without key": Case(ConfigError, user=ALICE | {"client-key": ""}),
    "key without certificate": Case(OK, user={"token": SECRET, "client-key": "no"}),
    "wrong key": Case(ConfigError, user=ALICE | {"client-key": "pki/root.key"}),
    "key instead of its path": Case(ConfigError, user=ALICE | {"client-key": SECRET}),
    "as": acting(sees(acts_as={"user": ["Zoë 李"]}), {"as": "Zoë 李"}),
    "as with all attributes": acting(
        sees(acts_as={"user": ["bob"], "uid": ["1"], "group": ["a", "b,c"], "extra-a.io/ä%": ["x", "y"]}),
        {"as": "bob", "as-uid": "1", "as-groups": ["a", "b,c"], "as-user-extra": {"a.io/ä%": ["x", "y"], "b": None}},
    ),
    "as over http and a proxy": acting(
        PLAIN | {"proxy": "http", "acts_as": {"user": ["bob"], "group": ["a", "b"]}},
        {"as": "bob", "as-groups": ["a", "b"]},
        server="http://api.corp.invalid",
        env={"HTTP_PROXY": PEER},
    ),
    "empty as": acting(OK, {"as": "", "as-groups": [], "as-user-extra": {}}),
    "as of two lines": acting(ConfigError, {"as": f"bob\n {SECRET}"}),
    "groups without as": acting(ConfigError, {"as-groups": ["a"]}),
    "uid without as": acting(ConfigError, {"as-uid": "1"}),
    "groups as a string": acting(ConfigError, {"as": "bob", "as-groups": "a"}),
}


def credential(**status):
    return {"apiVersion": V1, "kind": "ExecCredential", "status": status}


def plugin(expected, fields=None, *, output=None, check="", user=None, **options):
    """A plugin that runs the shell command `check`, and prints `output` if that succeeds."""
    section = {"apiVersion": V1, "command": "./plugin", "interactiveMode": "Never"} | (fields or {})
    script = f"#!/bin/sh -e\n{check}\n/bin/cat <home>/.kube/output"
    files = {"plugin": script, "output": output or credential(token="issued")}
    return Case(expected, user={"exec": section} | (user or {}), files=files, **options)


def is_told(**spec):
    info = {"kind": "ExecCredential", "apiVersion": V1, "spec": spec | {"interactive": False}}
    return f"""test $KUBERNETES_EXEC_INFO = '{json.dumps(info, separators=(",", ":"))}'"""


FLAGS = {"insecure-skip-tls-verify": True, "disable-compression": True}
PLUGINS = {
    "token": plugin(ISSUED, {"args": None, "env": None, "installHint": "ask"}, check=is_told()),
    "certificate": plugin(sees(auth=None, client="alice"), output=credential(**ALICE_ISSUED)),
    "token and certificate": plugin(sees(client="alice"), output=credential(token=SECRET, **ALICE_ISSUED)),
    "key without certificate": plugin(ConfigError, output=credential(token=SECRET, clientKeyData=SECRET)),
    "empty status": plugin(ConfigError, output=credential()),
    "token of another type": plugin(ConfigError, output=credential(token=[SECRET])),
    **{
        f"expires {time}": plugin(OK, output=credential(token=SECRET, expirationTimestamp=time))
        for time in (None, "0001-01-01T00:00:00Z", "2001-01-01T00:00:00Z", "2999-01-01T00:00:00.123456789+02:00")
    },
    "invalid expiry": plugin(ConfigError, output=credential(token="a", expirationTimestamp=SECRET)),
    "YAML": plugin(OK, output=f"apiVersion: {V1}\nkind: ExecCredential\nspec: {{}}\nstatus: {{token: {SECRET}}}"),
    "bare token": plugin(ConfigError, output=SECRET),
    "no kind": plugin(OK, output={"apiVersion": V1, "status": {"token": SECRET}}),
    "another kind": plugin(ConfigError, output=credential(token=SECRET) | {"kind": SECRET}),
    "another version": plugin(ConfigError, {"apiVersion": f"{V1}beta1"}),
    "v1beta1": plugin(
        OK,
        {"apiVersion": f"{V1}beta1", "interactiveMode": None},
        output=credential(token=SECRET) | {"apiVersion": f"{V1}beta1"},
    ),
    "v1alpha1": plugin(
        ConfigError, {"apiVersion": f"{V1}alpha1"}, output=credential(token="a") | {"apiVersion": f"{V1}alpha1"}
    ),
    "no interactive mode": plugin(ConfigError, {"interactiveMode": None}),
    "terminal if available": plugin(ISSUED, {"interactiveMode": "IfAvailable"}, check=is_told()),
    "terminal always": plugin(ConfigError, {"interactiveMode": "Always"}),
    "arguments": plugin(ISSUED, {"args": ["a b", None, "$c"]}, check="""test "$1|$2|$3" = 'a b||$c'"""),
    "number as an argument": plugin(ConfigError, {"args": [SECRET, 1]}),
    "arguments in the command": plugin(ConfigError, {"command": f"./plugin --token {SECRET}"}),
    "variables": plugin(
        ISSUED,
        {"env": [{"name": "A", "value": "1"}, {"name": "B"}]},
        env=dict.fromkeys("ABC", "2"),
        check="test $A$B$C = 12",
    ),
    "variable without a name": plugin(ConfigError, {"env": [{"value": SECRET}]}),
    "working directory": plugin(ISSUED, check="test -d .kube"),
    "on the PATH": plugin(ISSUED, {"command": "plugin"}, env={"PATH": "<home>/.kube"}),
    "on its own PATH": plugin(ConfigError, {"command": "plugin", "env": [{"name": "PATH", "value": "<home>/.kube"}]}),
    "fails": plugin(ConfigError, {"args": [SECRET]}, check="echo $1; echo $1 >&2; false"),
    "cluster info": plugin(
        ISSUED | {"proxy": "http"},
        {"provideClusterInfo": True},
        cluster={
            "tls-server-name": "localhost",
            "proxy-url": f"http://{PEER}",
            "extensions": [{"name": "client.authentication.k8s.io/exec", "extension": {"a": 1}}],
        },
        check=is_told(
            cluster={
                "server": f"https://{PEER}",
                "tls-server-name": "localhost",
                "certificate-authority-data": "<base64:root.crt>",
                "proxy-url": f"http://{PEER}",
                "config": {"a": 1},
            }
        ),
    ),
    "flags in the cluster info": plugin(
        ISSUED | {"gzip": False},
        {"provideClusterInfo": True},
        cluster=NO_CA | FLAGS,
        check=is_told(cluster={"server": f"https://{PEER}", **FLAGS, "config": None}),
    ),
    "beside a token": plugin(OK, user={"token": SECRET}, check="false"),
    "beside an empty token": plugin(ISSUED, user={"token": ""}),
    "beside a password": plugin(sees(auth="Basic dTpw"), user={"username": "u", "password": "p"}),
    "beside a certificate": plugin(sees(auth=None, client="alice"), user=ALICE),
    "beside an auth provider": plugin(ConfigError, user={"auth-provider": {"name": "oidc"}}),
    "with as": plugin(ISSUED | {"acts_as": {"user": ["bob"]}}, user={"as": "bob"}),
    "over http": plugin(PLAIN, server=f"http://{PEER}", check="false"),
    "unknown field": plugin(ConfigError, {"new": SECRET}, kubectl=ISSUED),
    "unknown field of the status": plugin(OK, output=credential(token=SECRET, new=SECRET)),
}


def id_token(*, expires):
    claims = json.dumps({"exp": expires}).encode()
    return f"e30.{base64.urlsafe_b64encode(claims).decode().rstrip('=')}.{SECRET}"


EXPIRED, VALID = id_token(expires=1), id_token(expires=4_000_000_000)
LOGGED_IN = sees(auth=f"Bearer {VALID}")


def oidc(expected, fields, **user):
    config = {
        "idp-issuer-url": f"https://{PEER}",
        "idp-certificate-authority": ".kube/pki/root.crt",
        "client-id": "u",
        "client-secret": "p",
        "id-token": EXPIRED,
        "refresh-token": VALID,
    }
    return Case(expected, user={"auth-provider": {"name": "oidc", "config": config | fields}} | user)


PROVIDERS = {
    "valid token": oidc(LOGGED_IN, {"id-token": VALID, "refresh-token": "", "extra-scopes": "groups"}),
    "expired token": oidc(LOGGED_IN, {}),
    "no token": oidc(LOGGED_IN, {"id-token": None}),
    "malformed token": oidc(ConfigError, {"id-token": SECRET}),
    "no refresh token": oidc(ConfigError, {"refresh-token": None}),
    "public client": oidc(LOGGED_IN, {"client-id": "public", "client-secret": None}),
    "refused client": oidc(ConfigError, {"client-secret": SECRET}),
    "authority data": oidc(
        LOGGED_IN, {"idp-certificate-authority": "", "idp-certificate-authority-data": "<base64:root.crt>"}
    ),
    "untrusted issuer": oidc(ConfigError, {"idp-certificate-authority": None}),
    "beside a token": oidc(OK, {}, token=SECRET),
    **{
        name: Case(ConfigError, user={"auth-provider": {"name": name, "config": {"access-token": SECRET}}})
        for name in ("gcp", "azure", "unknown")
    },
}


def proxy_url(expected, url, server=REMOTE, **options):
    return Case(expected, server=server, cluster={"proxy-url": url}, **options)


def variables(expected, server=REMOTE, **env):
    return Case(expected, server=server, env=env)


SCHEMES = ("http", "https", "socks5")
PROXIES = {
    **{scheme: proxy_url(sees(proxy=scheme), f"{scheme}://{PEER}") for scheme in SCHEMES},
    **{
        f"{scheme} with a login": proxy_url(
            sees(proxy=scheme, login="a\\b:p@:ä"), f"{scheme}://a%5Cb:p%40:%C3%A4@{PEER}/"
        )
        for scheme in SCHEMES
    },
    **{
        f"{scheme} in a variable": variables(
            sees(proxy=scheme, login=f"u:{SECRET}"), HTTPS_PROXY=f"{scheme}://u:{SECRET}@{PEER}"
        )
        for scheme in SCHEMES
    },
    **{
        f"{scheme} to IPv6": proxy_url(sees(proxy=scheme), f"{scheme}://{PEER}", "https://[fd00::1]")
        for scheme in SCHEMES
    },
    **{
        f"{scheme} on an unknown host": proxy_url(DnsError, f"{scheme}://u:{SECRET}@proxy.invalid")
        for scheme in SCHEMES
    },
    "untrusted https": proxy_url(TlsError, f"https://u:{SECRET}@{PEER}", "http://a.invalid"),
    "login without a password": proxy_url(sees(proxy="http", login="u:"), f"http://u@{PEER}"),
    "login with a hash": proxy_url(ConfigError, f"http://u:{SECRET}#@{PEER}"),
    "no scheme": proxy_url(ConfigError, f"u:{SECRET}@{PEER}"),
    "socks4": proxy_url(ConfigError, f"socks4://u:{SECRET}@{PEER}"),
    "socks5h": proxy_url(sees(proxy="socks5"), f"socks5h://{PEER}", kubectl=ConfigError),
    "before the variables": proxy_url(
        PROXIED, f"http://{PEER}", f"https://{PEER}", env={"HTTPS_PROXY": "a.invalid", "NO_PROXY": "*"}
    ),
    "socks5h in a variable": variables(sees(proxy="socks5"), HTTPS_PROXY=f"socks5h://{PEER}"),
    "variable without a scheme": variables(sees(proxy="http", login="u:p"), HTTPS_PROXY=f"u:p@{PEER}"),
    "invalid variable": Case(ConfigError, kubectl=OK, server=NEARBY, env={"HTTPS_PROXY": f"http://u:{SECRET}@%zz"}),
    "lower case": variables(PROXIED, HTTPS_PROXY="", https_proxy=PEER),
    "upper case first": variables(PROXIED, HTTPS_PROXY=PEER, https_proxy="a.invalid", NO_PROXY="a", no_proxy="*"),
    "no_proxy": variables(OK, NEARBY, HTTPS_PROXY=PEER, no_proxy="*"),
    "other variables": variables(OK, NEARBY, HTTP_PROXY=PEER, ALL_PROXY=PEER, all_proxy=PEER, Https_Proxy=PEER),
    "http_proxy": variables(PLAIN | {"proxy": "http", "login": "u:p"}, "http://a.invalid", http_proxy=f"u:p@{PEER}"),
    "HTTPS_PROXY for http": variables(DnsError, "http://a.invalid", HTTPS_PROXY=PEER),
    "CGI": variables(ConfigError, "http://a.invalid", HTTP_PROXY=PEER, REQUEST_METHOD="GET"),
    "loopback": variables(OK, f"https://{PEER}", HTTPS_PROXY=PEER),
    "localhost": variables(OK, "https://localhost:<port>", HTTPS_PROXY=PEER),
    **{
        f"NO_PROXY={entry} for {server}": variables(expected, server, HTTPS_PROXY=PEER, NO_PROXY=entry)
        for server, expected, entries in [
            (REMOTE, DnsError, ["a,*", "corp.invalid", ".corp.invalid", "*.corp.invalid", "a,, API.Corp.invalid "]),
            (REMOTE, DnsError, ["corp.invalid:443", "corp.invalid:"]),
            (REMOTE, PROXIED, [".api.corp.invalid", "orp.invalid", "*corp.invalid", "api.*", "corp.invalid:80", "."]),
            (REMOTE, PROXIED, ["a corp.invalid", "a;corp.invalid", REMOTE, ":443", "*:443", "0.0.0.0/0"]),
            ("https://ä.corp.invalid", DnsError, ["xn--4ca.corp.invalid"]),
            (NEARBY, OK, ["0.0.0.0", "0.0.0.0:<port>", "0.1.2.3/8", "[::ffff:0.0.0.0]:<port>"]),
            (NEARBY, PROXIED, ["0.0.0.0:1", "10.0.0.0/8", "0.0.*", ".0", "::/0", "0.0.0.0/33"]),
        ]
        for entry in entries
    },
}

TABLES = {
    "file": FILES,
    "cluster": CLUSTERS,
    "chain": CHAINS,
    "user": USERS,
    "exec": PLUGINS,
    "auth-provider": PROVIDERS,
    "proxy": PROXIES,
}
pytestmark = pytest.mark.parametrize(
    "case",
    [pytest.param(case, id=f"{topic}: {name}") for topic, table in TABLES.items() for name, case in table.items()],
)


@pytest.fixture(autouse=True)
def home(case, peer, pki, tmp_path, monkeypatch):
    """Write the files of the case, and set its environment."""

    def expand(text):
        text = text.replace("<port>", str(peer.port)).replace("<home>", str(tmp_path))
        text = re.sub(r"<base64:(.*?)>", lambda name: base64.b64encode((pki / name[1]).read_bytes()).decode(), text)
        return re.sub(r"<pem:(.*?)>", lambda name: (pki / name[1]).read_text(), text)

    for name, content in {"config": case.kubeconfig(), **case.files}.items():
        path = tmp_path / ".kube" / name
        path.parent.mkdir(exist_ok=True)
        text = expand(content) if isinstance(content, str) else expand(json.dumps(content)).replace("\n", "\\n")
        path.write_bytes(text.encode())
        path.chmod(0o700)
    (tmp_path / ".kube/pki").symlink_to(pki)
    monkeypatch.chdir(tmp_path)
    for name in [name for name in os.environ if name.upper().endswith("_PROXY") or name.startswith("KUBE")]:
        monkeypatch.delenv(name)
    for name, value in {"HOME": "<home>", "SSL_CERT_FILE": os.devnull, **case.env}.items():
        monkeypatch.setenv(name, expand(value))


@pytest.fixture
def no_name_server(monkeypatch):
    resolve = socket.getaddrinfo

    def getaddrinfo(host, *args, **kwargs):
        if host.endswith(".invalid"):
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return resolve(host, *args, **kwargs)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)


def test_the_client_behaves_as_in_the_table_and_shows_no_secret(case, peer, caplog, no_name_server):
    caplog.set_level(logging.DEBUG)
    shown = []
    try:
        with Client.from_kubeconfig(on_request=shown.append) as client:
            shown += [client, client.server]
            client.raw("GET", "/version")
        outcome = peer.seen
    except (ConfigError, DnsError, TlsError) as error:
        shown += [error, *traceback.format_exception(error)]
        outcome = type(error)
    assert outcome == case.expected, shown
    assert SECRET not in f"{shown} {caplog.text}"


@pytest.fixture(scope="module")
def kubectl():
    """The path of kubectl, found before a row changes the PATH."""
    require_kubectl(34)  # the table has its behaviour; seven rows differ with 1.32
    return shutil.which("kubectl")


@pytest.mark.slow
def test_kubectl_behaves_as_in_the_table(kubectl, case, peer):
    process = subprocess.run([kubectl, "version"], input="", capture_output=True, text=True, check=False)
    expected = case.kubectl or case.expected
    if isinstance(expected, dict):
        assert peer.seen == expected, process.stderr
    else:
        assert process.returncode
        assert "path" not in peer.seen
        assert {ConfigError: "", DnsError: "lookup", TlsError: "x509"}[expected] in process.stderr
