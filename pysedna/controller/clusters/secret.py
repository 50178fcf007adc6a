"""`from_secret`: the default `connect` function of `Manager.clusters`, which reads a kubeconfig from a Secret."""

import base64

from informers import Client, ConfigError, Object


def from_secret(secret: Object) -> Client:
    """Return a client for the kubeconfig under the key ``kubeconfig`` of a Secret."""
    data = secret.get("data") or {}
    if "kubeconfig" not in data:
        raise ConfigError(f"the Secret has no key 'kubeconfig' (found: {', '.join(sorted(data)) or 'none'})")
    return Client.from_kubeconfig_text(base64.b64decode(data["kubeconfig"]))
