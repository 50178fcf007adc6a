"""`World`: the namespaces of one history and its log. `State`: the objects in the current namespace."""

import secrets
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from informers import Client, NotFoundError, Object
from informers.kinds import POD
from informers.objects.views import Json
from tests.controller.histories.journal import Journal
from tests.controller.histories.world import Kind
from tests.controller.stateful_set_histories.scenario import Scenario

DATABASE, STATEFUL_SET = ("example.com/v1", "Database"), ("apps/v1", "StatefulSet")
CLAIM, REVISION = ("v1", "PersistentVolumeClaim"), ("apps/v1", "ControllerRevision")
NAME = "db"
"""The name of the Database and of its StatefulSet."""
RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"


@dataclass(frozen=True, slots=True)
class State:
    """The objects of a history at about one time."""

    database: Object | None
    stateful_set: Object | None
    pods: Sequence[Object]
    claims: Sequence[Object]

    def objects(self) -> list[Object]:
        return [each for each in (self.database, self.stateful_set, *self.pods, *self.claims) if each is not None]

    def held_pods(self, partition: int) -> list[Object]:
        """Return the pods that `partition` keeps from being updated."""
        assert self.stateful_set is not None
        latest = self.stateful_set["status"].get("updateRevision")
        return [pod for pod in self.pods if ordinal(pod) < partition and revision(pod) != latest]


class World(Journal):
    """A history begins in the first of its `namespaces`. A restore moves the history into the second."""

    def __init__(self, scenario: Scenario, client: Client, kubeconfig: str) -> None:
        super().__init__()
        self.scenario, self.client, self.kubeconfig = scenario, client, kubeconfig
        self.name = f"history-{scenario.seed}-{secrets.token_hex(2)}"
        self.namespaces = [self.name, *[f"{self.name}-restored"] * scenario.restores]
        self.namespace = self.name
        self.labels, self.selector = {"history": self.name}, f"history={self.name}"
        self.counts: Counter[str] = Counter()

    @property
    def key(self) -> str:
        """The key of the Database and of its StatefulSet."""
        return f"{self.namespace}/{NAME}"

    def create_namespaces(self) -> None:
        for name in self.namespaces:
            self.client.resource("v1", "Namespace").create({"metadata": {"name": name, "labels": self.labels}})

    def find(self, kind: Kind) -> Object | None:
        try:
            return self.client.resource(kind).get(self.key)
        except NotFoundError:
            return None

    def list(self, kind: Kind) -> Sequence[Object]:
        return [*self.client.resource(kind).iterate(namespace=self.namespace)]

    def read(self) -> State:
        return State(self.find(DATABASE), self.find(STATEFUL_SET), self.list(POD), self.list(CLAIM))

    def sweep(self, namespace: str) -> None:
        """Delete all objects in a namespace. To delete the namespace itself would cost far more requests."""
        for kind in (DATABASE, STATEFUL_SET, POD, REVISION, CLAIM):
            self.client.resource(kind).delete_collection(namespace=namespace)


def ordinal(pod_or_claim: Object) -> int:
    return int(pod_or_claim.name.rpartition("-")[2])


def revision(pod: Object) -> str:
    return pod.labels["controller-revision-hash"]


def image(pod_or_template: Object | Json) -> str:
    return str(pod_or_template["spec"]["containers"][0]["image"])


def shared_fields(stateful_set: Object) -> Json:
    """Return the fields of a StatefulSet that an autoscaler or kubectl may set."""
    spec = stateful_set.to_dict()["spec"]
    return {
        "replicas": spec["replicas"],
        "partition": spec["updateStrategy"].get("rollingUpdate", {}).get("partition", 0),
        "restartedAt": spec["template"]["metadata"].get("annotations", {}).get(RESTARTED_AT),
    }
