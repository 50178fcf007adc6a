"""`Hogs`: pods that use as much memory as a test tells them to, and the order in which they end."""

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Literal

from tests.e2e.node import Node, until

NAMESPACE = "default"
UNLIMITED = 9999
"""More MiB than the node has."""

RESERVED = 600
"""MiB of ``kubeReserved`` that make the pods reach their common limit before the node runs out of memory."""

BURSTABLE = 966
"""The `oom_score_adj` that the kubelet gives to a Burstable hog."""

LEAK = 4
"""The speed of a leak, in MiB per second. The kubelet looks every 10 s, and evicts when 100 MiB are left."""

DECOY = """
    syscall 58;  # vfork: only the child returns
    open my $file, '>', '/proc/self/oom_score_adj' or die $!;
    syswrite $file, 1000
"""
"""A `Hog.helper` that parks a child with the highest value between vfork and exec. The kernel never chooses it."""

_END = re.compile(r"Killed process \d+ \((?:hog:)?(?P<killed>.*?)\)|sig=15 .* comm=hog:(?P<evicted>\S+)")


@dataclass(frozen=True, slots=True)
class Hog:
    name: str
    """At most 11 characters, because it is part of the name of the process."""
    priority: int | None
    """None for a pod without annotations."""
    qos_class: Literal["BestEffort", "Burstable", "Guaranteed"] = "Burstable"
    mib: int = 0
    """Its size after the start."""
    helper: str = ""
    """Perl code that runs in a second process of its container, under the same name."""
    owner: dict[str, Any] | None = None
    priority_class: str = ""

    def annotations(self) -> dict[str, str]:
        if self.priority is None:
            return {}
        level = ("reclaimed", "shared", "dedicated", "system")[min(max(self.priority // 100 + 1, 0), 3)]
        return {
            "katalyst.kubewharf.io/qos_level": f"{level}_cores",
            "katalyst.kubewharf.io/memory_enhancement": json.dumps({"oom_priority": str(self.priority)}),
        }

    def manifest(self) -> dict[str, Any]:
        annotations = self.annotations()
        resources = {
            "BestEffort": {},
            "Burstable": {"requests": {"memory": "50Mi"}},
            "Guaranteed": {"limits": {"cpu": "200m", "memory": f"{self.mib + 20}Mi"}},
        }
        metadata = {"name": self.name, "namespace": NAMESPACE, "labels": {"app": "hog"}, "annotations": annotations}
        if self.owner:
            metadata["ownerReferences"] = [self.owner]
        spec = pod_spec(self.name, resources=resources[self.qos_class]) | {"priorityClassName": self.priority_class}
        if self.helper:
            start = f"if (!fork) {{ $0 = 'hog:{self.name}'; {self.helper}; sleep }} exec 'perl', '/hog.pl'"
            spec["containers"][0]["command"] = ["perl", "-e", start]
        spec |= {"restartPolicy": "Never", "hostNetwork": True}  # a pod network takes seconds under emulation
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def pod_spec(name: str, **container: Any) -> dict[str, Any]:
    """The spec of a pod that runs guest/hog.pl as `name`. `container` has further fields of its container."""
    env, mounts = [{"name": "HOSTNAME", "value": name}], [{"name": "hogs", "mountPath": "/hogs"}]
    return {
        "automountServiceAccountToken": False,
        "securityContext": {"runAsUser": 1000},
        "tolerations": [{"operator": "Exists"}],  # the memory pressure of an earlier test may not have ended
        "volumes": [{"name": "hogs", "hostPath": {"path": "/hogs"}}],
        "containers": [{"name": "main", "image": "hog:1", "env": env, "volumeMounts": mounts} | container],
    }


class Hogs:
    """The hogs of one test."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._uids: dict[str, str] = {}

    def reset(self) -> None:
        """Forget earlier requests and kills."""
        self._node.guest("rm -rf /hogs; mkdir -m 777 /hogs; dmesg --clear")

    def delete(self) -> None:
        self._node.host(f"kubectl delete pods --namespace {NAMESPACE} --selector app=hog")

    def create(self, manifest: dict[str, Any]) -> None:
        metadata = self._node.client.resource("v1", "Pod").create(manifest)["metadata"]
        self._uids[metadata["name"]] = metadata["uid"]

    def start(self, *hogs: Hog) -> None:
        """Create pods, and wait until they are ready and have their sizes."""
        self._node.guest("; ".join(f"echo {hog.mib} >/hogs/{hog.name}" for hog in hogs))
        for hog in hogs:
            self.create(hog.manifest())
        self._node.wait(f"--namespace {NAMESPACE} --for condition=Ready pod {' '.join(hog.name for hog in hogs)}")
        self.wait_for_sizes()

    def wait_for_sizes(self) -> None:
        self._node.guest('while [ "$(ls /hogs)" ]; do sleep 0.5; done')

    def start_unlimited(self, hog: Hog) -> None:
        """Create a pod that takes all memory as soon as it runs."""
        self.grow(hog.name)
        self.create(hog.manifest())

    def grow(self, name: str, mib: int = UNLIMITED) -> None:
        """Make a pod grow to this size as fast as it can. Does not wait."""
        self._node.guest(f"echo {mib} >/hogs/{name}")

    def leak(self, hog: Hog) -> None:
        """Make a pod grow slowly without end. To save time, it grows fast to just before the agent's 250 MiB."""
        request = f"/hogs/{hog.name}"
        self.grow(hog.name, hog.mib + self.available() - 260)
        wait = f"while [ -e {request} ] && pgrep -x hog:{hog.name}; do sleep 0.5; done"
        self._node.guest(f"{wait}; echo {UNLIMITED} {1 / LEAK} >{request}")

    def available(self) -> int:
        """The MiB that pods can still take."""
        output = self._node.guest(
            "cd /sys/fs/cgroup/kubepods.slice; cat memory.max memory.current memory.stat /proc/meminfo"
        )
        limit, used, *lines = output.splitlines()
        values = {name: int(value) for name, value, *_ in map(str.split, lines)}
        return min(int(limit) - int(used) + values["inactive_file"], values["MemAvailable:"] * 1024) >> 20

    def set_priority(self, name: str, priority: int) -> None:
        annotations = Hog(name, priority).annotations()
        self._node.client.resource("v1", "Pod").patch(f"{NAMESPACE}/{name}", {"metadata": {"annotations": annotations}})

    def move_to_sandbox(self, name: str) -> None:
        """Move a Burstable hog to a cgroup of its pod that the status does not name, as gVisor and Kata run containers.

        It gets the kubelet's value back, because the agent may have changed it in the cgroup of the container.
        """
        self._node.guest(f"""
            pid=$(pgrep -xo hog:{name})
            sandbox=/sys/fs/cgroup$(dirname $(cut -d: -f3 /proc/$pid/cgroup))/kata_sandbox; mkdir $sandbox
            echo $pid >$sandbox/cgroup.procs; echo {BURSTABLE} >/proc/$pid/oom_score_adj
        """)

    def oom_score_adj(self, *names: str) -> list[int]:
        return self._read("oom_score_adj", names)

    def next_victim_of_kernel(self, *names: str) -> str:
        """The hog with the most points by the kernel's own rule, which does not know about the BPF map."""
        return max(zip(self._read("oom_score", names), names, strict=True))[1]

    def _read(self, file: str, names: Iterable[str]) -> list[int]:
        script = "; ".join(f"cat /proc/$(pgrep -xo hog:{name})/{file}" for name in names)
        return [int(value) for value in self._node.guest(script).split()]

    def running(self) -> set[str]:
        """The pods that have not ended, according to their statuses."""
        pods = self._node.pods(NAMESPACE, "app=hog")
        return {pod["metadata"]["name"] for pod in pods if pod["status"]["phase"] in ("Pending", "Running")}

    def ends_until(self, name: str) -> dict[str, str]:
        """Wait until a pod has ended, and then return `ends`."""
        until(lambda: name not in self.running(), f"{name} has ended")
        return self.ends()

    def ends(self) -> dict[str, str]:
        """Return the hogs that have ended, in order, each with "killed" or "evicted".

        The order is that of the kernel's log, which has OOM kills, and the SIGTERM with which an eviction starts. A
        killed process that is not a hog appears with its command.
        """
        ends: dict[str, str] = {}
        for match in _END.finditer(self._node.guest("dmesg")):
            ends.setdefault(match[match.lastgroup], match.lastgroup)
        return ends

    def reports(self, name: str) -> list[str]:
        """The messages of the agent's Events about a pod, each as often as it was recorded."""
        selector = f"involvedObject.uid={self._uids[name]},source=pysedna-qrm"
        events = self._node.client.resource("v1", "Event").list(namespace=NAMESPACE, field_selector=selector).items
        return [event["message"] for event in events for _ in range(event["count"])]
