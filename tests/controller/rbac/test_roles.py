"""`Manager.permit` with a role or a binding allows granting it, and no more."""

import secrets
from typing import Any

import pytest
from lightkube.models import meta_v1, rbac_v1

from informers import Client, ForbiddenError
from pysedna.controller import ALL_NAMESPACES, Manager, Permission, rbac_manifests
from pysedna.controller.rbac.permission import allows, policy_rules, without_redundant
from pysedna.testing import ControlPlane, FakeClient
from tests.support.waiting import eventually

GROUP = "rbac.authorization.k8s.io"
type Json = dict[str, Any]


def rule(group: str, resource: str, verb: str, *names: str) -> Json:
    limit = {"resourceNames": [*names]} if names else {}
    return {"apiGroups": [group], "resources": [resource], **limit, "verbs": [verb]}


def url(path: str, verb: str = "get") -> Json:
    return {"nonResourceURLs": [path], "verbs": [verb]}


def manifest(kind: str, name: str = "a", namespace: str = "", **fields: Any) -> Json:
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": metadata, **fields}


def binding(kind: str, role: str, namespace: str = "", name: str = "a") -> Json:
    reference = {"apiGroup": GROUP, "kind": kind, "name": role}
    return manifest("RoleBinding" if namespace else "ClusterRoleBinding", name, namespace, roleRef=reference)


def permissions(*objects: object, namespaces: list[str] | None = None, **options: Any) -> list[Permission]:
    manager = Manager(FakeClient(), name="test", http=None, namespaces=namespaces)
    for obj in objects:
        manager.permit(obj, **options)
    return manager.permissions()


PODS = rule("", "pods", "get")
AGGREGATION = {"clusterRoleSelectors": [{"matchLabels": {"example.com/aggregate": "true"}}]}
UNUSUAL = [
    rule("*", "*/scale", "patch"),
    rule("", "nodes", "*"),
    rule("", "secrets", "get", "a", "b"),
    rule("apps", "*", "list"),
    rule("example.com", "widgets/spin", "twirl"),
]


def test_the_rules_of_a_role_are_granted_as_they_are_written() -> None:
    rules = [*UNUSUAL, url("/metrics/*"), url("/healthz", "head")]
    granted = policy_rules(permissions(manifest("ClusterRole", rules=rules), namespaces=["shop"]))
    assert granted.keys() == {""}
    assert sorted(granted[""], key=str) == sorted(rules, key=str)


def test_a_role_can_be_a_model() -> None:
    role = rbac_v1.Role(
        metadata=meta_v1.ObjectMeta(namespace="shop"), rules=[rbac_v1.PolicyRule(["get"], [""], resources=["pods"])]
    )
    assert permissions(role) == [Permission("", "pods", "get", namespace="shop")]


@pytest.mark.parametrize(
    ("own", "options", "expected"),
    [
        ("shop", {"namespaces": ["a", "b"]}, ["shop"]),
        ("", {"namespaces": ["a", "b"]}, ["a", "b"]),
        ("", {}, [""]),
        ("shop", {"namespace": "other"}, ["other"]),
        ("shop", {"namespace": ALL_NAMESPACES}, [""]),
    ],
)
def test_a_role_is_permitted_only_in_its_namespace(own: str, options: Json, expected: list[str]) -> None:
    rules = [rule("", "nodes", "get")]  # would be cluster-wide if its scope counted
    granted = permissions(manifest("Role", namespace=own, rules=rules), **options)
    assert policy_rules(granted) == dict.fromkeys(expected, rules)


@pytest.mark.parametrize(
    ("obj", "expected"),
    [
        (binding("ClusterRole", "view"), [Permission(GROUP, "clusterroles", "bind", "view")]),
        (binding("ClusterRole", "view", "shop"), [Permission(GROUP, "clusterroles", "bind", "view", "shop")]),
        (binding("Role", "reader", "shop"), [Permission(GROUP, "roles", "bind", "reader", "shop")]),
        (
            manifest("ClusterRole", aggregationRule=AGGREGATION, rules=[PODS]),
            [Permission(GROUP, "clusterroles", verb, "a") for verb in ("bind", "escalate")],
        ),
        (manifest("ClusterRole", aggregationRule=None, rules=None), []),
    ],
)
def test_bind_and_escalate_are_limited_to_one_role(obj: Json, expected: list[Permission]) -> None:
    assert permissions(obj) == expected


@pytest.mark.parametrize(
    ("obj", "message"),
    [
        ({"apiVersion": "iam.example.com/v1", "kind": "Role"}, "kind: expected a kind, or a role or binding"),
        ("Role", "kind: expected a kind, or a role or binding"),
        (manifest("Role", rules=[url("/metrics")]), "Role a: only a ClusterRole can have nonResourceURLs"),
        (manifest("Role", rules=[PODS | {"verbs": "get"}]), "Role a: verbs: expected a list of strings, got 'get'"),
        (manifest("Role", rules=[rule("", "pods", "get", "")]), "Role a: resourceNames: expected no empty string"),
        (manifest("Role", rules=[PODS | {"apiGroups": []}]), "Role a: a rule needs verbs, and apiGroups"),
        (manifest("ClusterRole", "", aggregationRule=AGGREGATION), "needs a metadata.name"),
        (binding("ClusterRole", ""), "ClusterRoleBinding a: roleRef: expected"),
    ],
)
def test_an_invalid_role_is_refused_at_once(obj: object, message: str) -> None:
    with pytest.raises((TypeError, ValueError), match=message):
        permissions(obj)


COVERS = [
    (rule("*", "pods", "get"), PODS, True),
    (rule("", "*", "get"), rule("", "pods/log", "get"), True),
    (rule("", "*/log", "get"), rule("", "pods/log", "get"), True),
    (rule("", "*/log", "get"), PODS, False),
    (rule("", "pods/*", "get"), rule("", "pods/log", "get"), False),
    (PODS, rule("", "pods/log", "get"), False),
    (rule("", "pods", "*"), rule("", "pods", "twirl", "a"), True),
    (rule("", "pods", "get", "*"), rule("", "pods", "get", "a"), False),
    (PODS, rule("", "pods", "*"), False),
    (rule("*", "*", "get"), url("/metrics"), False),
    (url("*", "*"), PODS, False),
    (url("*", "*"), url("/metrics"), True),
    (url("/metrics*"), url("/metrics"), True),
    (url("/metrics/*"), url("/metrics"), False),
    (url("/m*"), url("/metrics/*"), True),
    (url("/metrics"), url("/metrics/slis"), False),
]


@pytest.mark.parametrize(("held", "wanted", "covered"), COVERS)
def test_a_wildcard_makes_the_rules_it_covers_redundant(held: Json, wanted: Json, covered: bool) -> None:
    broad, narrow = (permissions(manifest("ClusterRole", rules=[each]))[0] for each in (held, wanted))
    assert allows({broad}, narrow) is covered
    assert (narrow not in without_redundant([broad, narrow])) is covered


def is_accepted(client: Client, obj: Json) -> bool:
    try:
        client.resource(obj["apiVersion"], obj["kind"]).apply(obj, field_manager="test")
    except ForbiddenError:
        return False
    return True


WRITE = [
    Permission(GROUP, f"{scope}role{kind}s", verb)
    for scope in ("", "cluster")
    for kind in ("", "binding")
    for verb in ("create", "patch")
]


@pytest.mark.kube
def test_the_api_server_agrees_on_what_a_wildcard_covers(control_plane: ControlPlane) -> None:
    for held, wanted, covered in COVERS:
        name = f"covers-{secrets.token_hex(4)}"
        user = control_plane.add_user(name, rules=[*policy_rules(WRITE)[""], held])
        assert is_accepted(user.client, manifest("ClusterRole", name, rules=[wanted])) is covered, (held, wanted)


@pytest.mark.kube
def test_the_api_server_lets_a_manager_grant_only_its_own_permissions(control_plane: ControlPlane) -> None:
    name = f"grants-{secrets.token_hex(4)}"
    control_plane.client.resource("v1", "Namespace").create({"metadata": {"name": name}})
    local = manifest("Role", name, name, rules=[rule("", "configmaps", "*"), rule("", "persistentvolumes", "get")])
    permitted = [
        local,
        manifest("ClusterRole", name, rules=[*UNUSUAL, url("/metrics/*")]),
        manifest("ClusterRole", f"{name}-all", aggregationRule=AGGREGATION),
        binding("ClusterRole", "system:auth-delegator", name=f"{name}-delegator"),
        binding("ClusterRole", "system:node", name, "node"),
        binding("Role", "extension-apiserver-authentication-reader", "kube-system", name),
    ]
    implied = [
        binding("Role", name, name),
        *(binding("ClusterRole", each, name=each) for each in (name, f"{name}-all")),
    ]
    others = [
        manifest("Role", name, "default", rules=local["rules"]),
        manifest("ClusterRole", name, rules=[rule("", "secrets", "get")]),
        manifest("ClusterRole", f"{name}-other", aggregationRule=AGGREGATION),
        binding("ClusterRole", "system:node", name=f"{name}-node"),
        binding("ClusterRole", "cluster-admin", name, "admin"),
    ]
    user = control_plane.add_user(name, rules=policy_rules(WRITE)[""])
    assert not any(is_accepted(user.client, obj) for obj in permitted)

    _, _, home, account = user.name.split(":")
    for obj in rbac_manifests(permissions(*permitted), f"{home}/{account}")[1:]:
        obj["metadata"]["name"] += "-derived"  # `add_user` has taken the name
        if "roleRef" in obj:
            obj["roleRef"]["name"] += "-derived"
        assert is_accepted(control_plane.client, obj)
    eventually(lambda: all(is_accepted(user.client, obj) for obj in [*permitted, *implied]))
    assert not any(is_accepted(user.client, obj) for obj in others)
    with pytest.raises(ForbiddenError):  # a create has no name in its URL, so "escalate" on that name does not apply
        user.client.resource(f"{GROUP}/v1", "ClusterRole").create(permitted[2])
