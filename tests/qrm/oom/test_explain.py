"""What `pysedna qrm explain` says."""

from typing import Any

import pytest

from qrm.oom.explain import estimate_containers, explain
from qrm.oom.order import EXEMPT, Container
from qrm.qos import IGNORED, LAST

MIB = 1 << 20
WEB = Container("shop/web", 150, 500, 2400 * MIB, "u1", "/kubepods/pod1/web", 11, processes={101: 0, 102: 0})
CACHE = Container("web/cache", 0, 500, 1200 * MIB, "u2", "/kubepods/pod2/cache", 12, processes={201: 0})
SEARCH = Container("web/search", 0, 500, 800 * MIB, "u3", "/kubepods/pod3/search", 13, processes={301: 0})
REPORT = Container("batch/report", -50, 500, 420 * MIB, "u4", "/kubepods/pod4/report", 14, processes={401: 0})
DATABASE = Container("shop/database", LAST, -997, 900 * MIB, "u5", "/kubepods/pod5/database", 15, processes={501: 0})
PROXY = Container("kube-system/proxy", IGNORED, -997, 30 * MIB, "u6", "/kubepods/pod6/proxy", 16, processes={601: 0})
EVERYONE = (WEB, CACHE, SEARCH, REPORT, DATABASE, PROXY)


def test_the_order_is_explained() -> None:
    assert (
        explain(EVERYONE, total=8192 * MIB)
        == """\
While `pysedna qrm` runs here, Linux kills in this order when memory runs out:

  1. batch/report   priority -50   420 MiB  lowest priority
  2. web/cache      priority   0  1200 MiB  higher priority
  3. web/search     priority   0   800 MiB  same priority: the kernel's own order
  4. shop/web       priority 150  2400 MiB  higher priority
  5. shop/database  priority 300   900 MiB  only when no other pod is left

Not in this order:
  kube-system/proxy: ignored, so the kernel's own rules apply

Without priorities, shop/web would be killed first."""
    )


def test_a_node_without_priorities_is_explained() -> None:
    assert "the kernel decides alone" in explain([PROXY], total=MIB)
    exempt = Container("a/b", 0, EXEMPT)
    assert explain([exempt], total=MIB).endswith("a/b: never killed")
    assert explain([REPORT], total=MIB).endswith("batch/report would be killed first as well.")


def requests(mib: int) -> dict[str, Any]:
    return {"resources": {"requests": {"memory": f"{mib}Mi"}}}


@pytest.mark.parametrize(
    ("of_pod", "of_container", "granted", "expected"),
    [
        pytest.param({}, requests(100), {}, [(100, 900), (0, 999)], id="as created"),
        pytest.param(
            {}, requests(900), {"allocatedResources": {"memory": "100Mi"}}, [(100, 900), (0, 999)], id="resize"
        ),
        pytest.param(requests(500), requests(100), {}, [(300, 700), (200, 800)], id="the pod's rest is shared"),
    ],
)
def test_a_pod_on_another_machine_is_estimated_from_its_granted_requests(
    of_pod: dict[str, Any], of_container: dict[str, Any], granted: dict[str, Any], expected: list[tuple[int, int]]
) -> None:
    pod = {
        "metadata": {"name": "web", "uid": "uid"},
        "spec": {"containers": [{"name": "a", **of_container}, {"name": "b"}], **of_pod},
        "status": {"qosClass": "Burstable", "containerStatuses": [{"name": "a", **granted}]},
    }
    assert [(each.used // MIB, each.native) for each in estimate_containers(pod, 1000 * MIB)] == expected


def test_an_estimated_container_without_annotations_has_an_automatic_priority() -> None:
    pod = {"metadata": {"name": "a", "uid": "a"}, "spec": {"containers": [{"name": "main"}]}}
    assert [each.automatic for each in estimate_containers(pod, 1000 * MIB)] == [True]
