"""Addresses that clusters on the same machine choose independently."""

import ipaddress

import pytest

from pysedna.testing.apiserver.builtin.addresses import NODES, PODS, SERVICES, loopback_address


@pytest.mark.parametrize("block", [SERVICES, PODS, NODES])
def test_addresses_are_loopback_addresses_of_their_block(block: int) -> None:
    found = {loopback_address(block, str(seed), ()) for seed in range(1000)}
    assert len(found) > 990
    assert all(ipaddress.ip_address(address) in ipaddress.ip_network(f"127.{block}.0.0/10") for address in found)


def test_an_address_that_is_taken_is_not_chosen_again() -> None:
    first = loopback_address(PODS, "uid", ())
    assert loopback_address(PODS, "uid", ()) == first
    assert loopback_address(PODS, "uid", [first]) != first
