"""What the webhook decides about a pod."""

import json
from typing import Any

import pytest

from qrm.ceilings import MIRROR_KEY, Ceilings
from qrm.qos import ENHANCEMENT_KEY, LEVEL_KEY, priority_of
from qrm.webhook import Decision, Rules

Annotations = dict[str, str] | None


def priority(value: object, level: str = "shared_cores") -> dict[str, str]:
    return {LEVEL_KEY: level, ENHANCEMENT_KEY: json.dumps({"oom_priority": value})}


def pod(annotations: Annotations, name: str = "web-0") -> dict[str, Any]:
    named = {"name": name} if name else {"generateName": "web-"}
    return {"metadata": {**named, "annotations": annotations}, "spec": {"containers": []}}


def decide(new: Any, old: Any = None, *, namespace: str = "shop", rules: Rules | None = None) -> Decision:
    return (rules or Rules(Ceilings(others=300))).decide(new, old, namespace=namespace)


@pytest.mark.parametrize("level", ["shared_cores", "system_cores", "gold"])
@pytest.mark.parametrize("value", [5, "250", -5, 1000, "five", 5.0, None])
def test_the_webhook_rejects_the_same_input_as_the_parser_with_the_same_message(value: object, level: str) -> None:
    annotations = priority(value, level)
    problem = priority_of(annotations).problem
    invalid = Decision(f"pod shop/web-0: {problem}", "metadata.annotations")
    assert decide(pod(annotations)) == (invalid if problem else Decision())


def test_a_pod_that_gets_its_name_later_is_named_by_its_prefix() -> None:
    assert decide(pod(priority(-5), name="")).problem.startswith("pod shop/web-*: ")


@pytest.mark.parametrize(
    ("old", "new", "allowed"),
    [
        (priority(50), priority(150), False),
        (priority(150, "dedicated_cores"), priority(150), False),  # only the level changes
        (priority(150, "dedicated_cores"), {ENHANCEMENT_KEY: '{"oom_priority": 150}'}, False),  # the level goes
        (priority(150), priority(150), True),  # invalid since before the webhook
        (priority(150), {**priority(150), "other": "changed"}, True),
        (priority(150), None, True),
        (None, priority(50), True),
        (None, None, True),
    ],
)
def test_an_update_is_checked_if_it_changes_the_level_or_the_priority(
    old: Annotations, new: Annotations, allowed: bool
) -> None:
    assert (decide(pod(new), pod(old)) == Decision()) is allowed


@pytest.mark.parametrize("annotations", [priority(1), priority(300), priority(-300), {LEVEL_KEY: "system_cores"}])
@pytest.mark.parametrize("old", [None, pod(None)], ids=["create", "update"])
def test_the_webhook_forbids_pods_that_the_agent_would_limit_with_the_same_message(
    annotations: dict[str, str], old: Any
) -> None:
    problem = priority_of(annotations, ceiling=0).problem
    assert decide(pod(annotations), old, rules=Rules()) == Decision(f"pod shop/web-0: {problem}")
    assert decide(pod(annotations), old, rules=Rules(), namespace="kube-system") == Decision()
    assert decide(pod({**annotations, MIRROR_KEY: "hash"}), old, rules=Rules()) == Decision()


def test_a_misspelled_key_is_a_warning() -> None:
    typo = {ENHANCEMENT_KEY: '{"oom_priorty": 5}'}
    assert decide(pod(typo)) == Decision(warnings=(f"pod shop/web-0: {ENHANCEMENT_KEY}: unknown key: oom_priorty",))
    assert decide(pod({ENHANCEMENT_KEY: '{"numa_binding": "true"}'})) == Decision()


@pytest.mark.parametrize("key", [r"\ud800", r"a\nb"])
def test_a_misspelled_key_with_strange_characters_is_escaped(key: str) -> None:
    (warning,) = decide(pod({ENHANCEMENT_KEY: f'{{"{key}": 5}}'})).warnings
    assert warning.isprintable()


def test_a_deletion_is_always_allowed() -> None:
    assert decide(None, pod(priority(150))) == Decision()


def test_an_annotation_that_no_api_server_accepts_is_not_parsed() -> None:
    problem = decide(pod({ENHANCEMENT_KEY: "{}" + " " * 300_000}, name="x" * 1000)).problem
    assert problem == f"pod shop/{'x' * 253}: {ENHANCEMENT_KEY}: expected a string of at most 256 KiB"
