"""The node on which the downloads run."""

from pathlib import Path

import pytest

from tests.sedna.downloader.site import Site


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Site:
    return Site(tmp_path, monkeypatch)
