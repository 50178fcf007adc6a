"""`World`: the part of the cluster that belongs to one history, and the log of that history."""

import secrets
from collections.abc import Sequence

from informers import Client, NotFoundError, Object
from informers.objects.views import Json
from tests.controller.histories.journal import Journal
from tests.controller.histories.scenario import Scenario

type Kind = tuple[str, str]

CONFIG_MAP, SECRET, JOB = ("v1", "ConfigMap"), ("v1", "Secret"), ("batch/v1", "Job")
CONTROLLER_LABEL = "pysedna.io/controller"


class World(Journal):
    """Two namespaces, and the custom kinds App and Part. Apps are in `near`; their children may also be in `far`.

    :param client: reaches the API server without faults
    :param group: of the custom kinds. No other history uses it at this time, so the operator can watch all namespaces
    """

    def __init__(self, scenario: Scenario, client: Client, group: str) -> None:
        super().__init__()
        self.scenario, self.client, self.group = scenario, client, group
        self.name = f"history-{scenario.seed}-{secrets.token_hex(2)}"
        self.near, self.far = self.name, f"{self.name}-far"
        self.selector = f"history={self.name}"
        self.part = (f"{group}/v1", "Part")
        self.child_kinds = [CONFIG_MAP, SECRET, self.part, *[JOB] * scenario.has_job]
        self.apps = client.resource(f"{group}/v1", "App")

    def manifest(self, kind: Kind, name: str, *, far: bool = False, **content: object) -> Json:
        """Return an object with the label that `selector` selects."""
        metadata = {"name": name, "namespace": self.far if far else self.near, "labels": {"history": self.name}}
        return {"apiVersion": kind[0], "kind": kind[1], "metadata": metadata, **content}

    def find_app(self, name: str) -> Object | None:
        try:
            return self.apps.get(f"{self.near}/{name}")
        except NotFoundError:
            return None

    def list(self, *kinds: Kind) -> Sequence[Object]:
        """Return the objects of this history, in both namespaces."""
        return [obj for kind in kinds for obj in self.client.resource(kind).iterate(label_selector=self.selector)]

    def discover_kinds(self) -> None:
        """Call this before a replica starts. When a term ends, each client of this process gives up its discovery."""
        self.apps.info()
        for kind in (*self.child_kinds, JOB, ("v1", "Event")):
            self.client.resource(kind).info()

    def create_namespaces(self) -> None:
        for name in (self.near, self.far):
            self.client.resource("v1", "Namespace").create({"metadata": {"name": name}})


def owner_uid(child: Object) -> str:
    """Return the uid of the App that the annotations of `child` name, or "" if they name none."""
    return child.annotations.get("pysedna.io/owner-uid", "")


def describe(obj: Object) -> str:
    """Name an object so that it can be found in the log, even if others had its name."""
    return f"{obj.kind} {obj.name} ({obj.uid[:8]})"


def condition(obj: Object, name: str) -> Json:
    """Return a condition of `obj`, or an empty dict."""
    conditions = obj.to_dict().get("status", {}).get("conditions") or ()
    return next((each for each in conditions if each["type"] == name), {})
