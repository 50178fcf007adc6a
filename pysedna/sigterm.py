"""Lets SIGTERM end the first process of a container, as it ends any other process."""

import os
import signal


def obey_sigterm() -> None:
    """Exit on SIGTERM until the program installs a handler of its own. Call this before any slow import.

    The kernel drops a signal for which process 1 has no handler, and the kubelet sends SIGTERM only once.
    """
    if os.getpid() == 1:
        signal.signal(signal.SIGTERM, lambda number, frame: os._exit(128 + number))
