"""Estimates the total size of a job's pod templates before they are built, and rejects a job that is too large.

The API server limits the size of a job, but a small job can expand a lot: `completions` repeats the template, and each
container gets the worker's variables and the URLs of its Models and Datasets. One manager serves all namespaces, so no
job may use up the manager's memory. This module does no I/O.
"""

from collections.abc import Sequence

import msgspec

from pysedna.sedna.api import Dataset, Model
from pysedna.sedna.jobs.children.problems import TOO_LARGE, Problem
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.storage import ENDPOINT_ANNOTATION
from pysedna.sedna.jobs.children.worker import Input, Worker

MAX_BYTES = 16 * 2**20
_WORKER_BYTES = 4096  # stands for the metadata, volumes and download containers that the manager adds to a template
_VALUE_BYTES = 16  # a decoded value takes memory and time even if its JSON is as short as "{}"


def check_size(workers: Sequence[Worker], found: ResolvedReferences) -> Problem | None:
    """Return a Problem if the complete pod templates of the workers would together exceed `MAX_BYTES`."""
    total = 0
    for count, worker in enumerate(workers):
        per_container = _size([worker.environment, *(_values_of(each, found) for each in worker.inputs)])
        total += _WORKER_BYTES + _size(worker.template) + len(worker.template["spec"]["containers"]) * per_container
        if total > MAX_BYTES:
            return Problem(
                TOO_LARGE,
                f"the pod manifests of a job may have {MAX_BYTES // 2**20} MiB in total, which is enough for only "
                f"{count} of its {len(workers)} workers: use fewer workers (completions), or shorter templates or URLs",
            )
    return None


def _values_of(input_: Input, found: ResolvedReferences) -> list[object]:
    """Return the values from which the variables and mounts for an input are made."""
    named = found.models.get(input_.model or "") or found.datasets.get(input_.dataset or "")
    values: list[object] = [input_.variable, input_.url]
    secret = input_.secret
    if isinstance(named, Model | Dataset):
        values += [named.spec.url, named.spec.format, named.spec.node_name if isinstance(named, Dataset) else ""]
        secret = secret or named.spec.credential_name
    return [*values, secret, found.secrets.get(secret or "", {}).get(ENDPOINT_ANNOTATION)]


def _size(value: object) -> int:
    text = msgspec.json.encode(value, enc_hook=dict)
    return len(text) + _VALUE_BYTES * sum(map(text.count, b",[{"))  # one of these characters precedes each value
