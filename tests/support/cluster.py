"""`Cluster`: the interface shared by `LocalCluster` and `ControlPlane`, so that a test can run on both."""

import json
from collections.abc import Iterable, Mapping
from typing import Any, Protocol

from informers.rest.client import Client


class Cluster(Protocol):
    """An API server with controllers: a `pysedna.testing.cluster.LocalCluster` or a `ControlPlane`."""

    @property
    def address(self) -> str:
        """The URL of the API server."""

    @property
    def kubeconfig(self) -> str:
        """The path of a kubeconfig with administrator rights."""

    @property
    def client(self) -> Client:
        """A client with administrator rights. The cluster closes it."""

    def start(self) -> None:
        """Start the cluster, and block until the API server is ready."""

    def stop(self, timeout: float | None = None) -> bool:
        """Stop the cluster, and return whether everything has ended.

        :param timeout: seconds to wait; None means no limit
        """

    def install_crds(self, definitions: Iterable[Mapping[str, Any]]) -> None:
        """Create CustomResourceDefinitions, or update existing ones. They are served when this returns.

        :param definitions: complete manifests, such as those of `pysedna.controller.crd`
        :raises ApiError: a definition is refused
        """

    def compact(self) -> None:
        """Drop the history, so that older resource versions and continue tokens get 410 Expired.

        The clusters differ in whether the newest version expires too, and in whether open watches end.
        """

    def drop_watches(self) -> None:
        """End all open watches, as a restart of the API server or a network failure would."""


def kubernetes_version(client: Client) -> tuple[int, int]:
    """Return the major and the minor version of the API server."""
    version = json.loads(client.raw("GET", "/version"))
    return int(version["major"]), int(version["minor"].rstrip("+"))
