"""The histories are only as strict as `Consent`: an action must explain the deletions that it causes, and no others."""

from dataclasses import replace
from typing import Any

import pytest

from informers import Object
from tests.controller.stateful_set_histories.consent import Consent

BOTH = {"whenDeleted", "whenScaled"}
NO_ACTION = Consent(replicas=[3], partition=0, deleting_policies=BOTH)


def of_replica(number: int) -> Object:
    reference = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "set"}
    return Object.from_dict({"metadata": {"name": f"db-{number}", "uid": str(number), "ownerReferences": [reference]}})


@pytest.mark.parametrize(
    ("actions", "pods", "claims"),
    [
        pytest.param({}, [], [], id="no action"),
        pytest.param({"replicas": [3, 2]}, [2], [2], id="scale-down"),
        pytest.param({"replicas": [3, 1, 3]}, [1, 2], [1, 2], id="scale-down that is undone"),
        pytest.param({"replicas": [3, 2], "deleting_policies": {"whenDeleted"}}, [2], [], id="whenScaled: Retain"),
        pytest.param({"replicas": [2, 3]}, [2], [], id="scale-up"),
        pytest.param({"has_deleted_database": True}, [0, 1, 2], [0, 1, 2], id="deletion"),
        pytest.param(
            {"has_deleted_database": True, "deleting_policies": {"whenScaled"}}, [0, 1, 2], [], id="whenDeleted: Retain"
        ),
        pytest.param({"announcement": "pods restart"}, [0, 1, 2], [], id="announced restart"),
        pytest.param({"announced_pods": {"db-1"}}, [1], [], id="announced deletion of a pod"),
        pytest.param({"has_rollout_by_others": True, "partition": 2}, [2], [], id="rollout above a partition"),
        pytest.param({"has_lost_fields": True}, [0, 1, 2], [], id="lost fields"),
        pytest.param({"orphaned": {"predecessor"}}, [], [], id="successor of an orphaned StatefulSet"),
        pytest.param({"deleted_pods": {"1"}}, [1], [], id="deleted pod"),
    ],
)
def test_an_action_explains_only_its_own_deletions(actions: dict[str, Any], pods: list[int], claims: list[int]) -> None:
    consent = replace(NO_ACTION, **actions)
    assert [number for number in range(3) if consent.for_pod(of_replica(number))] == pods
    assert [number for number in range(3) if consent.for_claim(of_replica(number))] == claims
