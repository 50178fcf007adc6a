"""The counts of the failover benchmark are promises, unlike its times. They hold behind a real haproxy."""

import etcd_pause
import failover
import pytest
from cluster import Cluster
from operators import OURS
from programs import Programs
from setting import Setting

from pysedna.testing import ControlPlane

pytestmark = [pytest.mark.kube, pytest.mark.platform]


def test_idle_timeouts_and_a_pause_of_etcd_cost_no_list_and_no_lease() -> None:
    programs = Programs()
    if programs.haproxy.path is None:
        pytest.skip(programs.haproxy.problem)
    with ControlPlane(controllers=()) as plane:
        table = failover.compare(Setting(Cluster(plane), programs, rounds=1, quick=True))
    (figures,) = table.rounds[OURS]
    assert (figures[failover.RELISTS], figures[etcd_pause.LISTS], figures[etcd_pause.LEASES]) == (0, 0, 0)
    assert figures[failover.REQUESTS] <= 0.5
