"""The message layer to the edge: `EdgeSink`, through which jobs notify the local controllers on edge nodes."""

from __future__ import annotations

from pysedna.sedna.edge.claims import Claims, EdgeSink, NodeStatus, NullSink
from pysedna.sedna.edge.errors import BadFrame, EdgeError, InsecureConnection, ListenError, Refused
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.edge.locations import HostPaths
from pysedna.sedna.edge.objects import EdgeObject, Key, Memory, edge_dataset, edge_object

__all__ = [
    "BadFrame",
    "Claims",
    "EdgeError",
    "EdgeObject",
    "EdgeSink",
    "HostPaths",
    "InsecureConnection",
    "Key",
    "ListenError",
    "Memory",
    "NodeStatus",
    "NullSink",
    "Refused",
    "Report",
    "edge_dataset",
    "edge_object",
]
