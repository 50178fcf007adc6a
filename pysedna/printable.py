"""Prepares text for people. Text from objects and files cannot control the terminal or forge a line of the log."""

import logging
import re

# Control characters other than the tab, Unicode's line separators, and the marks that reorder text.
_CONTROLS = re.compile(r"[\x00-\x08\x0a-\x1f\x7f-\x9f\u200e\u200f\u2028-\u202e\u2066-\u2069]")


def printable(line: str) -> str:
    """Replace each control character, including the line break, with its escape sequence in Python."""
    return _CONTROLS.sub(lambda control: ascii(control[0])[1:-1], line)


def counted(number: int, noun: str) -> str:
    """Return text such as "1 job" or "2 jobs"."""
    return f"{number} {noun}{'' if number == 1 else 's'}"


class TextFormatter(logging.Formatter):
    """A log formatter with which only the first line of a record begins in the first column."""

    def format(self, record: logging.LogRecord) -> str:
        """Escape the control characters of the message and the traceback, and indent all lines but the first."""
        return "\n  ".join(printable(line) for line in super().format(record).split("\n"))
