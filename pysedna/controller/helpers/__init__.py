"""Helpers for reconcile functions: owners, finalizers, conditions and pods."""
