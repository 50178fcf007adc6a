"""The objects that the earlier commit manages, and the questions that the test asks about the cluster."""

import json
from collections import Counter
from collections.abc import Mapping
from itertools import takewhile
from pathlib import Path
from typing import Any

from informers import Client, Object, yaml
from tests.support.waiting import TIMEOUT
from tests.upgrade.programs import Process

SEDNA, EXAMPLE = "sedna.io/v1alpha1", "example.com/v1"
POD, JOB, MODEL = ("v1", "Pod"), ("batch/v1", "Job"), (SEDNA, "Model")
DEPLOYMENT, REPLICA_SET, STATEFUL_SET = (("apps/v1", kind) for kind in ("Deployment", "ReplicaSet", "StatefulSet"))
BUDGET, CONFIG_MAP = ("policy/v1", "PodDisruptionBudget"), ("v1", "ConfigMap")
WORKLOADS = (POD, JOB, DEPLOYMENT, REPLICA_SET, STATEFUL_SET)
CHILDREN = (*WORKLOADS, BUDGET, CONFIG_MAP, *(("v1", kind) for kind in ("Secret", "Service", "PersistentVolumeClaim")))
SITE = (SEDNA, "FeatureExtractionService")
LEARNING_NODE = "edge-3"
NODES = ("cloud", "edge-1", "edge-2", LEARNING_NODE)
SITES = ("a", "b", "c")
NEXT_MODEL = "/models/2.pb"
OTHER_FINALIZER = "example.com/other"


def manifest(kind: tuple[str, str], key: str, spec: object = None, **metadata: object) -> dict[str, Any]:
    namespace, name = key.split("/")
    metadata |= {"namespace": namespace, "name": name}
    return {"apiVersion": kind[0], "kind": kind[1], "metadata": metadata} | ({"spec": spec} if spec else {})


def template(app: str, **spec: str) -> dict[str, Any]:
    return {"metadata": {"labels": {"app": app}}, "spec": {"containers": [{"name": "main", "image": app}], **spec}}


def is_true(obj: Object, condition: str) -> bool:
    conditions = (obj.get("status") or {}).get("conditions") or ()
    return any(each["type"] == condition and each["status"] == "True" for each in conditions)


class Scene:
    """The rollout is in the namespace `fleet`. Nothing may change in the namespaces `default` and `clients`.

    :param examples: the folder with the examples of the earlier commit.
    """

    def __init__(self, client: Client, examples: Path) -> None:
        def load(*names: str) -> list[dict[str, Any]]:
            return [each for name in names for each in yaml.load_all((examples / name).read_bytes())]

        def opted_in(key: str, *finalizers: str) -> dict[str, Any]:
            spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template("web")}
            return manifest(DEPLOYMENT, key, spec, labels={"budget": ""}, finalizers=finalizers)

        model, timing = {"url": "/models/1.pb", "format": "pb"}, {"sedna.io/min-ready-seconds": "5"}
        site = {"model": {"name": "shared"}, "template": {"spec": template("site", nodeName="edge-1")["spec"]}}
        fleet = [manifest(MODEL, "fleet/shared", model, annotations=timing)]
        fleet += [manifest(SITE, f"fleet/{name}", site) for name in SITES]
        with_gpu = template("gpu", nodeName="edge-2")["spec"]
        with_gpu["containers"][0]["resources"] = {"limits": {"nvidia.com/gpu": "1"}}
        from_registry = [
            manifest(MODEL, "default/image", {"url": "oci://registry.test/net:1", "format": "pb"}, annotations=timing),
            manifest(SITE, "default/image", {"model": {"name": "image"}, "template": {"spec": with_gpu}}),
        ]
        self.client = client
        self.owners: dict[str, list[Object]] = {}
        """The reconciled objects as they were created, by the name of their program."""
        self._manifests = {
            "shop": load("shop.yaml"),
            "databases": [manifest((EXAMPLE, kind), "default/orders") for kind in ("Database", "Seed")],
            "budgets": [opted_in("default/web"), opted_in("clients/web", OTHER_FINALIZER)],
            "sedna": [*load("sedna_kinds.yaml", "federated_learning.yaml"), *fleet, *from_registry],
        }

    def create(self) -> None:
        for name in ("clients", "fleet"):
            self.client.resource("v1", "Namespace").create({"metadata": {"name": name}})
        for program, manifests in self._manifests.items():
            for each in manifests:
                each["metadata"].setdefault("namespace", "default")
                created = self.client.resource(each["apiVersion"], each["kind"]).create(each)
                self.owners.setdefault(program, []).append(created)

    def items(self, *kinds: tuple[str, str], namespaces: tuple[str, ...] = ("default", "clients")) -> list[Object]:
        resources = [self.client.resource(kind) for kind in kinds]
        return [each for resource in resources for name in namespaces for each in resource.list(namespace=name)]

    def stored_owners(self) -> list[Object]:
        created = [each for owners in self.owners.values() for each in owners]
        kinds, uids = {(each.api_version, each.kind) for each in created}, {each.uid for each in created}
        return [each for each in self.items(*kinds, namespaces=("default", "clients", "fleet")) if each.uid in uids]

    def snapshot(self) -> dict[str, Object]:
        return {f"{each.kind} {each.key}": each for each in [*self.items(*CHILDREN), *self.stored_owners()]}

    def unsettled(self) -> list[str]:
        """Return the objects that have yet to reach their final state."""

        def is_settled(obj: Object) -> bool:
            match obj.kind:
                case "Shop" | "Database" | "Seed":
                    return is_true(obj, "Ready")
                case "ReidJob" | "VideoAnalyticsJob":
                    return obj.get("status", {}).get("phase") == "Succeeded"
                case "Model" if obj.name in ("shared", "image"):
                    return is_true(obj, "RolledOut")
                case "Deployment":
                    return is_true(obj, "Available") and ("budget" not in obj.labels or obj.key in budgets)
                case "Job":  # the TTL has to delete the Jobs of the Database and of the Seed
                    return is_true(obj, "Complete") and not obj.name.startswith("orders-")
                case "Pod":
                    is_of_expired_job = obj.labels.get("job-name", "").startswith("orders-")
                    return obj["status"]["phase"] != "Pending" and not is_of_expired_job
            return True

        budgets = {each.key for each in self.items(BUDGET)}
        objects = [*self.stored_owners(), *self.items(DEPLOYMENT, JOB, POD)]
        return [f"{each.kind} {each.key}" for each in objects if not is_settled(each)]

    def unreconciled(self, processes: Mapping[str, Process]) -> list[str]:
        """Return the kinds whose program is busy, or has had fewer reconciles than the kind has objects."""
        kinds = []
        for program, process in processes.items():
            reconciles = process.reconciles()
            for kind, objects in Counter(each.kind for each in self.owners[program]).items():
                if sum(count for name, count in reconciles.items() if kind.lower() in name.split(".")) < objects:
                    kinds.append(kind)
        return kinds

    def updated_workers(self) -> set[str]:
        """Return the uids of the pods that serve the next model."""
        pods = [pod for pod in self.items(POD, namespaces=("fleet",)) if NEXT_MODEL in json.dumps(pod["spec"])]
        return {pod.uid for pod in pods if is_true(pod, "Ready") and pod.controller.kind == "ReplicaSet"}

    def jobs_created_since(self, resource_version: str) -> list[str]:
        """Return the names of the new Jobs, even if they are gone again. A Job of our own marks the end of the list."""
        jobs = self.client.resource(JOB)
        spec = {"suspend": True, "template": template("end", restartPolicy="Never")}
        end = jobs.create(manifest(JOB, "kube-public/end", spec))
        with jobs.watch(resource_version=resource_version, timeout_seconds=int(TIMEOUT)) as events:
            added = (event.object for event in events if event.type == "ADDED")
            return [job.name for job in takewhile(lambda job: job.uid != end.uid, added)]
