"""The Sedna Global Manager, built on the rest of pysedna.

This package is **provisional**.

Import from the subpackages: `api` (types and CRDs), `jobs` (the controllers), `edge` (messages to edge nodes), `status`
(diagnosis of jobs), `testing` and `demo`. The module `worker` is a library for the programs that run in worker pods,
and `hub` downloads the models of workers from a Hugging Face hub.
"""
