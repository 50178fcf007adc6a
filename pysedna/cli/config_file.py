"""The YAML configuration file that sets the options of `pysedna run`, `pysedna manager` and `pysedna qrm`.

The keys in the file are the option names in camelCase. If Sedna's Global Manager has its own configuration key for a
setting, the file uses Sedna's key instead. An option on the command line takes precedence over the file.
"""

import logging
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pysedna.cli import origins

if TYPE_CHECKING:
    from informers.yaml import Document

_log = logging.getLogger(__name__)
_ADDRESS, _PORT = "websocket.address", "websocket.port"
_SEDNA_NAMES = {
    "kubeconfig": "kubeConfig",
    "local_controller_server": "localController.server",
    "knowledge_base_server": "knowledgeBaseServer.server",
}
_UNSET_IF_EMPTY = ("kubeConfig", "namespace")
_WITHOUT_EFFECT = {
    "master": "set the server in the kubeconfig",
    "minResyncPeriodSeconds": "controllers resync every ten hours",
}


@dataclass(frozen=True, slots=True)
class Setting:
    """One value in the file. `key` is the dotted path of the value, such as "websocket.port"."""

    key: str
    value: Any
    line: int


def config_option(command: Any) -> Any:
    """Add `--config` to a command. The command's other options take their defaults from the given YAML file."""
    return click.option(
        "--config",
        type=click.Path(exists=True, dir_okay=False),
        is_eager=True,
        expose_value=False,
        callback=_load,
        help="YAML file with values for these options, such as 'logLevel: debug'. Options take precedence over it.",
    )(command)


def _load(context: click.Context, option: click.Parameter, path: str | None) -> None:
    if path is not None:
        context.default_map = {**(context.default_map or {}), **read(Path(path), context)}


def read(path: Path, context: click.Context) -> dict[str, Any]:
    """Return the values in the file, keyed by the command's parameter names. Raises UsageError for an invalid file."""
    from informers import YAMLError, yaml

    try:
        document = next(yaml.load_documents(path.read_bytes(), strict=True), None)
    except YAMLError as error:
        raise click.UsageError(f"{path}, {error}") from error
    if document is None:
        return {}
    if not isinstance(document.value, dict):
        raise click.UsageError(f"{path}: expected lines such as 'logLevel: debug'")
    options = _options(context.command)
    # Only `pysedna manager` accepts the extra configuration keys of Sedna's Global Manager. That command is recognized
    # here by its option --edge, which no other command has.
    allowed = {*options, *_WITHOUT_EFFECT, _ADDRESS, _PORT} if "edge" in options else set(options)
    values: dict[str, Any] = {}
    places: dict[str, str] = {}
    listener: dict[str, Setting] = {}
    for setting in _settings(document, document.value):
        where = f"{path}, line {setting.line}: {setting.key}"
        if setting.key not in allowed:
            raise click.UsageError(f"{where} is not a known key; allowed: {', '.join(sorted(allowed, key=str.lower))}")
        if setting.key in _WITHOUT_EFFECT:
            if setting.value:
                _log.warning("%s has no effect: %s", where, _WITHOUT_EFFECT[setting.key])
        elif setting.key in (_ADDRESS, _PORT):
            listener[setting.key] = setting
        elif setting.value is not None and not (setting.value == "" and setting.key in _UNSET_IF_EMPTY):
            _set(values, options[setting.key], setting.value, where, context)
            places[options[setting.key].opts[-1]] = where
    if listener:
        host, port = (listener[key].value if key in listener else "" for key in (_ADDRESS, _PORT))
        first = next(iter(listener.values()))
        places["--edge"] = f"{path}, line {first.line}: websocket"
        _set(values, options["edge"], f"{host}:{port or 9000}", places["--edge"], context)
    origins.remember(places)
    return values


def _options(command: click.Command) -> dict[str, click.Option]:
    """Return a command's options, indexed by their key in the config file. Skip eager options such as --help."""
    options = [option for option in command.params if isinstance(option, click.Option) and not option.is_eager]
    return {_SEDNA_NAMES.get(option.name or "", _camel_case(option.opts[-1])): option for option in options}


def _camel_case(option: str) -> str:
    first, *others = option.strip("-").split("-")
    return first + "".join(word.capitalize() for word in others)


def _settings(document: Document, mapping: Mapping[str, Any], *path: str) -> Iterator[Setting]:
    for name, value in mapping.items():
        if isinstance(value, dict):
            yield from _settings(document, value, *path, name)
        else:
            yield Setting(".".join((*path, name)), value, document.line(*path, name))


def _set(values: dict[str, Any], option: click.Option, value: Any, where: str, context: click.Context) -> None:
    """Store the value of an option in `values`, or raise UsageError if the option does not accept the value."""
    several = isinstance(value, list)
    if several and not option.multiple:
        raise click.UsageError(f"{where}: expected one value, got a list")
    words = [str(item) for item in (value if several else [value])]  # strings, as on the command line
    given: Any = words if option.multiple else words[0]
    try:
        option.process_value(context, given)
    except click.BadParameter as error:
        raise click.UsageError(f"{where}: {error.message}") from error
    assert option.name is not None
    values[option.name] = given
