"""Stand-ins for the edge in tests: a sink that records messages, and a simulated Local Controller."""

from pysedna.sedna.testing.recording_sink import RecordingSink

__all__ = ["RecordingSink"]
