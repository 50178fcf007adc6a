"""Users with limited permissions: service accounts, each with a token, a role and a binding.

Service accounts are used instead of entries in the API server's token file, because adding a service account does not
require a restart of the API server, and works on any cluster.
"""

import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from informers import Client, Object
from informers.support import write_private
from pysedna.testing.control_plane.credentials import for_user
from pysedna.testing.control_plane.install import wait_until

_TOKEN_SECONDS = 86_400
_RBAC = "rbac.authorization.k8s.io"

type Rule = Mapping[str, Any]
"""A PolicyRule: verbs, apiGroups, resources, resourceNames, nonResourceURLs."""


@dataclass(frozen=True, slots=True)
class User:
    """A user with its own kubeconfig and client, which work until the control plane stops."""

    name: str
    """The user name in RBAC: ``system:serviceaccount:NAMESPACE:NAME``."""
    kubeconfig: str
    client: Client = field(repr=False)


def create_user(
    admin: Client,
    kubeconfig: str,
    directory: Path,
    name: str,
    *,
    rules: Sequence[Rule],
    namespace: str | None,
    timeout: float,
    created: list[Object],
) -> User:
    """Create a user, and wait until its rules are in effect.

    Raises AlreadyExistsError if the name is taken, and ServerStartError after `timeout` seconds.

    :param created: gets each object as soon as it exists.
    """
    home = namespace or "default"
    account = {"name": name, "namespace": home}
    created.append(admin.resource("v1", "ServiceAccount").create({"metadata": account}))
    for kind, body in _grants(name, home, rules, namespaced=namespace is not None).items():
        created.append(admin.resource(f"{_RBAC}/v1", kind).create(body))
    full_name = f"system:serviceaccount:{home}:{name}"
    file = directory / f"{home}-{name}.kubeconfig"
    write_private(file, for_user(kubeconfig, user=full_name, token=_token(admin, home, name)))
    client = Client.from_kubeconfig(file)
    deadline = time.monotonic() + timeout
    for rule in rules:
        wait_until(partial(_may, client, _attributes(rule, namespace)), f"the permissions of user {name}", deadline)
    return User(full_name, str(file), client)


def _cluster_wide_name(name: str, home: str) -> str:
    return f"pysedna-testing:{home}:{name}"


def _grants(name: str, home: str, rules: Sequence[Rule], *, namespaced: bool) -> dict[str, dict[str, Any]]:
    prefix = "" if namespaced else "Cluster"
    metadata = {"name": name, "namespace": home} if namespaced else {"name": _cluster_wide_name(name, home)}
    role = {"apiGroup": _RBAC, "kind": f"{prefix}Role", "name": metadata["name"]}
    subject = {"kind": "ServiceAccount", "name": name, "namespace": home}
    return {
        f"{prefix}Role": {"metadata": metadata, "rules": [dict(rule) for rule in rules]},
        f"{prefix}RoleBinding": {"metadata": metadata, "roleRef": role, "subjects": [subject]},
    }


def _token(admin: Client, home: str, name: str) -> str:
    path = f"/api/v1/namespaces/{home}/serviceaccounts/{name}/token"
    request = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {"expirationSeconds": _TOKEN_SECONDS},
    }
    headers = {"Content-Type": "application/json"}
    answer = json.loads(admin.raw("POST", path, body=json.dumps(request).encode(), headers=headers))
    token: str = answer["status"]["token"]
    return token


def _attributes(rule: Rule, namespace: str | None) -> dict[str, Any]:
    """Return attributes for an access review, which describe one request that the rule allows."""
    verb = rule["verbs"][0]
    if "nonResourceURLs" in rule:
        return {"nonResourceAttributes": {"verb": verb, "path": rule["nonResourceURLs"][0]}}
    resource, _, subresource = rule["resources"][0].partition("/")
    asked = {"verb": verb, "group": rule["apiGroups"][0], "resource": resource, "subresource": subresource}
    names = rule.get("resourceNames") or [""]
    return {"resourceAttributes": {**asked, "name": names[0], "namespace": namespace or ""}}


def _may(client: Client, attributes: Mapping[str, Any]) -> bool:
    """Ask the API server whether the client's user may send a request with these attributes.

    The answer may be False at first, because new roles and service accounts take a moment to reach the server's caches.
    """
    review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "spec": attributes}
    path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    headers = {"Content-Type": "application/json"}
    answer = json.loads(client.raw("POST", path, body=json.dumps(review).encode(), headers=headers))
    return bool(answer["status"]["allowed"])
