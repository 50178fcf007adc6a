"""The rules of `informers.redaction`."""

import html
import json
import pprint
from functools import partial
from urllib.parse import quote, quote_plus

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from lightkube.models import core_v1

from informers import yaml
from informers.redaction import brief_repr, describe_exception, redact, redact_secret_message, redact_url


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("get 'https://me:pw@host/m': 403", "get 'https://*@host/m': 403"),
        ("https:/me:pw@host/m", "https:/*@host/m"),
        ("me:pw@host/m", "*@host/m"),
        ("https://token@host", "https://*@host"),
        ("s3://id:a/b'c@d@bucket/m", "s3://*@bucket/m"),
        ("https://me:p?w@host/m", "https://*"),
        ("https://host/m?user=a@b&s=pw, then", "https://host/m?*, then"),
        ("https://host:1/m?user=a@b&s=pw", "https://host:1/m?*"),
        (r"{\"url\":\"https://host/m?a=1\\u0026s=pw\"}", r"{\"url\":\"https://host/m?*\"}"),
        ("with url: /m?X-Amz-Signature=pw&v=1", "with url: /m?X-Amz-Signature=*&v=1"),
        ("cannot use host=db password=p&w user=me", "cannot use host=db password=* user=me"),
        ("cannot use password='p w' user=me", "cannot use password=* user=me"),
        ('PGPASSWORD="p w" psql failed', "PGPASSWORD=* psql failed"),
        ("Command 'mysql --password=pw db' timed out", "Command 'mysql --password=* db' timed out"),
        ("GET /login?password=pw&user=me", "GET /login?password=*&user=me"),
        ("{'Authorization': 'Bearer pw'}", "{'Authorization': 'Bearer *'}"),
        ("token eyJhbGc.eyJzdWI.c2ln expired", "token * expired"),
        ("-----BEGIN EC PRIVATE KEY-----\npw", "-----BEGIN EC PRIVATE KEY-----*"),
        ("bad {'data': {'a': '}', 'b': 'pw'}, 'kind': 'Secret'}", "bad {'data': *"),
    ],
)
def test_credentials_are_removed_and_a_second_pass_changes_nothing(text: str, expected: str) -> None:
    assert redact(text) == redact(redact(text)) == expected.replace("*", "[redacted]")


@pytest.mark.parametrize(
    "text",
    [
        'Post "https://hook.default.svc:443/validate?timeout=10s": EOF',
        'pulling "worker:1.2@sha256:0123" from docker://host:5000/worker@sha256:0123',
        'User "oidc:me@example.com" cannot list',
        "https://host/models/m@v2",
        "invalid bearer token",
        "pass password= to connect, or the password is empty",
        "http://db:8080/users/alice@example.com",
        "http://[::1]:8080/users/alice@example.com",
        "{'kind': 'ConfigMap', 'data': {'a': 'b'}}",
    ],
)
def test_text_without_credentials_is_unchanged(text: str) -> None:
    assert redact(text) == text


@pytest.mark.parametrize("url", ['https://me:p w"@host', "https//me:p w@host", "me:p w@host", "host/m?s=p w"])
def test_a_url_need_not_be_valid(url: str) -> None:
    assert "w" not in redact_url(url)


@pytest.mark.parametrize(
    "message",
    [
        'secrets "a" not found',
        'secrets is forbidden: User "u" cannot create resource "secrets" in API group "" in the namespace "n"',
        'Secret "a" is invalid: [data[tls.crt]: Required value, data[tls.key]: Required value]',
        'Secret "a" is invalid: data: Forbidden: field is immutable when `immutable` is set',
        'Apply failed with 1 conflict: conflict with "other": .data.password',
        ' "" is invalid: patch: Invalid value: *: illegal base64 data at input byte 4',
        'admission webhook "w.example.com" denied the request: *',
        'secrets is forbidden: User "u" cannot create resource "secrets": RBAC: role "missing" not found',
        'secrets "a" is forbidden: cannot set an ownerRef on a resource you can\'t delete: , <nil>',
        'secrets "a" is forbidden: exceeded quota: q, requested: count/secrets=1,secrets=1, limited: secrets=1k',
        "secrets \"a\" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'b' denied request: *",
        "secrets \"a\" is forbidden: ValidatingAdmissionPolicy 'p' denied request: *",
        "secrets \"a\" is forbidden: policy 'p' with binding 'b' denied request: *",
        'secrets "a" is forbidden: policy "p" denied request: *',
        "*",
    ],
)
def test_a_message_about_a_secret_keeps_the_field_and_the_rule(message: str) -> None:
    assert redact_secret_message(message.replace("*", "hunter2 is weak")) == message.replace("*", "[redacted]")


def test_a_webhook_that_answers_like_the_server_is_still_redacted() -> None:
    denied = 'admission webhook "w" denied the request: '
    assert redact_secret_message(f'{denied}secrets "a" is forbidden: hunter2 is weak') == f"{denied}[redacted]"


def test_a_wrong_argument_is_shown_without_the_values_of_mappings() -> None:
    assert brief_repr([1, {"password": "pw"}]) == "[1, dict with keys ['password']]"


@pytest.mark.parametrize("field", ["data", "stringData", "string_data"])
@pytest.mark.parametrize("render", [partial(json.dumps, indent=2), partial(pprint.pformat, width=20), yaml.dump])
def test_a_secret_that_is_printed_on_several_lines_is_redacted(render, field):
    secret = {"kind": "Secret", field: {"a": "MARKER\n\nMARKER", "b": "MARKER"}}
    text = redact(f"cannot use\n{render(secret)}\nnext message")
    assert "MARKER" not in text
    assert text.endswith("\nnext message")


@pytest.mark.parametrize("field", ["data", "stringData"])
@pytest.mark.parametrize("render", [repr, pprint.pformat])
def test_a_secret_that_is_printed_as_a_model_is_redacted(render, field):
    text = redact(f"cannot use {render(core_v1.Secret(**{field: {'a': 'MARKER', 'b': 'MARKER'}}))}\nnext message")
    assert "MARKER" not in text
    assert text.endswith("\nnext message")


ENCODERS = {
    "JSON": lambda text: json.dumps(text)[1:-1],
    "JSON of Go": lambda text: json.dumps(text, ensure_ascii=False)[1:-1].translate(
        {ord(character): f"\\u{ord(character):04x}" for character in "&<>\u2028"}
    ),
    "repr": lambda text: repr(text)[1:-1],
    "repr of bytes": lambda text: repr(text.encode())[2:-1],
    "path": partial(quote, safe="/+&"),
    "query": quote_plus,
    "HTML": html.escape,
}


@given(
    middle=st.text(st.sampled_from("\0\a\n \"%&'+/<\\\x7f\x85é\u2028😀\U000e0001nux41") | st.characters(codec="utf-8")),
    layers=st.lists(st.sampled_from(list(ENCODERS)), max_size=4),
)
@example(middle="%41\\n&amp;", layers=["query", "JSON of Go", "repr"])
def test_a_known_secret_is_removed_however_it_is_escaped(middle, layers):
    secret = f"<pass{middle}word\\"
    spelling = secret
    for layer in layers:
        spelling = ENCODERS[layer](spelling)
    text = f"a\\n%20&lt; ({spelling}) b\\u0026 ({spelling})"
    assert redact(text, [secret]) == "a\\n%20&lt; ([redacted]) b\\u0026 ([redacted])"


def test_a_known_secret_is_removed_when_go_quotes_it():
    assert redact(r'got "\a\v\x00\x7f\u0085é\U000e0001\""', ['\a\v\0\x7f\x85é\U000e0001"']) == 'got "[redacted]"'


def test_secrets_that_overlap_are_both_removed():
    assert redact("(abcdefghi)", ["abcdef", "defghi"]) == "([redacted])"


def test_the_description_of_a_group_names_its_first_errors():
    group = ExceptionGroup("4 failed", [OSError(name) for name in "abcd"])
    assert (
        describe_exception(group) == "ExceptionGroup: 4 failed (4 sub-exceptions): OSError: a; OSError: b; OSError: c"
    )
