"""Caches that mirror the API server: reflector, delta FIFO, indexer, shared informers and their handlers.

The other packages of this project may import the names below. Users import from `informers`.
"""

from informers.cache.failure import FailureKind
from informers.cache.shared_informer import on_unsynced_read
from informers.cache.wait_for_sync import LOG_INTERVAL, by_reason
from informers.list_watch import Outage, WatchListSupport

__all__ = ["FailureKind", "LOG_INTERVAL", "Outage", "WatchListSupport", "by_reason", "on_unsynced_read"]
