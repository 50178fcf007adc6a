"""Ready quotes only pysedna's own errors, because the text of any other exception may contain a credential."""

import subprocess
import sys
from contextlib import suppress
from urllib.parse import urlsplit

import pytest

from informers import ObjectKey
from pysedna.controller import TemporaryError, TerminalError
from pysedna.testing import FakeClient
from tests.controller.children.apps import JOB, MAP, POD, SECRET, App, child, condition, definition, pod_spec

TOKEN = "swordfish"  # from the operator's environment, so pysedna has never seen it


def message_after(step):
    app = App(FakeClient(kinds=[definition()]))
    with pytest.raises(Exception):  # noqa: B017 - each step has its own error
        app.reconcile(lambda obj, context: step(context), MAP)
    return condition(app.get())["message"]


def throw(error):
    raise error


@pytest.mark.parametrize(
    ("step", "name"),
    [
        (lambda _: subprocess.run([sys.executable, "-c", "exit(1)", TOKEN], check=True), "CalledProcessError"),
        (lambda _: urlsplit(f"redis://:{TOKEN}/x@cache/0").port, "ValueError"),
        (lambda _: {}[TOKEN], "KeyError"),
        (lambda _: throw(ExceptionGroup(TOKEN, [OSError(TOKEN), OSError(TOKEN)])), "OSError"),
        pytest.param(lambda context: context.apply_children(map(int, [TOKEN])), "ValueError", id="inside the library"),
    ],
)
def test_of_a_foreign_exception_ready_gives_only_the_type(step, name):
    assert message_after(step) == f"{name}: the operator's log has the details"


@pytest.mark.parametrize(
    ("step", "text"),
    [
        (lambda _: throw(TemporaryError("the quota is used up")), "the quota is used up"),
        (lambda _: throw(ExceptionGroup("", [*[OSError()] * 5, TerminalError("no such plan")])), "no such plan"),
        (lambda context: context.client.resource(MAP).get(ObjectKey("default", "b")), "not found"),
        (lambda context: context.apply_children([child(SECRET)]), "add it to owns"),
        (lambda context: context.apply_children([child(MAP), child(MAP)]), "is listed twice"),
        (lambda context: context.apply_children([], prune="no"), "prune: expected"),
        (lambda context: context.apply_children([])[MAP], "there is no child"),
    ],
)
def test_ready_quotes_the_errors_of_pysedna_including_those_about_a_mistake_of_the_author(step, text):
    assert text in message_after(step)


@pytest.mark.parametrize("check", [True, False])
@pytest.mark.parametrize("kind", [JOB, POD], ids=["Job", "Pod"])
def test_ready_does_not_quote_a_child_that_the_server_rejects(cluster, namespace, kind, check):
    def reconcile(argument):
        spec = pod_spec(args=[TOKEN, argument]) | {"restartPolicy": "Never"}
        manifest = child(kind, spec={"template": {"spec": spec}} if kind == JOB else spec)
        app.reconcile(lambda obj, context: context.apply_children([manifest], check=check) and None, kind)

    cluster.install_crds([definition()])
    app = App(cluster.client, namespace)
    reconcile("a")
    with suppress(TemporaryError):
        reconcile("b")
    message = condition(app.get())["message"]
    assert "is invalid: spec" in message
    assert TOKEN not in message
