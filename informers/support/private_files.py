"""Files that other users of the machine can neither read nor replace: state, keys and kubeconfigs.

A file counts as safe if no other user can change the file, or any directory or symbolic link on its path. OpenSSH's
`StrictModes` has the same rule. Once a path has passed this check, no other user can make the path point to a different
file. So the file can safely be opened at any later time, even by another program.

Nothing is checked on Windows, which has access control lists instead of file modes.
"""

import errno
import os
import stat
import sys
import tempfile
from pathlib import Path

_MAX_LINKS = 40  # as in Linux


def trusted_path(path: str | Path) -> Path:
    """Resolve a path, and check that only the current user and root can change it.

    The path need not exist. However, in a shared directory such as /tmp, another user could create a missing path after
    the check. So call this function again after you have created the path.

    :raises PermissionError: the file, or a directory or link on its path, is owned or writable by another user
    """
    root, *remaining = Path(path).absolute().parts
    resolved, links = Path(root), 0
    while remaining:
        entry = Path(os.path.normpath(resolved / remaining.pop(0)))
        try:
            status = entry.lstat()
        except FileNotFoundError:
            resolved = entry
            continue
        _check(entry, status, is_parent=bool(remaining))
        if not stat.S_ISLNK(status.st_mode):
            resolved = entry
        elif (links := links + 1) <= _MAX_LINKS:
            remaining[:0] = entry.readlink().parts
        else:
            raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), str(path))
    return resolved


def _check(path: Path, status: os.stat_result, *, is_parent: bool) -> None:
    if sys.platform == "win32":
        return
    user = os.geteuid()
    # Trust the current user, root, and the owner of "/". Inside a user namespace, the files of the host's root user
    # appear under a uid other than 0. The owner of "/" tells us that uid.
    if status.st_uid not in (user, 0, os.stat("/").st_uid):
        raise PermissionError(errno.EACCES, f"{path} belongs to user {status.st_uid}, and not to {user}")
    if stat.S_ISLNK(status.st_mode) or (is_parent and status.st_mode & stat.S_ISVTX):
        return  # the mode of a link is irrelevant, and in a sticky directory other users cannot replace our entries
    if status.st_mode & stat.S_IWOTH or (status.st_mode & stat.S_IWGRP and not _is_private_group(status.st_gid)):
        raise PermissionError(errno.EACCES, f"other users can write to {path}: chmod go-w it, or use another path")


def _is_private_group(group: int) -> bool:
    """Return whether `group` is root's group or the group that is named after the current user.

    Many systems create one group per user, with that user as its only member. These systems make new files
    group-writable by default (umask 002). That gives no other user access, so such a file counts as safe.
    """
    if sys.platform == "win32":
        return False
    import grp
    import pwd

    try:
        return group == 0 or grp.getgrgid(group).gr_name == pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:  # in a container, the uid or gid often has no entry in /etc/passwd or /etc/group
        return group == os.getegid()


def make_trusted_directory(path: str | Path) -> Path:
    """Create a directory and its parents with mode 0700, unless they exist. Return its resolved path.

    :raises OSError: the directory cannot be created, or fails the checks of `trusted_path`
    """
    directory = trusted_path(path)
    for part in [*reversed(directory.parents), directory]:
        part.mkdir(mode=0o700, exist_ok=True)
    return trusted_path(directory)


def write_private(path: str | Path, content: str | bytes, mode: int = 0o600) -> Path:
    """Create or replace a file atomically. Return its resolved path. Only the owner's bits of `mode` are used.

    :raises OSError: the file cannot be written, or fails the checks of `trusted_path`
    """
    target = trusted_path(path)
    if target.exists() and not target.is_file():
        raise OSError(errno.EINVAL, f"{target} is not a regular file")
    descriptor, unfinished = tempfile.mkstemp(prefix=f".{target.name}.", dir=target.parent)
    try:
        with open(descriptor, "wb") as file:
            file.write(content.encode() if isinstance(content, str) else content)
        os.chmod(unfinished, mode & stat.S_IRWXU)
        os.replace(unfinished, target)
    except BaseException:
        Path(unfinished).unlink(missing_ok=True)
        raise
    return target
