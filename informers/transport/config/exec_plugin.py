"""`ExecPlugin`: runs the credential plugin of a kubeconfig (``user.exec``) with a time limit.

The official client runs plugins without a time limit, and continues without credentials if they fail. This module kills
a plugin that hangs, and treats a failure as an error. As with kubectl, the plugin writes to the standard error of this
process, where it can ask the user to log in. Error messages never quote the plugin's output. Reference: the API
client.authentication.k8s.io.
"""

import base64
import json
import os
import shutil
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from informers.errors import ApiError, ConfigError, InformersError, TlsError, YAMLError
from informers.objects.timestamps import unix_time
from informers.transport.config.kubeconfig_schema import Cluster, ExecConfig, Section, decode

LONGEST_RUN = 60.0
"""Seconds that a plugin may take; it may have to wait for the user to log in."""

_EXTENSION = "client.authentication.k8s.io/exec"
_NEVER = "0001-01-01T00:00:00Z"  # how Go writes a time that is not set


class ExecCredential(Section, rename="camel"):
    """The ``status`` that a plugin returns: a token, a client certificate and its key (PEM), or both."""

    token: str = ""
    client_certificate_data: str = ""
    client_key_data: str = ""
    expiration_timestamp: str = _NEVER

    def __post_init__(self) -> None:
        if bool(self.client_certificate_data) != bool(self.client_key_data):
            raise ValueError("clientCertificateData and clientKeyData must be set together")
        if not self.token and not self.client_certificate_data:
            raise ValueError("neither a token nor a client certificate is set")
        if self.expiration_timestamp != _NEVER and self.expires is None:
            raise ValueError("expirationTimestamp: expected an RFC 3339 time")

    @property
    def expires(self) -> float | None:
        """When the credential expires, in epoch seconds."""
        return None if self.expiration_timestamp == _NEVER else unix_time(self.expiration_timestamp, None)


class ExecPlugin:
    """Runs the credential plugin of one client, and caches the credential. Not thread-safe.

    The credential is reused until it expires or is rejected. Without this cache, every reload of the configuration
    would run the plugin, which may ask the user to log in each time.
    """

    def __init__(self) -> None:
        self.renew_at: float | None = None
        """The `time.monotonic` time at which to run the plugin again.

        If this time is None, the credential is used until the server rejects it.
        """
        self._credential: ExecCredential | None = None
        self._inputs: tuple[object, ...] = ()

    def credential(
        self, plugin: ExecConfig, cluster: Mapping[str, Any], *, directory: Path, failure: InformersError | None
    ) -> ExecCredential:
        """Return the credential, and run the plugin first if necessary. Raises ConfigError if the plugin fails.

        Running the plugin blocks for at most 60 s. `cluster` is the value that the function `cluster_info` returned.
        The plugin receives this value if its configuration (`plugin`) sets provideClusterInfo. A relative command path
        is resolved against `directory`. If a request with the previous credential has failed, `failure` is the error of
        that request.
        """
        inputs = (plugin, cluster if plugin.provide_cluster_info else None, directory)
        known = self._credential
        due = self.renew_at is not None and time.monotonic() >= self.renew_at
        if known is None or inputs != self._inputs or due or _is_rejection(failure, known):
            known = _run(*inputs)
            self._credential, self._inputs, self.renew_at = known, inputs, _renewal_time(known.expires)
        return known


def _is_rejection(failure: InformersError | None, credential: ExecCredential) -> bool:
    """Return whether `failure` may mean that the server rejected the credential.

    A TLS error counts as a rejection only if the credential includes a client certificate, because a token is not
    checked during the TLS handshake.
    """
    return isinstance(failure, ApiError) or (isinstance(failure, TlsError) and bool(credential.client_key_data))


def _renewal_time(expires: float | None) -> float | None:
    """Return the `time.monotonic` time at which to renew a credential, shortly before the Unix time `expires`."""
    if expires is None:
        return None
    left = expires - time.time()
    return time.monotonic() + left - min(60.0, left / 5)


def cluster_info(cluster: Cluster, authority: bytes | None) -> dict[str, Any]:
    """Return the ``spec.cluster`` for a plugin. `authority` is the cluster's certificate authority in PEM."""
    fields = {
        "server": cluster.server,
        "tls-server-name": cluster.tls_server_name,
        "insecure-skip-tls-verify": cluster.insecure_skip_tls_verify,
        "certificate-authority-data": base64.b64encode(authority or b"").decode(),
        "proxy-url": cluster.proxy_url,
        "disable-compression": cluster.disable_compression,
    }
    config = next((entry.extension for entry in cluster.extensions if entry.name == _EXTENSION), None)
    return {name: value for name, value in fields.items() if value} | {"config": config}


def _run(plugin: ExecConfig, cluster: Mapping[str, Any] | None, directory: Path) -> ExecCredential:
    # Show only the program's name in error messages. A user might have put options into `command` instead of `args`,
    # and those options might contain secrets.
    where = f"exec plugin {plugin.command.partition(' -')[0]}"
    interactive = plugin.interactive_mode != "Never" and os.isatty(0)
    if plugin.interactive_mode == "Always" and not interactive:
        raise ConfigError(f"{where}: interactiveMode is Always, but standard input is not a terminal")
    # Look up the executable here, on the $PATH of this process. The kubeconfig can set a different $PATH for the
    # plugin, and `subprocess` would search that $PATH if it had to do the lookup.
    command = os.path.normpath(directory / plugin.command) if os.path.dirname(plugin.command) else plugin.command
    if (executable := shutil.which(command)) is None:
        raise ConfigError(f"{where}: executable not found{f' ({plugin.install_hint})' if plugin.install_hint else ''}")
    try:
        process = subprocess.run(
            [executable, *(argument or "" for argument in plugin.args)],
            stdin=None if interactive else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            env=_environment(plugin, cluster, interactive),
            timeout=LONGEST_RUN,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise ConfigError(f"{where}: killed because it did not finish within {LONGEST_RUN:g} s") from None
    except OSError as error:
        raise ConfigError(f"{where}: {error.strerror}") from error
    if process.returncode:
        raise ConfigError(f"{where}: exit code {process.returncode}; its messages are on standard error")
    return _parse(process.stdout, plugin.api_version, where)


def _environment(plugin: ExecConfig, cluster: Mapping[str, Any] | None, interactive: bool) -> dict[str, str]:
    spec: dict[str, Any] = {} if cluster is None else {"cluster": cluster}
    info = {"kind": "ExecCredential", "apiVersion": plugin.api_version, "spec": spec | {"interactive": interactive}}
    variables = {variable.name: variable.value for variable in plugin.env}
    return {**os.environ, **variables, "KUBERNETES_EXEC_INFO": json.dumps(info, separators=(",", ":"))}


def _parse(output: bytes, version: str, where: str) -> ExecCredential:
    try:
        answer = decode(output)
    except YAMLError:
        answer = None
    if not isinstance(answer, dict) or answer.get("kind", "ExecCredential") != "ExecCredential":
        raise ConfigError(f"{where}: its output is not an ExecCredential")
    if answer.get("apiVersion") != version:
        raise ConfigError(f"{where}: its output must have the apiVersion that the kubeconfig names, {version}")
    return ExecCredential.parse(answer.get("status"), f"{where}: status")
