"""Builds a private view of the file system, in which a container's volumes are added to the real file system.

Root can create such a view. Other users can only do so if the kernel allows user namespaces.
"""

import ctypes
import os
from contextlib import suppress

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_LIBC = ctypes.CDLL(None, use_errno=True)
_NEW_MOUNTS, _NEW_HOST_NAME, _NEW_USER = 0x20000, 0x4000000, 0x10000000
_READ_ONLY, _REMOUNT, _BIND, _RECURSIVE, _PRIVATE = 1, 32, 4096, 16384, 1 << 18
_KEPT = 2 | 4 | 8  # nosuid, nodev and noexec; a remount inside a user namespace is not allowed to clear these flags
_DETACH = 2


def enter_private_mounts(root: str, mounts: Sequence[tuple[str, str, bool]]) -> None:
    """Move this process into new mount and host name (UTS) namespaces, and mount the volumes.

    If the target path of a mount does not exist, it is created in a tmpfs, so the real file system is not changed. The
    existing entries of the target's parent directory stay visible.

    :param root: an empty directory in which the new root is assembled.
    :param mounts: the source, the target and the read-only flag of each mount.
    """
    _unshare_namespaces()
    _mount("none", "/", None, _RECURSIVE | _PRIVATE)
    _mount("tmpfs", root, "tmpfs", 0)
    mirrored = set[str]()
    _mirror("/", root, mirrored)
    found = sorted((os.path.realpath(target), source, read_only) for source, target, read_only in mounts)
    targets = [target for target, _, _ in found]
    # To create a mount point, `_place` unmounts and rebuilds the mount point's parent directories. That would remove
    # any volume that is already mounted below those directories. So create all mount points before mounting any volume.
    for target, source, _ in found:
        if not any(target.startswith(f"{other}/") for other in targets):
            _place(root, target, mirrored, directory=os.path.isdir(source))
    for target, source, read_only in found:
        place = root + target
        if not os.path.lexists(place):  # the target lies inside another volume, so the loop above skipped it
            os.makedirs(os.path.dirname(place), exist_ok=True)
            _create(place, directory=os.path.isdir(source))
        _mount(source, place, None, _BIND | _RECURSIVE)
        if read_only:
            kept = os.statvfs(place).f_flag & _KEPT
            _mount("none", place, None, _BIND | _REMOUNT | _READ_ONLY | kept)
    old = f"{root}/.old"
    os.mkdir(old)
    _call("pivot_root", root, old)
    os.chdir("/")
    _call("umount2", "/.old", _DETACH)
    os.rmdir("/.old")


def _unshare_namespaces() -> None:
    uid, gid = os.getuid(), os.getgid()
    _call("unshare", _NEW_MOUNTS | _NEW_HOST_NAME | (_NEW_USER if uid else 0))
    if uid:
        for name, text in (("setgroups", "deny"), ("uid_map", f"{uid} {uid} 1"), ("gid_map", f"{gid} {gid} 1")):
            with open(f"/proc/self/{name}", "w") as file:
                file.write(text)


def _mirror(real: str, copy: str, mirrored: set[str]) -> None:
    """Make each entry of the directory `real` appear in the empty directory `copy`, as a bind mount or a symlink."""
    mirrored.add(real)
    for entry in os.scandir(real):
        path = os.path.join(copy, entry.name)
        if entry.is_symlink():
            os.symlink(os.readlink(entry.path), path)
        else:
            _create(path, directory=entry.is_dir())
            with suppress(FileNotFoundError):  # the entry was deleted after we listed the directory
                _mount(entry.path, path, None, _BIND | _RECURSIVE)


def _place(root: str, target: str, mirrored: set[str], *, directory: bool) -> None:
    """Create the mount point `target` below `root` if it does not exist."""
    if os.path.lexists(root + target):
        return
    parents = ["/"]
    for name in target.strip("/").split("/")[:-1]:
        parents.append(os.path.join(parents[-1], name))
    for parent in parents:
        if not os.path.lexists(root + parent):
            os.mkdir(root + parent)
            mirrored.add(parent)
        elif parent not in mirrored:
            # `parent` is a bind mount of a real directory, so creating a file in it would change the real file system.
            # Replace the mount with a directory in our tmpfs that shows the same entries.
            _call("umount2", root + parent, _DETACH)
            _mirror(parent, root + parent, mirrored)
    _create(root + target, directory=directory)


def _create(path: str, *, directory: bool) -> None:
    if directory:
        os.mkdir(path)
    else:
        os.close(os.open(path, os.O_CREAT, 0o600))


def _mount(source: str, target: str, kind: str | None, flags: int) -> None:
    _call("mount", source, target, kind, flags, None)


def _call(name: str, *arguments: str | int | None) -> None:
    converted = [
        argument.encode()
        if isinstance(argument, str)
        else ctypes.c_ulong(argument)
        if isinstance(argument, int)
        else None
        for argument in arguments
    ]
    if getattr(_LIBC, name)(*converted):
        number = ctypes.get_errno()
        raise OSError(number, f"{name} {arguments[min(1, len(arguments) - 1)]}: {os.strerror(number)}")
