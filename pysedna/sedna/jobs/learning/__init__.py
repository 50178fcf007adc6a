"""Incremental and lifelong learning in rounds: train, evaluate, deploy, and tell local controllers about it."""
