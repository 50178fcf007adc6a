"""`KubeconfigSource`: loads the client configuration from kubeconfig files.

Certificates and keys stay in memory (`tls.py`), and credential plugins run with a time limit (`exec_plugin.py`). The
official client is needed only for users with an auth provider, the predecessor of plugins (`official.py`).
"""

from __future__ import annotations

import base64
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import msgspec

from informers.errors import ConfigError, InformersError
from informers.transport.config import Endpoint, Server, bearer, make_endpoint, read_file
from informers.transport.exec_plugin import ExecCredential, ExecPlugin
from informers.transport.proxy import environment_proxy
from informers.transport.tls import Certificates

__all__ = ["KubeconfigSource"]

_ADVICE = "; set KUBECONFIG, pass the path of a kubeconfig, or run `pysedna localcluster` to get a cluster for tests"


class KubeconfigSource:
    """One context of a kubeconfig: one file, or several joined by ``:``; by default $KUBECONFIG or ~/.kube/config.

    If `context` is not given, the current context of the first load is used; later changes of current-context have
    no effect.
    """

    def __init__(self, path: str | os.PathLike[str] | None = None, context: str | None = None) -> None:
        given = os.fspath(path) if path is not None else os.environ.get("KUBECONFIG") or "~/.kube/config"
        parts = [os.path.expanduser(part) for part in given.split(os.pathsep) if part]
        self._files = [Path(part).absolute() for part in parts]  # the process may change its working directory
        self._path = os.pathsep.join(map(str, self._files))
        self._advice = "" if path is not None else _ADVICE
        self._context = context
        self._plugin = ExecPlugin()
        self._contents: dict[str, bytes] = {}
        self._parsed: dict[str, Any] = {}

    def load(self, previous: Endpoint | None = None, failure: InformersError | None = None) -> Endpoint:
        """See `Source.load`."""
        try:
            return self._load(previous, failure)
        except ConfigError as error:
            raise ConfigError(f"kubeconfig {self._path}: {error}") from error.__cause__  # one error, not a chain of two
        except (UnicodeDecodeError, KeyError, TypeError, AttributeError) as error:  # a file with another structure
            raise ConfigError(f"kubeconfig {self._path}: not a kubeconfig ({error})") from error
        except (OSError, ValueError) as error:
            raise ConfigError(f"kubeconfig {self._path}: {error}") from error

    def _load(self, previous: Endpoint | None, failure: InformersError | None) -> Endpoint:
        files = self._read()
        current = next((file["current-context"] for file in files.values() if file.get("current-context")), None)
        name = self._context or current
        if not name:
            raise ConfigError("current-context is not set, and no context was given")
        _, context = _entry(files, "context", name)
        cluster_folder, cluster = _entry(files, "cluster", context["cluster"])
        user_folder, user = _entry(files, "user", context["user"]) if context.get("user") else ("", {})
        if not cluster.get("server"):
            raise ConfigError(f"cluster {context['cluster']!r} has no server address")

        issued = self._run_plugin(user, cluster, user_folder, failure)
        authority = _take_pem(cluster, "certificate-authority", cluster_folder)
        client, key = (_take_pem(user, member, user_folder) for member in ("client-certificate", "client-key"))
        if issued is not None and issued.certificate and issued.key:
            client, key = issued.certificate.encode(), issued.key.encode()

        url = cluster["server"].rstrip("/")
        server = Server(
            url,
            Certificates.from_pem(authority, client, key) if url.startswith("https:") else Certificates(),
            verify=cluster.get("insecure-skip-tls-verify") is not True,
            proxy=cluster.get("proxy-url") or environment_proxy(url),
            tls_server_name=cluster.get("tls-server-name"),
            disable_compression=cluster.get("disable-compression") is True,
        )
        authorization = _authorization(user, user_folder, lambda: _save(files, self._contents))
        expires = None if issued is None else self._plugin.renew_at
        endpoint = make_endpoint(server, authorization, previous, failure, expires=expires)
        self._context = name
        return endpoint

    def _read(self) -> dict[str, Any]:
        """Read the files, by path. They are parsed only when they have changed, because parsing large ones is slow."""
        found = [file for file in self._files if file.is_file()]
        if not found:
            raise ConfigError("file not found" + self._advice)
        contents = {str(file): file.read_bytes() for file in found}
        if contents != self._contents:
            self._parsed = {path: _parse(content) for path, content in contents.items()}
            self._contents = contents
        return self._parsed

    def _run_plugin(
        self, user: dict[str, Any], cluster: Mapping[str, Any], folder: str, failure: InformersError | None
    ) -> ExecCredential | None:
        """Replace the ``exec`` member of the user with the token that the plugin returns, if any."""
        if "exec" not in user or any(member in user for member in ("token", "tokenFile", "auth-provider")):
            return None
        issued = self._plugin.credential(user.pop("exec"), cluster, folder=folder, failure=failure)
        if issued.token:
            user["token"] = issued.token
        return issued


def _entry(files: Mapping[str, Any], kind: str, name: str) -> tuple[str, dict[str, Any]]:
    """Find a cluster, context or user by name. Return the folder of its file and a copy of its members. The first
    one wins.
    """
    for path, file in files.items():
        for entry in file.get(f"{kind}s") or ():
            if entry["name"] == name:
                if kind not in entry:
                    raise ConfigError(f"the entry {name!r} of {kind}s has no member {kind!r}")
                return os.path.dirname(path), dict(entry[kind] or {})
    found = [str(entry["name"]) for file in files.values() for entry in file.get(f"{kind}s") or ()]
    raise ConfigError(f"no {kind} {name!r} (found: {', '.join(found) or 'none'})")


def _take_pem(section: dict[str, Any], name: str, folder: str) -> bytes | None:
    """Remove a certificate or key from a section and return its content: ``NAME-data`` (base64) or file ``NAME``."""
    data, path = section.pop(f"{name}-data", None), section.pop(name, None)
    if data:
        try:
            return base64.b64decode(data)
        except ValueError:
            raise ConfigError(f"{name}-data: expected base64") from None
    return read_file(os.path.join(folder, path)) if path else None


def _parse(content: bytes) -> Any:
    """Parse a file, which may be empty. JSON is YAML too, and much faster to read."""
    try:
        parsed = msgspec.json.decode(content)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        from informers import yaml

        try:
            parsed = yaml.load(content) or {}
        except ValueError as error:
            raise ConfigError(f"not a kubeconfig ({error})") from None
    for name in ("clusters", "contexts", "users"):
        if not isinstance(parsed.get(name) or [], list):
            raise ConfigError(f"not a kubeconfig ({name}: expected a list)")
    return parsed


def _save(files: Mapping[str, Any], before: Mapping[str, bytes]) -> None:
    """Write the files whose contents an auth provider has changed, unless they were changed since they were read."""
    from informers import yaml

    for path, content in files.items():
        if _parse(before[path]) != content and read_file(path) == before[path]:
            Path(path).write_text(yaml.dump(content))


def _authorization(user: Mapping[str, Any], folder: str, save: Callable[[], None]) -> str | None:
    """Return the value of the header that authorizes a user, if it has a token, a password or an auth provider."""
    if provider := user.get("auth-provider"):
        from informers.transport.official import provider_authorization

        return provider_authorization(provider, save)
    if file := user.get("tokenFile"):  # it is kept up to date, so client-go prefers it to the token
        return bearer(read_file(os.path.join(folder, file)))
    if token := user.get("token"):
        return bearer(token)
    if "username" in user and "password" in user:
        return "Basic " + base64.b64encode(f"{user['username']}:{user['password']}".encode()).decode()
    return None
