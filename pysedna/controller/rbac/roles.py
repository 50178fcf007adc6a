"""The permissions that a controller needs in order to grant a role. No I/O.

Kubernetes prevents privilege escalation. To write or bind a role, a user must hold all of the role's permissions, or
have the verb ``escalate`` or ``bind`` on the role. These two verbs give more power than the role's own permissions do.
So this module asks for ``escalate`` and ``bind`` only where it has no other choice.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import product
from typing import Any

from informers import Json, to_json
from informers.support import expect
from pysedna.controller.rbac.permission import RBAC_GROUP, Permission
from pysedna.controller.rbac.resources import Resources

ROLES = {"Role": "roles", "ClusterRole": "clusterroles"}
BINDINGS = ("RoleBinding", "ClusterRoleBinding")


@dataclass(frozen=True, slots=True)
class RolePermit:
    """The permissions needed to grant one role.

    `namespace` is "" for the whole cluster, and None for the manager's namespaces.
    """

    needed: Sequence[Permission]
    namespace: str | None

    def permissions(self, resources: Resources, default_namespaces: Sequence[str] | None) -> Iterator[Permission]:
        """Yield the needed permissions once for each namespace.

        Each permission gets the namespace even if its resource is cluster-scoped, because a namespaced Role may list
        cluster-scoped resources too.
        """
        namespaces = (default_namespaces or "") if self.namespace is None else self.namespace
        for namespace in [namespaces] if isinstance(namespaces, str) else namespaces:
            yield from (replace(permission, namespace=namespace) for permission in self.needed)


def role_permit(obj: object, namespace: str | None = None) -> RolePermit:
    """Return the permissions needed to create `obj`, which is a role or a binding given as a mapping or a model.

    :param namespace: overrides the namespace in the object's metadata
    """
    manifest: Json = {}
    with suppress(TypeError):
        manifest = to_json(obj)
    kind, metadata = manifest.get("kind"), manifest.get("metadata") or {}
    valid = kind in (*ROLES, *BINDINGS) and str(manifest.get("apiVersion")).startswith(f"{RBAC_GROUP}/")
    expect(valid, "kind", f"a kind, or a role or binding of {RBAC_GROUP} with apiVersion and kind", obj)
    name = metadata.get("name") or ""
    subject = f"{kind} {name}".rstrip()
    if kind in BINDINGS:
        needed = [_bind(manifest.get("roleRef") or {}, subject)]
    elif (manifest.get("aggregationRule") or {}).get("clusterRoleSelectors"):
        # An aggregated ClusterRole gets its rules from other ClusterRoles, so it could end up granting anything. The
        # API server therefore requires either full cluster-admin rights, or the verbs "escalate" and "bind".
        if not name:
            raise ValueError("a ClusterRole with an aggregationRule needs a metadata.name, to limit escalate to it")
        needed = [Permission(RBAC_GROUP, "clusterroles", verb, name) for verb in ("bind", "escalate")]
    else:
        needed = [each for rule in manifest.get("rules") or () for each in _of_rule(rule, subject)]
    if kind in ("ClusterRole", "ClusterRoleBinding"):
        return RolePermit(needed, "")
    if any(permission.url for permission in needed):
        raise ValueError(f"{subject}: only a ClusterRole can have nonResourceURLs")
    return RolePermit(needed, (metadata.get("namespace") or None) if namespace is None else namespace)


def _bind(role: Json, subject: str) -> Permission:
    if role.get("kind") not in ROLES or not role.get("name"):
        raise ValueError(f"{subject}: roleRef: expected the kind Role or ClusterRole and a name, got {role!r}")
    return Permission(RBAC_GROUP, ROLES[role["kind"]], "bind", role["name"])


def _of_rule(rule: Mapping[str, Any], subject: str) -> list[Permission]:
    expect(isinstance(rule, Mapping), f"{subject}: rules", "a list of rules", rule)

    def strings(field: str) -> list[str]:
        values = rule.get(field) or []
        valid = isinstance(values, list) and all(isinstance(value, str) for value in values)
        expect(valid, f"{subject}: {field}", "a list of strings", values)
        if "" in values and field != "apiGroups":  # in a Permission, an empty name would stand for all objects
            raise ValueError(f"{subject}: {field}: expected no empty string, got {values!r}")
        return values

    verbs, names = strings("verbs"), strings("resourceNames") or [""]
    permissions = [Permission(*parts) for parts in product(strings("apiGroups"), strings("resources"), verbs, names)]
    permissions += [Permission("", "", verb, url=url) for verb, url in product(verbs, strings("nonResourceURLs"))]
    if not permissions:
        raise ValueError(f"{subject}: a rule needs verbs, and apiGroups and resources or nonResourceURLs; got {rule!r}")
    return permissions
