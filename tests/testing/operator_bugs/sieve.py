"""Five bugs from the list of Sieve, which tests operators with crashes and stale reads."""

from typing import Annotated, Any, Literal

import msgspec

from informers import Object
from pysedna.controller import Context, CustomResource, Manager, Result, Status, owner_reference, readiness
from tests.testing.operator_bugs.common import (
    CLAIM,
    CONFIG_MAP,
    DEPLOYMENT,
    POD,
    STATEFUL_SET,
    Json,
    Operation,
    Setup,
    Size,
    Text,
    bug,
    child_name,
    dereference,
    digest,
    imperative,
    manifest,
    ordinal,
    with_claims,
    workload,
)

SIZE = "example.com/size"


def resize(op: Operation[Any], servers: Json, *, delete_claims: bool) -> Result | None:
    """Update a StatefulSet, and safely delete the claims of the pods that it no longer has.

    It does not grow while such a claim exists. So a deletion that arrives late cannot hit a claim that is used again.
    The size is also kept in an annotation, so that scaling the StatefulSet down by hand deletes no data.
    """
    name, wanted = servers["metadata"]["name"], servers["spec"]["replicas"]
    claims, current = op.list(CLAIM, name), op.get(STATEFUL_SET, name)
    size = int(current.annotations.get(SIZE, wanted)) if current else wanted
    surplus = [claim for claim in claims if delete_claims and ordinal(claim) >= size]
    for claim in surplus:
        if not claim.deletion_timestamp and op.get(POD, f"{name}-{ordinal(claim)}") is None:
            op.delete(CLAIM, claim.name, uid=claim.uid)
    if surplus:
        servers["spec"]["replicas"] = min(size, wanted)
    servers["metadata"]["annotations"] = {SIZE: str(servers["spec"]["replicas"])}
    op.put_workload(servers)
    return Result(requeue_after=5) if surplus else None


class CassandraSpec(msgspec.Struct, rename="camel"):
    nodes: Size
    cassandra_image: Text
    delete_pvcs: bool = msgspec.field(default=False, name="deletePVCs")


class CassandraDataCenter(CustomResource):
    api_version = "cassandra.example.com/v1"
    spec: CassandraSpec


def claim_of_stale_pod(buggy: bool) -> Setup:
    """The operator deletes the claim of a terminating pod in its cache by name, though a new pod may be using it."""
    mark = "example.com/decommissioned"

    def decommission(op: Operation[CassandraDataCenter], name: str) -> None:
        for pod in op.list(POD, name):
            leaves = ordinal(pod) >= op.obj.spec.nodes
            if not pod.deletion_timestamp and leaves != (mark in pod.annotations):
                op.resource(POD).patch(pod.key, {"metadata": {"annotations": {mark: "true" if leaves else None}}})
        for pod in op.context.list(POD, namespace=op.obj.namespace, label_selector=f"app={name}"):
            if pod.deletion_timestamp and mark in pod.annotations and op.obj.spec.delete_pvcs:
                op.delete(CLAIM, f"data-{pod.name}")

    def sync(op: Operation[CassandraDataCenter]) -> Result | None:
        spec = op.obj.spec
        servers = with_claims(workload(STATEFUL_SET, op.obj, "rack", spec.nodes, spec.cassandra_image))
        if buggy:
            decommission(op, servers["metadata"]["name"])
        return resize(op, servers, delete_claims=spec.delete_pvcs)

    return imperative(CassandraDataCenter, sync, owns=[STATEFUL_SET])


class Sharding(msgspec.Struct, rename="camel", frozen=True):
    enabled: bool = False
    mongos_size: Size = 1


class MongoSpec(msgspec.Struct):
    image: Text
    size: Size
    sharding: Sharding = Sharding()


class MongosStatus(msgspec.Struct):
    ready: bool = False


class MongoStatus(Status):
    replset_ready: bool = False
    mongos: MongosStatus | None = None
    serves_shard: bool = False


class PerconaServerMongoDB(CustomResource):
    api_version = "psmdb.example.com/v1"
    spec: MongoSpec
    status: MongoStatus


def status_read_before_written(buggy: bool) -> Setup:
    """The operator reads the status of the routers without checking that an earlier reconcile has written it."""

    def reconcile(db: PerconaServerMongoDB, context: Context) -> Result | None:
        spec, status, sharded = db.spec, db.status, db.spec.sharding.enabled
        servers = with_claims(workload(STATEFUL_SET, db, "rs0", spec.size, spec.image))
        routers = [workload(DEPLOYMENT, db, "mongos", spec.sharding.mongos_size, spec.image)] if sharded else []
        stored = context.apply_children([servers, *routers])
        before = status.replset_ready, status.mongos
        try:
            known = buggy or status.mongos is not None
            status.serves_shard = sharded and status.replset_ready and known and dereference(status.mongos).ready
        finally:  # the original updates the status in a deferred call
            status.replset_ready = readiness(stored[STATEFUL_SET]).ready
            status.mongos = MongosStatus(readiness(stored[DEPLOYMENT]).ready) if sharded else None
        return None if before == (status.replset_ready, status.mongos) else Result(requeue_after=0)

    def setup(manager: Manager) -> None:
        manager.reconciler(PerconaServerMongoDB, reconcile, owns=[STATEFUL_SET, DEPLOYMENT])

    return setup


class NifiNode(msgspec.Struct):
    id: Annotated[int, msgspec.Meta(ge=0)]


class NifiSpec(msgspec.Struct, rename="camel"):
    cluster_image: Text
    zk_address: Text
    nodes: list[NifiNode]
    override_configs: str = ""


class NifiStatus(msgspec.Struct, rename="camel"):
    out_of_sync: list[str] = []


class NifiCluster(CustomResource):
    api_version = "nifi.example.com/v1"
    spec: NifiSpec
    status: NifiStatus


def restart_recorded_after_config(buggy: bool) -> Setup:
    """The operator writes the new configuration first, and only then records that the pods must restart."""

    def record(op: Operation[NifiCluster], names: set[str]) -> None:
        if names != set(op.obj.status.out_of_sync):
            op.resource(NifiCluster).patch(op.obj.key, {"status": {"outOfSync": sorted(names)}}, subresource="status")
            op.obj.status.out_of_sync = sorted(names)

    def sync(op: Operation[NifiCluster]) -> None:
        spec, app = op.obj.spec, child_name(op.obj, "node")
        text = f"nifi.zookeeper.connect.string={spec.zk_address}\n{spec.override_configs}"
        names, version = {f"{app}-{node.id}" for node in spec.nodes}, {} if buggy else {"config": digest(text)}
        outcome = op.put(manifest(CONFIG_MAP, app), lambda draft: draft.update(data={"nifi.properties": text}))
        pods = {pod.name: pod for pod in op.list(POD, app)}
        if buggy:
            record(op, pods.keys() & (names if outcome == "updated" else op.obj.status.out_of_sync))

        def is_current(pod: Object) -> bool:
            in_sync = pod.name not in op.obj.status.out_of_sync and version.items() <= pod.annotations.items()
            running = pod.get("status", {}).get("phase") not in ("Failed", "Succeeded")
            return in_sync and running and pod["spec"]["containers"][0]["image"] == spec.cluster_image

        for pod in pods.values():
            owned = pod.controller is not None and pod.controller.uid == op.stored.uid
            if owned and not pod.deletion_timestamp and not (pod.name in names and is_current(pod)):
                op.delete(POD, pod.name, uid=pod.uid)
        mounts = [{"name": "config", "mountPath": "/conf"}]
        container = {"name": "nifi", "image": spec.cluster_image, "volumeMounts": mounts}
        pod_spec = {"containers": [container], "volumes": [{"name": "config", "configMap": {"name": app}}]}
        metadata = {"labels": {"app": app}, "annotations": version, "ownerReferences": [owner_reference(op.stored)]}
        for name in sorted(names - pods.keys()):
            named = {"name": name, "namespace": op.obj.namespace, **metadata}
            op.resource(POD).create({"metadata": named, "spec": pod_spec})

    return imperative(NifiCluster, sync, owns=[CONFIG_MAP, POD])


class Galera(msgspec.Struct):
    size: Size
    image: Text


class Proxy(Galera):
    enabled: bool = False


class XtraDBSpec(msgspec.Struct):
    pxc: Galera
    haproxy: Proxy | None = None
    proxysql: Proxy | None = None


class PerconaXtraDBCluster(CustomResource):
    api_version = "pxc.example.com/v1"
    spec: XtraDBSpec


def proxy_deleted_by_name(buggy: bool) -> Setup:
    """The operator deletes ProxySQL by name whenever its cache says that it is disabled, which may be out of date."""

    def sync_proxy(op: Operation[PerconaXtraDBCluster], part: str, proxy: Proxy | None, *, by_name: bool) -> None:
        name = child_name(op.obj, part)
        if proxy and proxy.enabled:
            op.put_workload(workload(STATEFUL_SET, op.obj, part, proxy.size, proxy.image))
        elif by_name:
            op.delete(STATEFUL_SET, name)
        elif (found := op.get(STATEFUL_SET, name)) and found.controller and found.controller.uid == op.stored.uid:
            op.delete(STATEFUL_SET, name, uid=found.uid)

    def sync(op: Operation[PerconaXtraDBCluster]) -> None:
        spec = op.obj.spec
        op.put_workload(with_claims(workload(STATEFUL_SET, op.obj, "pxc", spec.pxc.size, spec.pxc.image)))
        sync_proxy(op, "haproxy", spec.haproxy, by_name=False)
        if seen := op.cached() if buggy else op.obj:
            sync_proxy(op, "proxysql", seen.spec.proxysql, by_name=buggy)

    return imperative(PerconaXtraDBCluster, sync, owns=[STATEFUL_SET])


class Persistence(msgspec.Struct, rename="camel", frozen=True):
    reclaim_policy: Literal["Retain", "Delete"] = "Retain"


class ZookeeperSpec(msgspec.Struct):
    replicas: Size = 3
    image: Text = "pravega/zookeeper:0.2.9"
    persistence: Persistence = Persistence()


class ZookeeperCluster(CustomResource):
    api_version = "zookeeper.example.com/v1"
    spec: ZookeeperSpec


def scale_down_from_stale_spec(buggy: bool) -> Setup:
    """The operator removes servers and their claims to match a cached size that may be older than the StatefulSet."""

    def sync(op: Operation[ZookeeperCluster]) -> Result | None:
        if (seen := op.cached() if buggy else op.obj) is None:
            return None
        spec, name = seen.spec, child_name(seen, "server")
        servers = with_claims(workload(STATEFUL_SET, seen, "server", spec.replicas, spec.image))
        delete_claims = spec.persistence.reclaim_policy == "Delete"
        if not buggy:
            return resize(op, servers, delete_claims=delete_claims)
        op.put_workload(servers)
        current = op.context.get(STATEFUL_SET, op.key(name))
        if delete_claims and current and current.get("status", {}).get("readyReplicas") == spec.replicas:
            for claim in op.list(CLAIM, name):
                if ordinal(claim) >= spec.replicas:
                    op.delete(CLAIM, claim.name)
        return None

    return imperative(ZookeeperCluster, sync, owns=[STATEFUL_SET])


BUGS = [
    bug(
        claim_of_stale_pod,
        "instaclustr/cassandra-operator#407",
        CassandraDataCenter,
        "test-dc",
        {"nodes": 3, "cassandraImage": "cassandra:3.11.9", "deletePVCs": True},
    ),
    bug(
        status_read_before_written,
        "percona/percona-server-mongodb-operator#638",  # the fix of K8SPSMDB-434
        PerconaServerMongoDB,
        "my-cluster",
        {"image": "percona/percona-server-mongodb:4.4.5", "size": 3, "sharding": {"enabled": True, "mongosSize": 3}},
    ),
    bug(
        restart_recorded_after_config,
        "konpyutaika/nifikop#49",
        NifiCluster,
        "simplenifi",
        {"clusterImage": "apache/nifi:1.12.1", "zkAddress": "zookeeper:2181", "nodes": [{"id": 1}, {"id": 2}]},
    ),
    bug(
        proxy_deleted_by_name,
        "percona/percona-xtradb-cluster-operator#986",  # the fix of K8SPXC-763
        PerconaXtraDBCluster,
        "cluster1",
        {
            "pxc": {"size": 3, "image": "percona/percona-xtradb-cluster:8.0.22"},
            "haproxy": {"enabled": True, "size": 3, "image": "percona/haproxy:2.3.10"},
            "proxysql": {"enabled": False, "size": 3, "image": "percona/proxysql:2.0.18"},
        },
    ),
    bug(
        scale_down_from_stale_spec,
        "pravega/zookeeper-operator#314",
        ZookeeperCluster,
        "zookeeper",
        {"replicas": 3, "persistence": {"reclaimPolicy": "Delete"}},
    ),
]
