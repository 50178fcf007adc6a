"""The webhook behind a real API server, as kubectl shows it."""

import json
import secrets
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from informers import yaml
from pysedna.admission import Certificate
from pysedna.admission.server import AdmissionServer
from pysedna.cli.qrm.webhook import handlers
from pysedna.testing import ControlPlane, install_webhooks, self_signed
from qrm.ceilings import Ceilings
from qrm.qos import ENHANCEMENT_KEY, LEVEL_KEY
from qrm.webhook import Rules
from tests.support import objects
from tests.support.kubectl import Kubectl
from tests.support.waiting import TIMEOUT

pytestmark = [pytest.mark.kube, pytest.mark.skipif(shutil.which("kubectl") is None, reason="no kubectl on the PATH")]

CONFIGURATION = ("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration")

type Install = Callable[[str], None]


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> tuple[str, str]:
    """The files of a certificate for the Service in deploy/qrm/webhook and for 127.0.0.1, and of its key."""
    files = self_signed(tmp_path_factory.mktemp("certificate"), "pysedna-webhook.kube-system.svc", "127.0.0.1")
    return str(files[0]), str(files[1])


@pytest.fixture
def webhook(pair: tuple[str, str]) -> Iterator[AdmissionServer]:
    with AdmissionServer("127.0.0.1:0", Certificate(*pair), handlers(Rules(Ceilings(others=199)))) as server:
        yield server


@pytest.fixture
def namespace(control_plane: ControlPlane) -> Iterator[str]:
    namespaces = control_plane.client.resource("v1", "Namespace")
    name = f"webhook-{secrets.token_hex(4)}"
    namespaces.create({"metadata": {"name": name}})
    yield name
    namespaces.delete(name)


@pytest.fixture
def kubectl(control_plane: ControlPlane, namespace: str, tmp_path: Path) -> Kubectl:
    return Kubectl(control_plane.kubeconfig, tmp_path, namespace)


def printed(pair: tuple[str, str], *options: str) -> str:
    """What `pysedna webhook --print-config` prints."""
    files = ["--certificate", pair[0], "--key", pair[1]]
    command = [sys.executable, "-m", "pysedna", "webhook", "--print-config", *files, *options]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


@pytest.fixture
def install(
    control_plane: ControlPlane, webhook: AdmissionServer, kubectl: Kubectl, pair: tuple[str, str]
) -> Iterator[Install]:
    """install(failure_policy): make the API server ask `webhook`, as configured by --print-config."""

    def install(policy: str) -> None:
        documents = yaml.load_all(printed(pair, "--failure-policy", policy))
        configuration = next(document for document in documents if document["kind"] == CONFIGURATION[1])
        url, authority = f"https://127.0.0.1:{webhook.port}", Path(pair[0]).read_bytes()
        install_webhooks(control_plane.client, [configuration], url=url, authority=authority)
        deadline = time.monotonic() + TIMEOUT
        said = ""
        while "is not allowed" not in said:  # it takes effect a moment later
            assert time.monotonic() < deadline
            said = kubectl.output("create", "--dry-run=server", "-f", "-", stdin=pod("probe", priority=-1))

    yield install
    control_plane.client.resource(CONFIGURATION).delete("pysedna-webhook")


def pod(name: str, *, level: str | None = None, priority: int | None = None) -> dict[str, Any]:
    annotations = {} if priority is None else {ENHANCEMENT_KEY: json.dumps({"oom_priority": priority})}
    if level is not None:
        annotations[LEVEL_KEY] = level
    return objects.pod(name, annotations=annotations)


def test_the_printed_objects_can_be_applied(kubectl: Kubectl, pair: tuple[str, str]) -> None:
    said = kubectl.output("-n", "kube-system", "apply", "--dry-run=server", "-f", "-", stdin=printed(pair))
    assert said.splitlines() == [
        "secret/pysedna-webhook created (server dry run)",
        "validatingwebhookconfiguration.admissionregistration.k8s.io/pysedna-webhook created (server dry run)",
    ]


def test_kubectl_shows_why_a_pod_is_rejected(install: Install, kubectl: Kubectl, namespace: str) -> None:
    assert kubectl.output("create", "-f", "-", stdin=pod("old", priority=500)) == "pod/old created\n"
    install("Ignore")

    said = kubectl.output("create", "-f", "-", stdin=pod("web", priority=500))
    assert f"pod {namespace}/web: oom_priority: 500 is not allowed; shared_cores allows 0 to 99" in said

    valid = pod("web", priority=150, level="dedicated_cores")
    assert kubectl.output("create", "-f", "-", stdin=valid) == "pod/web created\n"
    for level in (f"{LEVEL_KEY}=shared_cores", f"{LEVEL_KEY}-"):
        assert "150 is not allowed; shared_cores allows" in kubectl.output(
            "annotate", "--overwrite", "pod", "web", level
        )
    said = kubectl.output("create", "-f", "-", stdin=pod("greedy", level="system_cores"))
    assert "Forbidden" in said
    assert "system_cores needs a ceiling of 200, but the namespace has the ceiling 199" in said
    patch = json.dumps({"metadata": {"annotations": {ENHANCEMENT_KEY: "5"}}})
    for options in ((), ("--subresource=status",)):
        assert "expected a JSON object, got 5" in kubectl.output("patch", "pod", "web", *options, "-p", patch)

    assert kubectl.output("label", "pod", "old", "other=change") == "pod/old labeled\n"
    assert kubectl.output("annotate", "pod", "old", "other=change") == "pod/old annotated\n"
    assert "deleted" in kubectl.output("delete", "pod", "old", "--now")


@pytest.mark.parametrize(("policy", "accepted"), [("Ignore", True), ("Fail", False)])
def test_without_the_webhook_the_failure_policy_decides_about_pods_with_a_priority(
    install: Install, kubectl: Kubectl, webhook: AdmissionServer, policy: str, accepted: bool
) -> None:
    install(policy)
    webhook.stop()
    said = kubectl.output("create", "-f", "-", stdin=pod("web", priority=500))
    assert ("pod/web created" in said) is accepted
    assert ("failed calling webhook" in said) is not accepted
    assert kubectl.output("create", "-f", "-", stdin=pod("other")) == "pod/other created\n"
    assert kubectl.output("annotate", "pod", "other", "other=change") == "pod/other annotated\n"
