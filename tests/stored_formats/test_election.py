"""The Lease and the fencing token of an earlier version still keep other candidates out."""

import json
import threading
from pathlib import Path

import pytest

from leaderelection import Config, LeaderElector, Leadership, LeaseLock, Superseded, fenced_update
from leaderelection.core import ElectorCore
from pysedna.testing import FakeClient
from tests.leaderelection.test_fencing import step, term

SAMPLE = Path(__file__).parent / "samples/8393b4c1/election.json"
MAP, LEASE = ("v1", "ConfigMap"), ("coordination.k8s.io/v1", "Lease")


@pytest.fixture
def client() -> FakeClient:
    """A cluster in which replica-2 leads in the second term with the token 6, and has written the ConfigMap "plan"."""
    return FakeClient(*json.loads(SAMPLE.read_text()))


def test_a_candidate_waits_for_the_duration_of_the_lease(client: FakeClient) -> None:
    record, core = LeaseLock(client, "default/shop").get(1), ElectorCore("replica-3", Config())
    core.campaign()
    assert core.on_read(record, 0, 1) is None
    assert core.on_read(record, 14, 1) is None
    write = core.on_read(record, 16, 1)
    assert write is not None
    assert (write.record.holder, write.record.transitions) == ("replica-3", 3)


def test_the_write_of_an_earlier_term_is_rejected(client: FakeClient) -> None:
    with pytest.raises(Superseded):
        fenced_update(term(5), client.resource(MAP), "default/plan", step("late"))
    assert not client.writes


@pytest.mark.timeout(30)  # a candidate that misreads the Lease would campaign forever
def test_the_next_leader_may_write(client: FakeClient) -> None:
    def work(leadership: Leadership) -> None:
        fenced_update(leadership, client.resource(MAP), "default/plan", step(f"term {leadership.number}"))

    client.resource(LEASE).patch("default/shop", {"spec": {"holderIdentity": ""}})
    LeaderElector(LeaseLock(client, "default/shop"), "replica-3", on_started_leading=work).run(threading.Event())
    assert client.resource(MAP).get("default/plan")["data"]["step"] == "term 3"
