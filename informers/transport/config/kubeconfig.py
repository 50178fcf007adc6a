"""Loads the client configuration from kubeconfig files (`KubeconfigSource`) or from a text (`KubeconfigTextSource`).

Files are interpreted as kubectl interprets them, with the exceptions listed in ``docs/reference/differences.md``.
This module merges the files and chooses among a user's credentials. `kubeconfig_schema.py` defines the fields.
Credentials that expire come from `exec_plugin.py` and `oidc.py`.
"""

import base64
import errno
import logging
import os
import shutil
import sys
import tempfile
import time
from abc import ABC, abstractmethod
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from informers.errors import ConfigError, InformersError, YAMLError
from informers.transport.config.endpoint import Endpoint, bearer, make_endpoint, read_file
from informers.transport.config.exec_plugin import ExecPlugin, cluster_info
from informers.transport.config.impersonation import Impersonation
from informers.transport.config.kubeconfig_schema import Cluster, Config, Context, User, decode, report_unknown
from informers.transport.config.oidc import OidcConfig, refresh_tokens
from informers.transport.dialer import Server
from informers.transport.proxy import Proxy, environment_proxy
from informers.transport.tls import Certificates
from informers.transport.urls import Login, split_url

_log = logging.getLogger(__name__)
_BASE64_START = base64.b64encode(b"apiVersion: ").decode()
_ADVICE = "; set KUBECONFIG, pass the path of a kubeconfig, or run `pysedna localcluster` to get a cluster for tests"


class _Source(ABC):
    """Loads one context from the documents in `_files`.

    :param origin: names the kubeconfig in error messages
    :param context: by default, the context that is current at the first load. Later changes of current-context have no
        effect
    """

    def __init__(self, origin: str, context: str | None) -> None:
        self._origin, self._context = origin, context
        self._plugin = ExecPlugin()
        self._files: dict[Path, _File] = {}

    @abstractmethod
    def _read(self) -> None:
        """Bring `_files` up to date."""

    @abstractmethod
    def _check(self, cluster: Cluster, user: User) -> None:
        """Raise ConfigError if the cluster and the user must not be used. Nothing has been run or read for them yet."""

    def load(self, previous: Endpoint | None = None, failure: InformersError | None = None) -> Endpoint:
        """See `EndpointSource.load`."""
        try:
            return self._load(previous, failure)
        except ConfigError as error:
            # The new error repeats the message of `error`. If it were chained to `error`, the traceback would show that
            # message twice. So chain it to the exception that caused `error`.
            raise ConfigError(f"kubeconfig {self._origin}: {error}") from error.__cause__
        except (OSError, ValueError) as error:
            raise ConfigError(f"kubeconfig {self._origin}: {error}") from error

    def _load(self, previous: Endpoint | None, failure: InformersError | None) -> Endpoint:
        self._read()
        name = self._context or next(filter(None, (file.config.current_context for file in self._files.values())), "")
        if not name:
            raise ConfigError("current-context is not set, and no context was given")
        context = Context.parse(self._find("context", name)[1], f"context {name!r}")
        cluster_file, fields = self._find("cluster", context.cluster)
        cluster = Cluster.parse(fields, f"cluster {context.cluster!r}")
        user_file, fields = self._find("user", context.user) if context.user else (cluster_file, {})
        user = User.parse(fields, f"user {context.user!r}")
        self._check(cluster, user)

        url, login = _server_url(cluster.server)
        proxy = Proxy.parse(cluster.proxy_url, "proxy-url") if cluster.proxy_url else environment_proxy(url)
        authority, identity = None, _Identity()
        if url.startswith("https:"):
            authority = _authority(cluster, cluster_file)
            identity = _static_identity(user, user_file)
            if user.auth_provider and not identity.authorization:
                identity = _with_oidc_token(identity, fields["auth-provider"].get("config"), user_file)
            elif user.exec and identity == _Identity():
                info = cluster_info(cluster, authority)
                issued = self._plugin.credential(user.exec, info, directory=user_file.path.parent, failure=failure)
                identity = _Identity(
                    bearer(issued.token) if issued.token else None,
                    issued.client_certificate_data.encode() or None,
                    issued.client_key_data.encode() or None,
                    self._plugin.renew_at,
                )
        elif previous is None and user.has_credentials:
            _log.warning("the credentials of user %r are not sent, because %s does not use https", context.user, url)

        server = Server(
            url,
            Certificates.from_pem(authority, identity.certificate, identity.key),
            verify=not (cluster.insecure_skip_tls_verify and url.startswith("https:")),
            # As in Go, tls-server-name applies to an HTTPS proxy too.
            proxy=proxy and replace(proxy, tls_server_name=cluster.tls_server_name or None),
            tls_server_name=cluster.tls_server_name or None,
            disable_compression=cluster.disable_compression,
        )
        authorization = login.authorization if login else identity.authorization
        endpoint = make_endpoint(server, authorization, previous, failure, expires=identity.expires)
        self._context = name
        return replace(endpoint, impersonation=_impersonation(user), namespace=context.namespace)

    def _find(self, kind: str, name: str) -> tuple[_File, Any]:
        """Return the first file that defines the named cluster, context or user, and the fields of that entry."""
        entries = [(file, entry) for file in self._files.values() for entry in file.document.get(f"{kind}s") or ()]
        for file, entry in entries:
            if (entry.get("name") or "") == name:
                if entry.keys() - {"name", kind}:
                    message = f"{kind} {name!r}: unsupported field (supported: name, {kind})"
                    report_unknown(message, is_error=kind == "user")
                return file, entry.get(kind)
        found = ", ".join(entry["name"] for _, entry in entries if entry.get("name"))
        raise ConfigError(f"no {kind} {name!r} (found: {found or 'none'})")


class KubeconfigSource(_Source):
    """Loads one context of a kubeconfig.

    `path` is one file, or several files joined by ``:``. The default is $KUBECONFIG or ~/.kube/config.
    """

    def __init__(self, path: str | os.PathLike[str] | None = None, context: str | None = None) -> None:
        given = os.fspath(path) if path is not None else os.environ.get("KUBECONFIG") or "~/.kube/config"
        if "\n" in given or given.startswith(("{", _BASE64_START)):
            raise ConfigError("kubeconfig: expected the path of a file, got its content; use from_kubeconfig_text")
        parts = [os.path.expanduser(part) for part in given.split(os.pathsep) if part]
        self._paths = [Path(part).absolute() for part in parts]  # the process may change its working directory
        variable = " (from $KUBECONFIG)" if path is None and os.environ.get("KUBECONFIG") else ""
        super().__init__(os.pathsep.join(map(str, self._paths)) + variable, context)
        self._advice = "" if path is not None else _ADVICE

    def _read(self) -> None:
        """Read the files. They are parsed only when they have changed, because parsing large ones is slow."""
        files = {}
        for path in filter(Path.exists, self._paths):
            known = self._files.get(path)
            content = known.content if known and path.is_fifo() else read_file(path)  # a pipe can be read only once
            where = "not a kubeconfig" if len(self._paths) == 1 else f"{path} is not a kubeconfig"
            files[path] = known if known and known.content == content else _File(path, content, where)
        if not files:
            raise ConfigError("file not found" + self._advice)
        self._files = files

    def _check(self, cluster: Cluster, user: User) -> None:
        """Accept everything, as kubectl does: whoever has written the file could run commands anyway."""


class KubeconfigTextSource(_Source):
    """Loads one context of a kubeconfig that is in memory. See `Client.from_kubeconfig_text`."""

    def __init__(self, text: str | bytes, context: str | None, *, trusted: bool) -> None:
        super().__init__("text", context)
        self._content, self._is_trusted = text.encode() if isinstance(text, str) else text, trusted

    def load(self, previous: Endpoint | None = None, failure: InformersError | None = None) -> Endpoint:
        """See `EndpointSource.load`. Without commands and files, nothing can change, so nothing is loaded again."""
        endpoint = super().load(previous, failure)
        return endpoint if self._is_trusted else replace(endpoint, expires=None)

    def _read(self) -> None:
        if not self._content.strip():
            raise ConfigError("the text is empty")
        if self._content.lstrip().startswith(_BASE64_START.encode()):
            raise ConfigError("expected YAML or JSON, got base64; decode it first")
        if not self._files:
            path = Path.cwd() / "text"  # only its directory counts: relative paths start there
            self._files = {path: _File(path, self._content, "not a kubeconfig")}

    def _check(self, cluster: Cluster, user: User) -> None:
        if not self._is_trusted and (dangers := _dangers(cluster, user)):
            raise ConfigError(f"{'; '.join(dangers)}. If you trust the author of the kubeconfig, pass trusted=True")


def _dangers(cluster: Cluster, user: User) -> list[str]:
    """Return the settings with which the author of a kubeconfig could misuse this process, or that weaken TLS."""
    files = {
        "tokenFile": (user.token_file, "token"),
        "client-certificate": (user.client_certificate, "client-certificate-data"),
        "client-key": (user.client_key, "client-key-data"),
        "certificate-authority": (cluster.certificate_authority, "certificate-authority-data"),
    }
    found = {
        "exec would run a command (use token)": user.exec,
        "auth-provider might read a local file (use token)": user.auth_provider,
        **{f"{name} would read a local file (use {other})": path for name, (path, other) in files.items()},
        "insecure-skip-tls-verify would accept any server (use certificate-authority-data)": (
            cluster.insecure_skip_tls_verify
        ),
        "server would be reached without TLS (use https://)": not _server_url(cluster.server)[0].startswith("https:"),
    }
    return [danger for danger, is_present in found.items() if is_present]


class _File:
    """A kubeconfig file. The paths in it are relative to its directory."""

    def __init__(self, path: Path, content: bytes, where: str) -> None:
        self.path = path
        self.content = content
        try:
            document = decode(content)
            self.config = Config.parse(document, "top level")
        except (YAMLError, ConfigError) as error:
            raise ConfigError(f"{where}: {error}") from None
        self.document: dict[str, Any] = document or {}

    def read(self, name: str, path: str) -> bytes:
        """Read the file at `path`. `name` is the kubeconfig field that contains the path, for the error message."""
        try:
            return Path(os.path.normpath(self.path.parent / path)).read_bytes()
        except OSError as error:
            # A common mistake is to put the token or key itself into a field that expects a path. If the path might be
            # such a secret, leave it out of the error message.
            shown = "its file" if name in ("tokenFile", "client-key") or len(path) > 255 else path
            raise ConfigError(f"{name}: cannot read {shown}: {error.strerror}") from None

    def read_pem(self, name: str, path: str, data: str) -> bytes | None:
        """Return a certificate or key, either from the file at `path` or from the base64 text `data`.

        `path` is the value of the kubeconfig field `name`, and `data` is the value of the matching ``-data`` field.
        """
        if path and data:
            raise ConfigError(f"{name} cannot be combined with {name}-data")
        if path:
            return self.read(name, path)
        try:
            return base64.b64decode("".join(data.splitlines()), validate=True) or None
        except ValueError:
            raise ConfigError(f"{name}-data: expected base64") from None

    def save(self) -> None:
        """Write `document` back to the file, unless another program has changed the file since it was read."""
        from informers import yaml

        try:
            if self.path.is_file() and self.path.read_bytes() == self.content:
                _rewrite(self.path.resolve(), yaml.dump(self.document).encode())
        except OSError as error:
            _log.warning("cannot save the new tokens in %s: %s", self.path, error.strerror)


def _rewrite(path: Path, content: bytes) -> None:
    """Replace the content of a file and keep its owner and mode. Raises OSError.

    The change is atomic if a new file can be renamed over the old one. Otherwise the file is overwritten in place.
    """
    # Check that the file is writable by opening it for writing. Without this check, the rename below would replace a
    # file that the user has made read-only.
    with path.open("r+b") as original:
        owner = os.fstat(original.fileno())
    try:
        with tempfile.TemporaryDirectory(prefix=f".{path.name}.", dir=path.parent) as directory:
            unfinished = Path(directory, path.name)
            with unfinished.open("wb") as file:
                file.write(content)
                file.flush()
                os.fsync(file.fileno())
            if sys.platform != "win32":
                os.chown(unfinished, owner.st_uid, owner.st_gid)
            shutil.copymode(path, unfinished)
            unfinished.replace(path)
    except OSError as error:
        if error.errno not in (errno.EACCES, errno.EPERM, errno.EROFS, errno.EBUSY):
            raise
        # A new file cannot be renamed over the old file, for example because the old file is mounted into a container.
        # Overwrite the old file in place, although that is not atomic. Saving matters, because the new content holds
        # refreshed OIDC tokens, and the refresh may have invalidated the refresh token that is in the old file.
        path.write_bytes(content)


@dataclass(frozen=True, slots=True, repr=False)
class _Identity:
    """The credentials of a user: an Authorization header value, a client certificate with its key, or both.

    The attribute `expires` is the time at which the credentials expire, on the clock `time.monotonic`.
    """

    authorization: str | None = None
    certificate: bytes | None = None
    key: bytes | None = None
    expires: float | None = None


def _server_url(server: str) -> tuple[str, Login | None]:
    """Parse the address of a cluster.

    An address without a scheme, such as ``host:port``, means plain HTTP, even if a certificate authority is configured.
    """
    return split_url(server if "/" in server.removesuffix("/") else f"http://{server}", "server")


def _authority(cluster: Cluster, file: _File) -> bytes | None:
    pem = file.read_pem("certificate-authority", cluster.certificate_authority, cluster.certificate_authority_data)
    if pem is not None and cluster.insecure_skip_tls_verify:
        raise ConfigError("insecure-skip-tls-verify cannot be combined with a certificate authority")
    return pem


def _static_identity(user: User, file: _File) -> _Identity:
    """Return the credentials that are in the kubeconfig or in files that it names."""
    certificate = file.read_pem("client-certificate", user.client_certificate, user.client_certificate_data)
    key = None if certificate is None else file.read_pem("client-key", user.client_key, user.client_key_data)
    return _Identity(_authorization(user, file), certificate, key)


def _authorization(user: User, file: _File) -> str | None:
    if user.token_file:  # the token file is kept up to date, so `token` is used only if the file is unusable
        try:
            if token := file.read("tokenFile", user.token_file).strip():
                return bearer(token)
            raise ConfigError("tokenFile: the file is empty")
        except ConfigError:
            if not user.token:
                raise
    if user.token:
        return bearer(user.token)
    return Login(user.username, user.password).authorization if user.username else None


def _with_oidc_token(identity: _Identity, fields: dict[str, Any], file: _File) -> _Identity:
    """Return `identity` with the ID token of the oidc auth provider added.

    `fields` is the dict in `file.document` that holds the provider's ``config``. If the token has expired, it is
    refreshed, the new tokens are stored in `fields`, and the file is saved.
    """
    config = OidcConfig.parse(fields, "oidc")
    if config.seconds_left(time.time()) <= 0:
        data = config.idp_certificate_authority_data
        # Like kubectl, resolve idp-certificate-authority against the working directory. All other paths in a kubeconfig
        # are relative to the kubeconfig file.
        path = "" if data or not config.idp_certificate_authority else os.path.abspath(config.idp_certificate_authority)
        fields |= refresh_tokens(config, file.read_pem("idp-certificate-authority", path, data))
        config = OidcConfig.parse(fields, "oidc")
        file.save()
    expires = time.monotonic() + config.seconds_left(time.time())
    return replace(identity, authorization=bearer(config.id_token), expires=expires)


def _impersonation(user: User) -> Impersonation | None:
    extra = {name: values or () for name, values in user.as_user_extra.items()}
    return Impersonation(user.as_user, user.as_groups, user.as_uid, extra) if user.as_user else None
