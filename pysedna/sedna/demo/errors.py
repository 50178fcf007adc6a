"""Exceptions of the demo.

DemoError
├── StepFailed       a check of a step failed
└── SetUpFailed      the cluster, the custom resources or the namespace could not be prepared
"""


class DemoError(Exception):
    """Base class of the errors that end the demo early. The message is one line for the user."""


class StepFailed(DemoError):
    """A check failed. The message says what was expected and what was found."""


class SetUpFailed(DemoError):
    """The demo could not start. The message names the server and the reason."""
