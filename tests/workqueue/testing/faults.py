"""Queues with a deliberate bug, and the search for it."""

from hypothesis import Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from workqueue.testing.model import Queued, QueueModel


class HandedOutTwice(QueueModel):
    """An item in process is handed out to a second worker."""

    def ready(self) -> dict[int, Queued]:
        return {item: entry for item, entry in self.queued.items() if not entry.waits}


class LastComesFirst(QueueModel):
    def _first(self) -> int:
        ready = self.ready()
        return max(ready, key=lambda item: (ready[item].priority, ready[item].place))


def find(machine: type, examples: int) -> None:
    """Run without shrinking, and always with the same examples: another seed might miss a planted fault."""
    how = settings(max_examples=examples, stateful_step_count=80, phases=[Phase.generate], derandomize=True)
    run_state_machine_as_test(machine, settings=how)
