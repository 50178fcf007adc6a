"""A generated Secret outlives its owner if one of the owner's claims in its namespace does."""

import pytest

from pysedna.controller import Owns
from pysedna.controller.children.rules.retention import KEEP
from pysedna.testing import FakeClient
from tests.controller.children.apps import APP, SECRET, STATEFUL_SET, App, child, definition, naming
from tests.controller.children.rules.test_claims_of_stateful_sets import database

GENERATED = Owns(SECRET, update=False)
PASSWORD = child(SECRET, stringData={"password": "first"})
DATABASE = database()
CACHE = database("Delete") | {"metadata": {"name": "cache"}}
CLAIM = ("v1", "PersistentVolumeClaim")
DISK = child(CLAIM, spec=DATABASE["spec"]["volumeClaimTemplates"][0]["spec"])
KEPT_DISK = DISK | {"metadata": {"name": "a", "annotations": {KEEP: "true"}}}


@pytest.fixture
def app():
    return App(FakeClient(kinds=[definition()]))


@pytest.mark.parametrize("is_added_later", [False, True], ids=["together", "volume later"])
@pytest.mark.parametrize(
    ("manifest", "secrets", "stays"),
    [
        pytest.param(DATABASE, GENERATED, True, id="claims stay"),
        pytest.param(KEPT_DISK, GENERATED, True, id="kept claim"),
        pytest.param(DISK, GENERATED, False, id="claim goes"),
        pytest.param(database("Delete"), GENERATED, False, id="claims go"),
        pytest.param(database(has_claims=False), GENERATED, False, id="no claims"),
        pytest.param(DATABASE, SECRET, False, id="not generated"),
        pytest.param(DATABASE, Owns(SECRET, update=False, keep=False), False, id="keep=False"),
    ],
)
def test_a_generated_secret_stays_only_for_claims_that_stay(app, manifest, secrets, stays, is_added_later):
    if is_added_later:
        app.reconcile(naming([PASSWORD]), secrets, STATEFUL_SET, CLAIM)
    app.reconcile(naming([PASSWORD, manifest]), secrets, STATEFUL_SET, CLAIM)
    assert bool(app.get(SECRET).owner_references) != stays


def test_a_secret_that_has_to_stay_is_never_stored_with_an_owner_reference(app):
    """If the operator crashed before a second write, the garbage collector could delete the password."""
    app.reconcile(naming([PASSWORD, DATABASE]), GENERATED, STATEFUL_SET)
    assert [write.kind for write in app.client.writes].count("Secret") == 1
    assert not app.get(SECRET).owner_references


def test_the_next_owner_with_the_same_name_gets_the_old_password(app):
    app.reconcile(naming([PASSWORD, DATABASE]), GENERATED, STATEFUL_SET)
    first = app.get(SECRET)
    for kind in (APP, STATEFUL_SET):
        app.client.resource(kind).delete(app.key)
    App(app.client).reconcile(
        naming([child(SECRET, stringData={"password": "second"}), DATABASE]), GENERATED, STATEFUL_SET
    )
    assert (app.get(SECRET).uid, app.get(SECRET)["data"]) == (first.uid, first["data"])
    assert not app.get(SECRET).owner_references


@pytest.mark.parametrize(("value", "stays"), [(None, False), ("true", True)], ids=["ours", "the user's"])
def test_only_our_own_annotation_is_removed_when_the_claims_no_longer_stay(app, value, stays):
    app.reconcile(naming([PASSWORD, DATABASE]), GENERATED, STATEFUL_SET)
    if value:
        app.edit(SECRET, {"metadata": {"annotations": {KEEP: value}}})
    for _ in range(2):
        app.reconcile(naming([PASSWORD, database("Delete")]), GENERATED, STATEFUL_SET)
    assert bool(app.get(SECRET).owner_references) != stays


@pytest.mark.parametrize("volume", [DATABASE, KEPT_DISK], ids=["StatefulSet", "claim"])
def test_a_secret_stays_for_a_volume_that_is_no_longer_desired(app, volume):
    for children in ([PASSWORD, CACHE, volume], [PASSWORD, CACHE], [PASSWORD, CACHE]):
        app.reconcile(naming(children), GENERATED, STATEFUL_SET, CLAIM)
    assert not app.get(SECRET).owner_references


def test_a_secret_that_is_no_longer_desired_stays_for_claims_too(app):
    for children in ([PASSWORD, database("Delete")], [DATABASE]):
        app.reconcile(naming(children), GENERATED, STATEFUL_SET)
    assert not app.get(SECRET).owner_references


def test_a_new_option_lets_a_secret_go_that_had_to_stay(app):
    for secrets in (GENERATED, *2 * [Owns(SECRET, update=False, keep=False)]):
        app.reconcile(naming([PASSWORD, DATABASE]), secrets, STATEFUL_SET)
    assert app.get(SECRET).owner_references


def test_a_user_can_let_the_secret_go_with_its_owner(app):
    app.reconcile(naming([PASSWORD, DATABASE]), GENERATED, STATEFUL_SET)
    app.edit(SECRET, {"metadata": {"annotations": {KEEP: "false"}}})
    app.reconcile(naming([PASSWORD, DATABASE]), GENERATED, STATEFUL_SET)
    assert app.get(SECRET).owner_references


@pytest.mark.parametrize("keep", [False, True])
def test_a_secret_in_a_namespace_that_is_a_child_stays_only_if_that_namespace_does(app, keep):
    inside = [each | {"metadata": {"name": "a", "namespace": "preview"}} for each in (PASSWORD, DATABASE)]
    owns = [Owns(kind, update=kind != SECRET, trusted_namespaces=["preview"]) for kind in (SECRET, STATEFUL_SET)]
    namespace = ("v1", "Namespace")
    app.reconcile(naming([child(namespace, "preview"), *inside]), *owns, Owns(namespace, keep=keep))
    assert (KEEP in app.client.resource(SECRET).get("preview/a").annotations) == keep


def test_a_secret_for_claims_in_a_later_call_is_not_written_again(app):
    def reconcile(_, context):
        context.apply_children([PASSWORD, CACHE], prune=False)
        context.apply_children([DATABASE])

    app.reconcile(reconcile, GENERATED, STATEFUL_SET)
    secret = app.get(SECRET)
    app.reconcile(reconcile, GENERATED, STATEFUL_SET)
    assert not secret.owner_references
    assert app.get(SECRET).resource_version == secret.resource_version
