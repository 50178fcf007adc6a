"""Kubernetes Events: recording, combining and sending them."""
