"""Workers on one node cannot share a host port."""

from typing import Any

import pytest

from pysedna.sedna.jobs.children.checks import PortUser, check_ports


def worker(name: str, *ports: dict[str, Any], listens: int | None = None, **spec: Any) -> PortUser:
    return PortUser(name, {"containers": [{"name": "c", "ports": list(ports)}], **spec}, listens)


@pytest.mark.parametrize(
    ("workers", "clash"),
    [
        ([worker("a", {"containerPort": 80}, nodeName="n"), worker("b", {"containerPort": 80}, nodeName="n")], None),
        (
            [
                worker("a", {"containerPort": 80}, nodeName="n", hostNetwork=True),
                worker("b", {"containerPort": 1, "hostPort": 80}, nodeName="n"),
            ],
            "a and b both need TCP port 80 of node n",
        ),
        (
            [
                worker("a", {"containerPort": 80}, nodeName="n", hostNetwork=True),
                worker("b", {"containerPort": 80, "protocol": "UDP"}, nodeName="n", hostNetwork=True),
            ],
            None,
        ),
        (
            [
                worker("a", {"containerPort": 80}, hostNetwork=True),
                worker("b", {"containerPort": 80}, hostNetwork=True),
            ],
            None,
        ),
        (
            [
                worker("a", nodeName="n", hostNetwork=True, listens=7363),
                worker("b", {"hostPort": 7363}, nodeName="n"),
            ],
            "a and b both need TCP port 7363 of node n",
        ),
        ([worker("a", {"containerPort": 7363}, hostNetwork=True, listens=7363)], None),
        ([worker("a", nodeName="n", listens=7363), worker("b", {"hostPort": 7363}, nodeName="n")], None),
        ([worker("a", {"hostPort": 80}, {"hostPort": 80})], "a needs TCP port 80 of its node twice"),
    ],
)
def test_workers_pinned_to_one_node_may_not_want_one_port_of_it(workers: list[PortUser], clash: str | None) -> None:
    problem = check_ports(workers)
    assert (problem is None) == (clash is None)
    assert problem is None or (clash or "") in problem.message
