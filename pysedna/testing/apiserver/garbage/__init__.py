"""Garbage collection for the API server, in the embedded cluster and in simulations."""
