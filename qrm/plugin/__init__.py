"""The experimental memory plugin for Katalyst.

The plugin assigns NUMA nodes to containers, and tells the agent when a pod is removed.

This subpackage needs the extra `qrm` (grpcio and protobuf). The rest of the `qrm` package works without that extra.
"""

from informers.support import needs_extra

with needs_extra("qrm", "the memory plugin"):
    from qrm.plugin.memory_plugin import MemoryPlugin
    from qrm.plugin.server import PluginStatus
    from qrm.plugin.topology import NumaNode, read_topology

__all__ = ["MemoryPlugin", "NumaNode", "PluginStatus", "read_topology"]
