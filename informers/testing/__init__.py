"""Test helpers for code that uses informers: `FakeListWatch`, faults and a history checker."""

from informers.testing.fake_list_watch import FakeListWatch, Fault
from informers.testing.history_checker import HistoryChecker, assert_cache_matches

__all__ = ["FakeListWatch", "Fault", "HistoryChecker", "assert_cache_matches"]
