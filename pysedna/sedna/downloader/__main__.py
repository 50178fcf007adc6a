"""Runs the download program: `python -m pysedna.sedna.downloader URL CACHE DIRECTORY STATE`."""

import sys

from pysedna.sigterm import obey_sigterm

if __name__ == "__main__":
    obey_sigterm()

    from informers.support import needs_extra

    with needs_extra("downloader", "a download of models and data"):
        from pysedna.sedna.downloader.program import main

    sys.exit(main(sys.argv[1:]))
