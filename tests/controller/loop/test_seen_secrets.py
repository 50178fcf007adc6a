"""The values that are removed from the messages of a reconcile."""

import pytest

from pysedna.controller.loop.seen_secrets import SECRET, SeenSecrets


@pytest.mark.parametrize("invalid", [5432, None, ["a"], "n\u00f6 base64", "\ud800"], ids=ascii)
@pytest.mark.parametrize(("field", "password"), [("stringData", "hunter22"), ("data", "aHVudGVyMjI=")])
def test_an_invalid_value_does_not_expose_the_other_values(field: str, password: str, invalid: object) -> None:
    seen = SeenSecrets()
    seen.add(SECRET, {field: {"first": invalid, "password": password}})
    assert seen.redact("hunter22 is wrong") == "[redacted] is wrong"
