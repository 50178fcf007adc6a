"""The options of `pysedna localcluster` for process nodes."""

import pytest

from pysedna.cli import cli
from tests.support.command_line import CliRunner


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--image", "a=b"], "--image, --directory and --allow-root need --processes"),
        (
            ["--processes", "--image", "trainer"],
            "--image trainer: expected IMAGE=COMMAND, such as",
        ),
        (["--processes", "--image", "a='b"], "--image a='b: No closing quotation"),
        (["--processes", "edge", "--nodes", "cloud"], "processes: unknown nodes: edge; the nodes are cloud"),
        (["--processes", "--host", "0.0.0.0"], "must be a loopback address, got '0.0.0.0'"),
    ],
)
def test_a_wrong_option_is_named(options: list[str], message: str) -> None:
    result = CliRunner().invoke(cli, ["localcluster", *options])
    assert result.exit_code == 2
    assert message in result.output
