"""What a 404 means: the object does not exist, the kind is not served, or nobody knows."""

import pytest

from informers import ApiError, KindNotFoundError, NotFoundError, ServiceUnavailableError

FOOS, VERSION = "/apis/x.io/v1/foos", "/apis/x.io/v1"
TEXT = b"404 page not found\n"


def resources(*kinds):
    listed = [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True, "verbs": []} for kind in kinds]
    return {"kind": "APIResourceList", "groupVersion": "x.io/v1", "resources": listed}


def groups(*names):
    listed = [{"name": name, "versions": [{"groupVersion": f"{name}/v1", "version": "v1"}]} for name in names]
    return {"kind": "APIGroupList", "groups": listed}


def status(code, reason, **details):
    body = {"kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": "no", "details": details}
    return code, body


SERVED = {"/apis": groups("x.io"), VERSION: resources("Foo"), FOOS: {"kind": "FooList", "metadata": {}, "items": []}}
MISSING = {
    "the kind was deleted": ({"/apis": groups("x.io"), VERSION: resources("Bar")}, KindNotFoundError),
    "its group was deleted": ({"/apis": groups("y.io")}, KindNotFoundError),
    "no group is left": ({"/apis": groups()}, KindNotFoundError),
    "its API server is away, the group is listed": ({"/apis": groups("x.io")}, ServiceUnavailableError),
    "its API server is away, the group is not listed": (
        {"/apis": groups(), VERSION: status(503, "ServiceUnavailable")}, ServiceUnavailableError),
    "a proxy answers for its API server": (
        {"/apis": groups("x.io"), VERSION: resources("Foo"), FOOS: status(404, "NotFound")}, ServiceUnavailableError),
    "every API server is away": ({}, ServiceUnavailableError),
}  # fmt: skip


class Routes:
    """Answers as `answers` says by path, and 404 in plain text to everything else, as API servers do."""

    def __init__(self, answers):
        self.answers = answers

    def __call__(self, connection, request):
        answer = self.answers.get(request.path, (404, TEXT))
        code, body = answer if isinstance(answer, tuple) else (200, answer)
        connection.answer(body, code)


def test_a_kind_that_was_never_served_is_refused_with_the_two_usual_causes(serve, connect):
    foos = connect(serve(Routes(SERVED))).resource("x.io/v1", "Bar")
    with pytest.raises(KindNotFoundError, match=r"Bar in x\.io/v1: check the API version, or install"):
        foos.list()


@pytest.mark.parametrize("known", [True, False], ids=["served before", "never seen"])
@pytest.mark.parametrize(("answers", "error"), MISSING.values(), ids=MISSING)
def test_a_kind_is_missing_only_if_discovery_works_and_lacks_it(serve, connect, answers, error, known):
    api = Routes(SERVED)
    foos = connect(serve(api)).resource("x.io/v1", "Foo")
    if known:
        assert len(foos.list()) == 0
    api.answers = answers
    for _ in range(2):
        with pytest.raises(error, match=r"x\.io/v1|foos"):
            foos.list()
    api.answers = SERVED
    assert len(foos.list()) == 0


@pytest.mark.parametrize(
    ("answer", "error"),
    [
        (status(404, "NotFound", name="a", kind="foos"), NotFoundError),
        (status(404, "NotFound"), ServiceUnavailableError),
        ((404, TEXT), ServiceUnavailableError),
    ],
    ids=["named", "not named", "text"],
)
def test_an_object_is_missing_only_if_the_server_names_it(serve, connect, answer, error):
    foos = connect(serve(Routes(SERVED | {f"{VERSION}/namespaces/ns/foos/a": answer}))).resource("x.io/v1", "Foo")
    with pytest.raises(error) as caught:
        foos.get("ns/a")
    assert type(caught.value) is error


FOO = {"metadata": {"name": "a", "namespace": "ns", "resourceVersion": "1"}}
VERBS = {
    "get": lambda foos: foos.get("ns/a"),
    "list": lambda foos: foos.list(),
    "watch": lambda foos: foos.watch(),
    "create": lambda foos: foos.create(FOO),
    "replace": lambda foos: foos.replace(FOO),
    "patch": lambda foos: foos.patch("ns/a", {}),
    "apply": lambda foos: foos.apply(FOO, field_manager="test"),
    "delete": lambda foos: foos.delete("ns/a"),
    "delete_collection": lambda foos: foos.delete_collection(namespace="ns"),
    "wait_until": lambda foos: foos.wait_until("ns/a", lambda foo: foo is None),
}


@pytest.mark.parametrize("call", VERBS.values(), ids=VERBS)
def test_a_kind_that_is_not_served_never_looks_like_a_missing_object(serve, connect, call):
    api = Routes(SERVED)
    foos = connect(serve(api)).resource("x.io/v1", "Foo")
    foos.info()
    api.answers = {"/apis": groups()}
    with pytest.raises(KindNotFoundError) as caught:
        call(foos)
    assert not isinstance(caught.value, NotFoundError)


def test_a_subresource_that_is_not_served_does_not_look_like_a_missing_object(serve, connect):
    answers = {f"{VERSION}/namespaces/ns/foos/a/status": status(404, "NotFound", name="a", kind="foos")}
    foos = connect(serve(Routes(SERVED | answers))).resource("x.io/v1", "Foo")
    with pytest.raises(KindNotFoundError, match="does not serve foos/status"):
        foos.patch("ns/a", {}, subresource="status")


@pytest.mark.parametrize(("details", "error"), [({"name": "a"}, NotFoundError), ({}, ApiError)])
def test_a_raw_request_tells_a_missing_object_from_a_path_that_is_not_served(serve, connect, details, error):
    with pytest.raises(ApiError) as caught:
        connect(serve(Routes({FOOS: status(404, "NotFound", **details)}))).raw("GET", FOOS)
    assert (type(caught.value), caught.value.status) == (error, 404)
