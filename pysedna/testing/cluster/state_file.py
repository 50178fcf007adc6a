"""The state file: an SQLite database that stores each write before it is acknowledged.

The database uses a write-ahead log, so no acknowledged write is lost if the process is killed. An existing file is
first opened read-only. If the file is damaged, belongs to another program or has a different schema version, it is
rejected and left unchanged.

The file contains Secrets, so only its owner may access it. The file also contains pods, and a node may run their
commands as the current user. The file is therefore rejected if another user could have written to it.
"""

import sqlite3
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import NoReturn

import msgspec

from informers import Json
from informers.support import trusted_path
from pysedna.testing.apiserver.store import Event
from pysedna.testing.cluster.errors import StateFileError

_APPLICATION_ID = 0x70736C63
_LAYOUT = 1
_HEADER = b"SQLite format 3\0"


class StateFile:
    """An open state file. The class is not thread-safe, and is only used on the server's thread.

    `first_version` is the first resource version in a new file. The constructor raises `StateFileError` if the file
    cannot be used.
    """

    def __init__(self, path: str | Path, *, first_version: int = 1) -> None:
        self._path = Path(path).absolute()
        self.path = str(self._path)
        try:
            self._path = trusted_path(self._path)
            with suppress(FileExistsError):
                self._path.touch(0o600, exist_ok=False)  # SQLite creates its auxiliary files with the same mode
            files = self._trusted_files()
            fresh = self._path.is_file() and self._path.stat().st_size == 0
            if not fresh:
                self._inspect()
            for file in filter(Path.exists, files):
                file.chmod(0o600)
        except OSError as error:
            raise StateFileError(self.path, f"cannot be used: {error.strerror}") from error
        try:
            self._database = sqlite3.connect(self._path, isolation_level=None, check_same_thread=False, timeout=0)
            self._open(first_version if fresh else None)
        except sqlite3.Error as error:
            raise self._to_error(error) from error
        try:
            # The files were checked before the database was opened. But in a shared directory such as /tmp, another
            # user may have created SQLite's write-ahead log file just after that check. So repeat the check.
            self._trusted_files()
        except OSError as error:
            self.close()
            raise StateFileError(self.path, f"cannot be used: {error.strerror}") from error
        self.version = self._database.execute("SELECT version FROM state").fetchone()[0]
        """The newest resource version in the file when it was opened."""

    def objects(self) -> Iterator[tuple[str, Json]]:
        """Yield the qualified resource name and the content of each stored object."""
        for resource, body in self._database.execute("SELECT resource, body FROM objects ORDER BY resource, path"):
            yield resource, msgspec.json.decode(body)

    def append(self, event: Event) -> None:
        """Store one write. Raises `StateFileError`."""
        identity = (event.resource.qualified, str(event.stored.key))
        try:
            self._database.execute("BEGIN IMMEDIATE")
            if event.type == "DELETED":
                self._database.execute("DELETE FROM objects WHERE resource = ? AND path = ?", identity)
            else:
                row = (*identity, event.stored.raw)
                self._database.execute("INSERT OR REPLACE INTO objects VALUES (?, ?, ?)", row)
            self._database.execute("UPDATE state SET version = ?", (event.version,))
            self._database.execute("COMMIT")
        except sqlite3.Error as error:
            if self._database.in_transaction:
                self._database.execute("ROLLBACK")
            raise self._to_error(error) from error

    def reject(self, problem: str) -> NoReturn:
        """Close the file, and raise a `StateFileError` about its content."""
        self.close()
        raise StateFileError(self.path, problem)

    def close(self) -> None:
        self._database.close()

    def _trusted_files(self) -> list[Path]:
        """Return the paths of the database and its auxiliary files.

        :raises PermissionError: if another user could have written one of the files.
        """
        return [trusted_path(f"{self._path}{suffix}") for suffix in ("", "-wal", "-shm", "-journal")]

    def _open(self, first_version: int | None) -> None:
        # Lock the file exclusively, so that a second server on the same file fails with "database is locked".
        self._database.execute("PRAGMA locking_mode = EXCLUSIVE")
        self._database.execute("PRAGMA journal_mode = WAL")
        self._database.execute("PRAGMA synchronous = NORMAL")
        self._database.execute("BEGIN EXCLUSIVE")
        if first_version is not None:
            self._database.execute(f"PRAGMA application_id = {_APPLICATION_ID}")
            self._database.execute(f"PRAGMA user_version = {_LAYOUT}")
            self._database.execute("CREATE TABLE state (version INTEGER NOT NULL)")
            self._database.execute("INSERT INTO state VALUES (?)", (first_version,))
            self._database.execute(
                "CREATE TABLE objects (resource TEXT, path TEXT, body BLOB NOT NULL, PRIMARY KEY (resource, path)) "
                "WITHOUT ROWID"
            )
        self._database.execute("COMMIT")

    def _inspect(self) -> None:
        """Raise StateFileError unless the file is an intact state file. The file is only read."""
        if not self._path.is_file():
            raise StateFileError(str(self._path), "is not a file")
        try:
            with self._path.open("rb") as file:
                header = file.read(len(_HEADER))
        except OSError as error:
            raise StateFileError(str(self._path), f"cannot be read: {error.strerror}") from error
        if header != _HEADER:
            raise StateFileError(str(self._path), "is not an SQLite database")
        try:
            with closing(sqlite3.connect(f"{self._path.as_uri()}?mode=ro", uri=True, timeout=0)) as database:
                self._check(database)
        except sqlite3.Error as error:
            raise self._to_error(error) from error

    def _check(self, database: sqlite3.Connection) -> None:
        path = str(self._path)
        problems = [row[0] for row in database.execute("PRAGMA integrity_check(3)")]
        if problems != ["ok"]:
            raise StateFileError(path, f"is damaged: {'; '.join(problems)}")
        if database.execute("PRAGMA application_id").fetchone()[0] != _APPLICATION_ID:
            raise StateFileError(path, "belongs to another program")
        layout = database.execute("PRAGMA user_version").fetchone()[0]
        if layout != _LAYOUT:
            raise StateFileError(path, f"has layout {layout}, but this version of pysedna needs layout {_LAYOUT}")
        row = database.execute("SELECT version FROM state").fetchone()
        if row is None or not isinstance(row[0], int):
            raise StateFileError(path, "is damaged: it contains no resource version")
        for resource, name, body in database.execute("SELECT resource, path, body FROM objects"):
            try:
                version = int(msgspec.json.decode(body)["metadata"]["resourceVersion"])
            except (msgspec.DecodeError, RecursionError, ValueError, KeyError, TypeError) as error:
                raise StateFileError(path, f"is damaged: {resource} {name} is not a valid object ({error})") from error
            if version > row[0]:
                text = f"is damaged: {resource} {name} has version {version}, but the newest version is {row[0]}"
                raise StateFileError(path, text)

    def _to_error(self, error: sqlite3.Error) -> StateFileError:
        text = str(error)
        if "locked" in text:
            text = "is in use by another process"
        elif "malformed" in text or "not a database" in text:
            text = f"is damaged: {text}"
        return StateFileError(str(self._path), text)
