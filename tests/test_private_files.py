"""State, keys and kubeconfigs are private, and are refused if another user could have planted them."""

import os
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from informers.support.private_files import trusted_path, write_private
from pysedna.testing.cluster import DirectoryError, StateFileError
from pysedna.testing.cluster.processes.nodes import private_directory
from pysedna.testing.cluster.state_file import StateFile
from qrm.plugin.state_file import StateFile as AgentStateFile

NOBODY = 65534
REFUSED = (PermissionError, StateFileError, DirectoryError)
type Writer = Callable[[Path], object]


def cluster_state(path: Path) -> None:
    with closing(StateFile(path)):
        assert public_files(path.parent) == []  # the write-ahead log exists only now


def agent_state(path: Path) -> None:
    with closing(AgentStateFile(path)) as file:
        file.open()
        file.save({})


def kubeconfig(path: Path) -> None:
    write_private(path, "token")


def public_files(folder: Path) -> list[Path]:
    return [path for path in folder.rglob("*") if path.stat().st_mode & 0o077]


each_writer = pytest.mark.parametrize("write", [cluster_state, agent_state, kubeconfig, private_directory])
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file to another user")


@pytest.fixture(autouse=True)
def without_umask() -> Iterator[None]:
    previous = os.umask(0)
    yield
    os.umask(previous)


@each_writer
def test_new_files_are_private_whatever_the_umask(write: Writer, tmp_path: Path) -> None:
    write(tmp_path / "a")
    assert public_files(tmp_path) == []


@pytest.mark.parametrize("write", [cluster_state, agent_state, kubeconfig])
def test_a_readable_file_becomes_private(write: Writer, tmp_path: Path) -> None:
    write(tmp_path / "a")
    (tmp_path / "a").chmod(0o644)
    write(tmp_path / "a")
    assert public_files(tmp_path) == []


@each_writer
@pytest.mark.parametrize("name", ["a", "."])
def test_a_path_that_others_can_write_to_is_refused(write: Writer, name: str, tmp_path: Path) -> None:
    write(tmp_path / "a")
    (tmp_path / name).chmod(0o777)
    with pytest.raises(REFUSED, match=f"other users can write to {tmp_path / name}:"):
        write(tmp_path / "a")


@needs_root
@each_writer
@pytest.mark.parametrize("name", ["a", "link", "."])
def test_a_file_link_or_folder_of_another_user_is_refused(write: Writer, name: str, tmp_path: Path) -> None:
    write(tmp_path / "a")
    (tmp_path / "link").symlink_to("a")
    os.lchown(tmp_path / name, NOBODY, NOBODY)
    with pytest.raises(REFUSED, match=f"{tmp_path / name} belongs to user {NOBODY}"):
        write(tmp_path / "link")


@needs_root
@pytest.mark.parametrize("name", ["a-wal", "a-journal"])
def test_a_journal_of_another_user_is_not_replayed(name: str, tmp_path: Path) -> None:
    cluster_state(tmp_path / "a")
    (tmp_path / name).touch(0o600)
    os.chown(tmp_path / name, NOBODY, NOBODY)
    with pytest.raises(StateFileError, match=f"{name} belongs to user"):
        cluster_state(tmp_path / "a")


def test_own_links_and_sticky_folders_are_trusted(tmp_path: Path) -> None:
    tmp_path.chmod(0o1777)
    (tmp_path / "absolute").symlink_to(tmp_path / "relative")
    (tmp_path / "relative").symlink_to(f"../{tmp_path.name}/a")
    assert trusted_path(tmp_path / "absolute") == tmp_path / "a"


def test_a_loop_of_links_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "a").symlink_to("a")
    with pytest.raises(OSError, match="symbolic links"):
        trusted_path(tmp_path / "a")
