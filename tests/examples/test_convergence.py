"""Each example operator passes `assert_converges`, with all faults and checks."""

import importlib
import runpy
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from informers import Client
from informers.objects.views import Json
from pysedna.testing import assert_converges
from tests.sedna.jobs import make

pytestmark = pytest.mark.slow

EXAMPLES = Path(__file__).parents[2] / "examples"
Step = Callable[[Client], object]


def create(kind: tuple[str, str], key: str, **fields: Json) -> Step:
    namespace, _, name = key.rpartition("/")
    return lambda client: client.resource(kind).create({"metadata": {"name": name, "namespace": namespace}, **fields})


def patch(kind: tuple[str, str], key: str, **fields: Json) -> Step:
    return lambda client: client.resource(kind).patch(key, fields, subresource="status" if "status" in fields else None)


def delete(kind: tuple[str, str], key: str) -> Step:
    return lambda client: client.resource(kind).delete(key)


PAGE = ("example.com/v1", "Page"), "default/welcome"
APP = ("example.com/v1", "App"), "default/shop"
SHOP = ("example.com/v1", "Shop"), "default/books"
SHARED = ("example.com/v1", "SharedSecret"), "token"
SECRET = ("v1", "Secret"), "shared-secrets/token"
NAMESPACE = ("v1", "Namespace"), "web"
ONE_READY = dict.fromkeys(["replicas", "readyReplicas", "currentReplicas", "updatedReplicas"], 1)
COMPLETE = {"conditions": [{"type": "Complete", "status": "True"}]}
SCENARIOS = {
    "pages.py": [create(*PAGE, spec={"title": "Hello"}), patch(*PAGE, spec={"title": "Bye"}), delete(*PAGE)],
    "application.py": [
        create(*APP, spec={"image": "shop:1", "replicas": 2, "host": "shop.example.com"}),
        patch(*APP, spec={"replicas": 1, "host": None}),
        patch(("apps/v1", "StatefulSet"), "default/shop", status={"replicas": 1, "readyReplicas": 1}),
        delete(*APP),
    ],
    "shop.py": [
        create(*SHOP, spec={"image": "shop:1"}),
        patch(("apps/v1", "StatefulSet"), "default/books-db", status=ONE_READY),
        patch(*SHOP, spec={"image": "shop:2"}),
        patch(("batch/v1", "Job"), "default/books-migrate", status=COMPLETE),
        delete(*SHOP),
    ],
    "shared_secrets.py": [
        create(*SHARED, spec={"secretName": "token", "namespaceSelector": "team=web"}),
        create(*NAMESPACE, metadata={"name": "web", "labels": {"team": "web"}}),
        create(*SECRET, data={"a": "MQ=="}),
        patch(*SECRET, data={"a": None, "b": "Mg=="}),
        patch(*NAMESPACE, metadata={"labels": None}),
        delete(*SHARED),
    ],
}


@pytest.mark.parametrize(
    "example", [path.name for path in sorted(EXAMPLES.glob("*.py")) if "def setup(" in path.read_text()]
)
def test_an_operator_converges(example: str) -> None:
    module = runpy.run_path(str(EXAMPLES / example))
    assert_converges(module["setup"], SCENARIOS[example], kinds=[module["CRD"]])


def test_the_cron_job_passes_its_own_tests() -> None:
    # In another process, because its module `controller` has the name of that of every new project.
    subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"], cwd=EXAMPLES / "cronjob", check=True
    )


def test_the_added_kind_of_job_converges(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(EXAMPLES / "batch_inference")
    job = ("example.com/v1", "BatchInferenceJob"), "ns/a"
    spec = {"model": {"name": "model"}, "dataset": {"name": "data"}, "template": make.template()}
    steps = [
        create(*job, spec=spec),
        patch(("v1", "Pod"), "ns/a-inference-0", status={"phase": "Succeeded"}),
        delete(*job),
    ]
    setup = importlib.import_module("batch_inference").setup
    assert_converges(setup, steps, objects=[make.model("model"), make.dataset("data")])
