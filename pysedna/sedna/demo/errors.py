"""The error of the demo."""


class StepFailed(Exception):
    """A step did not find what it expected. The message says what it waited for or found."""
