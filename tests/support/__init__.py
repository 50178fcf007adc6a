"""Helpers that tests of several folders share. Import them; only what needs a teardown is a fixture."""
