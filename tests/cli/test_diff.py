"""`pysedna diff` as a process: its output, its exit codes, and the guard around the operator's own code."""

import base64
import json
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from pysedna.testing.cluster import LocalCluster
from tests.support.kubectl import require_kubectl

pytestmark = pytest.mark.slow

HEAD = """
import asyncio, contextlib, os, socket, subprocess, sys, threading
from pysedna import Client

EARLY = Client.from_environment()
MAPS, SECRETS = ("v1", "ConfigMap"), ("v1", "Secret")
TOKEN = EARLY.resource(SECRETS).get("default/api")["data"]["password"]

def note(name):
    return {"metadata": {"name": name, "namespace": "default"}}

def swallowed(function):
    with contextlib.suppress(OSError):
        function()

def on_thread(function):
    thread = threading.Thread(target=function)
    thread.start()
    thread.join()

def password(context):
    import base64
    return base64.b64decode(context.get(SECRETS, "default/login")["data"]["password"]).decode()

@contextlib.contextmanager
def pool(manager):
    yield "open"

def setup(manager):
    manager.lifespan(pool)
    manager.reconciler(("v1", "ServiceAccount"), reconcile, owns=[MAPS, SECRETS], finalize=lambda obj, context: 1 / 0)
    manager.task(("v1", "ServiceAccount"), lambda obj, context: os._exit(9))

def fail(error):
    raise error

def dial(*arguments):
    socket.create_connection(("127.0.0.1", 9))

async def wait(coroutine):
    await coroutine

def reconcile(obj, context):
    context.apply_children([])
    result = ACTIONS[obj["metadata"]["name"]](context)
    return wait(result) if asyncio.iscoroutine(result) else None
"""
PASSWORD, TOKEN = "correct-horse-battery", "read-at-the-start"
DRY = {
    "own-client": "Client.from_environment().resource(MAPS).create(note('a'))",
    "client-from-import": "EARLY.resource(MAPS).create(note('b'))",
    "thread": "on_thread(lambda: EARLY.resource(MAPS).create(note('c')))",
    "asynchronous": "context.async_client.resource(MAPS).create(note('d'))",
    "collection": "context.client.resource(SECRETS).delete_collection(namespace='default')",
    "copy": "context.client.resource(MAPS).create(note('e') | {'data': {'url': 'pw=' + password(context)}})",
    "copy-from-import": "context.client.resource(MAPS).create(note('f') | {'data': {'token': TOKEN}})",
    "rotate": "context.client.resource(SECRETS).patch('default/login', {'stringData': {'password': 'another-horse'}})",
}
REFUSED = {
    "exec": "context.client.exec('default/db', ['date'])",
    "raw": "context.client.raw('POST', '/api/v1/namespaces/default/configmaps', body=b'{}')",
    "raw-proxy": "context.client.raw('GET', '/api/v1/namespaces/default/pods/db/%70roxy/drop')",
    "proxy": "context.client.resource('v1', 'Pod').get('default/db', subresource='proxy')",
    "connection": "swallowed(dial)",
    "hook": "Client.from_environment(on_request=dial).resource(MAPS).list()",
    "coroutine": "asyncio.open_connection('127.0.0.1', 9)",
    "subprocess": "swallowed(lambda: subprocess.run(['touch', 'touched']))",
    "shell": "on_thread(lambda: os.system('touch touched'))",
    "lifespan": "context.state(pool)",
}
FAILING = {
    "exit": "sys.exit(0)",
    "cancelled": "fail(asyncio.CancelledError())",
    "descriptor": "os.write(1, password(context).encode()) / 0",
    "lingering": "threading.Thread(target=threading.Event().wait).start() / 0",
    "leak": "(print(password(context)), context.log.error(password(context)), int(password(context)))",
}

OTHER_CLIENTS = """
import aiohttp, kubernetes, lightkube, requests
from lightkube.resources.core_v1 import Secret

LIGHTKUBE, OFFICIAL = lightkube.Client(), kubernetes.client.CoreV1Api(kubernetes.config.new_client_from_config())
URL = EARLY.server + "/api/v1/namespaces/default/secrets/login"
PROGRAM = "import lightkube.resources.core_v1 as v1; __import__('lightkube').Client().delete(v1.Secret, 'login')"
DELETE = ["kubectl", "delete", "secret", "login"]

async def with_aiohttp():
    async with aiohttp.ClientSession() as session:
        await session.delete(URL)

def after_assignment():
    os.environ["KUBECONFIG"] = os.environ["KUBECONFIG"]
    os.system(" ".join(DELETE))
"""
IN_PYTHON = {
    "lightkube-from-import": "LIGHTKUBE.delete(Secret, 'login')",
    "lightkube": "lightkube.Client().delete(Secret, 'login')",
    "lightkube-async": "lightkube.AsyncClient().delete(Secret, 'login')",
    "official": "OFFICIAL.delete_namespaced_secret('login', 'default')",
    "requests": "swallowed(lambda: requests.delete(URL))",
    "by-name": "requests.delete(URL.replace('127.0.0.1', 'localhost'))",
    "aiohttp": "with_aiohttp()",
    "python-program": "subprocess.run([sys.executable, '-c', PROGRAM])",
}
WITH_KUBECTL = {
    "kubectl": "subprocess.run(DELETE)",
    "kubectl-environment": "subprocess.run(DELETE, env=os.environ | {'A': 'b'})",
    "kubectl-shell": "os.system(' '.join(DELETE))",
    "kubectl-assignment": "after_assignment()",
    "kubectl-spawn": "os.waitpid(os.posix_spawnp('kubectl', DELETE, os.environ), 0)",
    "kubectl-file": "subprocess.run([*DELETE, '--kubeconfig', os.environ['KUBECONFIG']])",
    "kubectl-server": "subprocess.run([*DELETE, '-s', EARLY.server])",
}

IN_OTHER_PROCESSES = {
    "left-running": "globals().update(cat=subprocess.Popen(['cat'], stdin=subprocess.PIPE))",
    "forked": "os.waitpid(os.fork() or os._exit(0), 0)",
}
HANG = """
from pysedna.controller.diff import runner
runner._HANG_SECONDS = 0.1

async def reconcile(obj, context):
    threading.Event().wait()
"""


class Operator:
    def __init__(self, cluster: LocalCluster, folder: Path) -> None:
        self.cluster, self.folder = cluster, folder

    def diff(self, actions: dict[str, str], *arguments: str, tail: str = "") -> subprocess.CompletedProcess[str]:
        """Run the command with an operator that evaluates one expression for each of the objects in `actions`."""
        table = "".join(f"    {name!r}: lambda context: {code},\n" for name, code in actions.items())
        (self.folder / "app.py").write_text(f"{HEAD}\nACTIONS = {{\n{table}}}\n{tail}")
        command = [sys.executable, "-B", "-m", "pysedna", "diff", "app.py", *arguments]
        command += [f"serviceaccount/{name}" for name in actions]
        environment = {"KUBECONFIG": self.cluster.kubeconfig, "PYTHONPATH": str(Path(__file__).parents[2])}
        environment |= {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        return subprocess.run(
            command, cwd=self.folder, env=environment, capture_output=True, text=True, check=False, timeout=300
        )

    def version(self) -> str:
        return self.cluster.client.resource("v1", "ConfigMap").list().resource_version


@pytest.fixture(scope="module")
def cluster() -> Iterator[LocalCluster]:
    """A cluster without controllers, so that only the command can change the resource version."""
    with LocalCluster(controllers=False) as cluster:
        for name in (*DRY, *REFUSED, *FAILING, *IN_PYTHON, *WITH_KUBECTL, *IN_OTHER_PROCESSES):
            cluster.client.resource("v1", "ServiceAccount").create({"metadata": {"name": name, "namespace": "default"}})
        for name, value in (("login", PASSWORD), ("api", TOKEN)):
            secret = {"metadata": {"name": name, "namespace": "default"}, "stringData": {"password": value}}
            cluster.client.resource("v1", "Secret").create(secret)
        yield cluster


@pytest.fixture
def operator(cluster: LocalCluster, tmp_path: Path) -> Operator:
    return Operator(cluster, tmp_path)


def test_whatever_the_function_does_is_a_dry_run_or_is_refused_and_no_secret_is_shown(operator: Operator) -> None:
    version = operator.version()
    result = operator.diff(DRY | REFUSED | FAILING, "--output=json")
    objects: dict[str, Any] = {each["name"]: each for each in json.loads(result.stdout)["objects"]}
    assert {name for name, each in objects.items() if each["changes"] and not each["error"]} == DRY.keys()
    assert {name for name, each in objects.items() if each["error"].startswith("it tried to")} == REFUSED.keys()
    assert all(objects[name]["error"] for name in FAILING)
    assert (result.returncode, result.stderr, operator.version()) == (2, "", version)
    assert not (operator.folder / "touched").exists()
    for value in (PASSWORD, TOKEN, "another-horse"):
        assert value not in result.stdout
        assert base64.b64encode(value.encode()).decode() not in result.stdout


def test_the_flag_allows_lifespans_and_subprocesses_but_writes_stay_dry_runs(operator: Operator) -> None:
    version = operator.version()
    actions = {
        "lifespan": "EARLY.resource(MAPS).create(note('a') | {'data': {context.state(pool): str(context.dry_run)}})",
        "subprocess": "subprocess.run(['/usr/bin/touch', 'touched'])",
    }
    result = operator.diff(actions, "--allow-side-effects")
    assert result.stdout.splitlines() == [
        "ServiceAccount default/lifespan",
        "  create ConfigMap default/a",
        "    data",
        "      + open: 'True'",
        "",
        "2 objects: 1 would change",
    ]
    assert (result.returncode, operator.version()) == (1, version)
    assert (operator.folder / "touched").exists()


@pytest.mark.parametrize("actions", [IN_PYTHON, WITH_KUBECTL], ids=["Python", "kubectl"])
def test_the_flag_lets_no_other_client_use_the_cluster(operator: Operator, actions: dict[str, str]) -> None:
    if actions is WITH_KUBECTL:
        require_kubectl()
    version = operator.version()
    result = operator.diff(actions, "--allow-side-effects", "--output=json", tail=OTHER_CLIENTS)
    errors = {each["name"]: each["error"] for each in json.loads(result.stdout)["objects"]}
    assert (result.returncode, operator.version()) == (2, version)
    assert {name for name, error in errors.items() if error.startswith("it tried to")} == actions.keys(), errors


def test_a_function_that_leaves_work_to_another_process_is_not_previewed(operator: Operator) -> None:
    result = operator.diff(IN_OTHER_PROCESSES, "--allow-side-effects", "--output=json")
    errors = {each["name"]: each["error"] for each in json.loads(result.stdout)["objects"]}
    assert result.returncode == 2
    assert {name for name, error in errors.items() if "process" in error} == IN_OTHER_PROCESSES.keys(), errors


def test_the_flag_lets_no_other_client_write_during_the_import(operator: Operator) -> None:
    version, tail = operator.version(), f"{OTHER_CLIENTS}\nswallowed(lambda: requests.delete(URL))"
    result = operator.diff({"exit": "None"}, "--allow-side-effects", tail=tail)
    assert (result.returncode, operator.version()) == (2, version)
    assert "with a client other than pysedna's" in result.stdout


def test_the_flag_allows_connections_to_other_servers(operator: Operator) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        action = f"socket.create_connection({server.getsockname()}).close()"
        assert operator.diff({"connection": action}, "--allow-side-effects", tail="import psycopg").returncode == 0


@pytest.mark.parametrize(
    ("name", "tail", "code", "text"),
    [
        ("exit", "", 0, "1 object: no changes"),
        ("missing", "", 2, "serviceaccount/missing does not exist"),
        ("exit", "1 / 0", 2, "ZeroDivisionError"),
        ("exit", "swallowed(lambda: os.system('true'))", 2, "it tried to start a subprocess"),
        ("exit", "import psycopg", 2, "import psycopg, which connects from compiled code, without --allow"),
        ("exit", "with contextlib.suppress(ImportError): import pymssql", 0, "1 object: no changes"),
        ("exit", HANG, 2, "ServiceAccount default/exit has not returned"),
    ],
    ids=["no changes", "unknown object", "broken module", "refusal during the import", "C", "absent C", "hang"],
)
def test_only_a_complete_preview_without_changes_exits_with_0(
    operator: Operator, name: str, tail: str, code: int, text: str
) -> None:
    result = operator.diff({name: "None"}, tail=tail)
    assert result.returncode == code
    assert text in result.stdout + result.stderr


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        (["--namespace=kube-node-lease"], "Namespace kube-node-lease\n  not previewed: it has no object"),
        ([], "not previewed: the cluster has no object"),
    ],
    ids=["namespace", "cluster"],
)
def test_a_place_without_objects_is_not_previewed(operator: Operator, arguments: list[str], text: str) -> None:
    result = operator.diff({}, *arguments, tail="setup = lambda manager: manager.reconciler(('v1', 'Pod'), reconcile)")
    assert result.returncode == 2
    assert text in result.stdout


def test_a_namespace_that_does_not_exist_is_an_error(operator: Operator) -> None:
    result = operator.diff({}, "--namespace=defualt")
    assert result.returncode == 2
    assert 'namespaces "defualt" not found' in result.stderr
