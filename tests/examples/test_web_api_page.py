"""The two web services in docs/howto/web-api.md run as the page prints them, in the way that their pods would run.

A process stands in for each pod. It gets the command and the variables of the Deployment, and the token of the service
account. Only its ports and the folder of that token differ from those of a pod.
"""

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

import pytest
import urllib3

from pysedna.testing import ControlPlane, LocalCluster
from tests.examples.test_documents import ROOT
from tests.kube.serving_certificate import serving_certificate
from tests.support.kubectl import Kubectl
from tests.support.ports import reserve_port
from tests.support.waiting import TIMEOUT, eventually

PAGE = (ROOT / "docs/howto/web-api.md").read_text()
INSIDE, OUTSIDE = PAGE.split("## Run a manager inside your program")
LEASE, MAP = ("coordination.k8s.io/v1", "Lease"), ("v1", "ConfigMap")
MOVE_THE_TOKEN = """
import pathlib, informers.transport.config.endpoint
informers.transport.config.endpoint.SERVICE_ACCOUNT = pathlib.Path(__file__).parent
"""
SETUP = """

from pysedna.controller import CacheOptions

ONE = CacheOptions(namespaces=["default"], field_selector="metadata.name=shop")


def setup(manager):
    async def reconcile(key, context):
        try:
            print("reconciling", asyncio.get_running_loop() is app.state.loop, flush=True)
            await asyncio.Future()
        finally:
            await asyncio.sleep(0.5)
            print("cleaned up as the leader", manager.is_leader(), flush=True)

    app.state.maps = manager.controller("maps", ("v1", "ConfigMap"), reconcile, cache=ONE).cache.informer
    with suppress(RuntimeError):  # `pysedna manifests` has no event loop
        app.state.loop = asyncio.get_running_loop()


@app.get("/maps")
async def maps():
    return [each.name for each in app.state.maps.lister.list()]
"""
FAILING_TEST = """
from contextlib import asynccontextmanager
from fastapi.testclient import TestClient
import service

@asynccontextmanager
async def database(manager):
    raise ConnectionRefusedError("the database is not running")
    yield

def test_the_service():
    service.setup = lambda manager: (manager.lifespan(database), manager.informers.informer("v1", "Pod"))
    with TestClient(service.app):
        pass

def test_something_else():
    pass
"""


def files_of(section: str) -> dict[str, str]:
    """Return the blocks of a section whose first line names a file."""
    return dict(re.findall(r"```\w+\n# (\S+)\n(.*?)```", section, re.DOTALL))


class Pod(NamedTuple):
    process: subprocess.Popen[bytes]
    log: Path
    web_port: int
    probe_port: int

    def is_ready(self) -> bool:
        with suppress(urllib3.exceptions.HTTPError):
            return urllib3.request("GET", f"http://127.0.0.1:{self.probe_port}/readyz", retries=False).status == 200
        return False

    def first_answer(self, path: str) -> object:
        def ask() -> urllib3.BaseHTTPResponse | None:
            with suppress(urllib3.exceptions.HTTPError):  # from another address, as a Service would
                return urllib3.request("GET", f"http://127.0.0.2:{self.web_port}{path}", retries=False)
            return None

        return eventually(ask).json()


class Installation(ExitStack):
    """The files of one section of the page, deployed with the commands of that section."""

    def __init__(self, plane: ControlPlane, folder: Path, section: str, name: str, more_code: str = "") -> None:
        super().__init__()
        self._plane, self._folder, self._account = plane, folder, folder / "account"
        self.kubectl = Kubectl(plane.kubeconfig, folder, f"{name}-system")
        for each in (folder / "production", self._account):
            each.mkdir()
        for file, text in files_of(section).items():
            (folder / file).write_text(text + (more_code if file.endswith(".py") else ""))
        (commands,) = re.findall(r"```\n(pysedna manifests.*?)```", section, re.DOTALL)
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        subprocess.run(commands, shell=True, cwd=folder, env=self.kubectl.environment | {"PATH": path}, check=True)
        self.template = json.loads(self.kubectl("get", "deployment", name, "--output=json"))["spec"]["template"]
        self.lease = plane.client.resource(LEASE).create({"metadata": {"namespace": f"{name}-system", "name": name}})
        (self._account / "token").write_text(self.kubectl("create", "token", name).strip())
        (self._account / "namespace").write_text(f"{name}-system")
        (self._account / "ca.crt").write_bytes(Path(serving_certificate(plane)[0]).read_bytes())
        (self._account / "sitecustomize.py").write_text(MOVE_THE_TOKEN)

    def start_pod(self) -> Pod:
        web, probes = (self.enter_context(reserve_port()) for _ in range(2))
        text = json.dumps(self.template["spec"]["containers"][0])
        container = json.loads(text.replace("=8000", f"={web}").replace(':8080"', f':{probes}"'))
        server = urlsplit(self._plane.address)
        environment = {each["name"]: each["value"] for each in container.get("env", ())}
        environment |= {"KUBERNETES_SERVICE_HOST": server.hostname, "KUBERNETES_SERVICE_PORT": str(server.port)}
        environment |= {"HOME": "/nonexistent", "PYTHONPATH": str(self._account), "PORT": str(web)}
        command = [sys.executable, "-m", *container["command"], *container["args"]]
        output = self.enter_context((log := self._folder / f"{web}.log").open("w"))
        process = subprocess.Popen(command, cwd=self._folder, env=environment, stdout=output, stderr=output)
        self.callback(self.enter_context(process).kill)
        return Pod(process, log, web, probes)


@pytest.fixture(scope="module")
def plane() -> Iterator[ControlPlane]:
    with ControlPlane(controllers=[]) as plane:
        yield plane


def test_the_page_prints_the_files_of_the_example() -> None:
    for file, text in files_of(INSIDE).items():
        assert (ROOT / "examples/web" / file).read_text().endswith(text)


@pytest.mark.kube
def test_a_web_server_inside_the_operator_answers_on_every_replica(plane: ControlPlane, tmp_path: Path) -> None:
    with Installation(plane, tmp_path, INSIDE, "web") as web:
        web.kubectl.wait_for_crd("pages.example.com")
        web.kubectl("apply", "--namespace=default", "-f", str(ROOT / "examples/web/home.yaml"))
        service = json.loads(web.kubectl("get", "service", "web", "--output=json"))["spec"]
        assert service["selector"].items() <= web.template["metadata"]["labels"].items()
        pods = [web.start_pod(), web.start_pod()]
        assert [pod.first_answer("/pages") for pod in pods] == [["Hello"]] * 2
        eventually(lambda: all(pod.is_ready() for pod in pods))
        plane.client.resource(MAP).wait_until("default/home", bool, TIMEOUT)
        for pod in pods:
            pod.process.terminate()
            assert pod.process.wait(TIMEOUT) == 0
            assert "Traceback" not in pod.log.read_text()


@pytest.mark.kube
def test_a_manager_inside_a_web_server_hands_its_lease_over_and_exits_if_it_loses_it(
    plane: ControlPlane, tmp_path: Path
) -> None:
    plane.client.resource(MAP).create({"metadata": {"namespace": "default", "name": "shop"}})
    with Installation(plane, tmp_path, OUTSIDE, "shop", SETUP) as shop:
        first = shop.start_pod()
        assert first.first_answer("/maps") == ["shop"]
        eventually(lambda: "reconciling True" in first.log.read_text())
        second = shop.start_pod()
        eventually(second.is_ready)
        assert "reconciling" not in second.log.read_text()

        first.process.send_signal(signal.SIGTERM)
        eventually(lambda: "reconciling True" in second.log.read_text())
        assert "cleaned up as the leader True" in first.log.read_text()
        first.process.wait(TIMEOUT)
        assert "Traceback" not in first.log.read_text()

        plane.client.resource(LEASE).patch(shop.lease.key, {"spec": {"holderIdentity": "another"}})
        assert second.process.wait(TIMEOUT) != 0
        assert "LeadershipLost" in second.log.read_text()


@pytest.mark.slow
def test_a_manager_that_fails_inside_a_test_fails_only_that_test(tmp_path: Path) -> None:
    (tmp_path / "service.py").write_text(files_of(OUTSIDE)["service.py"])
    (tmp_path / "test_service.py").write_text(FAILING_TEST)
    with LocalCluster(controllers=False) as cluster:
        environment = os.environ | {"KUBECONFIG": str(cluster.kubeconfig)}
        command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"]
        output = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True).stdout
    assert "the database is not running" in output
    assert "1 failed, 1 passed" in output
