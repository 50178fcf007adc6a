"""A script that removes a cgroup and kills its processes as soon as the script's standard input is closed.

The standard input is a pipe from the parent process, so the cleanup also happens if the parent is killed.
"""

import contextlib
import os
import signal
import sys
import time

_ATTEMPTS = 500


def main() -> None:
    """Wait until the standard input is closed, then remove the cgroup `sys.argv[1]` and kill its processes."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    sys.stdin.read()
    root = sys.argv[1]
    for _ in range(_ATTEMPTS):  # a cgroup is busy until the kernel has freed its last process
        for directory, _, _ in os.walk(root, topdown=False):
            with contextlib.suppress(OSError), open(f"{directory}/cgroup.procs") as file:
                for pid in file:
                    os.kill(int(pid), signal.SIGKILL)
            with contextlib.suppress(OSError):
                os.rmdir(directory)
        if not os.path.exists(root):
            return
        time.sleep(0.01)


if __name__ == "__main__":
    main()
