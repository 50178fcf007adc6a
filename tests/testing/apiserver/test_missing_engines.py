"""Without cel-expr-python and google-re2, the embedded API server works, and says what it has not checked."""

import sys
from typing import Annotated

import msgspec
import pytest
from click.testing import CliRunner

from informers import InvalidError
from pysedna import CustomResource, crd, rule
from pysedna.cli.sedna.validate import command as validate
from pysedna.testing import FakeClient, LocalCluster, assert_converges


@pytest.fixture(autouse=True)
def _without_engines(monkeypatch):
    for module in ("cel_expr_python", "re2"):
        monkeypatch.setitem(sys.modules, module, None)


class Spec(msgspec.Struct):
    text: Annotated[str, msgspec.Meta(pattern="^[a-z]+$", max_length=3)] = "a"


class Note(CustomResource):
    api_version = "example.com/v1"
    spec: Annotated[Spec, rule("self.text != 'X'", "must not be X")]


def test_each_unchecked_rule_and_pattern_is_named_once_and_the_other_checks_stay(caplog):
    with LocalCluster(nodes=()) as cluster:
        cluster.install_crds([crd(Note)])
        notes = cluster.client.resource("example.com/v1", "Note")
        for name in "ab":
            notes.create({"metadata": {"namespace": "default", "name": name}, "spec": {"text": "X"}})
        with pytest.raises(InvalidError, match=r"spec\.text"):
            notes.create({"metadata": {"namespace": "default", "name": "c"}, "spec": {"text": "long"}})
    of_pattern, of_rule = caplog.messages
    assert of_rule.startswith("""Note: only a real API server checks the rule "self.text != 'X'": cel-expr-python is""")
    assert of_pattern == "Note: only a real API server checks the rule '^[a-z]+$': google-re2 is not installed"


def test_an_immutable_field_is_still_checked():
    class Fixed(CustomResource):
        api_version = "example.com/v1"
        spec: Annotated[dict[str, int], rule("self == oldSelf", "is immutable")]

    objects = FakeClient(kinds=[crd(Fixed)]).resource("example.com/v1", "Fixed")
    objects.create({"metadata": {"namespace": "default", "name": "a"}, "spec": {"size": 1}})
    objects.patch("default/a", {"metadata": {"labels": {"a": "b"}}})
    with pytest.raises(InvalidError, match="is immutable"):
        objects.patch("default/a", {"spec": {"size": 2}})


def test_assert_converges_names_the_unchecked_rules_whether_it_passes_or_fails():
    def reconcile(note, context):
        context.apply_children([{"apiVersion": "v1", "kind": "ConfigMap"}])

    def setup(manager):
        manager.reconciler(Note, reconcile, owns=[("v1", "ConfigMap")], add_on=True)

    def invariant(client):
        assert not client.stored("example.com/v1", "Note")

    note = {"metadata": {"namespace": "default", "name": "a"}, "spec": {"text": "a"}}
    steps = [lambda client: client.resource("example.com/v1", "Note").create(note)]
    assert """rules not checked: '^[a-z]+$', "self.text""" in str(assert_converges(setup, steps, kinds=[crd(Note)]))
    with pytest.raises(AssertionError, match="Only a real API server checks the rules"):
        assert_converges(setup, steps, kinds=[crd(Note)], invariant=invariant)


def test_a_webhook_with_a_match_condition_is_rejected_with_the_reason():
    webhook = {
        "name": "a.example.com",
        "clientConfig": {"url": "https://127.0.0.1:1/"},
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "matchConditions": [{"name": "a", "expression": "false"}],
    }
    with LocalCluster(nodes=()) as cluster:
        configurations = cluster.client.resource("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration")
        with pytest.raises(InvalidError, match="cel-expr-python is not installed"):
            configurations.create({"metadata": {"name": "a"}, "webhooks": [webhook]})


def test_validate_names_the_rule_that_it_has_not_checked(caplog):
    dataset = """{"apiVersion": "sedna.io/v1alpha1", "kind": "Dataset", "metadata": {"name": "a"},
        "spec": {"url": "s3://bucket/a.txt", "format": "txt", "nodeName": "edge", "credentialName": "keys"}}"""
    result = CliRunner().invoke(validate, ["-"], input=dataset)
    assert result.exit_code == 0, result.output
    assert "that only a real API server checks: no mistakes found" in result.output
    assert [text for text in caplog.messages if "credentialName" in text and "cel-expr-python" in text]
