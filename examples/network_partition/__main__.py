"""The command line of the demo. Run `make demo-partition` as root.

The exit code is 0 if all checks pass, 1 if a check fails, 2 if the demo cannot start, and 130 after Ctrl-C.
"""

import argparse
import sys

from examples.network_partition.comparison import compare
from examples.network_partition.log import PATIENCE
from examples.network_partition.network import Network
from examples.network_partition.partition import run_partition
from examples.network_partition.report import Progress, report
from leaderelection import Config

_INTRODUCTION = """\
Starting an API server and two candidates, c1 and c2, each in its own network namespace.
Lease duration {0.lease_duration:g} s, renew deadline {0.renew_deadline:g} s, retry period {0.retry_period:g} s
"""


def parse_arguments() -> Config:
    """Return the durations on the command line. The options have the same names as in `pysedna simulate`."""
    defaults = Config()
    parser = argparse.ArgumentParser(
        prog="python -m examples.network_partition",
        description="Cut the network link of a real leader, and compare the failover with the simulator's prediction.",
    )
    for option, meaning, default in (
        ("--lease", "lease duration", defaults.lease_duration),
        ("--renew", "renew deadline", defaults.renew_deadline),
        ("--retry", "retry period", defaults.retry_period),
    ):
        parser.add_argument(
            option, type=int, default=default, metavar="SECONDS", help=f"{meaning}; default {default:g}"
        )
    arguments = parser.parse_args()
    # A renew deadline above the lease duration is accepted, so that you can see two leaders at the same time.
    lease, renew, retry = arguments.lease, arguments.renew, arguments.retry
    if not 0 < retry < min(lease, renew):
        parser.error(
            f"--retry must be above 0 and below both --lease ({lease:g}) and --renew ({renew:g}), got {retry:g}"
        )
    config = Config(lease_duration=lease, renew_deadline=renew, retry_period=retry)
    if max(config.max_failover(), renew) >= PATIENCE:
        parser.error(f"the demo waits at most {PATIENCE:g} s for the failover; choose shorter durations")
    return config


def main() -> int:
    """Run the demo, and return the exit code."""
    config = parse_arguments()
    try:
        with Network([]):
            pass
    except PermissionError as error:
        print(f"{error.strerror}. Run this demo as root; a container also needs --privileged.", file=sys.stderr)
        return 2
    print(_INTRODUCTION.format(config), flush=True)
    try:
        entries = run_partition(config, on_entry=Progress())
    except TimeoutError as error:
        print(f"\nFAILED  {error}")
        return 1
    comparison = compare(entries, config)
    print(f"\n{report(comparison)}")
    return 0 if all(comparison.checks().values()) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        print("\nInterrupted. All processes of the demo have been stopped.", file=sys.stderr)
        sys.exit(130)
