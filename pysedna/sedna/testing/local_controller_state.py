"""`LocalControllerState`: simulates how Sedna's local controller handles WebSocket frames. Does no I/O.

The simulation reproduces these limitations of the real local controller (kubeedge/sedna 2c30e56):

- It handles each frame in a separate goroutine, and crashes when several frames arrive at once.
- When the manager sends a new version of an object (an "insert"), the local controller decodes that version into the
  existing object. So fields that the new version omits keep their old values.
- Its database survives a restart, but its in-memory state does not.
"""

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

    :param samples: maps the URL of each Dataset to its number of samples
    """

    def __init__(self, samples: Mapping[str, int] | None = None) -> None:
        self.objects: dict[Key, Any] = {}
        """The objects in the local controller's memory, as plain data."""
        self.database: set[Key] = set()
        """The keys of the objects in the on-disk database. After a restart, this can include keys not in `objects`."""
        self.removed_files: set[str] = set()
        """The file paths in the annotation `sedna.io/model-hot-update-config` of the jobs that were deleted.

        When such a job is deleted, a real local controller removes the directory that contains the file.
        """
        self.samples = dict(samples or {})
        self._counted: dict[Key, int] = {}
        self._learning = LearningJobs()
        self.hot_updates = self._learning.hot_updates
        """The URLs of the models that the local controller has handed to running inference workers."""
        self.revoked_keys = self._learning.revoked_keys
        """The values of ACCESS_KEY_ID that the S3 storage rejects. A job that uses such a key makes no progress."""
        self._last = float("-inf")
        self._last_frame_at: dict[Key, float] = {}
        self._deleted: dict[Key, float] = {}

    def handle(self, frame: str, now: float) -> Report | None:
        """Handle a WebSocket message from the manager, and return the resulting report, if any.

        Raises LocalControllerCrashed if the message would crash a real local controller.
        """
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
        """Check the samples and the learning jobs, and return the resulting reports."""
        counts = [count for key in self.objects if (count := self._count(key)) is not None]
        return [*counts, *self._learning.poll(self.objects, self.samples)]

    def restart(self, now: float) -> None:
        """Simulate a restart, which loses the in-memory state and undoes deletes that had not reached the disk yet."""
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
        if samples == self._counted.get(key, 0):  # the count starts at 0, so an empty Dataset is not reported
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
    """Decode `new` into `old` as Go does. Fields that `new` omits keep their old values, even inside list elements."""
    if isinstance(old, dict) and isinstance(new, dict):
        return old | {name: _overlay(old.get(name), value) for name, value in new.items()}
    if isinstance(old, list) and isinstance(new, list):
        return [_overlay(old[index] if index < len(old) else None, value) for index, value in enumerate(new)]
    return new
