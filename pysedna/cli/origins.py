"""Adds a note to an error message that says where an option was set, such as a line in a file.

The code that raises an error only names the option, as in "--burst needs --qps". But the user may never have typed
that option, because options also come from environment variables, the --config file, and options.yaml.
"""

import re
from collections.abc import Mapping

import click
from click.core import ParameterSource


def remember(places: Mapping[str, str]) -> None:
    """Record where in a file each option is set. `places` maps an option such as "--qps" to that location."""
    if context := click.get_current_context(silent=True):
        context.meta[__name__] = places


def note(message: str, context: click.Context) -> str:
    """Return a note to append to the error `message`. The note says where each mentioned option was set.

    The note omits options that were set on the command line. The message mentions an option if it contains the option's
    name or its quoted value. If the value is a path, it is also recognized without quotes.
    """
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
