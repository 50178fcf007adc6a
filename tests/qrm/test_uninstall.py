"""An agent that is stopped leaves its BPF links pinned only for a successor."""

import pytest

from informers import ConnectionRefused, ForbiddenError, ObjectKey, UnauthorizedError
from pysedna.testing import FakeClient
from qrm.uninstall import has_successor

KEY = ObjectKey("default", "agent")


def client_with(*arguments, field="args"):
    labels = {"app": "agent"}
    pod = {"containers": [{"name": "agent", "image": "pysedna", field: [*arguments]}]}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    metadata = {"namespace": KEY.namespace, "name": KEY.name}
    return FakeClient({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": metadata, "spec": spec})


def test_an_upgrade_has_a_successor_unless_it_stops_using_the_map():
    assert has_successor(client_with("--http=:8080", f"--daemonset={KEY}"), KEY)
    assert has_successor(client_with("sh", "-c", f"exec pysedna qrm --daemonset {KEY}", field="command"), KEY)
    assert not has_successor(client_with("--http=:8080"), KEY)


@pytest.mark.parametrize("finalizers", [[], ["example.com/wait"]])
def test_a_deleted_daemon_set_starts_no_successor(finalizers):
    client = client_with(f"--daemonset={KEY}")
    client.resource("apps/v1", "DaemonSet").patch(KEY, {"metadata": {"finalizers": finalizers}})
    client.resource("apps/v1", "DaemonSet").delete(KEY)
    assert not has_successor(client, KEY)


@pytest.mark.parametrize(
    ("error", "expected"),
    [(UnauthorizedError("no account"), False), (ForbiddenError("no role"), False), (ConnectionRefused("down"), True)],
)
def test_lost_permissions_mean_an_uninstallation_but_an_outage_does_not(error, expected):
    client = client_with(f"--daemonset={KEY}")
    client.fail_next("get", "DaemonSet", error)
    assert has_successor(client, KEY) is expected
