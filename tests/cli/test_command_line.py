"""The `pysedna` command as a user meets it: output, exit codes, and one clear line when something is wrong."""

import os
import re
import signal
import socket
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.metadata import EntryPoint, entry_points
from itertools import takewhile
from pathlib import Path
from typing import Any

import click
import pytest

from informers import Client, yaml
from pysedna.cli import SECTIONS, cli
from pysedna.cli.sedna import plugins
from pysedna.sedna.api import crds
from pysedna.sedna.jobs import JobOptions
from pysedna.testing.cluster import LocalCluster
from tests.support.command_line import CliRunner
from tests.support.ports import reserve_port


def run(*words: str, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "pysedna", *words], capture_output=True, text=True, check=False, **options
    )


def one_error_line(result: subprocess.CompletedProcess[str]) -> str:
    assert "Traceback" not in result.stderr
    lines = [line for line in result.stderr.splitlines() if line.startswith("error: ")]
    assert len(lines) == 1, result.stderr
    return lines[0]


@pytest.fixture
def refused(reserved_port: int) -> str:
    """A URL without a server."""
    return f"http://127.0.0.1:{reserved_port}"


def write_kubeconfig(path: Path, server: str, **others: str) -> str:
    """A kubeconfig whose current context leads to `server`; `others` are further contexts with their servers."""
    servers = {"test": server, **others}
    text = yaml.dump(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "test",
            "clusters": [{"name": name, "cluster": {"server": url}} for name, url in servers.items()],
            "contexts": [{"name": name, "context": {"cluster": name, "user": "test"}} for name in servers],
            "users": [{"name": "test", "user": {}}],
        }
    )
    path.write_text(text)
    return str(path)


@pytest.mark.slow
def test_the_definitions_of_all_kinds_with_a_controller_are_printed_as_yaml() -> None:
    result = CliRunner().invoke(cli, ["crds"])
    assert result.exit_code == 0
    printed = {crd["spec"]["names"]["kind"]: crd for crd in yaml.load_all(result.output)}
    assert printed == {crd["spec"]["names"]["kind"]: crd for crd in crds()}
    served = {entry.name for entry in entry_points(group=plugins.GROUP)}
    assert {kind.lower() for kind in printed} == served | {"dataset", "model"}


@pytest.mark.slow
def test_a_closed_pipe_prints_no_traceback() -> None:
    result = subprocess.run(
        ["bash", "-c", f"{sys.executable} -m pysedna crds | head -n 1"], capture_output=True, text=True, check=True
    )
    assert result.stdout == "---\n"
    assert "Traceback" not in result.stderr


@pytest.mark.slow
def test_a_full_disk_is_one_line() -> None:
    with open("/dev/full", "w") as full:
        words = [sys.executable, "-m", "pysedna", "crds"]
        result = subprocess.run(words, stdout=full, stderr=subprocess.PIPE, text=True, check=False)
    assert result.returncode == 1
    assert "No space left" in one_error_line(result)


@pytest.mark.parametrize(
    "command",
    [
        "demo",
        "diff",
        "install-kube",
        "manager",
        "localcluster",
        "crds",
        "manifests",
        "models",
        "new",
        "run",
        "simulate",
        "validate",
        "qrm",
        "webhook",
    ],
)
def test_each_command_has_help(command: str) -> None:
    result = CliRunner().invoke(cli, [command, "--help"])
    assert result.exit_code == 0
    assert "usage:" in result.output.lower()


@pytest.mark.parametrize("group", [[], ["qrm"]], ids=["pysedna", "qrm"])
def test_help_describes_each_command_in_one_whole_line_of_80_columns(group: list[str]) -> None:
    output = CliRunner().invoke(cli, [*group, "--help"], terminal_width=78).output  # click leaves a margin of 2
    listed = cli.commands[group[0]] if group else cli
    assert isinstance(listed, click.Group)
    for name in listed.commands:
        assert re.search(rf"^  {name} +[A-Z].*\w\.$", output, re.MULTILINE), name
    assert max(map(len, output.splitlines())) <= 80


def test_help_and_reference_have_the_same_sections_and_order() -> None:
    expected = [line for heading, names in SECTIONS.items() for line in (heading, *names)]
    assert [command.name for command in cli.commands.values()] == [*cli.commands]
    output = CliRunner().invoke(cli, ["--help"]).output.partition("Show this message and exit.")[2]
    assert re.findall(r"^(?:  )?(\w.*?)(?::$|  )", output, re.MULTILINE) == expected
    page = (Path(__file__).parents[2] / "docs/reference/command-line.rst").read_text()
    assert re.findall(r"^(?:   :prog: pysedna |(?=.*\n---))(.+)", page, re.MULTILINE) == expected


def test_the_command_line_itself_imports_nothing_heavy() -> None:
    code = "import sys, pysedna.cli; [*pysedna.cli.cli.commands.values()]; "
    code += "print(sorted(sys.modules.keys() & {'kubernetes', 'aiohttp', 'rich', 'msgspec'}))"
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert result.stdout.strip() == "[]"


def test_an_unknown_controller_is_refused_with_the_available_names() -> None:
    result = CliRunner().invoke(cli, ["manager", "--controllers", "federatedlearningjob,nonsense"])
    assert result.exit_code == 2
    assert "nonsense" in result.output
    assert "federatedlearningjob, incrementallearningjob" in result.output


@pytest.mark.parametrize(
    ("option", "value"),
    [
        ("--http", "nonsense"),
        ("--http", "127.0.0.1:99999"),
        ("--namespace", ""),
        ("--namespace", "a/b"),
        ("--lease-name", ""),
        ("--lease-name", "A/B"),
        ("--lease-namespace", "Kube"),
        ("--lease-duration", "nan"),
        ("--renew-deadline", "-1"),
        ("--watch-timeout", "1"),
        ("--local-controller-server", "localhost:9100"),
    ],
)
def test_an_invalid_option_is_a_usage_error_that_names_it(option: str, value: str) -> None:
    result = CliRunner().invoke(cli, ["manager", option, value])
    assert result.exit_code == 2
    assert option in result.stderr


def test_unsafe_election_times_are_refused_with_the_rule() -> None:
    result = CliRunner().invoke(cli, ["manager", "--lease-duration", "5", "--renew-deadline", "10"])
    assert result.exit_code == 2
    assert "--renew-deadline must be below --lease-duration: 10.0 is not below 5.0" in result.output


def test_a_step_timeout_that_is_not_a_number_is_wrong_usage() -> None:
    result = CliRunner().invoke(cli, ["demo", "--step-timeout", "nan"])
    assert result.exit_code == 2
    assert "--step-timeout" in result.output


def test_the_help_names_the_address_that_workers_use_by_default() -> None:
    assert JobOptions().local_controller_server in CliRunner().invoke(cli, ["manager", "--help"]).output


def test_an_unusable_kubeconfig_gives_a_one_line_error(tmp_path: Path) -> None:
    path = tmp_path / "config"
    path.write_text("{not yaml: [")
    result = run("manager", "--kubeconfig", str(path))
    assert result.returncode == 1
    assert str(path) in one_error_line(result)


def test_a_controller_that_cannot_be_loaded_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    broken = EntryPoint("broken", "no_such_module:setup", plugins.GROUP)
    monkeypatch.setattr("importlib.metadata.entry_points", lambda group: [broken])
    with pytest.raises(click.ClickException, match=r"broken \(no_such_module:setup\)"):
        plugins.load_controllers("all")


def test_a_controller_entry_point_that_is_not_a_function_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    wrong = EntryPoint("wrong", "os:sep", plugins.GROUP)
    monkeypatch.setattr("importlib.metadata.entry_points", lambda group: [wrong])
    with pytest.raises(click.ClickException, match="wrong: os:sep is not a function"):
        plugins.load_controllers("wrong")


@contextmanager
def started(*words: str, program: tuple[str, str] = ("-m", "pysedna")) -> Iterator[subprocess.Popen[str]]:
    """The command in the background, with stdout and stderr in one pipe; killed if the test fails."""
    process = subprocess.Popen(
        [sys.executable, *program, *words],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env={**os.environ, "PYTHONUNBUFFERED": "1"},
    )
    with process:
        try:
            yield process
        finally:
            process.kill()


def test_a_manager_without_a_server_logs_the_error_and_keeps_retrying(tmp_path: Path, refused: str) -> None:
    kubeconfig = write_kubeconfig(tmp_path / "config", refused)
    with started("manager", "--kubeconfig", kubeconfig, "--http", "127.0.0.1:0") as process:
        assert process.stdout is not None
        address = refused.removeprefix("http://")
        line = next(line for line in process.stdout if address in line and "refused" in line.lower())
        assert "Traceback" not in line
        assert process.poll() is None
        process.send_signal(signal.SIGTERM)
        assert process.wait(30) == 0


def test_a_manager_says_first_how_to_install_missing_kinds(tmp_path: Path) -> None:
    patient = "from pysedna.cli import main; from pysedna.cli.sedna import manager; manager._HINT_SECONDS *= 60; main()"
    with (
        LocalCluster(controllers=False) as cluster,
        started("manager", "--kubeconfig", cluster.kubeconfig, "--http", "", program=("-c", patient)) as process,
    ):
        assert process.stdout is not None
        assert "run: pysedna crds | kubectl apply -f -" in process.stdout.readline()


def test_a_manager_uses_the_context_that_is_named(tmp_path: Path, refused: str) -> None:
    kubeconfig = write_kubeconfig(tmp_path / "config", "http://192.0.2.1", other=refused)
    with started("manager", "--kubeconfig", kubeconfig, "--context", "other", "--http", "") as process:
        assert process.stdout is not None
        assert any(refused.removeprefix("http://") in line for line in process.stdout)


@pytest.mark.slow
def test_debug_logging_is_enabled_only_for_our_loggers(tmp_path: Path, refused: str) -> None:
    kubeconfig = write_kubeconfig(tmp_path / "config", refused)
    with started("manager", "--kubeconfig", kubeconfig, "--http", "", "--log-level", "debug") as process:
        assert process.stdout is not None
        lines = list(takewhile(lambda line: "is waiting for caches" not in line, process.stdout))
    assert lines
    assert not any("urllib3" in line for line in lines)


def test_the_metrics_of_a_manager_count_its_requests(tmp_path: Path, refused: str) -> None:
    kubeconfig = write_kubeconfig(tmp_path / "config", refused)
    with (
        reserve_port() as port,
        started("manager", "--kubeconfig", kubeconfig, "--http", f"127.0.0.1:{port}") as process,
    ):
        assert process.stdout is not None
        next(line for line in process.stdout if "refused" in line.lower())
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10) as answer:
            metrics = answer.read().decode()
    host = refused.removeprefix("http://")
    assert f'rest_client_requests_total{{code="<error>",host="{host}",method="GET"}}' in metrics


def test_an_http_address_that_is_taken_is_one_line(tmp_path: Path, refused: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        kubeconfig = write_kubeconfig(tmp_path / "config", refused)
        result = run("manager", "--kubeconfig", kubeconfig, "--http", address, "--no-leader-elect")
    assert result.returncode == 1
    line = one_error_line(result)
    assert address in line
    assert "--http" in line


@pytest.mark.slow
def test_a_port_that_is_taken_ends_the_localcluster_with_one_line() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = str(taken.getsockname()[1])
        result = run("localcluster", "--port", port, "--log-level", "error")
    assert result.returncode == 1
    line = one_error_line(result)
    assert port in line
    assert "--port" in line


@pytest.mark.slow
def test_a_kubeconfig_that_cannot_be_written_is_named(tmp_path: Path) -> None:
    path = str(tmp_path / "absent" / "config")
    result = run("localcluster", "--kubeconfig-out", path, "--log-level", "error")
    assert result.returncode == 1
    assert one_error_line(result) == f"error: cannot write --kubeconfig-out {path}: No such file or directory"


@pytest.mark.parametrize("nodes", ["A B", "one,one"])
def test_invalid_or_duplicate_node_names_are_a_usage_error(nodes: str) -> None:
    result = CliRunner().invoke(cli, ["localcluster", "--nodes", nodes])
    assert result.exit_code == 2
    assert "Usage:" in result.stderr


@pytest.mark.parametrize("number", [signal.SIGTERM, pytest.param(signal.SIGINT, marks=pytest.mark.slow)])
def test_localcluster_serves_until_it_is_asked_to_stop(tmp_path: Path, number: signal.Signals) -> None:
    kubeconfig = tmp_path / "config"
    words = ["localcluster", "--nodes", "alpha,beta", "--kubeconfig-out", str(kubeconfig), "--log-level", "error"]
    with started(*words) as process:
        assert process.stdout is not None
        line = process.stdout.readline()
        assert "listening on http://127.0.0.1:" in line
        assert str(kubeconfig) in line
        with Client.from_kubeconfig(str(kubeconfig)) as client:
            nodes = client.resource("v1", "Node")
            assert nodes.wait_until("beta", lambda node: node is not None, timeout=20)
        process.send_signal(number)
        assert process.wait(30) == 0


@pytest.mark.slow
def test_localcluster_may_be_asked_to_stop_at_once() -> None:
    with started("localcluster", "--log-level", "error") as process:
        assert process.stdout is not None
        process.stdout.readline()
        process.send_signal(signal.SIGINT)
        assert process.wait(30) == 0


@pytest.mark.slow
def test_localcluster_runs_for_the_time_of_a_program() -> None:
    code = "import sys, informers; c = informers.Client.from_kubeconfig(); print(c.raw('GET', '/readyz')); sys.exit(3)"
    result = run("localcluster", "--log-level", "error", "--", sys.executable, "-c", code)
    assert (result.returncode, result.stdout, result.stderr) == (3, "b'ok'\n", "")
    result = run("localcluster", "--log-level", "error", "--", "absent-program")
    assert (result.returncode, one_error_line(result)) == (
        1,
        "error: cannot run absent-program: No such file or directory",
    )


@pytest.mark.slow
def test_localcluster_passes_a_request_to_stop_on_to_its_program() -> None:
    with started("localcluster", "--log-level", "error", "--", "sh", "-c", "echo up; exec sleep 60") as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "up\n"
        process.send_signal(signal.SIGTERM)
        assert process.wait(30) == 128 + signal.SIGTERM


@pytest.mark.slow
def test_a_damaged_state_file_is_refused_by_name_and_kept(tmp_path: Path) -> None:
    state = tmp_path / "state.db"
    state.write_bytes(b"this is no database, but it is somebody's file" * 40)
    before = state.read_bytes()
    result = run("localcluster", "--state", str(state), "--log-level", "error")
    assert result.returncode == 1
    assert str(state) in one_error_line(result)
    assert state.read_bytes() == before
