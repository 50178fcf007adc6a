"""When memory runs out, the least important pod ends first, and the agent reports what happened."""

from tests.e2e.agent import install_agent
from tests.e2e.hogs import RESERVED, Hog, Hogs
from tests.e2e.node import Node, until


def start_script(node: Node, hogs: Hogs, name: str, script: str, *, limit: str) -> None:
    """Run a shell script in a container with a memory limit."""
    pod = Hog(name, -80).manifest()
    resources = {"requests": {"memory": "50Mi"}, "limits": {"memory": limit}}
    pod["spec"]["containers"][0] |= {"command": ["sh", "-c", script], "resources": resources}
    hogs.create(pod)
    node.wait(f"pod/{name} --for condition=Ready")


def test_small_pods_are_killed_by_priority_against_the_order_of_their_qos_classes(node: Node, hogs: Hogs) -> None:
    node.reserve(0, evict=False)
    install_agent(node)
    small = Hog("first", -80, "Guaranteed", 10), Hog("second", -60, mib=10), Hog("third", -40, "BestEffort", 10)
    hogs.start(*small, Hog("web", 150))
    hogs.grow("web")
    assert list(hogs.ends_until("web").items()) == [(name, "killed") for name in ("first", "second", "third", "web")]
    assert "the node ran out of memory" in until(lambda: hogs.reports("web"), "the kill is reported")[0]


def test_a_new_pod_that_takes_all_memory_at_once_is_killed_first(node: Node, hogs: Hogs) -> None:
    node.reserve(RESERVED, evict=False)
    install_agent(node)
    hogs.start(Hog("web", 150, mib=550))
    hogs.start_unlimited(Hog("report", -80))
    assert hogs.ends_until("report") == {"report": "killed"}


def test_a_tenant_cannot_outrank_others_beyond_its_ceiling(node: Node, hogs: Hogs) -> None:
    install_agent(node)
    hogs.start(Hog("greedy", 299), Hog("honest", 199, "Guaranteed"))
    assert "ceiling" in until(lambda: hogs.reports("greedy"), "the priority is reported")[0]
    assert hogs.oom_score_adj("honest") == [-997]


def test_the_kill_of_a_container_with_several_processes_is_reported_once(node: Node, hogs: Hogs) -> None:
    install_agent(node)
    start_script(node, hogs, "group", "for i in 1 2 3 4; do sleep 9999 & done; exec perl /hog.pl", limit="50Mi")
    hogs.start(Hog("later", -80, "Guaranteed"))
    hogs.grow("group")
    assert hogs.ends_until("group").keys() == {"group", "sleep"}  # the kubelet sets memory.oom.group
    hogs.grow("later")
    until(lambda: hogs.reports("later"), "a later kill is reported, so no report of the first is still on its way")
    (report,) = hogs.reports("group")
    assert "its own memory limit" in report


def test_the_processes_of_a_container_keep_their_own_order(node: Node, hogs: Hogs) -> None:
    install_agent(node)
    worker = "echo 1000 >/proc/self/oom_score_adj; HOSTNAME=worker exec perl /hog.pl"
    start_script(node, hogs, "database", f"({worker}) & exec perl /hog.pl", limit="500Mi")
    hogs.start(Hog("report", -90))
    until(lambda: max(hogs.oom_score_adj("database", "worker")) <= 0, "the agent protects the database")
    of_supervisor, of_worker = hogs.oom_score_adj("database", "worker")
    assert of_supervisor < of_worker


def test_an_eviction_by_the_kubelet_out_of_order_is_reported(node: Node, hogs: Hogs) -> None:
    node.reserve(RESERVED)
    install_agent(node)
    hogs.start(Hog("web", 150, "BestEffort"), Hog("report", -80, "Guaranteed"))
    hogs.grow("web", hogs.available() - 50)
    assert next(iter(hogs.ends_until("web").items())) == ("web", "evicted")
    assert "although default/report" in until(lambda: hogs.reports("web"), "the eviction is reported")[0]
