"""A report or a ledger entry is given up only if its own content is invalid."""

import pytest

from informers import ApiError
from pysedna.sedna.edge.errors import is_permanent

WEBHOOK = 'admission webhook "a.example.com" denied the request: frozen'
POLICY = """datasets.sedna.io "d" is forbidden: ValidatingAdmissionPolicy 'a' with binding 'a' denied request: frozen"""


@pytest.mark.parametrize("status", [400, 413, 422])
@pytest.mark.parametrize("denial", [WEBHOOK, POLICY], ids=["webhook", "policy"])
def test_a_denial_by_admission_control_is_retried_whatever_its_status(denial: str, status: int) -> None:
    assert not is_permanent(ApiError(denial, status=status))


@pytest.mark.parametrize("value", ["Done", WEBHOOK, POLICY], ids=["plain", "webhook", "policy"])
def test_an_invalid_value_is_given_up_even_if_it_looks_like_a_denial(value: str) -> None:
    message = f'Dataset.sedna.io "d" is invalid: status.phase: Unsupported value: "{value}"'
    assert is_permanent(ApiError(message, status=422))
