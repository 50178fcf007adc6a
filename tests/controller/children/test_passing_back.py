"""The children from `Context.children` can be passed to `apply_children`, as they are or changed."""

from typing import Any

import msgspec
import pytest

from informers import ConflictError
from pysedna.controller import Cancelled, Context
from pysedna.testing import FakeClient
from tests.controller.children.apps import DEPLOYMENT, MAP, App, Json, child, definition, workload
from tests.support.cluster import Cluster
from tests.support.waiting import eventually


class Spec(msgspec.Struct):
    replicas: int = 1
    paused: bool = False


class Deployment(msgspec.Struct, kw_only=True):
    """A model that knows few of the fields."""

    api_version = DEPLOYMENT[0]
    metadata: dict[str, Any]
    spec: Spec


@pytest.mark.parametrize("kind", [Deployment, DEPLOYMENT], ids=["typed", "dict"])
def test_only_what_the_reconcile_has_changed_is_written(cluster: Cluster, namespace: str, kind: Any) -> None:
    def pass_back(**changes: Any) -> Json:
        def reconcile(_: object, context: Context) -> None:
            (stored,) = context.children(kind)
            if kind is Deployment:
                stored.spec = msgspec.structs.replace(stored.spec, **changes)
            elif changes:
                stored = stored.to_dict()
                stored["spec"] |= changes
            context.apply_children([stored])

        # The Deployment controller may write between the read and the edit.
        eventually(lambda: app.reconcile(reconcile, kind) or True, retry_on=(ConflictError, Cancelled))
        return dict(app.get(DEPLOYMENT).to_dict()["spec"])

    cluster.install_crds([definition()])
    app, manifest = App(cluster.client, namespace), workload(replicas=0, minReadySeconds=3)
    app.apply([manifest])
    spec = app.get(DEPLOYMENT).to_dict()["spec"]
    assert pass_back() == spec
    assert pass_back(replicas=2, paused=True) == spec | {"replicas": 2, "paused": True}
    app.apply([manifest])
    assert app.get(DEPLOYMENT).to_dict()["spec"] == spec


def test_a_finalizer_can_be_added() -> None:
    def reconcile(_: object, context: Context) -> None:
        stored = context.children(MAP)[0].to_dict()
        stored["metadata"]["finalizers"] = ["example.com/drain"]
        context.apply_children([stored])

    app = App(FakeClient(kinds=[definition()]))
    app.apply([child(MAP)])
    app.reconcile(reconcile, MAP)
    assert [*app.get(MAP).finalizers] == ["example.com/drain"]
