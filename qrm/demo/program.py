"""A script that allocates memory for the demo.

It first allocates the number of MiB given as its first argument. For each line "MIB SECONDS" on its standard input, it
then allocates MIB more over that many seconds. It is started with `python -I -S`, which keeps the interpreter small.
"""

import sys
import time


def main() -> None:
    """Allocate the initial memory, print "ready", and allocate more on request until the standard input is closed."""
    memory = [b"x" * (int(sys.argv[1]) << 20)]
    print("ready", flush=True)
    for line in sys.stdin:
        mib, seconds = line.split()
        for _ in range(int(mib)):
            memory.append(b"x" * (1 << 20))
            time.sleep(float(seconds) / int(mib))


if __name__ == "__main__":
    main()
