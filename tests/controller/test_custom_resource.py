"""`Status.set` follows the rules of metav1.Condition."""

import pytest

from pysedna.controller import Status


@pytest.mark.parametrize("reason", ["", "Not ready", "not-ready", "404", "Up:", "Up\n", "Über", "A" * 1025])
def test_an_invalid_reason_is_refused(reason: str) -> None:
    with pytest.raises(ValueError, match="reason: expected a CamelCase word"):
        Status().set("Ready", False, reason=reason)


@pytest.mark.parametrize("reason", ["A", "ok", "Http:404,Retry_", "A" * 1024])
def test_a_valid_reason_is_kept(reason: str) -> None:
    status = Status()
    status.set("Ready", False, reason=reason)
    assert status.conditions[0].reason == reason
