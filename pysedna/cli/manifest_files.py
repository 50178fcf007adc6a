"""Finds and reads manifest files as `kubectl apply -f` does. `informers.yaml.load_objects` parses their text."""

import json
from collections.abc import Iterable, Iterator
from pathlib import Path

import click

from pysedna.cli.common import Failure

SUFFIXES = (".yaml", ".yml", ".json")


def read_files(arguments: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the name and the text of each file. An argument is a file, a folder, or "-" for standard input."""
    for argument in arguments:
        for name in _files(argument):
            yield "<stdin>" if name == "-" else click.format_filename(name), read_text(name)


def read_text(name: str | Path) -> str:
    """Return the text of a file, or of standard input for "-". As in kubectl, an invalid byte becomes U+FFFD."""
    with click.open_file(name, "rb") as file:
        data: bytes = file.read()
    return data.decode(json.detect_encoding(data), errors="replace").replace("\r\n", "\n")


def _files(argument: str) -> list[str]:
    if argument == "-" or not Path(argument).is_dir():
        return [argument]
    found = sorted(str(path) for path in Path(argument).iterdir() if path.name.endswith(SUFFIXES) and not path.is_dir())
    if not found:
        raise Failure(f"{argument} has no .yaml, .yml or .json files")
    return found
