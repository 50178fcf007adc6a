"""The decorator `checked`, which checks the types of a function's arguments.

The checks are implemented in `workqueue.arguments`. This module configures them so that their error messages show no
credentials or Secret data.
"""

from informers.redaction import brief_repr
from workqueue.arguments import Checker

checked = Checker(brief_repr)


def expect(valid: object, argument: str, expected: str, value: object) -> None:
    """Raise TypeError unless `valid` is true.

    Use this for checks that a type annotation cannot express, such as a check of the value that a callback returned.
    """
    if not valid:
        raise TypeError(f"{argument}: expected {expected}, got {brief_repr(value)}")
