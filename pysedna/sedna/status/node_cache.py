"""`NodeCache`: the nodes of the cluster, for the status page."""

from __future__ import annotations

import logging
from contextlib import suppress

from informers import Client, Object, SharedInformerFactory, SyncError
from pysedna.sedna.status.observe import small_node

_log = logging.getLogger(__name__)
FIRST = 1.0  # seconds that the first reader waits for the nodes


class NodeCache:
    """Watches the nodes from when they are first read until `stop`.

    A manager works without the permission to read nodes, so this is not one of its own caches. Not thread-safe.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        self._factory: SharedInformerFactory | None = None

    def list(self) -> list[Object]:
        """The nodes as last seen; empty if they cannot be read."""
        if self._factory is None:
            self._factory = SharedInformerFactory(self._client)
            self._factory.informer("v1", "Node", transform=small_node)
            self._factory.start()
            with suppress(SyncError):
                self._factory.informer("v1", "Node").wait_for_sync(FIRST, fail_fast=True)
        return self._factory.informer("v1", "Node").lister.list()

    def stop(self) -> None:
        """Stop watching until the nodes are read again."""
        if self._factory is not None and not self._factory.stop(2.0):
            _log.warning("the watch of the nodes is still ending")
        self._factory = None
