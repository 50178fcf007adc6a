"""What is behind the volumes of a pod."""

from pathlib import Path
from typing import Any

import pytest

from pysedna.testing.cluster.errors import CreateContainerError
from pysedna.testing.cluster.processes.files import prepare, prepare_source, remove_logs
from pysedna.testing.cluster.processes.layout import Layout
from pysedna.testing.cluster.processes.volumes import Volume, mounts, volumes

LAYOUT = Layout(Path("/cluster"))
OWN = Path("/cluster/pods/u/volumes/v")
OBJECTS = {("ConfigMap", "c"): {"a": b"1", "b": b"2"}, ("Secret", "s"): {"key": b"3"}}


def pod(volume: dict[str, Any]) -> dict[str, Any]:
    return {
        "metadata": {"name": "p", "uid": "u"},
        "spec": {"nodeName": "edge-1", "volumes": [{"name": "v", **volume}]},
    }


def read(kind: str, name: str) -> dict[str, bytes] | None:
    return OBJECTS.get((kind, name))


@pytest.mark.parametrize(
    ("volume", "expected"),
    [
        ({"emptyDir": {}}, Volume(OWN)),
        ({}, Volume(OWN)),
        ({"hostPath": {"path": "/data"}}, Volume(Path("/cluster/nodes/edge-1/data"), host_path=("/data", ""))),
        ({"hostPath": {"path": "/../x"}}, Volume(Path("/cluster/nodes/edge-1/x"), host_path=("/../x", ""))),
        ({"configMap": {"name": "c"}}, Volume(OWN, {"a": (b"1", 0o644), "b": (b"2", 0o644)})),
        ({"configMap": {"name": "c", "items": [{"key": "a", "path": "x/y"}]}}, Volume(OWN, {"x/y": (b"1", 0o644)})),
        ({"configMap": {"name": "absent", "optional": True}}, Volume(OWN, {})),
        ({"secret": {"secretName": "s", "defaultMode": 0o400}}, Volume(OWN, {"key": (b"3", 0o400)})),
        (
            {"downwardAPI": {"items": [{"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}]}},
            Volume(OWN, {"name": (b"p", 0o644)}),
        ),
        (
            {"projected": {"sources": [{"configMap": {"name": "c"}}, {"secret": {"name": "s"}}], "defaultMode": 0o600}},
            Volume(OWN, {"a": (b"1", 0o600), "b": (b"2", 0o600), "key": (b"3", 0o600)}),
        ),
    ],
)
def test_a_volume_is_a_directory_of_this_machine(volume: dict[str, Any], expected: Volume) -> None:
    assert volumes(pod(volume), LAYOUT, read) == {"v": expected}


@pytest.mark.parametrize(
    ("volume", "message"),
    [
        ({"configMap": {"name": "absent"}}, 'configmap "absent" not found'),
        (
            {"secret": {"secretName": "s", "items": [{"key": "x", "path": "x"}]}},
            "volume v: couldn't find key x",
        ),
        (
            {"configMap": {"name": "c", "items": [{"key": "a", "path": "x/../../y"}]}},
            "volume v: the path of a file must be relative",
        ),
        (
            {"hostPath": {"path": "/dev/sda", "type": "BlockDevice"}},
            "volume v: process nodes do not",
        ),
        (
            {"persistentVolumeClaim": {"claimName": "c"}},
            "volume v: process nodes do not support pers",
        ),
        (
            {"projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}},
            "volume v: process nodes do not",
        ),
    ],
)
def test_an_unsupported_volume_is_refused(volume: dict[str, Any], message: str) -> None:
    with pytest.raises(CreateContainerError) as refusal:
        volumes(pod(volume), LAYOUT, read)
    assert str(refusal.value).startswith(message)


def test_a_mount_is_a_part_of_a_volume_at_a_path() -> None:
    found = {"v": Volume(OWN), "c": Volume(OWN, {"a": (b"1", 0o644)})}
    container = {
        "volumeMounts": [
            {"name": "v", "mountPath": "/data/", "subPathExpr": "$(NAME)/x"},
            {"name": "c", "mountPath": "/etc/c"},
        ]
    }
    data, config = mounts(container, found, {"NAME": "p"})
    assert (data.source, data.target, data.read_only) == (OWN / "p/x", "/data", False)
    assert (config.source, config.target, config.read_only) == (OWN, "/etc/c", True)


def test_a_mount_without_a_volume_is_refused() -> None:
    with pytest.raises(CreateContainerError, match="the pod has no volume v"):
        mounts({"volumeMounts": [{"name": "v", "mountPath": "/data"}]}, {}, {})


@pytest.mark.parametrize("path", ["../x", "/x", "a/../../x"])
def test_a_sub_path_cannot_leave_its_volume(path: str) -> None:
    container = {"volumeMounts": [{"name": "v", "mountPath": "/data", "subPath": path}]}
    with pytest.raises(CreateContainerError, match="subPath must be relative"):
        mounts(container, {"v": Volume(OWN)}, {})


@pytest.mark.parametrize(
    ("type", "before", "after"),
    [
        ("", None, "directory"),
        ("DirectoryOrCreate", None, "directory"),
        ("FileOrCreate", None, "file"),
        ("File", "file", "file"),
        ("Directory", "directory", "directory"),
        ("Directory", None, "hostPath /x does not exist: on this node it is {path}; create it"),
        ("File", None, "hostPath /x does not exist: on this node it is {path}; create it"),
        ("File", "directory", "hostPath /x must be a file (type File), but {path} is a directory"),
        ("DirectoryOrCreate", "file", "hostPath /x must be a directory (type DirectoryOrCreate), but {path} is a file"),
    ],
)
def test_the_type_of_a_host_path_decides_what_must_exist(
    tmp_path: Path, type: str, before: str | None, after: str
) -> None:
    path = tmp_path / "x"
    if before == "directory":
        path.mkdir()
    elif before == "file":
        path.touch()
    try:
        prepare(Volume(path, host_path=("/x", type)))
        found = "file" if path.is_file() else "directory"
    except CreateContainerError as refusal:
        found = str(refusal)
    assert found == after.format(path=path)


def test_files_of_a_volume_are_readable_for_their_owner_only(tmp_path: Path) -> None:
    volume = Volume(tmp_path / "v", {"a/b": (b"1", 0o644), "run": (b"2", 0o755)})
    for _ in range(2):  # also when a container is restarted
        prepare(volume)
    modes = {path.name: path.stat().st_mode & 0o777 for path in volume.path.rglob("*")}
    assert modes == {"a": 0o700, "b": 0o600, "run": 0o700}
    assert (volume.path / "a/b").read_bytes() == b"1"


def test_a_volume_has_no_files_of_keys_that_were_removed(tmp_path: Path) -> None:
    for files in ({"a/b": (b"1", 0o644), "a/c": (b"2", 0o644), "d": (b"3", 0o644)}, {"a/c": (b"4", 0o644)}):
        prepare(Volume(tmp_path, files))
    assert [path.relative_to(tmp_path) for path in tmp_path.rglob("*") if path.is_file()] == [Path("a/c")]


def test_the_logs_of_two_runs_are_kept(tmp_path: Path) -> None:
    for name in ("8.log", "9.log", "9.log.old", "10.log"):
        (tmp_path / name).touch()
    remove_logs(tmp_path, keep=(11, 10))
    assert [path.name for path in tmp_path.iterdir()] == ["10.log"]


def test_a_missing_sub_path_is_created_unless_the_volume_is_read_only(tmp_path: Path) -> None:
    mount = {"volumeMounts": [{"name": "v", "mountPath": "/data", "subPath": "x"}]}
    [found] = mounts(mount, {"v": Volume(tmp_path)}, {})
    prepare_source(found)
    assert (tmp_path / "x").is_dir()
    [found] = mounts(mount, {"v": Volume(tmp_path / "c", {})}, {})
    with pytest.raises(CreateContainerError, match="subPath x does not exist"):
        prepare_source(found)
