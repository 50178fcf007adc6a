"""The manager: it runs caches and controllers, elects a leader, and serves health checks and metrics."""
