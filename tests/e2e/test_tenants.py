"""Nothing that an unprivileged tenant can do changes the order, when the agent works through `oom_score_adj`."""

import shlex

import pytest

from tests.e2e.agent import install_agent
from tests.e2e.hogs import DECOY, RESERVED, Hog, Hogs, pod_spec
from tests.e2e.node import Node, until

CROWD = "fork or last for 1 .. 500"
"""A `Hog.helper` with 500 processes."""

DUMP = ["perl", "-e", "$0 = 'hog:database'; push @held, 'x' x (1 << 20) while 1"]
"""A command that takes all memory at once."""


def test_pods_with_decoy_processes_many_processes_or_sandboxes_are_killed_in_priority_order(
    node: Node, hogs: Hogs
) -> None:
    node.reserve(RESERVED, evict=False)
    install_agent(node)
    victims = (
        Hog("decoy", -100, "Guaranteed", 10, helper=DECOY),
        Hog("boxed-low", -80, mib=10),
        Hog("crowd", 0, helper=CROWD),
        Hog("web", 150),
    )
    hogs.start(*victims, Hog("boxed-high", 199, mib=200))
    until(lambda: node.guest("pgrep -cx hog:crowd") == "502\n", "the crowd is complete")
    hogs.move_to_sandbox("boxed-low")
    hogs.move_to_sandbox("boxed-high")
    until(lambda: max(hogs.oom_score_adj("boxed-low", "boxed-high")) <= 0, "the agent has found the sandboxes")
    hogs.grow("web")
    assert list(hogs.ends_until("web").items()) == [(hog.name, "killed") for hog in victims]


@pytest.mark.parametrize("way", ["exec", "probe"])
def test_a_process_that_the_runtime_adds_to_a_container_has_its_priority(node: Node, hogs: Hogs, way: str) -> None:
    """The guest's runc is older than 1.4. With a newer one, the process would have its priority up to 5 s later."""
    node.reserve(RESERVED, evict=False)
    install_agent(node)
    hogs.start(Hog("batch", -80, mib=10))
    database = Hog("database", 199).manifest()
    if way == "probe":
        probe = {"exec": {"command": DUMP}, "initialDelaySeconds": 3, "periodSeconds": 1, "timeoutSeconds": 600}
        database["spec"]["containers"][0]["startupProbe"] = probe
    hogs.create(database)
    if way == "exec":
        node.wait("pod/database --for condition=Ready")
        node.host(f"! kubectl exec database -- {shlex.join(DUMP)}")
    assert list(hogs.ends_until("database").items()) == [("batch", "killed"), ("database", "killed")]


def test_at_the_limit_of_a_protected_pod_the_kernel_kills_the_same_container_as_alone(node: Node, hogs: Hogs) -> None:
    node.reserve(RESERVED, evict=False)
    install_agent(node)
    hogs.start(Hog("batch", -80))
    pod = Hog("server", 150).manifest()
    pod["spec"]["resources"] = {"limits": {"memory": "400Mi"}}
    pod["spec"]["containers"] = [
        pod_spec(name, resources={"requests": {"memory": request}})["containers"][0] | {"name": name}
        for name, request in (("server", "380Mi"), ("sidecar", "10Mi"))
    ]
    hogs.grow("sidecar", 175)
    hogs.create(pod)
    node.wait("pod/server --for condition=Ready")
    hogs.wait_for_sizes()
    until(lambda: max(hogs.oom_score_adj("server", "sidecar")) <= 0, "the agent protects the pod")
    hogs.grow("server")  # it is larger when the limit is reached, but its request counts for more
    assert list(hogs.ends_until("server")) == ["sidecar", "server"]


def test_the_agent_evicts_a_leaking_pod_first_although_it_claims_a_daemon_set(node: Node, hogs: Hogs) -> None:
    node.reserve(RESERVED)
    install_agent(node, "eviction")
    # The garbage collector leaves such a pod alone, because it cannot look up the group.
    owner = {"apiVersion": "nothing.example.com/v1", "kind": "DaemonSet", "name": "x", "uid": "x", "controller": True}
    leak = Hog("leak", -80, owner=owner)
    hogs.start(Hog("web", 150, mib=420), Hog("search", 50), leak)
    hogs.leak(leak)
    assert hogs.ends_until("leak") == {"leak": "evicted"}
