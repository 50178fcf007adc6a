"""A running operator notices when its CRD gains the status subresource or the field for conditions."""

import pytest

from pysedna.testing import FakeClient, running_manager
from tests.controller.children.apps import ANYTHING, APP, App, condition, definition, new_kind
from tests.controller.children.program import Programs
from tests.support.waiting import TIMEOUT

CRD = ("apiextensions.k8s.io/v1", "CustomResourceDefinition")
ONLY_SIZE = {"type": "object", "properties": {"size": {"type": "integer"}}}


def report_size(obj, context):
    obj["status"]["size"] = obj.get("spec", {}).get("size", 1)


def upgrade(client, kind):
    new = definition(kind)
    client.resource(CRD).patch(new["metadata"]["name"], {"spec": new["spec"]})


@pytest.mark.parametrize(
    ("schema", "subresource"), [(ANYTHING, False), (ONLY_SIZE, True)], ids=["the subresource", "conditions"]
)
def test_an_edit_right_after_a_change_of_the_crd_gets_its_whole_status(cluster, namespace, schema, subresource):
    def setup(manager):
        manager.reconciler(kind, report_size, add_on=False)

    def is_complete(obj):
        return obj["status"]["size"] == 2 and (condition(obj) or {}).get("observedGeneration") == obj.generation

    cluster.install_crds([definition(kind := new_kind(), schema, subresource=subresource)])
    app, objects = App(cluster.client, namespace, kind), cluster.client.resource(kind)
    with running_manager(setup, cluster.client, rbac=False):
        objects.wait_until(app.key, lambda obj: "status" in obj, timeout=TIMEOUT)
        upgrade(cluster.client, kind)
        app.edit(kind, {"spec": {"size": 2}})
        assert objects.wait_until(app.key, is_complete, timeout=TIMEOUT)


def test_a_crd_that_has_changed_while_the_watch_was_lost_is_noticed():
    with Programs(FakeClient(definition(APP, ONLY_SIZE))) as programs:
        app = App(programs.client)
        programs.start(APP, report_size)
        programs.settle()
        assert condition(app.get()) is None

        upgrade(programs.client, APP)
        app.edit(APP, {"metadata": {"labels": {"event": "lost"}}})
        programs.client.compact()
        programs.settle(1)
        assert condition(app.get())["status"] == "True"
