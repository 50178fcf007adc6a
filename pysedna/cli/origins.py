"""Adds to an error where the options that it mentions come from, unless that is the command line.

The code that raises an error only names the option, as in "--burst needs --qps". The user may never have typed it,
because options also come from environment variables, the file of --config, and options.yaml.
"""

import re
from collections.abc import Mapping

import click
from click.core import ParameterSource


def remember(places: Mapping[str, str]) -> None:
    """Note the place in a file from which each option, such as "--qps", takes its value if it is not given."""
    if context := click.get_current_context(silent=True):
        context.meta[__name__] = places


def note(message: str, context: click.Context) -> str:
    """Return what to append to `message`: the origin of each option that it mentions by name, value or path."""
    words, notes = re.findall(r"--[\w-]+", message), []
    for option in context.command.params:
        source, flag = context.get_parameter_source(str(option.name)), option.opts[-1]
        value = context.params.get(str(option.name))
        is_quoted = isinstance(value, str) and (repr(value) in message or ("/" in value and value in message))
        if source is ParameterSource.COMMANDLINE or not (is_quoted or {flag, *option.secondary_opts} & {*words}):
            continue
        place = f"${option.envvar}" if source is ParameterSource.ENVIRONMENT else None
        if place := place or context.meta.get(__name__, {}).get(flag):
            notes.append(f"{flag} comes from {place}")
    return f" ({'; '.join(notes)}; change or remove that setting)" if notes else ""
