"""A script that allocates memory for the demo.

The script's first argument says how many MiB to allocate at the start. The script then reads lines of the form
"MIB SECONDS" from its standard input. For each line, it allocates another MIB mebibytes, spread over SECONDS seconds.
The script is started with `python -I -S`, which keeps the interpreter small.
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
