"""Fixtures for all comparisons with a real API server."""

from collections.abc import Callable
from typing import Any

import pytest

from informers.objects.views import Json


@pytest.fixture
def widget(group: str) -> Callable[..., Json]:
    """widget(name, **spec)"""

    def make(name: str = "w", **spec: Any) -> Json:
        return {"apiVersion": f"{group}/v1", "kind": "Widget", "metadata": {"name": name}, "spec": {"size": 1, **spec}}

    return make
