"""A reader who follows a reconcile, in the code or in a traceback, meets few layers and no unrelated kind."""

import sys
import traceback
from pathlib import Path
from queue import SimpleQueue
from types import FrameType
from typing import Any

import pytest

from pysedna.controller import Context, Manager
from pysedna.controller.children import kinds
from pysedna.testing import FakeClient
from tests.controller.children.apps import APP, JOB, MAP, SECRET, STATEFUL_SET, App, child, definition, naming
from tests.controller.children.program import Programs
from tests.support.managers import RunningManager
from tests.support.waiting import TIMEOUT


def test_the_functions_of_the_user_are_at_most_six_frames_below_the_worker_loop() -> None:
    app, stacks = App(FakeClient(kinds=[definition()])), SimpleQueue[tuple[str, list[str]]]()

    def reconcile(obj: Any, context: Context) -> None:
        stacks.put(("reconcile", [frame.name for frame in traceback.extract_stack()]))

    def finalize(obj: Any, context: Context) -> None:
        stacks.put(("finalize", [frame.name for frame in traceback.extract_stack()]))

    manager = Manager(app.client, name="test", http=None)
    manager.reconciler(APP, reconcile, finalize=finalize)
    with RunningManager(manager):
        seen = dict([stacks.get(timeout=TIMEOUT)])
        app.client.resource(APP).delete(app.key)
        while "finalize" not in seen:
            seen.update([stacks.get(timeout=TIMEOUT)])
    for stack in seen.values():
        assert len(below := stack[stack.index("_work") + 1 :]) <= 6, below


@pytest.mark.parametrize(("kind", "expected"), [(MAP, set()), (SECRET, {"secret.py"})], ids=["ConfigMap", "Secret"])
def test_writing_a_child_enters_the_rules_of_no_other_kind(kind: tuple[str, str], expected: set[str]) -> None:
    client, entered = FakeClient(kinds=[definition()]), set[Path]()
    app = App(client)

    def note(frame: FrameType, event: str, argument: object) -> None:
        entered.add(Path(frame.f_code.co_filename))

    with Programs(client) as programs:
        programs.start(APP, naming([child(kind)]), owns=[MAP, SECRET, JOB, STATEFUL_SET])
        sys.setprofile(note)
        try:
            programs.settle()
        finally:
            sys.setprofile(None)
    assert app.get(kind) is not None
    folder = Path(kinds.__file__).parent
    assert {path.name for path in entered if path.parent == folder} == {"__init__.py", "rules.py", *expected}
