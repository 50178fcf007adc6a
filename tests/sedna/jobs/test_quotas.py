"""Which ResourceQuotas the pods of a job exceed together."""

from typing import Any

import pytest

from informers import Object
from pysedna.sedna.jobs.children.quotas import exceeded_quota

GPU = "example.com/gpu"


@pytest.mark.parametrize(
    ("resources", "spec", "requested"),
    [
        ({"requests": {"cpu": "1500m"}}, {"hard": {"cpu": "4"}}, "cpu=4.5"),
        ({"requests": {"cpu": 1.5}}, {"hard": {"requests.cpu": "4500m"}}, None),
        ({"limits": {"memory": "1k"}}, {"hard": {"requests.memory": "2k"}}, "requests.memory=3000"),
        ({"limits": {"cpu": 2}, "requests": {"cpu": 1}}, {"hard": {"cpu": "4"}}, None),
        ({"limits": {"cpu": 2}, "requests": {"cpu": 1}}, {"hard": {"limits.cpu": "4"}}, "limits.cpu=6"),
        ({"limits": {GPU: 1}}, {"hard": {f"requests.{GPU}": "2"}}, f"requests.{GPU}=3"),
        ({"limits": {GPU: 1}}, {"hard": {f"limits.{GPU}": "2"}}, None),
        ({}, {"hard": {"count/pods": "2"}}, "count/pods=3"),
        ({}, {"hard": {"pods": "3", "services": "0", "requests.storage": "0"}}, None),
        ({}, {"hard": {"pods": "0"}, "scopes": ["Terminating"]}, None),
        ({}, {"hard": {"pods": "0"}, "scopeSelector": {"matchExpressions": [{"scopeName": "PriorityClass"}]}}, None),
        ({"requests": {"cpu": "many"}}, {"hard": {"cpu": "4"}}, None),
        ({"requests": {"cpu": "1e999999999"}}, {"hard": {"cpu": "4"}}, "cpu=2.76701161106e+19"),
        ({"requests": ["cpu"]}, {"hard": {"cpu": "4"}}, None),
        ({}, {}, None),
    ],
)
def test_three_pods_count_as_kubernetes_counts_them(resources: Any, spec: Any, requested: str | None) -> None:
    pods = [{"spec": {"containers": [{"resources": resources}]}}] * 3
    quotas = [Object.from_dict({"metadata": {"name": "team"}, "spec": spec})]
    message = exceeded_quota(pods, quotas, [])
    assert (message and message.split(", ")[1].removeprefix("requested: ")) == requested


@pytest.mark.parametrize(
    ("spec", "cpus"),
    [
        ({"containers": [{}, {}]}, 4),
        ({"containers": [{"resources": {"limits": {"cpu": 1}}}]}, 1),
        ({"containers": [{}], "initContainers": [{"restartPolicy": "Always"}, {}]}, 4),
    ],
)
def test_sidecars_and_the_defaults_of_a_limit_range_count(spec: Any, cpus: int) -> None:
    limits = [{"type": "Container", "default": {"cpu": "3"}, "defaultRequest": {"cpu": "2"}}]
    ranges = [Object.from_dict({"metadata": {"name": "team"}, "spec": {"limits": limits}})]
    quotas = [Object.from_dict({"metadata": {"name": "team"}, "spec": {"hard": {"cpu": "0"}}})]
    assert f"requested: cpu={cpus}," in str(exceeded_quota([{"spec": spec}], quotas, ranges))
