"""Reading the log of a container while it is written."""

from pathlib import Path

import pytest

from pysedna.testing.cluster.http.pod_logs import LogReader


def test_no_line_is_lost_when_a_log_is_rotated_during_a_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    log = tmp_path / "log"
    log.write_bytes(b"first\n")
    reader = LogReader(log)
    assert reader.read() == [b"first\n"]

    def rotated() -> bool:
        with log.open("ab") as file:
            file.write(b"second\n")
        log.rename(tmp_path / "log.old")
        log.write_bytes(b"third\n")
        return True

    monkeypatch.setattr(reader, "_is_rotated", rotated)
    assert reader.read() == [b"second\n", b"third\n"]
    reader.close()
