"""The pure parts of a preview: fields, groups, the summary, and their text."""

from typing import Any

import click
import pytest

from informers import ObjectKey
from informers.redaction import redact
from pysedna.cli.operator.diff import render
from pysedna.controller.children.model.tracking import ChildId
from pysedna.controller.children.rules.differences import FieldChange, differences
from pysedna.controller.children.rules.fields import after_apply
from pysedna.controller.diff.changes import Change, change_of
from pysedna.controller.diff.effects import Effect
from pysedna.controller.diff.recording import RecordedObject
from pysedna.controller.diff.report import Preview, by_harm, group, summarize

KEY = ObjectKey("default", "a")
A, B = {"name": "a", "value": 1}, {"name": "b", "value": 2}


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ({"a": {"b": 1, "c": 2}}, {"a": {"b": 3, "c": 2}}, [("a.b", 1, 3)]),
        ({"a": {}}, {"a": {"x.io/y": "1"}}, [("a[x.io/y]", None, "1")]),
        ({"env": [B]}, {"env": [A, B]}, [("env[a]", None, A)]),
        ({"env": [A, B]}, {"env": [B, A]}, [("env (order)", ["a", "b"], ["b", "a"])]),
        ({"ports": [{"port": 1}]}, {"ports": [{"port": 2}]}, [("ports[0].port", 1, 2)]),
        ({"args": ["a"]}, {"args": ["a", "b"]}, [("args", ["a"], ["a", "b"])]),
    ],
)
def test_a_difference_is_the_smallest_part_that_has_changed(old: Any, new: Any, expected: list[Any]) -> None:
    assert [*differences(old, new)] == [FieldChange(*each) for each in expected]


@pytest.mark.parametrize("before", [None, {"metadata": {"name": "a"}}], ids=["created", "changed"])
def test_a_secret_shows_only_its_keys_even_in_its_annotations(before: Any) -> None:
    copies = {"kubectl.kubernetes.io/last-applied-configuration": "hunter", "example.com/original": "hunter"}
    after = {"metadata": {"name": "a", "annotations": copies}, "data": {"pin": "hunter"}, "stringData": {"b": "hunter"}}
    text = repr(change_of(ChildId("", "Secret", KEY), RecordedObject(before, after), str))
    assert "pin" in text
    assert "hunter" not in text


@pytest.mark.parametrize("join", ["\n".join, list], ids=["a file", "a list"])
@pytest.mark.parametrize(
    "line", ["db = postgresql://db/shop?sslmode={}", "-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----"]
)
@pytest.mark.parametrize(("new", "marks"), [("hunter2", 1), ("hunter1", 0)], ids=["changed", "unchanged"])
def test_a_line_is_marked_if_its_redacted_part_has_changed(join: Any, line: str, new: str, marks: int) -> None:
    before, after = (
        {"data": {"a": join([f"n = {n}", line.format(value)])}} for n, value in enumerate(["hunter1", new])
    )
    text = repr(change_of(ChildId("", "ConfigMap", KEY), RecordedObject(before, after), redact))
    assert text.count("the redacted part has changed") == marks
    assert "hunter" not in text


@pytest.mark.parametrize(("old", "new", "marks"), [("ab", "bb", 1), ("ab", "ba", 2), ("a", "ab", 0)])
def test_lines_that_look_alike_after_the_redaction_are_compared_in_their_order(old: str, new: str, marks: int) -> None:
    before, after = ({"data": {"a": "\n".join(f"https://db/?mode={mode}" for mode in each)}} for each in (old, new))
    text = repr(change_of(ChildId("", "ConfigMap", KEY), RecordedObject(before, after), redact))
    assert text.count("the redacted part has changed") == marks


def test_an_apply_removes_only_what_nobody_else_manages() -> None:
    a, b = 'k:{"name":"a"}', 'k:{"name":"b"}'
    ours, theirs = {"f:old": {}, "f:env": {a: {".": {}, "f:name": {}, "f:value": {}}}}, {"f:env": {b: {".": {}}}}
    stored, manifest = {"old": 1, "default": 2, "env": [A, B]}, {"env": [{"name": "a"}]}
    assert after_apply(stored, manifest, ours, theirs) == {"default": 2, "env": [{"name": "a"}, B]}


def shop(name: str, image: str = "db:2", **options: Any) -> Preview:
    fields = (FieldChange("image", "db:1", image), FieldChange("host", None, f"{name}-db.ns-{name}"))
    change = Change("change", "StatefulSet", f"ns-{name}", f"{name}-db", (Effect.RESTART,), fields)
    return Preview("Shop", f"ns-{name}", name, changes=(change,), **options)


def test_changes_that_differ_only_in_the_names_of_their_objects_form_a_group() -> None:
    previews = [shop("a"), shop("b", "db:3"), Preview("Shop", "", "c"), shop("d", paused=True)]
    assert [[each.name for each in members] for members in group(previews)] == [["a", "d"], ["b"]]


@pytest.mark.parametrize(
    ("preview", "code"),
    [
        (Preview("Shop", "", "a", paused=True), 0),
        (Preview("Shop", "", "a", changes=(Change("held", "Job", "", "a"),)), 0),
        (shop("a"), 1),
        (Preview("Shop", "", "a", changes=(Change("rejected", "Job", "", "a"),)), 2),
        (Preview("Shop", "", "a", error="it failed"), 2),
    ],
)
def test_exit_codes(preview: Preview, code: int) -> None:
    assert summarize([Preview("Shop", "", "unchanged"), preview]).exit_code == code


def with_effects(name: str, *effects: Effect) -> Preview:
    return Preview("Shop", "ns", name, changes=tuple(Change("change", "Pod", "ns", each, (each,)) for each in effects))


def test_the_most_harmful_objects_and_changes_come_first() -> None:
    previews = [
        with_effects("unchanged"),
        with_effects("harmless", Effect.KEEP),
        Preview("Shop", "ns", "unknown", error="it failed"),
        with_effects("restart", Effect.RESTART),
        with_effects("stop", Effect.STOP),
        with_effects("loss", Effect.RUN, Effect.DELETE_DATA, Effect.RESTART),
    ]
    result = by_harm(previews)
    assert [each.name for each in result] == ["loss", "stop", "restart", "unknown", "harmless", "unchanged"]
    assert [each.name for each in result[0].changes] == [Effect.DELETE_DATA, Effect.RESTART, Effect.RUN]


def test_the_summary_names_every_object_that_would_lose_data() -> None:
    previews = [with_effects("safe", Effect.STOP), *(with_effects(name, Effect.DELETE_DATA) for name in "abcdefgh")]
    assert [*map(click.unstyle, render(previews, [], summarize(previews)))][-9:] == [
        "9 objects: 9 change, 8 delete data, 1 stops pods",
        *(f"  Shop ns/{name} would lose data" for name in "abcdefgh"),
    ]


def test_the_text_begins_with_the_warnings_and_shows_the_changed_lines_of_a_file() -> None:
    old = "\n".join("abcdefg")
    change = Change("change", "ConfigMap", "", "a", fields=(FieldChange("data.file", old, old.replace("f", "F")),))
    previews = [Preview("Shop", "", name, name == "b", (change,)) for name in "xb"]
    assert click.unstyle("\n".join(render(previews, ["another name"], summarize(previews)))).splitlines() == [
        *("warning: another name", "", "Shop x", "  the same for b (paused)", "  change ConfigMap a", "    data.file"),
        *("        d", "        e", "      - f", "      + F", "        g", "", "2 objects: 2 change, 1 is paused"),
    ]


@pytest.mark.parametrize(
    ("new", "expected"),
    [("a\n", ["  a", "+ "]), ("a\r", ["- a", r"+ 'a\r'"]), ("\x1b[2J", ["- a", r"+ '\x1b[2J'"])],
)
def test_invisible_characters_are_shown_and_do_not_reach_the_terminal(new: str, expected: list[str]) -> None:
    previews = [
        Preview("Shop", "", "a", changes=(Change("change", "Job", "", "a", fields=(FieldChange("x", "a", new),)),))
    ]
    lines = [click.unstyle(line).removeprefix(" " * 6) for line in render(previews, [], summarize(previews))]
    assert lines[3:-2] == expected
