"""The exception that a step of the demo raises when it fails."""


class StepFailed(Exception):
    """A step did not find what it expected. The message says what it waited for or found."""
