"""How the status page and its state are served."""

import base64
import gzip
import hashlib
import json
import re
from email.message import Message

import pytest

from pysedna.controller.manager.health import Response
from pysedna.sedna.status import web
from pysedna.sedna.status.web import StatusPage
from tests.sedna.status import snapshots


def headers(**fields: str) -> Message:
    message = Message()
    for name, value in {"Host": "127.0.0.1:8080", **fields}.items():
        message[name.replace("_", "-")] = value
    return message


def test_the_state_is_sent_again_only_if_it_has_changed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(web, "MAX_AGE", 0.0)
    shown = [snapshots.plant(10)]
    page = StatusPage(lambda: shown[0])
    first = page.state(headers())
    again = page.state(headers(If_None_Match=first.headers["ETag"]))
    assert (first.status, again.status, again.body) == (200, 304, b"")
    shown[0] = snapshots.outage()
    changed = page.state(headers(If_None_Match=first.headers["ETag"]))
    assert changed.status == 200
    assert json.loads(changed.body)["problems"][0]["title"] == "The API server does not respond"


def test_a_snapshot_is_built_on_demand_and_shared_between_readers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(web, "MAX_AGE", 3600.0)
    made = []
    page = StatusPage(lambda: made.append(1) or snapshots.plant(10))  # type: ignore[func-returns-value]
    page.page(headers())
    assert made == []
    for _ in range(5):
        assert page.state(headers()).status == 200
    assert made == [1]


def test_the_state_is_compressed_for_clients_that_accept_it() -> None:
    page = StatusPage(lambda: snapshots.plant(300))
    plain, zipped = page.state(headers()), page.state(headers(Accept_Encoding="gzip, br"))
    assert gzip.decompress(zipped.body) == plain.body
    assert zipped.headers["Content-Encoding"] == "gzip"
    assert len(zipped.body) < len(plain.body) / 5


def test_the_page_may_run_its_own_script_only() -> None:
    answer = StatusPage(lambda: snapshots.plant(10)).page(headers())
    policy = answer.headers["Content-Security-Policy"]
    for tag in ("script", "style"):
        inside = re.findall(rf"<{tag}>(.*?)</{tag}>".encode(), answer.body, re.DOTALL)
        digest = base64.b64encode(hashlib.sha256(inside[0]).digest()).decode()
        assert len(inside) == 1
        assert f"{tag}-src 'sha256-{digest}';" in policy
    assert "default-src 'none'" in policy
    assert "unsafe" not in policy


@pytest.mark.parametrize("host", ["127.0.0.1:8080", "[::1]:8080", "10.0.0.7", "localhost", "LOCALHOST:80"])
def test_the_page_is_served_under_addresses_and_localhost(host: str) -> None:
    assert asked_as(host) == [200, 200]


@pytest.mark.parametrize("host", ["evil.example", "127.0.0.1.evil.example", "localhost.evil.example:80", "", "["])
def test_a_foreign_name_that_leads_to_this_address_is_rejected(host: str) -> None:
    assert asked_as(host) == [403, 403]


def asked_as(host: str) -> list[int]:
    page, message = StatusPage(lambda: snapshots.plant(10)), Message()
    message["Host"] = host
    answers: list[Response] = [page.page(message), page.state(message)]
    return [answer.status for answer in answers]
