"""Quantities such as 512Mi."""

import pytest

from informers.objects.quantity import exceeds_whole_quota, parse_quantity


@pytest.mark.parametrize(
    ("quantity", "value"),
    [
        (0, 0), ("128974848", 128974848), ("129e6", 129_000_000), ("129M", 129_000_000), ("123Mi", 123 * 2**20),
        ("1.5Gi", 3 * 2**29), ("2k", 2000), ("1500m", 2), ("1Ei", 2**60), ("1E", 10**18),
        ("100n", 1), ("2500000u", 3), ("1e999999999", 2**63 - 1), ("1e-999999999", 1),
        ("1e000000000003", 1000), ("1e4294967299", 1000), ("1e17592186044419", 1000),
    ],
)  # fmt: skip
def test_quantities_are_read_as_in_kubernetes(quantity: str | int, value: int) -> None:
    assert parse_quantity(quantity) == value


@pytest.mark.parametrize("quantity", ["", "Mi", "1 Mi", "1mi", "1.2.3", "nan", "1e3Ki", "1K"])
def test_an_invalid_quantity_is_refused(quantity: str) -> None:
    with pytest.raises(ValueError, match="expected a quantity such as 512Mi"):
        parse_quantity(quantity)


@pytest.mark.parametrize(
    ("requested", "limited", "expected"),
    [
        ("cpu=3,pods=1", "cpu=2,pods=1", True),
        ("cpu=2,pods=1", "cpu=2000m,pods=1", False),
        ("everything", "nothing", False),
        ("cpu=3", "pods=1", False),
        ("cpu=many", "cpu=2", False),
    ],
)
def test_only_a_valid_amount_above_its_limit_exceeds_a_whole_quota(
    requested: str, limited: str, expected: bool
) -> None:
    message = f"exceeded quota: team, requested: {requested}, used: cpu=1, limited: {limited}"
    assert exceeds_whole_quota(message) is expected
