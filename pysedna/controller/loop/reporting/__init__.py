"""Tells people what the reconciles of a controller do.

- `failure_log` logs the reconciles that fail, and `watchdog` those that do not return.
- `stacks` finds the place in the user's code for both.
- `metrics` exports to Prometheus, and `tracing` to OpenTelemetry.
"""
