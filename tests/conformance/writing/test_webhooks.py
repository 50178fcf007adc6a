"""Admission webhooks: which are asked, with what, and what their answers do."""

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from informers.errors import ApiError
from informers.objects.views import Json
from pysedna.admission import Certificate
from pysedna.admission.review import Handler, Request, Response, allow, deny, patch
from pysedna.admission.server import AdmissionServer
from pysedna.testing import install_webhooks
from tests.conformance.manifests import bound_pod, workload
from tests.conformance.writing.raw_client import RawClient
from tests.support.cluster import Cluster
from tests.support.waiting import eventually

pytestmark = pytest.mark.needs_cluster

ADMISSION = "admissionregistration.k8s.io/v1"
PODS: Json = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["*"]}
MAPS: Json = {**PODS, "resources": ["configmaps"]}
SERVICE: Json = {"name": "any", "namespace": "any"}


class Webhooks:
    """The webhooks of one test. All are asked about its namespace only."""

    def __init__(self, cluster: Cluster, namespace: str, pair: tuple[Path, Path], stack: ExitStack) -> None:
        self.cluster = cluster
        self.namespace = namespace
        self._pair = pair
        self._stack = stack

    def configuration(self, name: str = "a", *, mutating: bool = False, **webhooks: Json) -> Json:
        """A configuration with a webhook for each keyword, at the path of that name, with these members."""
        selector = {"matchLabels": {"kubernetes.io/metadata.name": self.namespace}}
        common = {"admissionReviewVersions": ["v1"], "sideEffects": "None", "namespaceSelector": selector}
        common |= {"timeoutSeconds": 30}  # the machine may be busy
        return {
            "apiVersion": ADMISSION,
            "kind": f"{'Mutating' if mutating else 'Validating'}WebhookConfiguration",
            "metadata": {"name": f"{name}.{self.namespace}"},
            "webhooks": [
                {
                    "name": f"{path}.example.com",
                    "rules": [MAPS],
                    "clientConfig": {"service": {"name": "any", "namespace": "any", "path": f"/{path}"}},
                    **common,
                    **members,
                }
                for path, members in webhooks.items()
            ],
        }

    def serve(self, **handlers: Handler) -> str:
        """Serve a handler at the path of each keyword, and return the URL."""
        paths = {f"/{path}": handler for path, handler in handlers.items()}
        server = self._stack.enter_context(AdmissionServer("127.0.0.1:0", Certificate(*self._pair), paths))
        return f"https://127.0.0.1:{server.port}"

    def install(self, configuration: Json, url: str) -> None:
        """Install a configuration, and wait until the API server follows it."""
        probe = {"metadata": {"name": "probe", "labels": {"probe": configuration["metadata"]["name"]}}}
        # The last webhook denies the probe, and no other object.
        ready = self.serve(ready=lambda request: deny("ready"))
        only = {"objectSelector": {"matchLabels": probe["metadata"]["labels"]}}
        last = self.configuration(ready={**only, "rules": [{**PODS, "resources": ["secrets"]}]})["webhooks"]
        last[0]["clientConfig"] = {"url": f"{ready}/ready"}
        authority = self._pair[0].read_bytes()
        client = self.cluster.client
        webhooks = [*configuration["webhooks"], *last]
        install_webhooks(client, [{**configuration, "webhooks": webhooks}], url=url, authority=authority)
        resource = client.resource(ADMISSION, configuration["kind"])
        self._stack.callback(resource.delete, configuration["metadata"]["name"])
        secrets = client.resource("v1", "Secret")

        def in_force() -> bool:
            try:
                secrets.create({"metadata": {**probe["metadata"], "namespace": self.namespace}}, dry_run=True)
            except ApiError as error:
                return '"ready.example.com" denied the request' in error.message
            return False

        eventually(in_force)


@pytest.fixture
def webhooks(cluster: Cluster, namespace: str, issue: Callable[[str], tuple[Path, Path]]) -> Iterator[Webhooks]:
    with ExitStack() as stack:
        yield Webhooks(cluster, namespace, issue("webhooks"), stack)


def config_map(name: str = "a", **data: str) -> Json:
    return {"metadata": {"name": name}, "data": data}


def test_rules_and_selectors_decide_which_webhooks_are_asked(api: RawClient, core: str, webhooks: Webhooks) -> None:
    life = ["CREATE", "UPDATE", "UPDATE status", "DELETE"]
    whole = ["CREATE", "UPDATE", "DELETE"]
    cases: dict[str, tuple[Json, list[str]]] = {
        "pods": ({}, whole),
        "status": ({"rules": [{**PODS, "resources": ["pods/status"]}]}, ["UPDATE status"]),
        "subresources": ({"rules": [{**PODS, "resources": ["pods/*"]}]}, life),
        "everything": ({"rules": [{**PODS, "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"]}]}, life),
        "first-level": ({"rules": [{**PODS, "resources": ["*"]}]}, whole),
        "operations": ({"rules": [{**PODS, "operations": ["CREATE", "DELETE"]}]}, ["CREATE", "DELETE"]),
        "group": ({"rules": [{**PODS, "apiGroups": ["apps"]}]}, []),
        "version": ({"rules": [{**PODS, "apiVersions": ["v2"]}]}, []),
        "namespaced": ({"rules": [{**PODS, "scope": "Namespaced"}]}, whole),
        "cluster": ({"rules": [{**PODS, "scope": "Cluster"}]}, []),
        "elsewhere": ({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "elsewhere"}}}, []),
        "gold": ({"objectSelector": {"matchLabels": {"tier": "gold"}}}, ["UPDATE", "UPDATE status", "DELETE"]),
    }
    asked: dict[str, list[str]] = {path: [] for path in cases}

    def note(path: str) -> Handler:
        def handler(request: Request) -> Response:
            said = f"{request.operation} {request.subresource}".strip()
            if said not in asked[path]:  # a real API server may ask twice about one deletion
                asked[path].append(said)
            return allow()

        return handler

    cases["gold"][0]["rules"] = [{**PODS, "resources": ["pods/*"]}]
    members = {path: {"rules": [PODS], **case} for path, (case, _) in cases.items()}
    webhooks.install(webhooks.configuration(**members), webhooks.serve(**{path: note(path) for path in cases}))
    assert api.create(f"{core}/pods", bound_pod())["kind"] == "Pod"
    assert api.merge(f"{core}/pods/p", {"metadata": {"labels": {"tier": "gold"}}})["kind"] == "Pod"
    assert api.merge(f"{core}/pods/p/status", {"status": {"message": "x"}})["kind"] == "Pod"
    api.delete(f"{core}/pods/p", gracePeriodSeconds="0")
    assert asked == {path: expected for path, (_, expected) in cases.items()}


@pytest.mark.needs_cel
def test_match_conditions_decide_which_webhooks_are_asked(api: RawClient, core: str, webhooks: Webhooks) -> None:
    cases = {
        "new": ("oldObject == null && object.data.size == '1'", ["CREATE"]),
        "changed": ("oldObject != null && object != null && object.data != oldObject.data", ["UPDATE"]),
        "gone": ("request.operation == 'DELETE' && object == null", ["DELETE"]),
        "user": ("request.userInfo.username == 'admin' && 'system:masters' in request.userInfo.groups", None),
        "resource": ("request.resource.resource == 'configmaps' && !has(request.subResource)", None),
        "nobody": ("request.userInfo.username == 'nobody'", []),
        "optional": ("object != null && object.?data.?other.orValue('') == 'x'", []),
    }
    asked: dict[str, list[str]] = {path: [] for path in cases}

    def note(path: str) -> Handler:
        def handler(request: Request) -> Response:
            mine = (request.object or request.old_object)["metadata"]["name"] == "a"
            if mine and request.operation not in asked[path]:
                asked[path].append(request.operation)
            return allow()

        return handler

    mine = {"name": "mine", "expression": "(object == null ? oldObject : object).metadata.name == 'a'"}
    conditions = {
        path: {"matchConditions": [mine, {"name": path, "expression": text}]} for path, (text, _) in cases.items()
    }
    webhooks.install(webhooks.configuration(**conditions), webhooks.serve(**{path: note(path) for path in cases}))
    api.create(f"{core}/configmaps", config_map(size="1"))
    api.merge(f"{core}/configmaps/a", {"data": {"size": "2"}})
    api.delete(f"{core}/configmaps/a")
    every = ["CREATE", "UPDATE", "DELETE"]
    assert asked == {path: every if expected is None else expected for path, (_, expected) in cases.items()}


@pytest.mark.parametrize(
    ("policy", "others", "accepted"), [("Fail", [], False), ("Ignore", [], True), ("Fail", ["false"], True)]
)
@pytest.mark.needs_cel
def test_a_match_condition_that_fails_counts_unless_another_is_false(
    api: RawClient, core: str, webhooks: Webhooks, policy: str, others: list[str], accepted: bool
) -> None:
    conditions = [{"name": f"c{i}", "expression": text} for i, text in enumerate(["object.data.tier == 'x'", *others])]
    members = {"matchConditions": conditions, "failurePolicy": policy}
    webhooks.install(webhooks.configuration(a=members), webhooks.serve(a=lambda request: deny("asked")))
    made = api.create(f"{core}/configmaps", config_map(size="1"))
    if accepted:
        assert made["kind"] == "ConfigMap"
    else:
        assert (made["code"], made["reason"]) == (403, "Forbidden")
        assert made["message"].startswith(
            "configmaps \"a\" is forbidden: expression 'object.data.tier == 'x'' resulted in"
        )


def test_a_webhook_receives_the_details_of_the_request(
    api: RawClient, core: str, webhooks: Webhooks, namespace: str
) -> None:
    asked: list[Request] = []

    def handler(request: Request) -> Response:
        if request.name.startswith("a-"):  # a real cluster creates a ConfigMap of its own
            asked.append(request)
        return allow()

    webhooks.install(webhooks.configuration(a={}), webhooks.serve(a=handler))
    made = api.create(f"{core}/configmaps", {"metadata": {"generateName": "a-"}, "data": {"size": "1"}})
    path = f"{core}/configmaps/{made['metadata']['name']}"
    api.merge(path, {"data": {"size": "2"}}, dryRun="All")
    api.delete(path)
    assert [request.operation for request in asked] == ["CREATE", "UPDATE", "DELETE"]
    for request in asked:
        assert (request.kind.kind, request.resource.resource, request.namespace) == (
            "ConfigMap",
            "configmaps",
            namespace,
        )
        assert request.name == made["metadata"]["name"]
        assert request.user.name == "admin"
        assert "system:masters" in request.user.groups
        assert request.options is not None
        assert request.options["kind"] == f"{request.operation.capitalize()}Options"
    create, update, delete = asked
    assert create.object["metadata"]["uid"] == made["metadata"]["uid"]
    assert [obj and obj["data"]["size"] for obj in (create.object, create.old_object)] == ["1", None]
    assert [obj and obj["data"]["size"] for obj in (update.object, update.old_object)] == ["2", "1"]
    assert [obj and obj["data"]["size"] for obj in (delete.object, delete.old_object)] == [None, "1"]
    assert [request.dry_run for request in asked] == [False, True, False]


def test_a_denial_reaches_the_client_with_its_status(api: RawClient, core: str, webhooks: Webhooks) -> None:
    def handler(request: Request) -> Response:
        return deny("size: at most 3 are allowed", code=422) if request.object["data"].get("size") == "4" else allow()

    webhooks.install(webhooks.configuration(a={}), webhooks.serve(a=handler))
    assert api.create(f"{core}/configmaps", config_map(size="3"))["kind"] == "ConfigMap"
    for denied in (
        api.create(f"{core}/configmaps", config_map("b", size="4")),
        api.merge(f"{core}/configmaps/a", {"data": {"size": "4"}}),
    ):
        assert (denied["code"], denied["reason"]) == (422, "Invalid")
        assert denied["message"] == 'admission webhook "a.example.com" denied the request: size: at most 3 are allowed'
    assert api.get(f"{core}/configmaps/a")["data"] == {"size": "3"}


@pytest.mark.parametrize(("policy", "copied"), [("Never", "nothing"), ("IfNeeded", "x")])
def test_webhooks_change_an_object_in_the_order_of_their_configurations(
    api: RawClient, core: str, webhooks: Webhooks, policy: str, copied: str
) -> None:
    def copy(request: Request) -> Response:
        request.object["data"]["copy"] = request.object["data"].get("other", "nothing")
        return patch(request.object)

    def other(request: Request) -> Response:
        request.object["data"]["other"] = "x"
        return patch(request.object)

    def check(request: Request) -> Response:
        return allow() if "other" in request.object["data"] else deny("asked too early")

    url = webhooks.serve(copy=copy, other=other, check=check)
    webhooks.install(webhooks.configuration(check={}), url)
    webhooks.install(webhooks.configuration("c", mutating=True, other={}), url)
    webhooks.install(webhooks.configuration("b", mutating=True, copy={"reinvocationPolicy": policy}), url)
    assert api.create(f"{core}/configmaps", config_map(a="1"))["data"] == {"a": "1", "copy": copied, "other": "x"}


def test_a_webhook_may_complete_an_object_that_is_invalid_without_it(
    api: RawClient, core: str, webhooks: Webhooks
) -> None:
    def image(request: Request) -> Response:
        assert request.object["spec"]["restartPolicy"] == "Always"  # defaults are there
        request.object["spec"]["containers"][0]["image"] = "busybox"
        return patch(request.object)

    webhooks.install(webhooks.configuration(mutating=True, a={"rules": [PODS]}), webhooks.serve(a=image))
    made = api.create(f"{core}/pods", bound_pod(containers=[{"name": "main"}]))
    assert made["spec"]["containers"][0]["image"] == "busybox"


def test_the_failure_policy_decides_when_a_webhook_does_not_answer(
    api: RawClient, core: str, webhooks: Webhooks
) -> None:
    gone = {"clientConfig": {"url": "https://127.0.0.1:1/"}}
    ignored = webhooks.configuration("a", a={**gone, "failurePolicy": "Ignore"})
    webhooks.install(ignored, webhooks.serve())
    assert api.create(f"{core}/configmaps", config_map())["kind"] == "ConfigMap"
    webhooks.install(webhooks.configuration("b", b=gone), webhooks.serve())
    failed = api.create(f"{core}/configmaps", config_map("b"))
    assert (failed["code"], failed["reason"]) == (500, "InternalError")
    assert failed["message"] == (
        'Internal error occurred: failed calling webhook "b.example.com": failed to call webhook: '
        'Post "https://127.0.0.1:1/?timeout=30s": dial tcp 127.0.0.1:1: connect: connection refused'
    )


@pytest.mark.slow
def test_a_webhook_that_takes_too_long_has_failed_and_delays_no_other_write(
    api: RawClient, core: str, webhooks: Webhooks
) -> None:
    reached, go = threading.Event(), threading.Event()

    def slow(request: Request) -> Response:
        reached.set()
        assert go.wait(60)
        return allow()

    only = {"objectSelector": {"matchLabels": {"slow": "yes"}}, "timeoutSeconds": 5}
    webhooks.install(webhooks.configuration(a=only), webhooks.serve(a=slow))
    body = config_map()
    body["metadata"]["labels"] = {"slow": "yes"}
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(api.create, f"{core}/configmaps", body)
        assert reached.wait(60)
        assert api.create(f"{core}/configmaps", config_map("b"))["kind"] == "ConfigMap"
        failed = waiting.result(60)
        go.set()
    assert failed["code"] == 500
    assert "context deadline exceeded" in failed["message"]


def test_a_patch_is_applied_again_if_the_object_changes_while_a_webhook_answers(
    api: RawClient, core: str, webhooks: Webhooks
) -> None:
    path = f"{core}/configmaps/a"

    def interfere(request: Request) -> Response:
        if request.object["data"].get("mine") and not request.object["data"].get("theirs"):
            api.merge(path, {"data": {"theirs": "1"}})
        return allow()

    webhooks.install(
        webhooks.configuration(a={"rules": [{**MAPS, "operations": ["UPDATE"]}]}), webhooks.serve(a=interfere)
    )
    old = api.create(f"{core}/configmaps", config_map(old="1"))
    assert api.merge(path, {"data": {"mine": "1"}})["data"] == {"old": "1", "mine": "1", "theirs": "1"}
    replaced = api.replace(path, {**old, "data": {"mine": "2"}})
    assert (replaced["code"], replaced["reason"]) == (409, "Conflict")


def test_a_webhook_for_one_version_is_asked_about_all(
    api: RawClient, webhooks: Webhooks, define: Callable[..., str], widget: Callable[..., Json], namespace: str
) -> None:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    more = {"name": "v2", "served": True, "storage": False, "schema": schema}
    path = define({"type": "object", "x-kubernetes-preserve-unknown-fields": True}, versions=(more,))
    asked: list[tuple[str, str, str]] = []

    def note(request: Request) -> Response:
        asked.append((request.kind.version, request.resource.version, request.object["apiVersion"].rpartition("/")[2]))
        return allow()

    rule = {"apiGroups": [f"{namespace}.example.com"], "apiVersions": ["v1"], "resources": ["*"], "operations": ["*"]}
    members = {"a": {"rules": [rule]}, "b": {"rules": [rule], "matchPolicy": "Exact"}}
    webhooks.install(webhooks.configuration(**members), webhooks.serve(a=note, b=lambda request: deny("not exact")))
    made = api.create(path.replace("/v1/", "/v2/"), widget(version="v2"))
    assert made["apiVersion"].endswith("/v2")
    assert asked == [("v1", "v1", "v1")]


def test_a_webhook_is_asked_about_the_scale_of_an_object(api: RawClient, apps: str, webhooks: Webhooks) -> None:
    def limit(request: Request) -> Response:
        assert request.kind.kind == request.object["kind"] == "Scale"
        return deny("at most 1") if request.object["spec"].get("replicas", 0) > 1 else allow()

    rule = {**PODS, "apiGroups": ["apps"], "resources": ["replicasets/scale"]}
    webhooks.install(webhooks.configuration(a={"rules": [rule]}), webhooks.serve(a=limit))
    api.create(f"{apps}/replicasets", workload(replicas=0))
    assert "at most 1" in api.merge(f"{apps}/replicasets/d/scale", {"spec": {"replicas": 2}})["message"]
    assert api.merge(f"{apps}/replicasets/d/scale", {"spec": {"replicas": 1}})["spec"] == {"replicas": 1}


def test_a_webhook_can_deny_single_objects_of_a_delete_collection(
    api: RawClient, core: str, webhooks: Webhooks
) -> None:
    def keep(request: Request) -> Response:
        assert request.name == ""
        return deny("it is needed") if request.old_object["metadata"]["name"] == "b" else allow()

    webhooks.install(webhooks.configuration(a={"rules": [{**MAPS, "operations": ["DELETE"]}]}), webhooks.serve(a=keep))
    for name in "ab":
        api.create(f"{core}/configmaps", {"metadata": {"name": name, "labels": {"mine": "yes"}}})
    assert "it is needed" in api.delete(f"{core}/configmaps", labelSelector="mine=yes")["message"]
    assert [item["metadata"]["name"] for item in api.get(f"{core}/configmaps", labelSelector="mine=yes")["items"]] == [
        "b"
    ]


@pytest.mark.parametrize(
    ("member", "value", "field", "message"),
    [
        ("name", "short", "name", "should be a domain with at least three segments separated by dots"),
        ("sideEffects", "Some", "sideEffects", 'supported values: "None", "NoneOnDryRun"'),
        ("sideEffects", None, "sideEffects", "must specify one of None, NoneOnDryRun"),
        ("admissionReviewVersions", None, "admissionReviewVersions", "must specify one of v1, v1beta1"),
        ("timeoutSeconds", 31, "timeoutSeconds", "the timeout value must be between 1 and 30 seconds"),
        ("failurePolicy", "Maybe", "failurePolicy", 'supported values: "Fail", "Ignore"'),
        ("clientConfig", {}, "clientConfig", "exactly one of url or service is required"),
        ("clientConfig", {"url": "http://a"}, "clientConfig.url", "'https' is the only allowed URL scheme"),
        ("clientConfig", {"url": "https://["}, "clientConfig.url", "url must be a valid URL"),
        ("clientConfig", {"url": "https:///a"}, "clientConfig.url", "host must be specified"),
        ("clientConfig", {"url": "https://a@b"}, "clientConfig.url", "user information is not permitted in the URL"),
        ("clientConfig", {"url": "https://a#b"}, "clientConfig.url", "fragments are not permitted in the URL"),
        ("clientConfig", {"service": {**SERVICE, "port": 0}}, "clientConfig.service.port", "port is not valid"),
        ("clientConfig", {"service": {**SERVICE, "path": "ab"}}, "clientConfig.service.path", "must start with a '/'"),
        (
            "clientConfig",
            {"service": {**SERVICE, "path": "/a//b"}},
            "clientConfig.service.path",
            "segment[1] may not be",
        ),
        (
            "clientConfig",
            {"service": {**SERVICE, "path": "/a_b"}},
            "clientConfig.service.path",
            "segment[0]: a lowercase",
        ),
        ("rules", [{**MAPS, "operations": ["READ"]}], "rules[0].operations[0]", "Unsupported value"),
        (
            "rules",
            [{**MAPS, "operations": ["*", "CREATE"]}],
            "rules[0].operations",
            "must not specify other operations",
        ),
        ("rules", [{**MAPS, "resources": []}], "rules[0].resources", "Required value"),
        (
            "matchConditions",
            [{"name": "a", "expression": "object.paused"}],
            "matchConditions[0].expression",
            "must evaluate to bool",
        ),
        (
            "matchConditions",
            [{"name": "a", "expression": "'a'"}],
            "matchConditions[0].expression",
            "must evaluate to bool",
        ),
        (
            "matchConditions",
            [{"name": "a", "expression": "size >"}],
            "matchConditions[0].expression",
            "compilation failed",
        ),
        ("matchConditions", [{"name": "a"}], "matchConditions[0].expression", "Required value"),
        ("matchConditions", [{"expression": "true"}], "matchConditions[0].name", "Required value"),
        ("matchConditions", [{"name": "a b", "expression": "true"}], "matchConditions[0].name", "Invalid value"),
        ("matchConditions", 2 * [{"name": "a", "expression": "true"}], "matchConditions[1].name", "Duplicate value"),
    ],
)
@pytest.mark.needs_cel
def test_mistakes_in_a_configuration_are_named(
    api: RawClient, webhooks: Webhooks, member: str, value: object, field: str, message: str
) -> None:
    configuration = webhooks.configuration(a={member: value})
    refused = api.create(f"/apis/{ADMISSION}/validatingwebhookconfigurations", configuration)
    assert refused["code"] == 422
    [cause] = refused["details"]["causes"]
    assert cause["field"] == f"webhooks[0].{field}"
    assert message in cause["message"]


def test_kubectl_apply_changes_one_webhook_of_several(api: RawClient, webhooks: Webhooks) -> None:
    configurations = f"/apis/{ADMISSION}/validatingwebhookconfigurations"
    # They never match, as nothing serves them.
    unused = {"objectSelector": {"matchLabels": {"never": "set"}}, "clientConfig": {"url": "https://127.0.0.1:1"}}
    name = api.create(configurations, webhooks.configuration(a=unused, b=unused))["metadata"]["name"]
    change = {"webhooks": [{"name": "b.example.com", "failurePolicy": "Ignore"}]}
    patched = api.strategic(f"{configurations}/{name}", change)
    assert {webhook["name"]: webhook["failurePolicy"] for webhook in patched["webhooks"]} == {
        "a.example.com": "Fail",
        "b.example.com": "Ignore",
    }
    api.delete(f"{configurations}/{name}")
