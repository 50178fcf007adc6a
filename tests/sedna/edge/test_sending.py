"""What a node is sent, in which order and when; with a recorded round of a real local controller."""

import json
import math
from itertools import pairwise
from typing import Any

import pytest

from informers import Object
from pysedna.sedna.edge import EdgeObject, InsecureConnection, Key, Memory
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.node import Record, Save, Send, Wait
from pysedna.sedna.edge.objects import edge_dataset, edge_object

NODE = "edge-0"
ANSWER = 0.01  # seconds until a node answers a ping


def named(key: str, content: str = "", **more: Any) -> EdgeObject:
    kind, name = key.split("/")
    return EdgeObject(Key(kind, "default", name), content.encode(), **more)


def stored(kind: str, name: str, **more: Any) -> Object:
    metadata = {"name": name, "namespace": "default", "uid": "u", "annotations": {"of": "user"}}
    return Object.from_dict({"apiVersion": "sedna.io/v1alpha1", "kind": kind, "metadata": metadata, **more})


class Player:
    """Plays the part of the server and a node that answers at once."""

    def __init__(self, ledger: Record | None = None, existing: list[Key] | None = None) -> None:
        self.now = 0.0
        self.claims = Claims(secure=True)
        self.claims.restore({NODE: ledger} if ledger else {}, existing or [])
        self.sent: list[tuple[float, Send]] = []
        self.saved: list[Record] = []
        self.claims.connect(NODE, self.now)

    def claim(self, owner: str, *objects: EdgeObject) -> None:
        self.claims.claim(named(owner).key, {NODE: objects})

    def until(self, end: float) -> list[str]:
        """Let time pass, and return what is sent meanwhile."""
        before = len(self.sent)
        while self.now < end:
            step = self.claims.next(NODE, self.now)
            if isinstance(step, Send):
                self.sent.append((self.now, step))
                self.now += ANSWER
                self.claims.acknowledge(NODE, self.now)
            elif isinstance(step, Save):
                self.saved.append(step.record)
                self.claims.on_saved(NODE, step.record)
            else:
                self.now = end if step.seconds is None else min(end, self.now + step.seconds)
        return [f"{send.operation} {send.key.kind}/{send.key.name}" for _, send in self.sent[before:]]


def test_deletes_come_first_then_datasets_models_and_jobs() -> None:
    player = Player({named("job/old").key: ""})
    player.now = 1.0
    player.claim("job/j", named("job/j"), named("model/m"), named("dataset/d"))
    assert player.until(2.0) == ["delete job/old", "insert dataset/d", "insert model/m", "insert job/j"]
    times = [time for time, _ in player.sent]
    assert all(later - earlier >= 0.02 for earlier, later in pairwise(times))


def test_the_ledger_knows_an_object_before_the_node_does_and_until_it_is_deleted() -> None:
    player = Player()
    player.claim("job/j", named("job/j", identity="1"))
    key = named("job/j").key
    assert isinstance(player.claims.next(NODE, 1.0), Save)
    assert isinstance(player.claims.next(NODE, 1.0), Wait), "until it is saved"
    player.claims.on_saved(NODE, {key: "1"})
    player.now = 1.0
    assert player.until(40.0) == ["insert job/j", "insert job/j"]
    player.claim("job/j")
    assert player.until(69.0) == ["delete job/j"]
    assert player.saved == []
    assert player.until(80.0) == ["delete job/j"]
    assert player.saved == [{}]


def test_a_job_is_deleted_before_its_dataset() -> None:
    player = Player()
    player.claim("job/j", named("dataset/d"), named("job/j"))
    player.until(5.0)
    player.claim("job/j")
    assert player.until(6.0) == ["delete job/j", "delete dataset/d"]


def test_the_last_frame_is_repeated_unless_the_node_reports_on_the_object() -> None:
    player = Player()
    player.claim("job/a", named("job/a"))
    player.claim("job/b", named("job/b"))
    assert player.until(10.0) == ["insert job/a", "insert job/b"]
    assert player.claims.on_report(NODE, named("job/b").key)
    assert player.until(100.0) == ["insert job/a"]


def test_delivered_since_is_the_time_when_the_current_content_was_first_sent() -> None:
    player, key = Player(), named("job/j").key
    player.claim("job/j", named("job/j", "1"))
    assert player.claims.delivered_since(NODE, key) is None
    player.until(40.0)
    assert player.claims.delivered_since(NODE, key) == pytest.approx(0.0, abs=1.0), "repeating it changes nothing"
    player.claim("job/j", named("job/j", "2"))
    assert player.claims.delivered_since(NODE, key) is None
    player.until(50.0)
    assert player.claims.delivered_since(NODE, key) == pytest.approx(40.0, abs=1.0)
    player.claims.disconnect(NODE)
    assert player.claims.delivered_since(NODE, key) is None


def test_an_object_with_another_identity_replaces_the_old_one_after_a_second() -> None:
    player = Player()
    player.claim("job/j", named("job/j", identity="1"))
    player.until(5.0)
    player.claim("job/j", named("job/j", identity="2"))
    assert player.until(7.0) == ["delete job/j", "insert job/j"]
    assert player.sent[-1][0] - player.sent[-2][0] >= 1.0


def test_an_idle_state_is_sent_before_an_object_is_deleted_to_be_replaced() -> None:
    player = Player()
    player.claim("job/j", named("job/j", "old", identity="1"))
    player.until(5.0)
    player.claim("job/j", named("job/j", "new", identity="2", before_delete=b"harmless"))
    player.until(10.0)
    assert [send.content for _, send in player.sent] == [b"old", b"harmless", b"{}", b"new"]
    assert [record[named("job/j").key] for record in player.saved] == ["1", "2"]


def test_the_earlier_state_is_replayed_if_the_node_may_have_lost_it() -> None:
    player = Player()
    evaluated = named("job/j", "evaluate", needs=Memory.REPLAYED, replay=b"train")
    player.claim("job/j", named("job/j", "train", needs=Memory.COMPLETE))
    player.until(5.0)
    player.claim("job/j", evaluated)
    player.until(10.0)
    assert [send.content for _, send in player.sent] == [b"train", b"evaluate"], "it has collected the samples itself"
    player.claims.disconnect(NODE)
    player.claims.connect(NODE, player.now)
    assert player.until(39.0) == ["delete job/j", "insert job/j", "insert job/j"]
    (replayed, first), (shown, second) = player.sent[-2:]
    assert (first.content, second.content) == (b"train", b"evaluate")
    assert shown - replayed >= 25.0


def test_the_earlier_state_is_replayed_if_the_node_has_never_received_it() -> None:
    player = Player()
    player.claim("job/j", named("job/j", "running"))
    player.until(5.0)
    player.claim("job/j", named("job/j", "evaluate", needs=Memory.REPLAYED, replay=b"train"))
    player.until(39.0)
    assert [send.content for _, send in player.sent] == [b"running", b"{}", b"train", b"evaluate"]


def test_a_job_is_sent_after_its_dataset_was_deleted_and_inserted_again() -> None:
    player = Player()
    player.claim("dataset/d", named("dataset/d", needs=Memory.COMPLETE))
    player.until(5.0)
    player.claims.disconnect(NODE)
    player.claims.connect(NODE, player.now)
    player.claim("job/j", named("job/j"))
    assert player.until(10.0) == ["delete dataset/d", "insert dataset/d", "insert job/j"]


def test_a_model_stays_while_any_job_claims_it() -> None:
    player = Player()
    player.claim("job/a", named("model/m"))
    player.claim("job/b", named("model/m"))
    player.until(1.5)
    player.claim("job/a")
    assert player.until(20.0) == []
    player.claim("job/b")
    assert player.until(21.0) == ["delete model/m"]


def test_objects_of_an_earlier_manager_stay_until_all_possible_owners_have_claimed() -> None:
    a, b, gone, model = (named(key).key for key in ("job/a", "job/b", "job/gone", "model/m"))
    player = Player(dict.fromkeys((a, b, gone, model), ""), [a, b, model])
    assert player.until(5.0) == ["delete job/gone"]
    player.claim("job/a")
    assert player.until(10.0) == ["delete job/a"]
    player.claim("job/b", named("job/b"))
    assert player.until(15.0) == ["delete model/m", "insert job/b"]


def test_a_node_may_report_on_an_object_of_an_earlier_manager_before_its_controller_has_claimed() -> None:
    job, gone = (named(key).key for key in ("job/a", "job/gone"))
    claims = Player(dict.fromkeys((job, gone), ""), [job]).claims
    assert (claims.on_report(NODE, job), claims.on_report(NODE, gone)) == (True, False)
    claims.claim(job, {})
    assert not claims.on_report(NODE, job)


def test_a_late_report_on_an_object_that_was_replaced_is_dropped() -> None:
    player, key = Player(), named("job/j").key
    player.claim("job/j", named("job/j", identity="1"))
    player.until(5.0)
    player.claim("job/j", named("job/j", identity="2"))
    assert not player.claims.on_report(NODE, key)
    player.until(7.0)
    assert player.claims.on_report(NODE, key)


def test_credentials_are_claimed_for_encrypted_connections_only() -> None:
    data = stored("Dataset", "d", spec={"url": "s3://d", "format": "txt", "nodeName": NODE, "credentialName": "s"})
    secret = edge_dataset(data, {"ACCESS_KEY_ID": "id"})
    with pytest.raises(InsecureConnection, match="dataset/default/d"):
        Claims().claim(secret.key, {NODE: [secret]})
    Claims(secure=True).claim(secret.key, {NODE: [secret]})


def test_annotations_of_users_are_not_sent() -> None:
    sent = json.loads(edge_object(stored("FederatedLearningJob", "j", spec={"a": 1}, status={"active": 1})).content)
    assert sent == {
        "apiVersion": "sedna.io/v1alpha1",
        "kind": "FederatedLearningJob",
        "metadata": {"name": "j", "namespace": "default", "annotations": {}},
        "spec": {"a": 1},
    }


def test_the_message_about_a_federated_job_does_not_grow_with_its_trainers() -> None:
    def sent(trainers: int) -> bytes:
        workers = [{"dataset": {"name": f"data-{index}"}} for index in range(trainers)]
        return edge_object(stored("FederatedLearningJob", "j", spec={"trainingWorkers": workers})).content

    assert sent(100) == sent(1)


def test_the_cached_object_stays_as_it_is_when_it_is_sent() -> None:
    cached = stored("Dataset", "d", spec={"url": "s3://d", "format": "TXT", "nodeName": NODE})
    assert cached["spec"]["format"] == "TXT"
    sent = json.loads(edge_dataset(cached, {"ACCESS_KEY_ID": "id"}).content)
    assert (sent["spec"]["format"], list(sent["metadata"]["annotations"])) == ("txt", ["sedna.io/credential"])
    assert (cached["spec"]["format"], cached.annotations) == ("TXT", {"of": "user"})


# A round and a half of incremental learning with a real local controller: frames, when they were sent, and the state of
# the job that they showed.
RECORDED = [
    (0.03, "dataset/helmets", ""),
    (0.07, "model/deployed", ""),
    (0.09, "model/initial", ""),
    (0.14, "incrementallearningjob/helmet", "Train Waiting 1"),
    (10.42, "incrementallearningjob/helmet", "Train Starting 1"),
    (11.42, "incrementallearningjob/helmet", "Eval Waiting 1"),
    (20.24, "incrementallearningjob/helmet", "Eval Starting 1"),
    (21.25, "incrementallearningjob/helmet", "Deploy Waiting 1"),
    (30.05, "dataset/helmets", ""),
    (30.08, "model/deployed", ""),
    (30.11, "model/initial", ""),
    (30.28, "incrementallearningjob/helmet", "Train Waiting 2"),
    (60.25, "incrementallearningjob/helmet", "Train Starting 2"),
    (61.26, "incrementallearningjob/helmet", "Eval Waiting 2"),
]
# When the manager learned of each state: from reports of the local controller, and of the workers through it.
STATES = [
    (0.12, "Train Waiting 1"),
    (10.40, "Train Starting 1"),
    (10.48, "Eval Waiting 1"),
    (20.22, "Eval Starting 1"),
    (20.30, "Deploy Waiting 1"),
    (30.26, "Train Waiting 2"),
    (60.23, "Train Starting 2"),
    (60.32, "Eval Waiting 2"),
]
CONTENTS = {
    "dataset/helmets": '{"apiVersion":"sedna.io/v1alpha1","kind":"Dataset","metadata":{"annotations":{},'
    '"name":"helmets","namespace":"default"},"spec":{"format":"txt","nodeName":"edge1","url":"/data/d.txt"}}',
    "model/deployed": '{"apiVersion":"sedna.io/v1alpha1","kind":"Model","metadata":{"annotations":{},'
    '"name":"deployed","namespace":"default"},"spec":{"format":"pb","url":"/models/deployed.pb"}}',
    "model/initial": '{"apiVersion":"sedna.io/v1alpha1","kind":"Model","metadata":{"annotations":{},'
    '"name":"initial","namespace":"default"},"spec":{"format":"pb","url":"/models/initial.pb"}}',
}


def test_the_objects_of_a_recorded_round_give_the_same_frames() -> None:
    player = Player()
    data = stored("Dataset", "helmets", spec={"url": "/data/d.txt", "format": "TXT", "nodeName": "edge1"})
    models = [
        edge_object(stored("Model", name, spec={"url": f"/models/{name}.pb", "format": "pb"}))
        for name in ("initial", "deployed")
    ]
    player.claim("dataset/helmets", edge_dataset(data))
    for time, state in STATES:
        player.until(time)
        player.claims.on_report(NODE, named("incrementallearningjob/helmet").key)
        player.claim("incrementallearningjob/helmet", *models, named("incrementallearningjob/helmet", state))
    player.until(62.0)
    sent = [(f"{send.key.kind}/{send.key.name}", send.content.decode()) for _, send in player.sent]
    assert sent == [(key, state or CONTENTS[key]) for _, key, state in RECORDED]
    for (time, send), (recorded, *_) in zip(player.sent, RECORDED, strict=True):
        assert time == pytest.approx(recorded, abs=0.2), send


def test_new_keys_wait_for_a_check_that_began_after_they_changed() -> None:
    player = Player()

    def claim(key: str, format: str) -> None:
        spec = {"url": "s3://b/d", "format": format}
        player.claim("dataset/d", edge_dataset(stored("Dataset", "d", spec=spec), {"ACCESS_KEY_ID": f'"{key}'}))

    player.claims.on_checked(NODE, -math.inf)
    for end, key in ((2.0, "old"), (6.0, "new")):
        claim(key, "txt")
        assert player.until(end) == []
        since = player.claims.unchecked_since(NODE)
        assert since is not None
        player.claims.on_checked(NODE, since)
        assert player.until(end + 2) == ["insert dataset/d"]
    claim("new", "csv")
    assert player.until(10.0) == ["insert dataset/d"], "the same keys need no check"


def test_objects_beyond_the_ledger_share_of_a_namespace_are_withheld_until_there_is_room(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("pysedna.sedna.edge.shares.CAPACITY", 400)  # two objects per namespace
    player, other = Player(), Key("dataset", "other", "z")
    player.claim("dataset/a", named("dataset/a"))
    player.claim("job/j", named("job/j"), named("model/m"))
    player.claims.claim(other, {NODE: [EdgeObject(other, b"")]})
    assert player.until(1.0) == ["insert dataset/a", "insert dataset/z"], "no job is sent without its Model"
    assert "share of the node's ledger" in str(player.claims.withheld(named("job/j").key))
    monkeypatch.setattr("pysedna.sedna.edge.shares.CAPACITY", 440)
    player.claim("dataset/a")
    assert player.until(60.0)[-2:] == ["insert model/m", "insert job/j"]
    assert player.claims.withheld(named("job/j").key) is None


def test_namespaces_take_turns() -> None:
    player, other = Player(), Key("job", "other", "z")
    for name in "abc":
        player.claim(f"dataset/{name}", named(f"dataset/{name}"))
    player.claims.claim(other, {NODE: [EdgeObject(other, b"")]})
    assert player.until(1.0)[:2] == ["insert dataset/a", "insert job/z"]


def test_a_rejected_record_holds_back_only_the_objects_that_the_ledger_lacks() -> None:
    player = Player()
    player.claim("job/j", named("job/j"))
    player.until(2.0)
    player.claim("dataset/d", named("dataset/d"))
    step = player.claims.next(NODE, player.now)
    assert isinstance(step, Save)
    player.claims.on_save_failed(NODE, step.record, "denied", math.inf)
    player.claim("job/j", named("job/j", "changed"))
    assert set(player.until(1000.0)) == {"insert job/j"}
    assert "cannot be written: denied" in str(player.claims.withheld(named("dataset/d").key))
    player.claim("dataset/e", named("dataset/e"))
    assert player.until(1001.0) == ["insert dataset/d", "insert dataset/e"], "another record is tried"


def test_an_object_that_is_claimed_during_a_write_of_the_ledger_displaces_no_other() -> None:
    player = Player()
    player.claim("job/a", named("job/a"))
    for name in "bc":
        step = player.claims.next(NODE, 1.0)
        assert isinstance(step, Save)
        assert named("job/a").key in step.record
        player.claim(f"job/{name}", named(f"job/{name}"))
        player.claims.on_saved(NODE, step.record)
    assert player.until(2.0) == ["insert job/a", "insert job/b", "insert job/c"]
