"""A simulated Local Controller, which stands in for an edge node in the demo and in tests."""
