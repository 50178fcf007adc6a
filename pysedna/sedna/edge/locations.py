"""Checks which host paths jobs may use, and which paths and URLs a local controller can open. Does no I/O.

A local controller ignores a URL if Go's `url.Parse` rejects the URL, or if the URL has a scheme other than s3. The
local controller panics on an s3 URL without credentials. It also panics if `stat` on a directory fails with any error
other than "not found". Such a panic recurs every time the local controller restarts.

Only the text of a path is checked, because the manager cannot see the symbolic links on a node.
"""

import re
from dataclasses import dataclass
from pathlib import PurePosixPath

from informers.support import checked, redact_url

SYSTEM_DIRECTORIES = (
    *("/bin", "/boot", "/dev", "/efi", "/etc", "/home", "/lib", "/lib32", "/lib64", "/libx32"),
    *("/proc", "/root", "/run", "/sbin", "/sys", "/usr", "/var"),
    *("/nix", "/ostree", "/snap", "/sysroot"),  # where some Linux distributions keep their system files
    *("/opt/bin", "/opt/cni", "/opt/containerd", "/opt/nri", "/srv/kubernetes"),
    "/opt/kb-data",  # the database of Sedna's knowledge base, which all namespaces share
    "/rootfs",  # where the node's root file system is mounted in the local controller's container
)
_SYSTEM = tuple(PurePosixPath(directory).parts for directory in SYSTEM_DIRECTORIES)
_SCHEME = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*:")
_MAX_NAME = 255  # bytes: NAME_MAX of Linux
_MAX_URL = 1024  # bytes: the longest key in S3, and well below PATH_MAX
_UNPARSABLE = re.compile(r"[\x00-\x1f\x7f]|%(?![0-9A-Fa-f]{2})")


@checked
@dataclass(frozen=True, slots=True)
class HostPaths:
    """The host paths that the cluster administrator allows jobs to use on nodes.

    :param allowed: absolute paths. Each entry also allows everything below it, except for system directories. For
        example, `/` allows `/data`, but neither `/etc/ssl` nor `/` itself. To allow `/etc/ssl`, list it explicitly
    :raises ValueError: if a path is relative or contains `..`
    """

    allowed: tuple[str, ...] = ("/",)

    def __post_init__(self) -> None:
        for path in self.allowed:
            if not _is_plain(path):
                raise ValueError(f"expected an absolute path without '..', got {path!r}")

    def check(self, path: str) -> str | None:
        """Return why jobs are not allowed to use this host path, or None if the path is allowed.

        :param path: a file or directory. A path that is relative or contains `..` is rejected.
        """
        subject = f"host path {redact_url(path)!r}"
        if not _is_plain(path):
            return f"{subject} must be absolute and must not contain '..'"
        parts = _parts(path)
        roots = [root for root in map(_parts, self.allowed) if _contains(root, parts)]
        if not roots:
            return f"{subject} is not allowed; the manager's --allowed-host-path: {', '.join(self.allowed) or 'none'}"
        for name, system in zip(SYSTEM_DIRECTORIES, _SYSTEM, strict=True):
            if _contains(system, parts):
                if not any(_contains(system, root) for root in roots):
                    return f"{subject} is in the system directory {name}, and not in the manager's --allowed-host-path"
            elif _contains(parts, system):
                return f"{subject} contains the system directory {name}; use a path further down"
        return None

    def check_url(self, url: str) -> str | None:
        """Return why jobs are not allowed to use this URL, or None if the URL is allowed.

        A URL without a scheme is a host path, and is passed to `check`. A URL with a scheme is always allowed.

        :param url: the `spec.url` of a Model or Dataset.
        """
        return None if _SCHEME.match(url) else self.check(url)


def _is_plain(path: str) -> bool:
    return path.startswith("/") and ".." not in path.split("/")


def _parts(path: str) -> tuple[str, ...]:
    return PurePosixPath("/", path.lstrip("/")).parts


def _contains(directory: tuple[str, ...], path: tuple[str, ...]) -> bool:
    return path[: len(directory)] == directory


DEFAULT_HOST_PATHS = HostPaths()


def check_location(url: str, credential_name: str | None) -> str | None:
    """Return why a local controller cannot open a URL, or None if it can.

    :param credential_name: the name of the Secret with the credentials for this URL, if any.
    """
    shown = f"{redact_url(url)!r:.200}"
    is_s3 = url.lower().startswith("s3://")
    if not is_s3 and not url.startswith("/"):
        return f"a local controller opens only paths of its node and s3 URLs, got {shown}"
    if is_s3 and not credential_name:
        return f"a local controller needs spec.credentialName for {shown}"
    if _UNPARSABLE.search(url):
        return f"a local controller accepts no control characters, and '%' only before two hex digits, got {shown}"
    encoded = url.encode(errors="replace")
    if len(encoded) > _MAX_URL or max(map(len, encoded.split(b"/"))) > _MAX_NAME:
        return f"expected at most {_MAX_URL} bytes, and {_MAX_NAME} between two slashes, got {shown}"
    return None
