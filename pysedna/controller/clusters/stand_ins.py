"""Replaces the member clusters of a manager with the clients that a test provides."""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager

from informers import Client
from informers.objects import as_key
from pysedna.controller.clusters.connection import Connection
from pysedna.controller.clusters.members import Members
from pysedna.controller.loop.attempt import Clusters


def use_stand_ins(clusters: Clusters | None, stand_ins: Mapping[str, Client] | None) -> None:
    """Give the members of a manager test doubles, by the "namespace/name" of their Secrets.

    Raises ValueError if the manager has no member clusters.
    """
    if not stand_ins:
        return
    if not isinstance(clusters, Members):
        raise ValueError("clusters: setup does not call manager.clusters")
    clusters.stand_ins = {as_key(key): client for key, client in stand_ins.items()}
    if strays := [key for key in clusters.stand_ins if not (key.namespace and clusters.secrets.covers(key))]:
        namespace = (*clusters.secrets.informer.namespaces, "default")[0]
        raise ValueError(f"clusters: expected keys such as '{namespace}/{strays[0].name}', got {str(strays[0])!r}")


@contextmanager
def connected_stand_ins(clusters: Clusters | None) -> Iterator[list[Connection]]:
    """Let the reconciles of a manager that does not run use its stand-ins. The caller starts or steps their caches."""
    if not isinstance(clusters, Members):
        yield []
        return
    with ExitStack() as stack:
        for key, client in clusters.stand_ins.items():
            connection = clusters.without_manager[key] = clusters.connection_with(key, client)
            stack.callback(connection.join)
            stack.callback(connection.close)
            connection.add_caches()
        yield [*clusters.without_manager.values()]
