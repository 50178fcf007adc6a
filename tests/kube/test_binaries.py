"""Where programs are looked for."""

import stat
from pathlib import Path

import pytest

from pysedna.testing import BinariesMissingError, Settings
from pysedna.testing.control_plane.binaries import cache_directory, find_binaries
from pysedna.testing.control_plane.settings import PROGRAMS


def program(path: Path, text: str = "#!/bin/sh\n") -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(path.stat().st_mode | stat.S_IXUSR)
    return path


@pytest.fixture
def settings(tmp_path: Path) -> Settings:
    return Settings(cache=tmp_path / "cache")


def test_a_binary_is_taken_from_its_variable_then_the_assets_folder_then_the_cache(tmp_path: Path) -> None:
    cache = cache_directory(Settings(cache=tmp_path))
    own = program(tmp_path / "own" / "etcd")
    for name in PROGRAMS:
        program(cache / name)
    for name in PROGRAMS[:2]:
        program(tmp_path / "assets" / name)
    settings = Settings(cache=tmp_path, assets=tmp_path / "assets", programs={"etcd": own})
    assert find_binaries(settings) == {
        "etcd": own,
        "kube-apiserver": tmp_path / "assets" / "kube-apiserver",
        "kube-controller-manager": cache / "kube-controller-manager",
    }


def test_a_missing_binary_is_named_with_instructions_to_get_it(settings: Settings) -> None:
    program(cache_directory(settings) / "etcd")
    with pytest.raises(BinariesMissingError, match=r"^kube-apiserver, .* not found in .*pysedna install-kube"):
        find_binaries(settings)


def test_a_variable_that_names_no_program_is_an_error(settings: Settings, tmp_path: Path) -> None:
    (tmp_path / "etcd").write_text("not executable")
    with pytest.raises(BinariesMissingError, match="TEST_ASSET_ETCD="):
        find_binaries(Settings(cache=settings.cache, programs={"etcd": tmp_path / "etcd"}))
