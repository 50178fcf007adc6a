"""Finds the programs that only some tests need."""

import os
import shutil

import pytest


def require_program(name: str) -> None:
    """Skip the test if a program is not installed. If the variable REQUIRE_<NAME> is set, fail instead."""
    if shutil.which(name) is None:
        stop = pytest.fail if os.environ.get(f"REQUIRE_{name.upper()}") else pytest.skip
        stop(f"needs {name}; `make test-platform` installs it")
