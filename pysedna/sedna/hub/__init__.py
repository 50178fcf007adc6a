"""Downloads a model from a Hugging Face hub before a worker starts. An init container runs this package.

The program has these steps:

1. `client` asks the hub which commit the revision points to, and which files that commit has.
2. `files` chooses the files that the Model needs.
3. `cache` downloads the bytes that the node does not have yet, and verifies every file against its hash.
4. `program` gives the pod its own copy of the files. A running pod therefore never depends on the cache.

The manager learns the result only from the exit code and from a termination message with a fixed format (see
`outcome`). So neither a token nor any text from the hub can end up in the status of a job. This module exports only
what the manager needs.
"""

from pysedna.sedna.hub.outcome import TOKEN, Failure, Report
from pysedna.sedna.hub.url import URL_SYNTAX, ModelUrl, parse

__all__ = ["TOKEN", "URL_SYNTAX", "Failure", "ModelUrl", "Report", "parse"]
