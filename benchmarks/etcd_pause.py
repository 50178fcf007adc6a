"""A scene of failover.py: etcd pauses while an operator with hundreds of watches leads."""

import time

import audit
from edits import KINDS, RULES
from load_balancer import LoadBalancer
from process import Process
from programs import PEERS
from report import Figures
from setting import Setting

LISTS, LEASES = "etcd pause, lists", "etcd pause, lost Leases"
NAMESPACES, SECONDS = 100, 5
_LEASE = ("coordination.k8s.io/v1", "Lease")
_ELECTION = {"apiGroups": ["coordination.k8s.io", ""], "resources": ["leases", "events"], "verbs": ["*"]}
_AFTERMATH = 20  # seconds; longer than the Lease lasts


def measure(setting: Setting, balancer: LoadBalancer) -> Figures:
    """Return how many lists the pause has caused, and whether the operator has lost its Lease."""
    cluster, count = setting.cluster, setting.size(NAMESPACES)
    home = cluster.new_namespace()
    user = cluster.add_user(f"leader-{home}", rules=[*RULES, _ELECTION])
    leases = cluster.client.resource(_LEASE)
    key = leases.create({"metadata": {"namespace": home, "name": "leader"}}).key  # a free Lease is acquired at once
    options = [f"--lease-namespace={home}", "--lease-name=leader", *(f"--namespace=tenant-{n}" for n in range(count))]
    command = setting.programs.ours.command("-m", "pysedna", "run", *options, f"{PEERS}/ours.py")

    def requests() -> list[audit.Request]:
        return [request for server in balancer.servers for request in server.requests(user)]

    def renew_time() -> str:
        return str(leases.get(key).get("spec", {}).get("renewTime", ""))

    def has_settled() -> bool:
        before = _lists(requests())
        time.sleep(3)
        now = requests()
        return _lists(now) == before and sum(request.is_open_watch for request in now) >= count * len(KINDS)

    with Process(command, balancer.kubeconfig(user)) as operator:
        operator.wait_until(renew_time, "the operator was elected")
        operator.wait_until(has_settled, "all watches were open")
        lists, renewed = _lists(requests()), renew_time()
        # Pause just before a renewal, which is due every 2 s, so that this renewal reaches its timeout of 4 s.
        operator.wait_until(lambda: renew_time() != renewed, "the Lease was renewed")
        time.sleep(1.5)
        cluster.servers.etcd.freeze()
        try:
            time.sleep(SECONDS)
        finally:
            cluster.servers.etcd.thaw()
        time.sleep(_AFTERMATH)
        return {LISTS: _lists(requests()) - lists, LEASES: 0 if operator.is_running() else 1}  # a former leader exits


def _lists(requests: list[audit.Request]) -> int:
    return sum(request.verb == "list" for request in requests)
