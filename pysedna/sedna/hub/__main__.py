"""Runs the download program: `python -m pysedna.sedna.hub URL CACHE DIRECTORY`."""

import sys

from informers.support import needs_extra

with needs_extra("hub", "a model from a hub"):
    from pysedna.sedna.hub.program import main

if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
