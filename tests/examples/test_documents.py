"""Every Python block of the documentation works, and every link leads somewhere. `make docs` checks anchors, too."""

import ast
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest.mock import Mock

import pytest
from hypothesis import settings

import pysedna
from informers import ForbiddenError, Object, SharedInformerFactory
from informers.testing import FakeListWatch
from pysedna.testing import BinariesMissingError, FakeClient, LocalCluster, reconcile_once
from workqueue.testing import RuleBroken

ROOT = Path(__file__).parent.parent.parent
DOCUMENTS = [*sorted(ROOT.glob("*.md")), *sorted((ROOT / "docs").rglob("*.md"))]
SHOW_AN_EXAMPLE = {
    "README.md": ["pod_queue.py", "pages.py"],
    "docs/README.md": ["pages.py"],
    "docs/sedna/add-a-kind-of-job.md": ["batch_inference/batch_inference.py"],
}
WITH_THEIR_OWN_TEST = {
    "docs/howto/admission-webhooks.md",
    "docs/howto/testing.md",
    "docs/start/coming-from-kopf.md",
    "docs/start/tutorial.md",
    *SHOW_AN_EXAMPLE,
}
# Processes refuse to run as root, and the reader writes the policy.
COMPILED_ONLY = ("processes=True", "policy.bpf.o")


def python_blocks(text: str) -> Iterator[str]:
    """Each Python block, after as many empty lines as the page has before it: so a traceback shows the right line."""
    for found in re.finditer(r"```python\n(.*?)```", text, re.DOTALL):
        yield "\n" * text[: found.start(1)].count("\n") + found[1]


def cases() -> Iterator[Any]:
    """Blocks that need a real control plane are cases of their own. The others of a page may build on each other."""
    for document in DOCUMENTS:
        page = str(document.relative_to(ROOT))
        blocks = [] if page in WITH_THEIR_OWN_TEST else list(python_blocks(document.read_text()))
        real = [block for block in blocks if "ControlPlane()" in block]
        if others := [block for block in blocks if block not in real]:
            searches = any("assert_round_trips(" in block or "assert_converges(" in block for block in others)
            yield pytest.param(page, others, id=page, marks=[pytest.mark.slow] if searches else [])
        for number, block in enumerate(real, 1):
            yield pytest.param(page, [block], id=f"{page}-{number}", marks=pytest.mark.kube)


@pytest.mark.parametrize(("page", "blocks"), list(cases()))
def test_the_code_on_each_page_works(page: str, blocks: list[str]) -> None:
    shown: dict[str, Any] = {"__name__": "example"}
    for block in blocks:
        program = compile(block, ROOT / page, "exec")
        if any(text in block for text in COMPILED_ONLY):
            continue
        try:
            exec(program, shown)
        except BinariesMissingError as error:
            pytest.skip(str(error))


def tutorial() -> tuple[str, str, str]:
    """The controller that the tutorial builds before it becomes a package, the bug that it plants, and the tests."""
    page = (ROOT / "docs/start/tutorial.md").read_text().partition("## Make it a package")[0]
    blocks = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    tests = [block for block in blocks if "def test_" in block]
    *program, bug = [block for block in blocks if block not in tests]
    return "\n\n".join(program), bug, "\n\n".join(tests)


@pytest.mark.slow
def test_the_controller_of_the_tutorial_passes_the_tests_that_are_shown_with_it(tmp_path: Path) -> None:
    program, _, tests = tutorial()
    (tmp_path / "controller.py").write_text(program)
    (tmp_path / "test_controller.py").write_text(tests)
    # `pysedna new` writes the same controller, and tests/cli/test_run.py runs the long test with faults there.
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-k", "not survives_faults"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout


def load_tutorial(program: str, monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """The names in the tutorial's tests, with `program` as their controller."""
    controller = ModuleType("controller")
    monkeypatch.setitem(sys.modules, "controller", controller)
    exec(compile(program, "controller.py", "exec"), controller.__dict__)
    tests: dict[str, Any] = {}
    exec(tutorial()[2], tests)
    return tests


@pytest.mark.slow
def test_the_bug_that_the_tutorial_plants_is_reported_as_shown(monkeypatch: pytest.MonkeyPatch) -> None:
    page = (ROOT / "docs/start/tutorial.md").read_text()
    program, bug, _ = tutorial()
    first_line = "    context.apply_children("
    tests = load_tutorial(program.replace(first_line, bug + first_line), monkeypatch)
    with pytest.raises(AssertionError) as failure:
        tests["test_the_controller_survives_faults"]()
    line_number = re.compile(r"\.py:\d+")
    assert line_number.sub("", str(failure.value)) in line_number.sub("", page)


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments", [pytest.param(", budget=2000", id="small budget"), pytest.param("", id="all", marks=pytest.mark.soak)]
)
def test_the_second_stage_of_the_tutorial_passes_the_tests_of_a_new_project(tmp_path: Path, arguments: str) -> None:
    section = (ROOT / "docs/start/tutorial.md").read_text().partition("## Add a second stage")[2]
    stages, test = re.findall(r"```python\n(.*?)```", section, re.DOTALL)
    subprocess.run([sys.executable, "-m", "pysedna", "new", "volume-backups"], cwd=tmp_path, check=True)
    project = tmp_path / "volume-backups"
    controller, tests = project / "src/volume_backups/controller.py", project / "tests/test_controller.py"
    controller.write_text(controller.read_text().partition("def reconcile")[0] + "from pysedna import Owns\n" + stages)
    tests.write_text(tests.read_text().replace("converges(setup, PLAN)", f"converges(setup, PLAN{arguments})") + test)
    for words in (["pysedna", "manifests", "volume_backups.controller"], ["pytest", "-p", "no:cacheprovider"]):
        result = subprocess.run([sys.executable, "-m", *words], cwd=project, capture_output=True, text=True)
        assert result.returncode == 0, result.stdout + result.stderr
    assert "jobs" in (project / "manifests/rbac.yaml").read_text()


def definitions(program: str) -> dict[str, str]:
    """The functions and classes of a program by name, without their docstrings."""
    found = {}
    for node in ast.parse(program).body:
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            if ast.get_docstring(node) is not None:
                del node.body[0]
            found[node.name] = ast.unparse(node)
    return found


def test_the_tutorial_builds_the_controller_that_pysedna_new_writes() -> None:
    built = definitions(tutorial()[0])
    assert built == definitions((ROOT / "pysedna/cli/operator/project/children/controller.py").read_text())


def test_the_admission_webhooks_pass_the_tests_that_are_shown_with_them(monkeypatch: pytest.MonkeyPatch) -> None:
    program, tests = python_blocks((ROOT / "docs/howto/admission-webhooks.md").read_text())
    backups = ModuleType("backups")
    monkeypatch.setitem(sys.modules, "backups", backups)
    exec(program, backups.__dict__)
    shown: dict[str, Any] = {"__name__": "test_backups"}
    exec(tests, shown)
    shown["test_a_new_bucket_causes_a_warning"]()
    shown["test_the_cluster_calls_the_webhooks"]()


def test_the_testing_guide_shows_tests_that_pass() -> None:
    shown: dict[str, Any] = {"__name__": "example"}
    for block in python_blocks((ROOT / "docs/howto/testing.md").read_text()):
        exec(block, shown)
    shown["test_the_config_map_has_the_color"]()
    shown["test_the_config_map_waits_for_the_job"]()
    shown["test_the_app_expires_after_a_minute"]()
    with LocalCluster() as cluster:
        shown["test_a_deleted_child_comes_back"](cluster)


def run_queue_test(program: str, name: str) -> None:
    """Run the test case `name` of a program on the page on work queues, always with the same examples."""
    shown: dict[str, Any] = {"__name__": "example"}
    exec(program, shown)
    shown[name].settings = settings(shown[name].settings, derandomize=True)
    shown[name]().runTest()


@pytest.mark.slow
def test_the_queues_that_are_shown_pass_the_state_machine_and_the_planted_bug_is_reported_as_shown() -> None:
    page = (ROOT / "docs/reference/check-a-queue.md").read_text()
    subclass, small = python_blocks(page)
    run_queue_test(subclass, "TestMyQueue")
    run_queue_test(small, "TestSmallQueue")
    with pytest.raises(RuleBroken) as failure:
        run_queue_test(small.replace("self.pending.add(item)", "self.ready.append(item)"), "TestSmallQueue")
    assert str(failure.value) in page


def opening_example(page: str) -> dict[str, Any]:
    """The names that the first Python block of a page in docs/concepts defines."""
    shown: dict[str, Any] = {"__name__": "example"}
    exec(next(python_blocks((ROOT / "docs/concepts" / page).read_text())), shown)
    return shown


def test_the_opening_example_of_informers_lists_a_pod(capsys: pytest.CaptureFixture[str]) -> None:
    client = FakeClient()
    metadata = {"name": "a", "namespace": "default", "labels": {"app": "web"}}
    client.resource("v1", "Pod").create({"metadata": metadata, "spec": {"containers": [{"name": "c", "image": "i"}]}})
    opening_example("informers.md")["show_pods"](client)
    assert "a runs i" in capsys.readouterr().out


@pytest.mark.parametrize(
    "options",
    [{}, {"transform": lambda pod: Object.from_dict(pod | {"status": {}})}],
    ids=["whole pods", "with a transform"],
)
def test_the_projection_that_is_shown_follows_the_pods(options: dict[str, Any]) -> None:
    page = (ROOT / "docs/concepts/informers.md").read_text()
    shown: dict[str, Any] = {"__name__": "example"}
    exec(next(block for block in python_blocks(page) if "add_projection" in block), shown)
    client = FakeClient()
    pods = client.resource("v1", "Pod")

    def count_after_creating(name: str, node: str) -> dict[str, int]:
        spec = {"nodeName": node, "containers": [{"name": "c", "image": "i"}]}
        informer.wait_for(pods.create({"metadata": {"name": name, "namespace": "default"}, "spec": spec}), timeout=30)
        return nodes.count_pods()

    with SharedInformerFactory(client) as factory:
        informer = factory.informer("v1", "Pod", **options)
        factory.wait_for_sync(timeout=30)
        nodes = shown["Nodes"](informer)
        assert count_after_creating("a", "left") == {"left": 1}
        assert count_after_creating("b", "left") == {"left": 2}
        pods.delete("default/b", grace_period=0)
        assert count_after_creating("b", "right") == {"left": 1, "right": 1}


def test_the_credential_that_is_shown_is_renewed_only_when_it_is_due_or_lost() -> None:
    blocks = python_blocks((ROOT / "docs/howto/outside-systems.md").read_text())
    shown = {name: getattr(pysedna, name) for name in ("Context", "Manager", "Result")} | {"SECRET": ("v1", "Secret")}
    exec(next(block for block in blocks if "RENEW_AT" in block), shown)
    now = shown["time"] = Mock(**{"time.return_value": 0})
    metadata = {"name": "a", "namespace": "default"}
    client = FakeClient({"apiVersion": "example.com/v1", "kind": "Login", "metadata": metadata})
    secrets = client.resource("v1", "Secret")

    def token_at(seconds: int) -> str:
        now.time.return_value = seconds
        reconcile_once(shown["setup_logins"], client, "default/a")
        return str(secrets.get("default/a")["data"]["token"])

    first = token_at(0)
    assert token_at(3599) == first
    client.fail_next("patch", "Secret", ForbiddenError("not now"))
    with pytest.raises(ForbiddenError):
        token_at(3600)
    second = token_at(3601)
    assert first != second == token_at(3602)
    secrets.delete("default/a")
    third = token_at(3603)
    assert third != second
    secrets.patch("default/a", {"data": {"token": None}})
    assert token_at(3604) != third


def test_the_opening_example_of_leader_election_leads_until_it_is_stopped() -> None:
    client, stop = FakeClient(), threading.Event()
    lease = {"metadata": {"namespace": "default", "name": "my-program"}}
    client.resource("coordination.k8s.io/v1", "Lease").create(lease)  # avoids the wait of the first start
    shown = opening_example("leader-election.md")
    shown["print"] = lambda _: stop.set()
    shown["lead"](client, stop)
    assert stop.is_set()


def test_the_index_function_that_is_shown_reads_pods_as_servers_give_them() -> None:
    page = (ROOT / "docs/internals/performance.md").read_text()
    source = next(block for block in python_blocks(page) if "def by_config_map" in block)
    shown: dict[str, Any] = {"__name__": "example"}
    exec(source, shown)
    volumes = [
        {"name": "a", "configMap": {"name": "settings", "defaultMode": 420, "items": [{"key": "k", "path": "p"}]}},
        {"name": "b", "emptyDir": {}},
    ]
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "namespace": "default"}}
    pods = [{**pod, "spec": {"volumes": volumes}}, {**pod, "spec": {}}]
    assert [shown["by_config_map"](FakeListWatch([pod]).list().items[0]) for pod in pods] == [["settings"], []]


@pytest.mark.parametrize(("page", "examples"), SHOW_AN_EXAMPLE.items())
def test_a_page_shows_its_examples_as_they_are(page: str, examples: list[str]) -> None:
    listings = re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)
    source = "".join((ROOT / "examples" / example).read_text() for example in examples)
    assert listings
    assert all(listing.strip() in source for listing in listings)


@pytest.mark.parametrize("document", DOCUMENTS, ids=str)
def test_every_relative_link_has_a_target(document: Path) -> None:
    targets = re.findall(r"\]\((?!https?://|#)([^)#\s]+)", document.read_text())
    missing = [target for target in targets if not (document.parent / target).exists()]
    assert missing == []


def test_each_documented_label_and_annotation_survives_flux() -> None:
    """Flux removes the fields of every field manager whose name starts with "kubectl". Flux does not apply pods."""
    pages = [*DOCUMENTS, *(ROOT / "examples").rglob("*.md")]
    text = "\n".join(page.read_text() for page in pages).replace("\\\n", " ")
    commands = re.findall(r"kubectl (?:annotate|label) (?!pod |node )[^`\n]*\w/[\w-]+=[^`\n]*", text)
    assert commands
    assert [command for command in commands if not re.search(r"--field-manager[= ](?!kubectl)", command)] == []
