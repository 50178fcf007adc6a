"""examples/shop.py, deployed from `pysedna manifests`, runs PostgreSQL and never loses its rows.

The tests share one Shop, whose rows are written once. Each test leaves it ready, and ends by reading them.
"""

import hashlib
import json
import re
from collections.abc import Iterator
from typing import Any

import pytest

from tests.e2e.disk import shop_operators
from tests.e2e.node import Node, documented, until

ROWS = 1000
VOLUME = {
    "capacity": {"storage": "10Gi"},
    "accessModes": ["ReadWriteOnce"],
    "persistentVolumeReclaimPolicy": "Retain",
    "hostPath": {"path": "/volumes/books", "type": "DirectoryOrCreate"},
}


@pytest.fixture(scope="module", autouse=True)
def shop(node: Node) -> Iterator[None]:
    node.apply({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "books"}, "spec": VOLUME})
    node.host("kubectl create namespace shop")
    check_out(node, "shop:1")
    deploy(node, "shop:1")
    roll_out(node, "books:1")
    query(node, f"insert into orders select n, 'book ' || n from generate_series(1, {ROWS}) n")
    assert_rows_are_intact(node)
    yield
    node.host("kubectl delete namespace/shop persistentvolume/books; kubectl delete -k shop/manifests")
    node.guest("rm -r /volumes/books")


def check_out(node: Node, operator: str) -> None:
    """Write the code of an image of the operator to shop/shop.py."""
    node.host("mkdir -p shop; cat >shop/shop.py", stdin=shop_operators()[operator])


def deploy(node: Node, operator: str) -> None:
    """Install or upgrade the operator, and wait until no replica of an older version is left."""
    node.host(f"cd shop; pysedna manifests shop.py --image {operator}; kubectl apply -k manifests")
    node.wait_for_rollout("--namespace shop-system deployment/shop")
    until(lambda: images(node.pods("shop-system")) == {operator}, "the old replicas have stopped")


def diff(node: Node) -> tuple[int, list[tuple[str, str, str, list[str]]]]:
    """The exit code of `pysedna diff` for shop/shop.py, and the changes that it shows."""
    code = int(node.host("cd shop; pysedna diff shop.py --output json >diff.json && echo 0 || echo $?"))
    (shop,) = json.loads(node.host("cat shop/diff.json"))["objects"]
    return code, [(each["action"], each["kind"], each["name"], each["effects"]) for each in shop["changes"]]


def has_reconciled(node: Node) -> bool:
    """Whether a replica of the operator has finished a reconcile, according to its metrics."""
    paths = (f"/api/v1/namespaces/shop-system/pods/{pod['metadata']['name']}:8080" for pod in node.pods("shop-system"))
    metrics = "".join(node.host(f"kubectl get --raw {path}/proxy/metrics") for path in paths)
    return bool(re.search(r"^controller_runtime_reconcile_total{.*} [1-9]", metrics, re.MULTILINE))


def set_image(node: Node, image: str) -> None:
    metadata = {"name": "books", "namespace": "shop"}
    node.apply({"apiVersion": "example.com/v1", "kind": "Shop", "metadata": metadata, "spec": {"image": image}})


def roll_out(node: Node, image: str) -> None:
    set_image(node, image)
    wait_for_ready(node, "True")


def wait_for_ready(node: Node, status: str, text: str = "") -> None:
    """Wait until the condition `Ready` is about the current spec, has this status, and its message contains `text`."""

    def check() -> bool:
        shop = get(node, "shop/books")
        ready = {each["type"]: each for each in shop.get("status", {}).get("conditions", [])}["Ready"]
        assert ready["observedGeneration"] == shop["metadata"]["generation"], ready
        assert (ready["status"], text in ready["message"]) == (status, True), ready
        return True

    until(check, f"Ready is {status} and says {text!r}", retry_on=(AssertionError, KeyError))


def get(node: Node, name: str) -> Any:
    return json.loads(node.host(f"kubectl get --namespace shop {name} --output json"))


def images(pods: list[dict[str, Any]]) -> set[str]:
    return {pod["spec"]["containers"][0]["image"] for pod in pods}


def running(node: Node, tier: str) -> list[dict[str, Any]]:
    return [pod for pod in node.pods("shop", f"tier={tier}") if "deletionTimestamp" not in pod["metadata"]]


def containers(pods: list[dict[str, Any]]) -> set[str]:
    """The IDs of the containers, which change with each restart."""
    return {status["containerID"] for pod in pods for status in pod["status"]["containerStatuses"]}


def query(node: Node, sql: str) -> str:
    """Run SQL as the application does: in a web server, through the Service, with the password of the Secret."""
    pod = running(node, "web")[0]["metadata"]["name"]
    return node.host(f'kubectl exec --namespace shop {pod} -- /books.sh query "{sql}"').strip()


def assert_rows_are_intact(node: Node) -> None:
    written = hashlib.md5(",".join(f"book {n + 1}" for n in range(ROWS)).encode()).hexdigest()
    sql = "select count(*), md5(string_agg(item, ',' order by id)) from orders"
    # After a restart of the database, DNS has its old address for a few seconds. Only such errors are retried.
    found = until(lambda: query(node, sql), "the database answers", retry_on=(AssertionError,))
    assert found == f"{ROWS}|{written}"


def test_a_migration_changes_the_table_without_a_restart_of_the_database(node: Node) -> None:
    database = containers(running(node, "db"))
    roll_out(node, "books:2")
    assert images(running(node, "web")) == {"books:2"}
    assert query(node, "select count(price) from orders") == str(ROWS)
    assert containers(running(node, "db")) == database
    assert_rows_are_intact(node)


@pytest.mark.parametrize(
    ("image", "cause"),
    [
        ("books:broken", "container migrate exited with code 1"),
        ("books:missing", "container migrate cannot pull the image books:missing"),
    ],
)
def test_a_failed_migration_and_its_rollback_restart_nothing(node: Node, image: str, cause: str) -> None:
    previous = get(node, "shop/books")["spec"]["image"]
    before = containers(running(node, "db") + running(node, "web"))
    set_image(node, image)
    wait_for_ready(node, "False", cause)
    assert_rows_are_intact(node)

    roll_out(node, previous)
    assert containers(running(node, "db") + running(node, "web")) == before
    assert_rows_are_intact(node)


def test_a_deleted_pod_comes_back_with_its_volume(node: Node) -> None:
    node.host("kubectl delete --namespace shop pod/books-db-0")
    assert_rows_are_intact(node)
    wait_for_ready(node, "True")


def test_an_operator_that_is_killed_during_a_rollout_finishes_it(node: Node) -> None:
    database, replicas = containers(running(node, "db")), containers(node.pods("shop-system"))
    set_image(node, "books:3")
    wait_for_ready(node, "False", "books-migrate")
    scopes = (f"cri-containerd-{replica.removeprefix('containerd://')}.scope" for replica in replicas)
    node.guest(f"systemctl kill --signal KILL {' '.join(scopes)}")
    until(lambda: not containers(node.pods("shop-system")) & replicas, "both replicas have restarted")

    wait_for_ready(node, "True")
    assert images(running(node, "web")) == {"books:3"}
    assert query(node, "select to_regclass('items')") == "items"
    assert containers(running(node, "db")) == database
    assert_rows_are_intact(node)


def test_a_deleted_shop_is_restored_as_the_guide_says(node: Node) -> None:
    guide = "howto/back-up-and-restore.md"
    node.host(documented(guide, "> claims.json") + documented(guide, '"Retain"'))
    node.host("kubectl delete --namespace shop shop/books")
    until(lambda: not node.pods("shop"), "all pods are gone")
    for kept in ("secret/books", "persistentvolumeclaim/data-books-db-0"):
        assert "deletionTimestamp" not in get(node, kept)["metadata"]

    node.host("kubectl delete namespace shop; kubectl create namespace shop")  # now only the volume is left
    node.wait("persistentvolume/books --for jsonpath={.status.phase}=Released")
    node.host(documented(guide, '"claimRef"') + documented(guide, "clean="))
    wait_for_ready(node, "True")
    assert_rows_are_intact(node)


def test_an_upgrade_restarts_the_database_as_diff_predicts_but_only_after_the_pause(node: Node) -> None:
    database, generation = containers(running(node, "db")), get(node, "statefulset/books-db")["metadata"]["generation"]
    web_servers = containers(running(node, "web"))
    assert diff(node) == (0, [])
    check_out(node, "shop:2")
    assert diff(node) == (1, [("change", "StatefulSet", "books-db", ["pods restart"])])

    node.host("kubectl annotate --namespace shop shop/books pysedna.io/paused=true")
    wait_for_ready(node, "Unknown", "pysedna.io/paused")
    deploy(node, "shop:2")
    until(lambda: has_reconciled(node), "the new version has looked at the Shop")
    assert get(node, "statefulset/books-db")["metadata"]["generation"] == generation
    assert containers(running(node, "db")) == database

    node.host("kubectl annotate --namespace shop shop/books pysedna.io/paused-")
    wait_for_ready(node, "True")
    assert containers(running(node, "db")) != database
    assert containers(running(node, "web")) == web_servers
    assert_rows_are_intact(node)
    assert diff(node) == (0, [])
