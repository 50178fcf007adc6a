"""The logs and error messages of all commands."""

import json
import subprocess
import sys

import pytest

from pysedna.cli.common import Failure

FORGED = "2027-01-01 00:00:00,000 ERROR   forged"


def log_of(statements, options=""):
    code = f"import logging\nfrom pysedna.cli.common import set_up_logging\nset_up_logging('info', {options})\n"
    command = [sys.executable, "-X", "utf8", "-c", code + statements]
    return subprocess.run(command, capture_output=True, check=True).stderr.decode()


@pytest.mark.parametrize("options", ["", "short=True"])
@pytest.mark.parametrize(
    "statement", ["logging.info('no Model %s', name)", "logging.error('failed', exc_info=ValueError(name))"]
)
def test_a_name_forges_no_line_of_the_text_log(statement, options):
    name = "".join(f"{line_break}{FORGED}" for line_break in ("\n", "\r", "\r\n", "\x0b", "\x85", "\u2028"))
    first, *others = log_of(f"name = {name!a}\n{statement}", options).splitlines()
    assert not first.startswith(FORGED)
    assert others
    assert all(line.startswith("  ") for line in others)


def test_the_text_log_escapes_control_characters_and_keeps_other_text():
    name = "\x1b[2J \x9b2J \x08 \u202e 模型 Zoë\u00a0a\tb"
    assert log_of(f"logging.info({name!a})").endswith("\\x1b[2J \\x9b2J \\x08 \\u202e 模型 Zoë\u00a0a\tb\n")


def test_an_error_message_is_one_line_without_control_characters(capsys):
    Failure("no Model a\x1b]0;title\x07\nb").show()
    assert capsys.readouterr().err == "error: no Model a\\x1b]0;title\\x07 b\n"


def test_a_json_log_has_one_object_per_line_also_for_exceptions():
    statement = "logging.getLogger('a.b').error('failed: %s', 'x', exc_info=KeyError(1), extra={'key': 'ns/job'})"
    (line,) = log_of(statement, "as_json=True").splitlines()
    record = json.loads(line)
    assert record.items() >= {"level": "ERROR", "logger": "a.b", "message": "failed: x", "key": "ns/job"}.items()
    assert "KeyError" in record["traceback"]
    assert record["time"].startswith("20")


def test_a_json_log_writes_values_of_unknown_types_as_text():
    statements = """
import pathlib
class Name(str): ...
logging.info("x", extra={"values": [pathlib.Path("/a"), Name("b"), ValueError("c")]})
"""
    assert json.loads(log_of(statements, "as_json=True"))["values"] == ["/a", "b", "ValueError: c"]
