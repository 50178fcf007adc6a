"""Exceptions of the API types.

SednaApiError
└── InvalidResource     an object does not match the schema of its kind (also ValueError)
"""

from __future__ import annotations


class SednaApiError(Exception):
    """Base class of the exceptions of this package."""


class InvalidResource(SednaApiError, ValueError):
    """An object does not match the schema of its kind. The message has the reason and the path (`$.spec...`)."""
