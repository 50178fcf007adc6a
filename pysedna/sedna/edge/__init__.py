"""The message layer between the manager and the local controllers on edge nodes.

This package is **provisional**.

A local controller is Sedna's agent on an edge node. Job controllers use `EdgeSink` to declare which objects each local
controller should have.

Besides the limits of every server in `pysedna.serving`, the layer limits the work that a client can cause:

- A node may open one connection per second, with a burst of 20. Further attempts get HTTP 429.
- A connection is closed after 20 s without a first request, 15 s of silence on a WebSocket, or 120 s between requests.
- Invalid tokens cause at most 2 TokenReviews per second for each address (burst 20), and 10 in total (burst 50).
  Further clients get HTTP 429, unless a node presents its last accepted token.
- A connected node causes one TokenReview per minute, and up to one per second while its S3 keys change or after a
  failure. New keys wait for the next review.
- A node may send 200 WebSocket frames per second (burst 1000), including pings and ignored reports. Its reports may
  take 2 MiB of memory plus one report, and the reports of all nodes 32 MiB. Above these limits, reading slows down.
- A status is read and written once per second for each object (burst 5), and 5 times per second for each node and kind
  (burst 100). The latest values are written later, and no change of stage is lost.
- ``status.disconnectedNodes`` is written once in 30 s for each object (burst 4).
- A node's *ledger*, the ConfigMap that records the node's objects, is written 5 times per second (burst 100). Further
  objects are sent later. A namespace may use a quarter of the space that other namespaces leave, at most 250 kB.
- Each object gets one event of each type in 5 minutes (burst 25), and each type of message about connections is logged
  once per second (burst 20). The rest is dropped.

In the limits for a node, each 10 kB of a frame or a written object counts as one more frame or write. Workers that
report without a local controller share one node's rates, and the whole 32 MiB. They get HTTP 429 above the limit for
frames, and 503 above the limit for memory.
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
