"""The embedded cluster goes on from the state file of an earlier version. The sample is a dump of that file."""

import base64
import sqlite3
from contextlib import closing
from pathlib import Path

from pysedna.testing import LocalCluster

SAMPLE = Path(__file__).parent / "samples/8393b4c1/cluster.sql"
UID, LAST_VERSION = "7605e6bf-927d-4c09-9baf-ff5ef88cfcb4", 1799124785209211


def test_the_objects_and_their_kinds_are_served_and_resource_versions_keep_growing(tmp_path: Path) -> None:
    path = tmp_path / "cluster.db"
    path.touch(0o600)
    with closing(sqlite3.connect(path)) as database:
        database.executescript(SAMPLE.read_text("utf-8"))
    with LocalCluster(state=path, controllers=False, nodes=[]) as cluster:
        secret = cluster.client.resource("v1", "Secret").get("default/a")
        assert base64.b64decode(secret["data"]["k"]).decode() == "\u00e4"
        widgets = cluster.client.resource("example.com/v1", "Widget")
        (widget,) = widgets.list().items
        assert (widget.uid, widget.generation, widget["size"]) == (UID, 2, 2)
        changed = widgets.replace({**widget.to_dict(), "size": 3})
        assert (changed.generation, int(changed.resource_version) > LAST_VERSION) == (3, True)
        widgets.delete(widget.key)
    with LocalCluster(state=path, controllers=False, nodes=[]) as cluster:
        assert not cluster.client.resource("example.com/v1", "Widget").list().items
