"""The environment variables of a download. Those for the hub, the proxy and certificates come from the worker."""

import re
from collections.abc import MutableMapping
from pathlib import Path

LOGINS, LOGINS_KEY = "REGISTRY_LOGINS", ".dockerconfigjson"
"""The variable with the logins of an image pull Secret, and their key in that Secret."""
AUTHORITY, AUTHORITY_KEY = "PRIVATE_CA_FILE", "ca.crt"
"""The variable with the path of a private certificate authority, and the authority's key in the Secret."""
SETTINGS = re.compile(r"HF_ENDPOINT|SSL_CERT_(FILE|DIR)|(?i:(https?|all|no)_proxy)")
REFERENCE = re.compile(r"\$\(([^()]+)\)")
WORKER_PREFIX = "WORKER_"
"""The prefix with which the init container gets the variables from the worker's `envFrom`.

The manager does not know which variables such a ConfigMap or Secret holds. Without the prefix, a variable like `PATH`
or `AWS_PROFILE` could break the download.
"""


def adopt_settings(environment: MutableMapping[str, str]) -> None:
    """Make the worker's settings effective. As in the worker, a variable from `env` overrides one from `envFrom`."""
    for name, value in list(environment.items()):
        if SETTINGS.fullmatch(setting := name.removeprefix(WORKER_PREFIX)):
            environment.setdefault(setting, value)
    # The kubelet has not expanded a reference $(NAME) to a variable from `envFrom`, because that variable has a prefix.
    for name in filter(SETTINGS.fullmatch, list(environment)):
        environment[name] = REFERENCE.sub(lambda it: environment.get(WORKER_PREFIX + it[1], it[0]), environment[name])
    # The init container has another image and other mounts than the worker, so these paths might not exist here.
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        if not Path(environment.get(name, "")).exists():
            del environment[name]
