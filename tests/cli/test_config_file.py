"""The configuration file of the manager: its keys, what takes precedence, and errors that name the line."""

from pathlib import Path
from typing import Any

import click
import pytest

from pysedna.cli.config_file import read
from pysedna.cli.sedna import manager
from pysedna.cli.sedna.edge_options import EdgeOptions
from tests.support.command_line import CliRunner

SEDNA = """\
kubeConfig: ""
master: ""
namespace: ""
websocket:
  address: 0.0.0.0
  port: 9000
localController:
  server: http://localhost:9100
knowledgeBaseServer:
  server: http://kb.sedna:9020
minResyncPeriodSeconds: 30
"""


def values(tmp_path: Path, text: str) -> dict[str, Any]:
    file = tmp_path / "manager.yaml"
    file.write_text(text)
    return read(file, click.Context(manager.command))


def passed(tmp_path: Path, text: str, *options: str, monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """What the command is called with."""
    file = tmp_path / "manager.yaml"
    file.write_text(text)
    received: dict[str, Any] = {}
    monkeypatch.setattr(manager.command, "callback", received.update)
    result = CliRunner().invoke(manager.command, ["--config", str(file), *options])
    assert result.exit_code == 0, result.output
    return received


def test_the_configuration_of_sedna_is_understood(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    assert values(tmp_path, SEDNA) == {
        "edge": "0.0.0.0:9000",
        "local_controller_server": "http://localhost:9100",
        "knowledge_base_server": "http://kb.sedna:9020",
    }
    assert [record.getMessage() for record in caplog.records] == [
        f"{tmp_path}/manager.yaml, line 11: minResyncPeriodSeconds has no effect: controllers resync every ten hours"
    ]


def test_the_sedna_configuration_also_accepts_edge_any_client(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    received = passed(tmp_path, SEDNA + "edgeAnyClient: true\n", monkeypatch=monkeypatch)
    edge = {name: value for name, value in received.items() if name.startswith("edge")}
    assert EdgeOptions(**edge).edge == "0.0.0.0:9000"
    assert (received["kubeconfig"], received["namespaces"]) == (None, ())


def test_an_option_takes_precedence_over_the_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    text = "workers: 5\nlogFormat: json\nnamespace: [a, b]\nleaderElect: false\nqps: 7.5\n"
    received = passed(tmp_path, text, "--workers", "3", "--namespace", "c", monkeypatch=monkeypatch)
    assert (received["workers"], received["namespaces"]) == (3, ("c",))
    assert (received["log_format"], received["leader_elect"], received["qps"]) == ("json", False, 7.5)


def test_an_empty_file_changes_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    received = passed(tmp_path, "# nothing\n", monkeypatch=monkeypatch)
    assert received["workers"] == 2


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("workers: 2\nworker: 3\n", "line 2: worker is not a known key; allowed: allowedHostPath, burst,"),
        ("websocket:\n  adress: x\n", "line 2: websocket.adress is not a known key"),
        ("workers: many\n", "line 1: workers: 'many' is not a valid integer"),
        ("workers: 2.5\n", "line 1: workers: '2.5' is not a valid integer"),
        ("workers: [1, 2]\n", "line 1: workers: expected one value, got a list"),
        ("\nnamespace: A/B\n", "line 2: namespace: expected the name of one namespace"),
        ("websocket:\n  port: many\n", "line 2: websocket: expected an address such as 127.0.0.1:8080, got ':many'"),
        ("workers: 2\nworkers: 3\n", 'line 2: found duplicate key "workers"'),
        ("workers: {\n", "line 2: "),
        ("- workers\n", "expected lines such as 'logLevel: debug'"),
    ],
)
def test_an_error_names_the_line_the_key_and_what_is_allowed(tmp_path: Path, text: str, message: str) -> None:
    with pytest.raises(click.UsageError) as raised:
        values(tmp_path, text)
    assert f"{tmp_path}/manager.yaml" in raised.value.message
    assert message in raised.value.message
