"""Downloads a model from a Hugging Face hub before a worker starts: `python -m pysedna.sedna.hub URL CACHE LINK`.

The files go into CACHE, which outlives the pod, and LINK becomes a symbolic link to them. The hub is asked which commit
the revision names. If the hub cannot be reached, the last complete download of that revision is used.

The manager sees only the exit code, so no text from the hub and no token can reach a status.
"""

from __future__ import annotations

import enum
import hashlib
import os
import re
import sys
from pathlib import Path
from typing import Any

from informers.support import needs_extra, redact_url

TOKEN = "HF_TOKEN"
_NAME = r"\w(?:[\w.-]{0,94}\w)?"
_URL = re.compile(rf"(?i:hf)://(?!.*\.\.)(?![^:]*--)({_NAME}/{_NAME})(?::(\w[\w./-]{{0,199}}))?", re.ASCII)
_LOOKUP_SECONDS = 10


class Failure(enum.IntEnum):
    """The exit codes of a download that has failed."""

    NOT_FOUND = 10
    REFUSED = 11
    INCOMPLETE = 12


def parse(url: str) -> tuple[str, str] | None:
    """Return the repository and the revision of `hf://ORGANIZATION/NAME[:REVISION]`; None for any other text."""
    match = _URL.fullmatch(url)
    return (match[1], match[2] or "main") if match else None


def download(repository: str, revision: str, cache: Path, token: str) -> Path | Failure:
    """Return the directory in `cache` that has all files of a revision. Several processes may share the cache."""
    with needs_extra("hub", "a model from a hub"):
        from filelock import FileLock
        from huggingface_hub import HfApi
        from huggingface_hub.errors import GatedRepoError, HfHubHTTPError

    if not re.fullmatch(r"[!-~]*", token):  # the error of the HTTP client would quote it
        return Failure.REFUSED
    hub = HfApi(token=token or False)
    cache = cache.resolve() / _digest(f"{hub.endpoint}/{repository}")
    # The library's own record of a revision moves to a new commit before the files of that commit have arrived.
    complete = cache / f"complete-{_digest(revision)}"
    try:
        commit = hub.model_info(repository, revision=revision, timeout=_LOOKUP_SECONDS).sha
        if complete.resolve().name != commit or not complete.exists():
            cache.mkdir(parents=True, exist_ok=True)
            with FileLock(cache / "lock"):
                for partial in cache.rglob("*.incomplete"):  # of a download that was killed
                    partial.unlink()
                files = hub.snapshot_download(repository, revision=commit, cache_dir=cache, tqdm_class=_progress())
                _link(complete, Path(files).relative_to(cache))
    except Exception as error:  # noqa: BLE001 - a broken link raises errors of many kinds
        text = f"{type(error).__name__}: {error}"
        print(text.replace(token, "[redacted]") if token else text, file=sys.stderr)
        code = error.response.status_code if isinstance(error, HfHubHTTPError) else None
        if code in (401, 403, 404):
            # Without a token, the hub answers 401 both for a private model and for one that does not exist.
            is_refused = isinstance(error, GatedRepoError) or (token and code != 404)
            return Failure.REFUSED if is_refused else Failure.NOT_FOUND
    return complete.resolve() if complete.exists() else Failure.INCOMPLETE


def main(url: str, cache: str, link: str) -> int:
    """Download the model at `url`, and return the exit code."""
    if (model := parse(url)) is None:
        sys.exit(f"expected hf://ORGANIZATION/NAME[:REVISION], got {redact_url(url)!r}")
    if not os.access(cache, os.W_OK):
        print(f"user {os.getuid()} cannot write to the cache of the node; downloading for this pod only", flush=True)
        cache = f"{link}.cache"
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):  # these come from the worker, whose files may not exist here
        if not Path(os.environ.get(name, "")).exists():
            del os.environ[name]
    files = download(*model, Path(cache), os.environ.get(TOKEN, "").strip())
    if isinstance(files, Failure):
        return files
    _link(Path(link), files)
    print(f"{url} is ready, at commit {files.name}")
    return 0


def _progress() -> Any:
    """Return a class of progress bars that writes lines, because the log of a container is not a terminal."""
    from tqdm import tqdm

    class Lines(tqdm):  # type: ignore[misc]
        def __init__(self, *args: Any, **options: Any) -> None:
            super().__init__(*args, **{**options, "mininterval": 2, "leave": False})

        def display(self, msg: str | None = None, pos: int | None = None) -> None:
            if self.desc.startswith("Downloading") and self.n:  # the other bars count files and writes to the disk
                print(f"downloaded {self.n / 1e6:.0f} of {self.total / 1e6:.0f} MB", flush=True)

    return Lines


def _link(link: Path, target: Path) -> None:
    """Create or replace a symbolic link in one step."""
    link.parent.mkdir(parents=True, exist_ok=True)
    new = link.with_name(f".{link.name}.new")
    new.unlink(missing_ok=True)
    new.symlink_to(target)
    new.replace(link)


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
