"""The message layer between the manager and the local controllers on edge nodes.

This package is **provisional**.

A local controller is Sedna's agent on an edge node. Job controllers use `EdgeSink` to declare which objects each local
controller should have.
"""

from pysedna.sedna.edge.claims import EdgeSink
from pysedna.sedna.edge.errors import BadFrame, EdgeError, InsecureConnection, ListenError, Rejected
from pysedna.sedna.edge.locations import HostPaths
from pysedna.sedna.edge.objects import EdgeObject, Key, Memory

__all__ = [
    "BadFrame",
    "EdgeError",
    "EdgeObject",
    "EdgeSink",
    "HostPaths",
    "InsecureConnection",
    "Key",
    "ListenError",
    "Memory",
    "Rejected",
]
