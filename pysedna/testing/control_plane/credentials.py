"""Credentials for a control plane: the signing key for service accounts, the token file, kubeconfigs."""

import base64
import json
import os
import secrets
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from informers import ConfigError, yaml

# The last field of a DER-encoded EC private key (SEC 1, C.4), which names the curve P-256. The optional public key that
# could follow is left out.
_P256 = bytes.fromhex("a00a06082a8648ce3d030107")
_P256_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


def signing_key() -> str:
    """Generate a P-256 key in PEM format, with which the API server signs service account tokens."""
    scalar = (secrets.randbelow(_P256_ORDER - 1) + 1).to_bytes(32, "big")
    body = b"\x02\x01\x01\x04\x20" + scalar + _P256
    encoded = base64.b64encode(b"\x30" + bytes([len(body)]) + body).decode()
    lines = [encoded[start : start + 64] for start in range(0, len(encoded), 64)]
    return "\n".join(["-----BEGIN EC PRIVATE KEY-----", *lines, "-----END EC PRIVATE KEY-----", ""])


def admin_token_file(token: str) -> str:
    """Return the content of kube-apiserver's --token-auth-file, with one user in the group system:masters."""
    return f'{token},admin,admin,"system:masters"\n'


def kubeconfig(*, server: str, certificate_authority: bytes, token: str) -> str:
    """Return the content of the administrator's kubeconfig. The certificate is embedded, so the file can be moved."""
    cluster = {"server": server, "certificate-authority-data": base64.b64encode(certificate_authority).decode()}
    return _render(cluster, "admin", token)


def for_user(path: str, *, user: str, token: str) -> str:
    """Return the content of a new kubeconfig, which copies the cluster from an existing file but has another user.

    `path` is the path of the existing kubeconfig, or several paths joined by ``:``. Raises informers.errors.ConfigError
    if these files have no current context or cluster.
    """
    files = [Path(part).expanduser() for part in path.split(os.pathsep) if part]
    configs = [(file, yaml.load(file.read_bytes()) or {}) for file in files if file.is_file()]
    current = next((config["current-context"] for _, config in configs if config.get("current-context")), "")
    _, context = _named(configs, "contexts", current, "context")
    file, cluster = _named(configs, "clusters", context.get("cluster", ""), "cluster")
    authority = cluster.pop("certificate-authority", None)
    if authority is not None:  # this path is relative to the kubeconfig file that defines the cluster
        cluster["certificate-authority-data"] = base64.b64encode((file.parent / authority).read_bytes()).decode()
    return _render(cluster, user, token)


def _named(
    configs: Sequence[tuple[Path, dict[str, Any]]], section: str, name: str, member: str
) -> tuple[Path, dict[str, Any]]:
    """Return the first kubeconfig file that has an entry with this name in `section`, together with that entry.

    kubectl also uses the first match if several files define the same name.
    """
    for file, config in configs:
        for entry in config.get(section) or ():
            if entry["name"] == name:
                return file, dict(entry[member])
    raise ConfigError(f"no {member} {name!r} in {', '.join(str(file) for file, _ in configs) or 'any kubeconfig'}")


def _render(cluster: Mapping[str, Any], user: str, token: str) -> str:
    context = {"cluster": "control-plane", "user": user, "namespace": "default"}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "control-plane",
        "clusters": [{"name": "control-plane", "cluster": cluster}],
        "users": [{"name": user, "user": {"token": token}}],
        "contexts": [{"name": "control-plane", "context": context}],
    }
    return json.dumps(config, indent=2)
