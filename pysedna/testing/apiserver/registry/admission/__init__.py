"""Admission webhooks: validates their configurations, selects and calls them for a write, and reads their responses."""
