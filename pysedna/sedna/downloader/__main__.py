"""Runs the download program: `python -m pysedna.sedna.downloader URL CACHE DIRECTORY STATE`."""

import sys

from informers.support import needs_extra

with needs_extra("downloader", "a download of models and data"):
    from pysedna.sedna.downloader.program import main

if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
