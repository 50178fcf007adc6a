"""The clusters that benchmarks run on, each in its own processes."""

from __future__ import annotations

import multiprocessing
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from multiprocessing.connection import Connection

from tables import NotAvailableError

from pysedna.localcluster import LocalCluster
from pysedna.testing import BinariesMissingError, ControlPlane

Cluster = Callable[[], AbstractContextManager[str]]
"""Starts a cluster and gives the path of its kubeconfig."""

_CONTEXT = multiprocessing.get_context("spawn")


@contextmanager
def embedded(*, controllers: bool = False) -> Iterator[str]:
    """The kubeconfig of an embedded cluster in a separate process."""
    ours, theirs = _CONTEXT.Pipe()
    process = _CONTEXT.Process(target=_serve, args=(theirs, controllers))
    process.start()
    try:
        yield ours.recv()
    finally:
        ours.send("stop")
        process.join()


def _serve(pipe: Connection, controllers: bool) -> None:
    with LocalCluster(controllers=controllers, nodes=()) as cluster:
        pipe.send(cluster.kubeconfig)
        pipe.recv()


@contextmanager
def real() -> Iterator[str]:
    """The kubeconfig of a real control plane."""
    try:
        with ControlPlane() as plane:
            yield plane.kubeconfig
    except BinariesMissingError as error:
        raise NotAvailableError(str(error)) from None
