"""Admission webhooks: their configurations, which of them are asked about a write, and what their answers mean."""
