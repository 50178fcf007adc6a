"""Children follow when an API version is removed, be it the owner's or their own."""

from typing import Any

import pytest

from informers import ApiError
from pysedna.controller import Context, Owns
from pysedna.testing import ControlPlane, FakeClient
from tests.controller.children.apps import APP, MAP, App, Json, child, definition, naming, new_kind
from tests.support.cluster import Cluster
from tests.support.waiting import eventually


def with_beta(kind: tuple[str, str]) -> Json:
    crd = definition(kind)
    crd["spec"]["versions"].append(crd["spec"]["versions"][0] | {"name": "v1beta1", "storage": False})
    return crd


def beta(kind: tuple[str, str]) -> tuple[str, str]:
    return f"{kind[0]}beta1", kind[1]


def pass_back(_: Json, context: Context) -> None:
    context.apply_children(context.children(MAP))


@pytest.mark.parametrize(
    ("reconcile", "options"),
    [(naming([child(MAP)]), {}), (naming([child(MAP)]), {"update": False}), (pass_back, {})],
    ids=["applied", "create-only", "passed back"],
)
def test_an_owner_reference_gets_the_version_that_is_reconciled(reconcile: Any, options: Json) -> None:
    app = App(FakeClient(kinds=[with_beta(APP)]), kind=beta(APP))
    app.apply([child(MAP)], **options)
    app.kind = APP
    app.reconcile(reconcile, Owns(MAP, **options))
    assert [reference.api_version for reference in app.get(MAP).owner_references] == [APP[0]]


@pytest.mark.kube
def test_a_child_goes_with_its_owner_although_the_owners_earlier_version_is_gone(control_plane: ControlPlane) -> None:
    kind, client = new_kind(), control_plane.client
    control_plane.install_crds([with_beta(kind)])
    app = App(client, client.resource("v1", "Namespace").create({"metadata": {"generateName": "a"}}).name, beta(kind))
    app.apply([child(MAP)], update=False)
    control_plane.install_crds([definition(kind)])
    app.kind = kind
    app.apply([child(MAP)], update=False)
    control_plane.restart_controllers()
    client.resource(kind).delete(app.key)
    eventually(lambda: not app.get(MAP))


@pytest.mark.kube  # the embedded cluster does not convert for each field manager
def test_a_child_is_updated_although_it_was_written_in_a_version_that_is_gone(control_plane: Cluster) -> None:
    def is_stuck() -> bool:
        try:
            things.apply(stored | {"metadata": {"name": "a", "namespace": app.namespace}}, **probe)
        except ApiError as error:
            return "invalid group/version" in error.message
        return False

    kind, client = new_kind(), control_plane.client
    control_plane.install_crds([definition(), with_beta(kind)])
    app = App(client, client.resource("v1", "Namespace").create({"metadata": {"generateName": "test-"}}).name)
    things, stored = client.resource(kind), child(kind, spec={"size": 1})
    probe: Json = {"field_manager": "probe", "dry_run": True}
    app.apply([stored])
    app.edit(beta(kind), {"spec": {"theirs": 1}})
    control_plane.install_crds([definition(kind)])
    eventually(is_stuck)
    app.apply([child(kind, spec={"size": 2})])
    assert app.get(kind)["spec"] == {"size": 2, "theirs": 1}
