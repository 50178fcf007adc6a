"""The changes to a typed status are made to the stored one."""

from pysedna.controller.operator.status import with_changes


def test_a_changed_list_item_keeps_its_unknown_fields_and_a_new_one_gets_none() -> None:
    stored = [{"type": "A", "status": "False", "severity": "Info"}, {"type": "B", "severity": "Error"}]
    before = [{"type": "A", "status": "False"}, {"type": "B"}]
    after = [{"type": "A", "status": "True"}, {"type": "C"}]
    assert with_changes(stored, before, after) == [{"type": "A", "status": "True", "severity": "Info"}, {"type": "C"}]
