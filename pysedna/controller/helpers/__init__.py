"""Helpers for reconcile functions: owner references, finalizers, conditions and changes to objects."""
