"""Tools to test work queues, and code that uses them."""

from workqueue.testing.clock import FakeClock

__all__ = ["FakeClock"]
