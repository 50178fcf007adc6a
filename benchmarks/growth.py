"""How pysedna's CPU time grows with the index functions of a cache, the entries of a status and the pods of a job."""

from functools import partial

import lists
import sedna
from peers.inventory import CRD
from pods import create_pods
from process import Process
from programs import PEERS
from report import Figures, Table
from setting import Setting

FEW, MANY = "few", "many"
FILL, STATUS, JOB = "fill, CPU s", "status, CPU ms", "job, CPU ms"
INVENTORY = ("example.com/v1", "Inventory")
WRITES = 5

ABOUT = """
Both rows are pysedna, on {build}.

- *Fill* is the CPU time to list {pods:,} pods into a cache with one index function ("few") or with five ("many"). Each
  function reads the spec.
- *Status* is the CPU time of an operator after an edit of an object. The reconcile changes each of {few:,} or {many:,}
  entries of a list in the status. The figure is the mean of {writes} edits.
- *Job* is the CPU time of the Sedna manager for one reconcile of a federated job with 200 or 1,000 running trainers.
"""


def compare(setting: Setting) -> Table:
    """Measure both pieces of work at two sizes."""
    cluster, ours = setting.cluster, setting.programs.ours
    pods, few, many = map(setting.size, (5000, 300, 3000))
    table = Table("Growth", ABOUT.format(build=ours.build, pods=pods, few=few, many=many, writes=WRITES))
    namespace = cluster.new_namespace()
    create_pods(cluster, namespace, pods)
    cluster.install_crds([CRD])

    def measure(indexes: int, entries: int, trainers: int) -> Figures:
        fill = lists.measure(cluster, pods, ours, lists.LISTER, namespace, f"indexes={indexes}")
        job = sedna.reconcile_ms(setting, setting.size(trainers))
        return {FILL: fill[lists.CPU], STATUS: status_ms(setting, entries), JOB: job}

    table.measure({FEW: partial(measure, 1, few, 200), MANY: partial(measure, 5, many, 1000)}, setting.rounds)
    return table


def status_ms(setting: Setting, entries: int) -> float:
    """Return the CPU milliseconds that an operator needs to change all entries in a status."""
    namespace, inventories = setting.cluster.new_namespace(), setting.cluster.client.resource(*INVENTORY)
    key = inventories.create({"metadata": {"name": "nodes", "namespace": namespace}, "spec": {"nodes": entries}}).key
    command = setting.programs.operator(PEERS / "inventory.py", namespace)

    def checks() -> list[int]:
        return [entry["check"] for entry in inventories.get(key).get("status", {}).get("entries", ())]

    def cpu_after(check: int) -> float:
        inventories.patch(key, {"spec": {"check": check}})
        operator.wait_until(lambda: checks() == [check] * entries, "it had written the status")
        operator.wait_until_idle(0.1)
        return operator.cpu()

    with Process(command, setting.cluster.kubeconfig) as operator:
        cpu = [cpu_after(check) for check in range(1, WRITES + 2)]  # the first write includes the start
    return 1000 * (cpu[-1] - cpu[0]) / WRITES
