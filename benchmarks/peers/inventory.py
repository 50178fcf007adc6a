"""An operator with a status entry for each node. An edit of `spec.check` changes all entries. See ../growth.py."""

import msgspec

from pysedna.controller import Context, CustomResource, Manager, Status, crd


class InventorySpec(msgspec.Struct):
    nodes: int
    check: int = 0


class Entry(msgspec.Struct):
    node: str
    state: str
    check: int


class InventoryStatus(Status):
    entries: list[Entry] = msgspec.field(default_factory=list)


class Inventory(CustomResource):
    api_version = "example.com/v1"
    spec: InventorySpec
    status: InventoryStatus


CRD = crd(Inventory)


def reconcile(inventory: Inventory, context: Context) -> None:
    spec = inventory.spec
    inventory.status.entries = [Entry(f"node-{number}", "Ready", spec.check) for number in range(spec.nodes)]


def setup(manager: Manager) -> None:
    manager.reconciler(Inventory, reconcile, add_on=False)
