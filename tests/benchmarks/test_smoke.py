"""pysedna's rows can be measured on a real control plane. No peer is installed, and no speed is judged."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import latency
import official
import operators
import pytest
import two_leaders
from cluster import Cluster
from peers.page import CRD
from programs import Programs
from questions import QUESTIONS
from run import TABLES
from setting import Setting

from pysedna.testing import BinariesMissingError, ControlPlane

pytestmark = pytest.mark.kube


@pytest.fixture
def setting() -> Iterator[Setting]:
    """A control plane of its own, because the benchmarks write into its etcd."""
    try:
        with ControlPlane(controllers=()) as plane:
            yield Setting(Cluster(plane), Programs(), rounds=1, quick=True)
    except BinariesMissingError as error:
        pytest.skip(str(error))


def test_our_rows_are_measured_and_wrong_results_are_refused(setting: Setting) -> None:
    cluster = setting.cluster
    cluster.install_crds([CRD])
    namespace = cluster.new_namespace()
    page = {"metadata": {"name": "a", "namespace": namespace}, "spec": {"title": "a", "text": ""}}
    cluster.client.resource(*operators.PAGE).create(page)
    with pytest.raises(RuntimeError, match="3 objects are wrong or missing, such as ConfigMap a"):
        operators.check(cluster, namespace)

    for name in ("operators", "lists", "sedna", "busy"):  # the others are tested below, or reuse these parts
        table = TABLES[name](setting)
        assert table.rounds, table.markdown()
        assert not table.failed, table.markdown()
    requests = latency.measure(setting, operators.OURS, cluster.kubeconfig)[operators.REQUESTS]  # without the proxy
    assert round(requests) == 11  # a busy server counts a request late, or fails one


@pytest.mark.parametrize("name", ["reads", "growth", "webhooks", "job"])
def test_a_table_has_the_figures_that_the_page_shows(setting: Setting, name: str) -> None:
    table = TABLES[name](setting)
    assert not table.failed, table.markdown()
    shown = {line.column for question in QUESTIONS for line in question.lines if line.table == name}
    assert shown <= {column for rounds in table.rounds.values() for column in rounds[0]}


def test_a_hub_is_measured_with_dead_members_and_behind_a_dead_webhook(setting: Setting) -> None:
    table = TABLES["hub"](setting)
    assert not table.failed, table.markdown()
    assert table.missing.keys() <= {"gateway restarts"}  # which needs haproxy


def test_only_the_official_elector_keeps_working_on_a_silent_connection(setting: Setting) -> None:
    programs = Programs(python_peers=setting.programs.ours)  # the tests have the official client too
    table = official.compare(replace(setting, programs=programs))
    assert not table.missing, table.markdown()
    assert table.values(official.OFFICIAL, two_leaders.OLD_LEADER) == [pytest.approx(official.QUICK_SILENCE)]
    assert min(table.values(official.OFFICIAL, two_leaders.TWO_LEADERS)) > 0
    assert table.values(official.OURS, two_leaders.TWO_LEADERS) == [0]


def test_a_candidate_that_crashes_fails_the_measurement_with_its_log(setting: Setting, tmp_path: Path) -> None:
    script = tmp_path / "candidate.py"
    script.write_text("raise SystemExit('no such module')")
    with pytest.raises(RuntimeError, match=r"exited before the first candidate led.*\nno such module"):
        two_leaders.measure(setting.cluster, 60, setting.programs.ours, str(script))
