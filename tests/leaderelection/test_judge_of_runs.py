"""The judge of election logs finds each way to break a rule, and the schedules that it is used for."""

import pytest

from examples.network_partition.log import Entry
from leaderelection import Config
from tests.leaderelection.election_runs.judge import judge
from tests.leaderelection.election_runs.schedule import SERVER_KINDS, generate

CONFIG = Config(lease_duration=3, renew_deadline=2, retry_period=0.4)

# a leads and releases, then b leads: time, process, what, term, detail
GOOD = """
0.0 server stored 0
0.1 server stored 1 a
0.2 a started 1
0.3 a act 1
1.0 b saw -1 a
1.4 server stored 1 a
2.0 a act 1
2.1 a stopped 1
2.2 server stored 1
2.3 driver due -1 a b
2.4 server stored 2 b
2.5 b started 2
2.6 b act 2
2.7 a saw -1 b
4.0 b act 2
4.1 b stopped 2
"""
LATE = {f"{time} b": f"{time + 30} b" for time in (2.5, 2.6, 4.0, 4.1)}


def read(text: str) -> list[Entry]:
    entries = []
    for line in text.strip().splitlines():
        time, who, what, term, *detail = line.split(maxsplit=4)
        entries.append(Entry(float(time), who, what, int(term), *detail))
    return entries


@pytest.mark.parametrize(
    ("changes", "broken"),
    [
        pytest.param({}, [], id="a release"),
        pytest.param(
            {"2.6 b act 2": "1.9 b act 2", "2.5 b": "1.8 b"},
            ["one_leader_at_a_time", "told_to_stop_in_time", "terms_never_fall"],
            id="two leaders",
        ),
        pytest.param({"2.1 a stopped": "2.9 a stopped"}, ["told_to_stop_in_time"], id="the worker is told too late"),
        pytest.param(
            {"2.1 a stopped": "2.8 a stalled -1 0.7\n2.9 a stopped"}, [], id="the worker is late because of a stall"
        ),
        pytest.param({"b started 2": "b started 0", "b act 2": "b act 0", "b stopped 2": "b stopped 0"},
                     ["terms_never_fall"], id="an older term acts"),
        pytest.param({"b started 2": "b started 1", "b act 2": "b act 1", "b stopped 2": "b stopped 1"},
                     ["a_term_has_one_leader"], id="a term is granted twice"),
        pytest.param({"2.2 server": "1.5 server"}, ["only_the_holder_releases"], id="another process releases"),
        pytest.param({"2.1 a stopped 1\n": ""}, ["each_start_has_one_stop"], id="a term does not stop"),
        pytest.param({"2.1 a stopped 1": "2.1 a killed -1"}, [], id="the leader is killed"),
        pytest.param({"2.1 a": "1.9 a"}, ["each_start_has_one_stop"], id="an act after the stop"),
        pytest.param({"4.0 b act 2": "4.0 b started 3"}, ["each_start_has_one_stop"], id="two starts"),
        pytest.param({"2.7 a saw": "2.7 a failed"}, ["each_start_has_one_stop"], id="a process fails"),
        pytest.param({"stored 2 b": "stored 3 b"}, ["terms_are_counted"], id="a term is skipped"),
        pytest.param({"2.2 server stored 1": "2.2 server stored 2"}, ["terms_are_counted"], id="a release counts"),
        pytest.param({"2.2 server stored 1": "2.2 server deleted 1"}, ["terms_are_counted"],
                     id="a created Lease counts as a term"),
        pytest.param({"2.2 server stored 1\n": ""}, ["no_lease_is_taken_early"], id="a lease is taken from its holder"),
        pytest.param(LATE, ["a_leader_is_found_in_time"], id="the next leader is late"),
        pytest.param({**LATE, "0.0 server": "32.0 b stalled -1 29\n0.0 server"}, [], id="the next leader was stalled"),
        pytest.param({"driver due -1 a b": "driver due -1 c"}, ["a_leader_is_found_in_time"], id="no leader"),
        pytest.param({"2.7 a saw": "1.5 a saw"}, ["another_leader_ends_the_term"], id="another leader was seen"),
    ],
)  # fmt: skip
def test_the_judge_names_the_rule_that_is_broken(changes: dict[str, str], broken: list[str]) -> None:
    text = GOOD
    for old, new in changes.items():
        assert old in text
        text = text.replace(old, new)
    assert list(judge(read(text), CONFIG)) == broken


def test_client_go_may_act_longer_but_not_beyond_its_stalls() -> None:
    late = GOOD.replace("2.0 a act", "2.8 a act").replace("2.1 a stopped", "2.9 a stopped").replace("2.2 s", "2.95 s")
    config = Config(lease_duration=6, renew_deadline=2, retry_period=0.4)  # the margin of client-go is 2.8 s
    assert "one_leader_at_a_time" in judge(read(late), config, client_go=["a"])
    stalled = late + "2.7 a stalled -1 2.4\n"
    assert "one_leader_at_a_time" not in judge(read(stalled), config, client_go=["a"])
    assert "one_leader_at_a_time" in judge(read(stalled), config)


def test_a_fault_schedule_is_deterministic_and_spares_one_candidate() -> None:
    for seed in range(300):
        faults = generate(seed, 3.0)
        assert faults == generate(seed, 3.0)
        for fault in faults:
            others = [other for other in faults if other.start <= fault.start < other.end]
            at_server = [other for other in others if other.kind in SERVER_KINDS]
            assert len(at_server) <= 1
            assert len(others) - len(at_server) <= 2
