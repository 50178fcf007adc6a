"""Runs incremental and lifelong learning in rounds (train, evaluate, deploy), and informs the local controllers."""
