"""Runs a leader election between real processes, whose network links can be cut."""
