"""Fakes for unit tests: a client with an API server in memory, and an event recorder."""
