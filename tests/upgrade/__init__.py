"""Upgrades from an earlier commit to the checkout: `make test-upgrade FROM=commit`."""
