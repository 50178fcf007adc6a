"""Starts the `pysedna` command, also for `python -m pysedna`."""

from pysedna.sigterm import obey_sigterm


def main() -> None:
    """Run the command line. In a container, SIGTERM has to work during the imports too."""
    obey_sigterm()

    from pysedna import cli

    cli.main()


if __name__ == "__main__":
    main()
