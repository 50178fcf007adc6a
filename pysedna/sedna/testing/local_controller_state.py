"""`LocalControllerState`: how Sedna's local controller handles frames, with its limits. Pure.

The limits are those of the real one (kubeedge/sedna 2c30e56). It handles each frame in a goroutine of its own and
crashes when several arrive at once. It decodes an insert on top of the object that it has, so it keeps what the new
content does not mention. Its database survives a restart, its memory does not.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from typing import Any

from pysedna.sedna.edge import Key
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.edge.objects import CREDENTIAL
from pysedna.sedna.testing.learning_jobs import LearningJobs, LocalControllerCrashed

BURST = 0.01
SETTLE = 0.9
DISK = 20.0


class LocalControllerState:
    """The objects of one local controller. Times are seconds of any monotonic clock.

    `samples`: how many samples there are at the URL of each Dataset.
    """

    def __init__(self, samples: Mapping[str, int] | None = None) -> None:
        self.objects: dict[Key, Any] = {}
        """What it knows, as plain data."""
        self.database: set[Key] = set()
        """What is on its disk. After a restart, this may be more than it knows."""
        self.removed_files: set[str] = set()
        """The files for hot updates whose directories it has removed together with their jobs."""
        self.samples = dict(samples or {})
        self._counted: dict[Key, int] = {}
        self._learning = LearningJobs()
        self.hot_updates = self._learning.hot_updates
        """The URLs of the models that it has handed to running inference workers."""
        self.revoked_keys = self._learning.revoked_keys
        """The values of ACCESS_KEY_ID that the store refuses. A job that was set up with one takes no step."""
        self._last = float("-inf")
        self._last_frame_at: dict[Key, float] = {}
        self._deleted: dict[Key, float] = {}

    def handle(self, frame: str, now: float) -> Report | None:
        """Handle a frame of the manager. Returns the report that it causes. Raises LocalControllerCrashed."""
        message = json.loads(frame)
        header = message["header"]
        key = Key(header["resourceKind"], header["namespace"], header["resourceName"])
        if now - self._last < BURST:
            raise LocalControllerCrashed(f"{key}: sent {now - self._last:.3f} s after another frame")
        if now - self._last_frame_at.get(key, float("-inf")) < SETTLE:
            raise LocalControllerCrashed(f"{key}: sent twice within {SETTLE} s")
        self._last = self._last_frame_at[key] = now
        if header["operation"] == "insert":
            self._insert(key, json.loads(base64.b64decode(message["content"])))
        elif header["operation"] == "delete":
            deleted = self.objects.pop(key, {})
            output = deleted.get("spec", {}).get("outputDir")
            if key.kind == "lifelonglearningjob" and output in self.samples and "JobConfig" not in deleted:
                raise LocalControllerCrashed(f"{key}: deleted, but never set up, because {output} is a file")
            notes = deleted.get("metadata", {}).get("annotations", {})
            if file := notes.get("sedna.io/model-hot-update-config"):
                self.removed_files.add(file)
            self._counted.pop(key, None)
            self._learning.delete(key)
            if key in self.database:
                self.database.discard(key)
                self._deleted[key] = now
        else:
            raise LocalControllerCrashed(f"{key}: unknown operation {header['operation']!r}")
        return self._count(key)

    def poll(self) -> list[Report]:
        """Look at the samples and at the learning jobs. Returns what this leads to."""
        counts = [count for key in self.objects if (count := self._count(key)) is not None]
        return [*counts, *self._learning.poll(self.objects, self.samples)]

    def restart(self, now: float) -> None:
        """Lose the memory, and the latest deletes, which had not reached the disk."""
        self.database |= {key for key, at in self._deleted.items() if now - at < DISK}
        self.objects.clear()
        self._deleted.clear()
        self._counted.clear()
        self._learning.restart()
        self._last_frame_at.clear()
        self._last = float("-inf")

    def _count(self, key: Key) -> Report | None:
        """Report the number of samples of a Dataset, if it has changed."""
        if key.kind != "dataset" or key not in self.objects:
            return None
        samples = self.samples.get(self.objects[key]["spec"]["url"], 0)
        if samples == self._counted.get(key, 0):  # so 0 is never reported
            return None
        self._counted[key] = samples
        return Report(key, {"numberOfSamples": samples})

    def _insert(self, key: Key, content: Any) -> None:
        spec, annotations = content.get("spec", {}), content.get("metadata", {}).get("annotations", {})
        if key.kind == "dataset" and spec["url"].lower().startswith("s3:") and CREDENTIAL not in annotations:
            raise LocalControllerCrashed(f"{key}: it has no keys for {spec['url']}")
        if "outputDir" in spec and any(spec["outputDir"].startswith(f"{file}/") for file in self.samples):
            raise LocalControllerCrashed(f"{key}: {spec['outputDir']} is below a file")
        self._learning.insert(key, content)
        self.objects[key] = content if key.kind == "model" else _overlay(self.objects.get(key), content)
        self.database.add(key)
        self._deleted.pop(key, None)


def _overlay(old: Any, new: Any) -> Any:
    """Decode `new` into `old` as Go does: what `new` does not mention stays, also in the elements of lists."""
    if isinstance(old, dict) and isinstance(new, dict):
        return old | {name: _overlay(old.get(name), value) for name, value in new.items()}
    if isinstance(old, list) and isinstance(new, list):
        return [_overlay(old[index] if index < len(old) else None, value) for index, value in enumerate(new)]
    return new
