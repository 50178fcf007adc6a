"""The benchmarks run to their end and measure every row that they can. How fast is not tested."""

from collections.abc import Callable

import peer_programs
import pytest
from informer_runs import OFFICIAL, OURS, REFERENCES
from tables import NotAvailableError, Table

SmokeRun = Callable[..., dict[str, Table]]
NO_GO = "Go is not installed"


def without_go(tables: dict[str, Table]) -> None:
    """Every contender of client-go says why it is missing, and nothing else is."""
    for table in tables.values():
        assert not table.failed
        assert all("client-go" in name for name, why in table.missing.items() if why == NO_GO), table.missing
        assert not any("client-go" in name for name in table.rounds)


@pytest.mark.slow
def test_the_work_queue_is_measured_without_go(smoke_run: SmokeRun) -> None:
    tables = smoke_run("workqueue")
    without_go(tables)
    assert {"WorkQueue", "WorkQueue, get_batch", "queue.Queue"} <= set(tables["workers"].rounds)
    assert set(tables["memory"].rounds) == {"add_after, add, get, done", "add_after, cancel"}


@pytest.mark.slow
def test_every_watcher_sees_every_write(smoke_run: SmokeRun) -> None:
    assert set(smoke_run("watchers")["watchers"].rounds) == {"embedded cluster"}


@pytest.mark.slow
def test_writes_are_measured(smoke_run: SmokeRun) -> None:
    assert len(smoke_run("writes")["writes"].rounds) == 4


@pytest.mark.slow
def test_the_convergence_check_is_measured(smoke_run: SmokeRun) -> None:
    assert len(smoke_run("convergence")["convergence"].rounds) == 2


@pytest.mark.slow
def test_jobs_converge_without_duplicates_after_random_changes(smoke_run: SmokeRun) -> None:
    table = smoke_run("scale")["scale"]
    assert not table.failed
    assert set(table.rounds) == {"embedded cluster, 5 jobs"}


@pytest.mark.slow
def test_the_map_of_priorities_is_measured_where_bpf_is_available(smoke_run: SmokeRun) -> None:
    tables = smoke_run("qrm", go=True)  # with the usual PATH, to find the command `mount`
    for table in tables.values():
        assert not table.failed
        assert table.rounds or table.missing


@pytest.mark.slow
def test_informers_are_measured_without_go(smoke_run: SmokeRun) -> None:
    tables = smoke_run("informers", "fastest", "latency", "settings", "handlers", "idle")
    without_go(tables)
    assert set(tables["fastest"].rounds) == {OURS, f"{OURS}, compress=False"}
    assert set(tables["latency"].rounds) == {OURS}
    assert set(tables["settings"].rounds) == {
        OURS,
        f"{OURS}, index by a Python function",
        f"{OURS}, handlers read labels and status",
    }


@pytest.mark.kube
def test_every_peer_is_measured_where_it_is_available(smoke_run: SmokeRun) -> None:
    try:
        peer_programs.go_program("server")
        peer_programs.python_with_peers()
    except NotAvailableError as reason:
        pytest.skip(str(reason))
    tables = smoke_run("informers", "clients", "streamed", go=True) | smoke_run("workqueue", "workers", go=True)
    assert {name: table.missing for name, table in tables.items() if table.missing} == {}
    assert {OURS, OFFICIAL, *REFERENCES, "kopf (100 pods)"} <= set(tables["clients"].rounds)


@pytest.mark.slow
def test_the_tables_of_large_clusters_say_that_they_need_go(smoke_run: SmokeRun) -> None:
    assert all(table.missing == {"all": NO_GO} for table in smoke_run("large").values())


@pytest.mark.kube
def test_large_clusters_are_measured(smoke_run: SmokeRun) -> None:
    try:
        peer_programs.go_program("server")
    except NotAvailableError as reason:
        pytest.skip(str(reason))
    names = ("varied", "per-object", "million", "one-piece", "selectors", "controllers", "busy")
    assert all(table.rounds and not table.missing for table in smoke_run("large", *names, go=True).values())
