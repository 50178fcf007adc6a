"""The Sedna Global Manager, built on the rest of pysedna.

Import from the subpackages: `api` (types and CRDs), `jobs` (the controllers), `edge` (messages to edge nodes), `status`
(what is wrong, and why), `testing` and `demo`. The module `worker` is for the programs that run in workers,
and `hub` downloads their models.
"""
