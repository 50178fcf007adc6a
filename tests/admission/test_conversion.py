"""What an API server is told when it asks for objects in another version."""

import json
import ssl
import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from urllib.request import urlopen

import pytest

from informers.objects.views import Json
from pysedna.admission import Certificate, serve_webhooks
from pysedna.admission.conversion import review_conversion
from pysedna.controller import Conversion, Manager
from pysedna.testing import FakeClient, self_signed
from tests.support.versions import CONVERSIONS, TO_V2, TimerV2, setup, timer


def body(*objects: Json) -> bytes:
    request = {"uid": "1", "desiredAPIVersion": TimerV2.api_version, "objects": objects}
    return json.dumps(
        {"apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview", "request": request}
    ).encode()


def test_a_batch_is_converted_in_order_before_the_manager_runs(tmp_path: Path) -> None:
    manager = Manager(FakeClient(), name="test", http=None)
    setup(manager)
    certificate, key = self_signed(tmp_path, "127.0.0.1")
    batch = body(timer("v3", duration="61s"), timer("v2", minutes=2), timer("v1", seconds=3))
    with serve_webhooks(manager, Certificate(certificate, key), address="127.0.0.1:0") as port:
        context = ssl.create_default_context(cafile=certificate)
        with urlopen(f"https://127.0.0.1:{port}/convert?timeout=30s", batch, timeout=60, context=context) as response:
            review = json.load(response)
    converted = [
        timer("v2", minutes=1, seconds=1, zone="UTC"),
        timer("v2", minutes=2),
        timer("v2", minutes=0, seconds=3, zone="UTC"),
    ]
    assert review == {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "ConversionReview",
        "response": {"uid": "1", "result": {"status": "Success"}, "convertedObjects": converted},
    }


def test_a_value_that_is_nested_too_deeply_fails_no_review_and_is_kept() -> None:
    deep = b'{"a":' * 9000 + b'"]"' + b"}" * 9000
    odd = timer("v1", seconds=3) | {"metadata": {"name": "odd", "managedFields": [{"fieldsV1": "@"}]}}
    result, answer = review_conversion(CONVERSIONS, 1 << 20, body(odd, timer("v1", seconds=4)).replace(b'"@"', deep))
    converted = json.loads(answer.replace(deep, b'"@"'))["response"]["convertedObjects"]
    assert (result, converted[0]["metadata"]) == ("allowed", odd["metadata"])
    assert [obj["spec"]["seconds"] for obj in converted] == [3, 4]


def failing(function: Callable[[object], object]) -> list[Conversion]:
    return [replace(TO_V2, from_hub=function)]


@pytest.mark.parametrize(
    ("obj", "conversions", "reason"),
    [
        (timer("v1", seconds="many"), CONVERSIONS, "Expected `int`, got `str` - at `$.spec.seconds`"),
        (timer("v9"), CONVERSIONS, "LookupError; see the log of the webhook"),
        (timer("v1", seconds=1), failing(lambda old: int("a secret")), "ValueError; see the log of the webhook"),
        (timer("v1", seconds=1), failing(lambda old: sys.exit("bye")), "SystemExit; see the log of the webhook"),
    ],
)
def test_one_failure_fails_the_review_and_names_the_object(
    obj: Json, conversions: Sequence[Conversion], reason: str, caplog: pytest.LogCaptureFixture
) -> None:
    result, answer = review_conversion(conversions, 1 << 20, body(timer("v2", minutes=1), obj))
    response = json.loads(answer)["response"]
    problem = f"cannot convert Timer default/tea from {obj['apiVersion']} to {TimerV2.api_version}"
    assert (result, response["result"]["status"], list(response)) == ("failed", "Failure", ["uid", "result"])
    assert response["result"]["message"].startswith(problem)
    assert response["result"]["message"].endswith(reason)
    assert caplog.messages == [response["result"]["message"]]


@pytest.mark.parametrize("sent", [b"{", b'{"request": {"uid": "1"}}', body(*[{}] * 20_000)], ids=range(3))
def test_a_body_that_is_not_a_review_or_too_large_is_refused(sent: bytes) -> None:
    with pytest.raises(ValueError, match="expected a ConversionReview"):
        review_conversion(CONVERSIONS, 1 << 20, sent)
