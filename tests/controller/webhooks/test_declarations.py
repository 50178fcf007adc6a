"""What `Manager.webhook` accepts, and the configurations that follow from it."""

from typing import Any

import pytest

from informers.kinds import POD
from informers.objects.views import Json
from pysedna.controller import DuplicateName, Manager
from pysedna.controller.webhooks.configurations import webhook_configurations
from pysedna.testing import FakeClient

BACKUP = ("storage.example.com/v1", "Backup")
SERVICE = {"service": {"namespace": "system", "name": "hooks"}}


def accept(obj: object, request: object) -> None:
    pass


async def accept_later(obj: object, request: object) -> None:
    pass


@pytest.fixture
def manager() -> Manager:
    return Manager(FakeClient(), name="test", http=None)


def configurations(manager: Manager, client_config: Json, namespaces: list[str] | None = None) -> list[Json]:
    return webhook_configurations(
        manager.webhooks(),
        name="test",
        client_config=client_config,
        plural=lambda kind: f"{kind.kind.lower()}s",
        namespaces=namespaces,
    )


def test_the_paths_are_those_of_controller_runtime(manager: Manager) -> None:
    manager.webhook(BACKUP, default=accept, validate=accept)
    manager.webhook(POD, validate=accept)
    assert [webhook.path for webhook in manager.webhooks()] == [
        "/mutate-storage-example-com-v1-backup",
        "/validate-storage-example-com-v1-backup",
        "/validate--v1-pod",
    ]


def test_a_kind_has_one_function_of_each_type(manager: Manager) -> None:
    manager.webhook(POD, validate=accept)
    with pytest.raises(DuplicateName, match="already has a webhook at /validate--v1-pod"):
        manager.webhook(POD, default=accept, validate=accept)
    assert len(manager.webhooks()) == 1


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({}, "expected default=, validate= or both"),
        ({"default": lambda obj: None}, r"default: expected a non-async function of \(object, AdmissionRequest\)"),
        ({"validate": accept_later}, "validate: expected a non-async function"),
        ({"validate": accept, "operations": "CREATE"}, "operations: expected a list"),
        ({"default": accept, "operations": ["DELETE"]}, "expected a list of CREATE, UPDATE for default"),
        ({"validate": accept, "failure_policy": "ignore"}, "expected 'Fail' or 'Ignore', got 'ignore'"),
    ],
)
def test_a_wrong_argument_is_named(manager: Manager, arguments: dict[str, Any], message: str) -> None:
    with pytest.raises((TypeError, ValueError), match=message):
        manager.webhook(POD, **arguments)


def test_each_webhook_is_configured_with_its_path_and_options(manager: Manager) -> None:
    manager.webhook(BACKUP, validate=accept, operations=["DELETE"], failure_policy="Ignore")
    [configuration] = configurations(manager, {"url": "https://host:1/", "caBundle": "YQ=="})
    [entry] = configuration["webhooks"]
    assert configuration["kind"] == "ValidatingWebhookConfiguration"
    assert entry["clientConfig"] == {"url": "https://host:1/validate-storage-example-com-v1-backup", "caBundle": "YQ=="}
    assert entry["failurePolicy"] == "Ignore"
    assert entry["rules"] == [
        {
            "apiGroups": ["storage.example.com"],
            "apiVersions": ["v1"],
            "resources": ["backups"],
            "operations": ["DELETE"],
        }
    ]


@pytest.mark.parametrize(
    ("kind", "client_config", "namespaces", "expected"),
    [
        pytest.param(
            POD, SERVICE, None, [("NotIn", ["kube-system", "system"])], id="a webhook does not block its own pods"
        ),
        pytest.param(POD, {"url": "https://host"}, None, [], id="outside the cluster"),
        pytest.param(BACKUP, SERVICE, None, [], id="custom kind"),
        pytest.param(BACKUP, SERVICE, ["b", "a"], [("In", ["a", "b"])], id="the namespaces of the manager"),
    ],
)
def test_the_namespaces_in_which_a_webhook_is_called(
    manager: Manager, kind: tuple[str, str], client_config: Json, namespaces: list[str] | None, expected: object
) -> None:
    manager.webhook(kind, default=accept)
    [configuration] = configurations(manager, client_config, namespaces)
    expressions = configuration["webhooks"][0].get("namespaceSelector", {}).get("matchExpressions", [])
    assert [(expression["operator"], expression["values"]) for expression in expressions] == expected
