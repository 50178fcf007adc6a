"""No pod gets more than the ceiling of its namespace, and critical pods are protected."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from qrm.ceilings import MIRROR_KEY, Ceilings
from qrm.oom.desired import desired_entries
from qrm.oom.order import Container, adjustments
from qrm.plugin.placement import Placement, placement_of
from qrm.pods import Pod
from qrm.qos import ENHANCEMENT_KEY, IGNORED, LAST, LEVEL_KEY, QoSLevel

CEILINGS = Ceilings.parse(["shop=150", "batch=-50"])
CLUSTER, NODE = "system-cluster-critical", "system-node-critical"


def asks(level: str, priority: object = None) -> dict[str, str]:
    enhancement = {} if priority is None else {ENHANCEMENT_KEY: json.dumps({"oom_priority": priority})}
    return {LEVEL_KEY: f"{level}_cores", **enhancement}


def pod(namespace: str, annotations: dict[str, str], priority_class: str = "", ceilings: Ceilings = CEILINGS) -> Pod:
    metadata = {"namespace": namespace, "name": "web", "uid": "u", "annotations": annotations}
    status = {"containerStatuses": [{"name": "main", "containerID": "containerd://a", "state": {"running": {}}}]}
    return Pod.from_object(
        {"metadata": metadata, "spec": {"priorityClassName": priority_class}, "status": status}, ceilings
    )


@pytest.mark.parametrize(
    ("namespace", "annotations", "priority_class", "priority", "problem"),
    [
        ("tenant", {}, "", 0, ""),
        ("tenant", asks("reclaimed", -80), "", -80, ""),
        (
            "tenant",
            asks("shared", 1),
            "",
            0,
            "oom_priority 1 needs a ceiling of 1, but the namespace has the ceiling 0",
        ),
        ("tenant", asks("system"), "", 0, "system_cores needs a ceiling of 200"),
        ("tenant", asks("system", 1000), "", 0, "oom_priority: 1000 is not allowed"),
        ("tenant", asks("reclaimed", 300), "", 0, "oom_priority 300 needs a ceiling of 300"),
        ("tenant", asks("reclaimed", -300), "", -100, "oom_priority -300 needs a ceiling of 300"),
        ("tenant", asks("system", -300), "", 0, "oom_priority -300 needs a ceiling of 300"),
        ("tenant", {}, CLUSTER, 0, "protection as a critical pod needs a ceiling of 300"),
        ("tenant", {}, NODE, IGNORED, ""),
        ("tenant", asks("shared", -300), NODE, IGNORED, ""),
        ("tenant", asks("system", 250), NODE, IGNORED, "oom_priority 250 needs a ceiling of 250"),
        ("tenant", asks("reclaimed", -80), NODE, -80, ""),
        ("tenant", {"kubernetes.io/config.source": "file"}, "", 0, ""),  # any pod can have this annotation
        ("tenant", {MIRROR_KEY: "hash"}, "", LAST, ""),
        ("shop", asks("dedicated", 150), "", 150, ""),
        ("shop", asks("dedicated", 151), "", 150, "oom_priority 151 needs"),
        ("batch", {}, "", -50, ""),  # it did not ask for anything
        ("kube-system", {}, "", 0, ""),
        ("kube-system", asks("shared", -300), "", IGNORED, ""),
        ("kube-system", {}, CLUSTER, LAST, ""),
        ("kube-system", {}, NODE, IGNORED, ""),
        ("kube-system", asks("system"), CLUSTER, 200, ""),
        ("kube-system", asks("system"), NODE, IGNORED, ""),
        ("kube-system", asks("golden"), CLUSTER, LAST, LEVEL_KEY),
        ("kube-system", asks("system", 250), CLUSTER, 250, ""),
        ("kube-system", {ENHANCEMENT_KEY: "{"}, CLUSTER, LAST, f"{ENHANCEMENT_KEY}: invalid JSON"),
    ],
)
def test_the_priority_of_a_pod_is_capped_by_the_ceiling_of_its_namespace(
    namespace: str, annotations: dict[str, str], priority_class: str, priority: int, problem: str
) -> None:
    found = pod(namespace, annotations, priority_class)
    assert found.priority == priority
    assert found.problem.startswith(problem) if problem else not found.problem


@given(
    st.sampled_from([level.name.lower() for level in QoSLevel] + ["gold"]),
    st.one_of(st.none(), st.sampled_from([LAST, IGNORED]), st.integers(-400, 400), st.text()),
    st.sampled_from(["", CLUSTER]),
    st.integers(-100, LAST - 1),
)
def test_nothing_lets_a_pod_exceed_its_ceiling_or_leave_the_order(
    level: str, priority: object, priority_class: str, ceiling: int
) -> None:
    assert -100 <= pod("tenant", asks(level, priority), priority_class, Ceilings(others=ceiling)).priority <= ceiling


def test_by_default_a_tenant_cannot_expose_a_guaranteed_pod_in_either_backend() -> None:
    tenant, database = pod("tenant", asks("system", 299), ceilings=Ceilings()), pod("bank", {}, ceilings=Ceilings())
    assert adjustments([Container("tenant", tenant.priority, 1000), Container("bank", database.priority, -997)]) == {}
    assert desired_entries([tenant], lambda container: 1) == desired_entries([database], lambda container: 1)


@pytest.mark.parametrize(("ceiling", "placement"), [(199, Placement.OPEN), (200, Placement.ANY)])
def test_the_memory_of_a_system_pod_is_counted_unless_its_ceiling_allows_the_level(
    ceiling: int, placement: Placement
) -> None:
    assert placement_of(asks("system"), ceiling=ceiling) == (placement, False)


def test_entries_change_the_defaults() -> None:
    assert Ceilings.parse([]) == Ceilings({"kube-system": 300}, others=0)
    assert Ceilings.parse(["*=99", "a=1", "a=-5"]) == Ceilings({"kube-system": 300, "a": -5}, others=99)
    assert Ceilings.parse(["kube-system=200"]).for_pod("kube-system", {}) == 200


@pytest.mark.parametrize("entry", ["shop", "shop=", "=5", "shop=301", "shop=-300", "Shop=5", "team-*=5", "a=1,b=2"])
def test_a_malformed_entry_is_an_error(entry: str) -> None:
    with pytest.raises(ValueError, match=r"expected NAMESPACE=PRIORITY .* from -100 to 300, got"):
        Ceilings.parse([entry])
