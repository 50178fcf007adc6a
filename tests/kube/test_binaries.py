"""Where programs are looked for."""

import stat
from pathlib import Path

import pytest

from pysedna.testing import BinariesMissingError, ControlPlane, SettingError, Settings
from pysedna.testing.control_plane.binaries import cache_directory, find_binaries, with_version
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


def release(directory: Path, version: str, programs: tuple[str, ...] = PROGRAMS) -> Path:
    for name in programs:
        program(directory / name, f"#!/bin/sh\necho Kubernetes v{version}\n")
    return directory


@pytest.mark.parametrize(
    ("server", "is_allowed"), [("1.33.0", False), ("1.34.1", True), ("1.35.0", True), ("1.36.2", False)]
)
def test_the_controllers_may_only_be_one_version_older_than_the_server(
    settings: Settings, tmp_path: Path, server: str, is_allowed: bool
) -> None:
    pinned = release(cache_directory(settings), "1.34.3")
    settings = Settings(cache=settings.cache, assets=release(tmp_path / "envtest", server, PROGRAMS[:2]))
    if is_allowed:
        assert find_binaries(settings)["kube-controller-manager"].parent == pinned
        return
    assert find_binaries(settings, PROGRAMS[:2])
    with pytest.raises(SettingError, match=f"controllers of 1.34 .*`pysedna install-kube --version {server[:4]}`"):
        find_binaries(settings)
    matching = release(cache_directory(settings, f"{server[:4]}.9"), f"{server[:4]}.9")
    assert find_binaries(settings)["kube-controller-manager"].parent == matching


@pytest.mark.parametrize(("version", "chosen"), [("1.37", "1.37.10"), ("1.37.9", "1.37.9"), ("1.38", "1.38.0")])
def test_a_version_selects_its_newest_release_whatever_the_variables_say(
    settings: Settings, tmp_path: Path, version: str, chosen: str
) -> None:
    for each in ("1.37.9", "1.37.10", "1.38.0-rc.1", "1.38.0"):
        release(cache_directory(settings, each), each)
    other = release(tmp_path / "other", "1.34.3")
    settings = Settings(cache=settings.cache, assets=other, programs={name: other / name for name in PROGRAMS})
    folders = [path.parent for path in find_binaries(with_version(settings, version)).values()]
    assert folders == [other, cache_directory(settings, chosen), cache_directory(settings, chosen)]


def test_a_version_that_is_not_installed_is_not_replaced_by_another(settings: Settings) -> None:
    release(cache_directory(settings), "1.34.3")
    with pytest.raises(BinariesMissingError, match=r"`pysedna install-kube --version 1\.37\.0`"):
        ControlPlane(version="v1.37.0", settings=settings).start()


@pytest.mark.parametrize("version", ["", "latest", "1", "1.29", "1.37.x", "1.37.0/..", "1.*"])
def test_an_invalid_version_is_rejected(version: str) -> None:
    with pytest.raises(SettingError, match="expected a version"):
        ControlPlane(version=version)


def test_a_mistyped_folder_of_assets_is_not_replaced_by_the_cache(settings: Settings, tmp_path: Path) -> None:
    release(cache_directory(settings), "1.34.3")
    with pytest.raises(SettingError, match="not a directory"):
        find_binaries(Settings(cache=settings.cache, assets=tmp_path / "missing"))
