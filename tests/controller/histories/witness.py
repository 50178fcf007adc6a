"""`Witness`: watches Secrets and Jobs without faults, for what the state at the end would not show.

The operator replaces a lost Secret, and a Job that has run twice looks like one that has run once.
"""

from collections.abc import Iterator

from informers import Object
from tests.controller.histories.faults import Network
from tests.controller.histories.user import User
from tests.controller.histories.watches import Watches
from tests.controller.histories.world import JOB, SECRET, World, condition, describe, owner_uid


class Witness:
    """Records every version of the Secrets and Jobs of a world, until `close`."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._versions: dict[str, list[Object]] = {}  # by uid, in the order of creation
        self._deleted: set[str] = set()
        kinds = [kind for kind in (SECRET, JOB) if kind in world.child_kinds]
        self._watches = Watches(world.client, kinds, world.selector, self._record)

    def close(self) -> None:
        self._watches.close()

    def has_completed(self, name: str, image: str) -> bool:
        """Whether a Job with this name and image has completed."""
        jobs = (versions[-1] for versions in self._lives("Job"))
        return any((job.name, _image(job)) == (name, image) and condition(job, "Complete") for job in jobs)

    def lost_data(self, user: User, network: Network) -> Iterator[str]:
        """A Secret never changes, and is deleted only with an App whose deletion cascades."""
        for versions in self._lives("Secret"):
            last, owner = versions[-1], owner_uid(versions[-1])
            if last["data"] != versions[0]["data"]:
                yield f"password changed: {describe(last)}"
            if last.uid not in self._deleted or last.uid in user.swept:
                continue
            if user.restored.get(last.uid) == owner:
                yield f"deleted after it was restored: {describe(last)}"
            elif owner in user.orphaned:
                # The garbage collector cannot orphan a child that it has not seen yet, and deletes it afterwards.
                was_missed = all(each.owner_references for each in versions if owner_uid(each) == owner)
                if not was_missed or last.uid in network.deleted:
                    yield f"deleted despite orphaning: {describe(last)} of {owner[:8]}"
            elif owner not in user.cascaded:
                yield f"deleted before its owner: {describe(last)} of {owner[:8]}"

    def repeated_jobs(self, network: Network) -> Iterator[str]:
        """A Job gets its TTL once its completion is on record. From then on, its App never creates it again."""
        recorded = set()
        for versions in self._lives("Job"):
            first, last = versions[0], versions[-1]
            run = owner_uid(first), _image(first)
            if run in recorded and first.uid not in network.created_late:
                yield f"ran again: {describe(first)} with {_image(first)}"
            if "ttlSecondsAfterFinished" in last["spec"]:
                recorded.add(run)

    def _lives(self, kind: str) -> list[list[Object]]:
        return [versions for versions in self._versions.copy().values() if versions and versions[0].kind == kind]

    def _record(self, event_type: str, obj: Object) -> None:
        state = f"of {owner_uid(obj)[:8] or 'no App'}, {len(obj.owner_references)} owner reference(s)"
        self._world.log("witness", f"{event_type} {describe(obj)} {state}")
        self._versions.setdefault(obj.uid, []).append(obj)
        if event_type == "DELETED":
            self._deleted.add(obj.uid)


def _image(job: Object) -> str:
    return str(job["spec"]["template"]["spec"]["containers"][0]["image"])
