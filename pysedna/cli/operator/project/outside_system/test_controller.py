import pytest
from pysedna import ObjectMeta, Status
from pysedna.testing import FakeClient, assert_converges, reconcile_once

from PACKAGE import controller
from PACKAGE.controller import CREDENTIALS, Setting, SettingSpec, key_of, setup

SETTING = Setting(
    metadata=ObjectMeta(name="greeting", namespace="default"),
    spec=SettingSpec(value="Hello"),
    status=Status(),
)
SECRET = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": CREDENTIALS._asdict(),
    "stringData": {"host": "https://consul.example.com", "token": "for-tests"},
}


class FakeConsul:
    """Has the methods of `Consul`, and keeps the keys in memory."""

    def __init__(self) -> None:
        self.values: dict[str, str] = {}

    def get(self, key: str) -> str | None:
        return self.values.get(key)

    def put(self, key: str, value: str) -> None:
        self.values[key] = value

    def delete(self, key: str) -> None:
        self.values.pop(key, None)


@pytest.fixture
def consul(monkeypatch: pytest.MonkeyPatch) -> FakeConsul:
    """The outside system, as the controller sees it."""
    fake = FakeConsul()
    monkeypatch.setattr(controller, "Consul", lambda host, token: fake)
    return fake


def test_a_key_that_was_changed_by_hand_gets_its_value_back(consul: FakeConsul) -> None:
    consul.put(key_of(SETTING), "Goodbye")
    client = FakeClient(SETTING, SECRET)
    reconcile_once(setup, client, SETTING.key)
    assert consul.values == {key_of(SETTING): "Hello"}
    assert client.resource(Setting).get(SETTING.key).status.is_true("Ready")


def test_the_controller_survives_faults(consul: FakeConsul) -> None:
    """Creates, edits and deletes the setting many times, each time with a crash, a failed call or another fault."""
    assert_converges(
        setup,
        SETTING,
        objects=[SECRET],
        services=[consul],
        external=lambda: consul.values,
        reset=consul.values.clear,
        # A call that is not faked fails the test. Connections that are already open get past this guard,
        # and so do compiled clients without a function `connect`, such as grpc.
        offline=True,
    )
