"""A report or a ledger entry is given up only if its own content is invalid."""

import pytest

from informers import InvalidError
from pysedna.sedna.edge.errors import is_permanent

TOO_LONG = {"reason": "FieldValueTooLong", "message": "Too long", "field": "status.phase"}
DENIED = {"message": "ValidatingAdmissionPolicy 'a' with binding 'a' denied request: frozen"}


@pytest.mark.parametrize(("causes", "permanent"), [([TOO_LONG], True), ([], True), ([DENIED], False)])
def test_only_the_denial_of_a_policy_makes_an_invalid_write_worth_retrying(
    causes: list[dict[str, str]], permanent: bool
) -> None:
    assert is_permanent(InvalidError("no", details={"causes": causes})) == permanent
