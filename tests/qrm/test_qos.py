"""The annotation `oom_priority`: what it may say, and what a pod gets."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from qrm import InvalidOomPriority
from qrm.qos import ENHANCEMENT_KEY, IGNORED, LAST, LEVEL_KEY, Assignment, OomPriority, QoSLevel, priority_of, qos_level

SHARED, RECLAIMED, DEDICATED, SYSTEM = "shared_cores", "reclaimed_cores", "dedicated_cores", "system_cores"


def annotations(level: str | None = None, **enhancement: object) -> dict[str, str]:
    named = {} if level is None else {LEVEL_KEY: level}
    return {**named, ENHANCEMENT_KEY: json.dumps(enhancement)} if enhancement else named


@pytest.mark.parametrize(
    ("level", "value", "expected"),
    [
        (None, 0, 0),
        (None, "99", 99),
        (SHARED, "+5", 5),
        (RECLAIMED, -100, -100),
        (RECLAIMED, "-1", -1),
        (DEDICATED, 100, 100),
        (DEDICATED, "199", 199),
        (SYSTEM, 200, 200),
        (SYSTEM, 299, 299),
        *((level, value, value) for level in (RECLAIMED, SHARED, DEDICATED, SYSTEM) for value in (300, -300)),
    ],
)
def test_an_integer_or_its_text_in_the_band_is_accepted(level: str | None, value: object, expected: int) -> None:
    assert OomPriority.parse(annotations(level, oom_priority=value)) == expected


@pytest.mark.parametrize(
    ("level", "value", "used"),
    [
        (RECLAIMED, -101, -100),
        (RECLAIMED, "41", -1),
        (SHARED, -1, 0),
        (SHARED, 100, 99),
        (DEDICATED, 99, 100),
        (SYSTEM, "322", 299),
        (SYSTEM, 10**400, 299),
        (SHARED, -301, 0),
    ],
)
def test_an_integer_outside_the_band_is_rejected_and_the_node_uses_the_nearest(
    level: str, value: object, used: int
) -> None:
    given = annotations(level, oom_priority=value)
    with pytest.raises(InvalidOomPriority, match=f"is not allowed; {level} allows .* to .*, 300 .* and -300"):
        OomPriority.parse(given)
    assigned = priority_of(given)
    assert assigned.priority == used
    assert "is not allowed" in assigned.problem


@pytest.mark.parametrize("value", ["", " 5", "five", "5.0", "٣", "1e2", 5.0, True, None, [5], {"a": 5}, "9" * 100])
def test_anything_else_is_rejected_and_counts_as_unset_on_the_node(value: object) -> None:
    given = annotations(DEDICATED, oom_priority=value)
    with pytest.raises(InvalidOomPriority, match="expected an integer, got"):
        OomPriority.parse(given)
    assert priority_of(given).priority == 100


@pytest.mark.parametrize("text", ["", "{", '{"oom_priority": 150,}', "[]", "5", "null", "[" * 100_000, '{"a": NaN}'])
def test_an_enhancement_that_is_not_a_json_object_is_rejected(text: str) -> None:
    with pytest.raises(InvalidOomPriority, match="memory_enhancement: "):
        OomPriority.parse({ENHANCEMENT_KEY: text})
    assert priority_of({ENHANCEMENT_KEY: text}).priority == 0


@pytest.mark.parametrize(("level", "lowest"), [(None, 0), (RECLAIMED, -100), (DEDICATED, 100), (SYSTEM, 200)])
def test_a_pod_without_a_priority_gets_the_lowest_of_its_band(level: str | None, lowest: int) -> None:
    for silent in (annotations(level), annotations(level, numa_binding="true")):
        assert OomPriority.parse(silent) is None
        assert OomPriority.effective(qos_level(silent), None) == lowest
        assert priority_of(silent) == Assignment(OomPriority(lowest), automatic=LEVEL_KEY not in silent, problem="")


def test_a_node_critical_pod_is_ignored_unless_it_has_a_priority() -> None:
    assert priority_of({}, node_critical=True) == Assignment(OomPriority(IGNORED), automatic=True, problem="")
    annotated = priority_of(annotations(oom_priority=7), node_critical=True)
    assert annotated == Assignment(OomPriority(7), automatic=False, problem="")


def test_an_unknown_level_is_rejected_with_the_known_ones() -> None:
    with pytest.raises(InvalidOomPriority, match=r"expected one of reclaimed_cores, shared_cores, .* got 'gold'"):
        OomPriority.parse({LEVEL_KEY: "gold"})
    assert priority_of({LEVEL_KEY: "gold"}).priority == 0


@pytest.mark.parametrize("key", [LEVEL_KEY, ENHANCEMENT_KEY])
@pytest.mark.parametrize("text", ["x" * 10**5, json.dumps("x" * 10**5), json.dumps({"oom_priority": "x" * 10**5})])
def test_a_message_about_a_long_annotation_is_short(key: str, text: str) -> None:
    assert 0 < len(priority_of({key: text}).problem) < 300


# What Katalyst's agent makes of the text of `oom_priority` (katalyst-core d8c28ea1, April 2026). None: it skips it.
KATALYST = [
    (RECLAIMED, None, -100),
    (RECLAIMED, "-100", -100),
    (RECLAIMED, "-101", -100),
    (RECLAIMED, "0", -1),
    (RECLAIMED, "+5", -1),
    (RECLAIMED, "301", -1),
    (RECLAIMED, "abc", None),
    (SHARED, None, 0),
    (SHARED, "-1", 0),
    (SHARED, "+5", 5),
    (SHARED, "99", 99),
    (SHARED, "300", 300),
    (SHARED, "", None),
    (DEDICATED, "100", 100),
    (DEDICATED, "199", 199),
    (DEDICATED, "200", 199),
    (DEDICATED, "300", 300),
    (DEDICATED, "301", 199),
    (DEDICATED, "1.0", None),
    (SYSTEM, None, 200),
    (SYSTEM, "199", 200),
    (SYSTEM, "200", 200),
    (SYSTEM, "300", 300),
    (SYSTEM, "301", 299),
    (SYSTEM, "+5", 200),
]


@pytest.mark.parametrize(("level", "text", "katalyst"), KATALYST)
def test_a_pod_gets_the_priority_that_katalyst_gives_it(level: str, text: str | None, katalyst: int | None) -> None:
    given = annotations(level) if text is None else annotations(level, oom_priority=text)
    unset = OomPriority.effective(QoSLevel(level), None)
    assert priority_of(given).priority == (unset if katalyst is None else katalyst)


@given(st.sampled_from(QoSLevel), st.one_of(st.integers(), st.text(), st.floats(), st.none(), st.booleans()))
def test_every_pod_gets_a_priority_that_its_level_allows(level: QoSLevel, value: object) -> None:
    priority = priority_of(annotations(level.value, oom_priority=value)).priority
    assert priority in level.band or priority in (LAST, IGNORED)
