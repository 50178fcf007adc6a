"""The demo's checks of a rollout notice every site that is down, however briefly."""

from collections.abc import Set

import pytest

from informers import Object
from pysedna.sedna.demo import StepFailed
from pysedna.sedna.demo.history import ObservedEvent
from pysedna.sedna.demo.rollout import SITES, WORKER_LABELS, check_one_site_hit, check_waves, sites_down


def event(
    site: str, pod: str = "old", *, type: str = "MODIFIED", ready: bool = True, **metadata: object
) -> ObservedEvent:
    body = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": f"{site}-{pod}", "uid": f"{site}-{pod}", "labels": WORKER_LABELS, **metadata},
        "spec": {"nodeName": site},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": str(ready)}]},
    }
    return ObservedEvent(0.0, type, Object.from_dict(body))


def down_after(*events: ObservedEvent) -> list[Set[str]]:
    return sites_down([*map(event, SITES), *events], mark=len(SITES))


@pytest.mark.parametrize(
    "loss",
    [
        event("site-1", ready=False),
        event("site-1", deletionTimestamp="2027-01-15T08:00:00Z"),
        event("site-1", type="DELETED"),
    ],
    ids=["not ready", "terminating", "deleted"],
)
def test_a_site_is_down_from_the_loss_of_its_worker_until_a_new_worker_is_ready(loss: ObservedEvent) -> None:
    starting = event("site-1", "new", ready=False)
    assert down_after(loss, starting) == [{"site-1"}]
    assert down_after(loss, starting, event("site-1", "new")) == [{"site-1"}, set()]


def test_a_pod_that_is_no_worker_does_not_serve_a_site() -> None:
    assert down_after(event("site-1", ready=False), event("site-1", "download", labels={})) == [{"site-1"}]


def test_waves_of_one_site_and_then_two_sites_pass() -> None:
    assert check_waves([{"a"}, set(), {"b"}, {"b", "c"}, {"c"}, set()]) == 2


@pytest.mark.parametrize(
    ("moments", "complaint"),
    [
        ([], "one site in the first wave, found none"),
        ([{"a"}, {"a", "b"}, {"b"}, set()], "one site in the first wave, found a, b"),
        ([{"a"}, set(), {"b"}, {"b", "c"}, {"b", "c", "d"}], "at most 2 sites to be down at a time, found b, c, d"),
    ],
)
def test_a_wave_of_the_wrong_size_fails(moments: list[Set[str]], complaint: str) -> None:
    with pytest.raises(StepFailed, match=complaint):
        check_waves(moments)


def test_a_bad_model_may_stop_one_site_but_no_second_site_later() -> None:
    assert check_one_site_hit([{"a"}, set(), {"a"}, set()]) == "a"
    with pytest.raises(StepFailed, match="to stop one site, found a, b"):
        check_one_site_hit([{"a"}, set(), {"b"}, set()])
