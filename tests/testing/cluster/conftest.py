"""Fixtures: the API server on a free loopback port, and a plain HTTP client that shows status codes and bytes."""

import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from informers.objects.views import Json
from pysedna.testing.cluster.cluster import kubeconfig
from pysedna.testing.cluster.http.server import ApiServer
from tests.support.api import Api
from tests.support.widgets import widget_definition


@pytest.fixture
def serve() -> Iterator[Callable[..., Api]]:
    """serve(state=..., bookmark_interval=..., ...) starts a server of its own; all are stopped at the end."""
    with ExitStack() as stack:

        def start(
            *,
            state: Path | None = None,
            bookmark_interval: float = 10.0,
            stall: float = 30.0,
            port: int = 0,
        ) -> Api:
            server = ApiServer(
                host="127.0.0.1",
                port=port,
                state=state,
                bookmark_interval=bookmark_interval,
                stall=stall,
            )
            server.start()
            stack.callback(server.stop)
            return stack.enter_context(closing(Api.of(server)))

        yield start


@pytest.fixture
def api(serve: Callable[..., Api]) -> Api:
    return serve()


@pytest.fixture
def kubeconfig_file(api: Api, tmp_path: Path) -> Path:
    path = tmp_path / "kubeconfig"
    path.write_text(json.dumps(kubeconfig(api.address)))
    return path


@pytest.fixture
def widgets() -> Json:
    """A definition of Widgets: the schema above, a status, a scale, printer columns, a selectable field."""
    return widget_definition()
