"""The options of `pysedna manager` for edge nodes: which fit together, and what they mean."""

from pathlib import Path

import pytest

from pysedna.cli import cli
from pysedna.cli.common import Failure
from pysedna.cli.sedna.edge_options import EdgeOptions
from pysedna.controller import Manager
from pysedna.sedna.api import crds
from pysedna.sedna.edge import HostPaths
from pysedna.testing import FakeClient
from tests.support.command_line import CliRunner


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--edge-any-client"], "--edge-any-client needs --edge HOST:PORT"),
        (["--edge", "0.0.0.0:9000"], "exactly one way to check who connects"),
        (["--edge", "0.0.0.0:9000", "--edge-any-client", "--edge-account", "a:b"], "exactly one way"),
        (["--edge", "0.0.0.0:9000", "--edge-any-client", "--edge-key", "FILE"], "must be given together"),
        (["--edge", "0.0.0.0:9000", "--edge-client-ca", "FILE"], "needs --edge-certificate"),
        (
            ["--edge=:0", "--edge-any-client", "--edge-secret=s", "--edge-key", "FILE", "--edge-certificate", "FILE"],
            "either --edge-certificate or --edge-secret",
        ),
        (["--edge", "9000"], "expected an address"),
    ],
)
def test_options_that_do_not_fit_together_are_refused(options: list[str], message: str, tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.touch()
    result = CliRunner().invoke(cli, ["manager", *(str(file) if option == "FILE" else option for option in options)])
    assert result.exit_code == 2
    assert message in " ".join(result.output.split())


def options(tokens: Path) -> EdgeOptions:
    return EdgeOptions(
        edge="127.0.0.1:0",
        edge_pod=None,
        edge_certificate=None,
        edge_key=None,
        edge_client_ca=None,
        edge_account=None,
        edge_tokens=str(tokens),
        edge_any_client=False,
    )


def test_the_file_of_tokens_has_a_line_per_node(tmp_path: Path) -> None:
    tokens = tmp_path / "tokens"
    manager = Manager(FakeClient(kinds=crds()), name="m", http=None)
    tokens.write_text("edge-0 a\nedge-1\n")
    with pytest.raises(Failure, match="line 2: expected 'NODE TOKEN', got 1 words"):
        options(tokens).add_to(manager, "default", HostPaths())
    tokens.write_text("edge-0 a\n\nedge-1 b\n")
    assert options(tokens).add_to(manager, "default", HostPaths()) is not None
