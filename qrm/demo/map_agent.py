"""The agent of the demo, as a process: `python -m qrm.demo.map_agent PODS_FILE PIN CGROUP`.

This script runs the same `Agent` as `pysedna qrm --backend map`. Two differences keep the script from affecting the
machine. First, the agent looks for containers only below the cgroup given as the argument CGROUP. Second, the agent
attaches no BPF program, so the kernel ignores the BPF map of priorities. The script prints "ready" once that map
contains the priorities of the pods, and runs until its standard input is closed.
"""

import errno
import select
import sys
import time
from typing import NoReturn

from qrm.agent import Agent, Backend
from qrm.bpf import BpfError, MapConfig, MapInitializer
from qrm.ceilings import Ceilings
from qrm.oom.cgroup_ids import CgroupIds
from qrm.oom.running import ContainerTracker
from qrm.oom.syncer import Syncer
from qrm.pod_sources import FilePods
from qrm.qos import LAST

_TIMEOUT = 30.0


def _attach_nothing(*_: object) -> NoReturn:
    raise BpfError(errno.EOPNOTSUPP, "the demo attaches no BPF program")


def main() -> None:
    """Run the agent. If the agent cannot write the priorities, exit with an error message."""
    pods_file, pin, cgroup = sys.argv[1:]
    maps = MapInitializer(MapConfig(path=pin, name="qrm_demo"), attach=_attach_nothing)
    maps.attempt()
    if maps.status.problem:
        sys.exit(maps.status.problem)
    tracker = ContainerTracker(cgroup)
    backends: dict[str, Backend] = {"map": Syncer(maps, CgroupIds(cgroup)), "containers": tracker}
    agent = Agent(FilePods(pods_file, Ceilings(others=LAST)), backends, tracker, lambda *event: None)
    agent.start()
    try:
        deadline = time.monotonic() + _TIMEOUT
        while problem := next(filter(None, agent.status().problems.values()), ""):
            if time.monotonic() > deadline:
                sys.exit(problem)
            if select.select([sys.stdin], [], [], 0.02)[0]:  # the demo was killed while this agent was starting
                return
        print("ready", flush=True)
        sys.stdin.read()
    finally:
        agent.stop()


if __name__ == "__main__":
    main()
