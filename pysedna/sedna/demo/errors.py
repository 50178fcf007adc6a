"""The exception that a step of the demo raises when it fails."""


class StepFailed(Exception):
    """A step of the demo did not find what it expected. The message says what the step waited for or found."""
