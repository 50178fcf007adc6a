"""The entry point of the `pysedna` command and of `python -m pysedna`."""

from pysedna.sigterm import obey_sigterm


def main() -> None:
    """Run the command line. The handler for SIGTERM is installed first, because the imports take a while."""
    obey_sigterm()

    from pysedna import cli

    cli.main()


if __name__ == "__main__":
    main()
