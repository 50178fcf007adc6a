"""What the memory plugin understands of the resource manager's requests."""

import json

import pytest

from qrm.errors import InvalidRequest
from qrm.plugin.messages import AGGREGATED_KEY, memory_request
from qrm.plugin.protocol import resourceplugin_pb2 as pb

GIB = 2**30


def request(container_type: int, together: str) -> pb.ResourceRequest:
    return pb.ResourceRequest(
        pod_uid="u",
        container_name="main",
        container_type=container_type,
        resource_requests={"memory": GIB},
        annotations={AGGREGATED_KEY: together},
    )


@pytest.mark.parametrize(
    ("quantity", "main", "sidecar"),
    [
        ("4Gi", 4 * GIB, 0),
        ("5e9", 5 * 10**9, 0),
        ("5E+9", 5 * 10**9, 0),
        ("3.5G", 3_500_000_000, 0),
        ("2500000000500m", 2_500_000_001, 0),
        (2 * GIB, 2 * GIB, 0),
        ("1M", GIB, 0),
        ("1e999999", 2**63 - 1, 0),
    ],
)
def test_the_main_container_is_given_the_request_of_the_whole_pod(quantity: object, main: int, sidecar: int) -> None:
    together = json.dumps({"cpu": "2", "memory": quantity})
    for container_type, size in ((pb.MAIN, main), (pb.SIDECAR, sidecar)):
        wanted = memory_request(request(container_type, together))
        assert wanted is not None
        assert wanted.size == size


@pytest.mark.parametrize("together", ["[]", "{", '{"memory": "4 GB"}', '{"memory": "."}'])
def test_requests_of_the_whole_pod_that_are_not_quantities_are_rejected(together: str) -> None:
    with pytest.raises(InvalidRequest, match="expected quantities in JSON, got"):
        memory_request(request(pb.MAIN, together))
