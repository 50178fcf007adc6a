"""Nodes that run the containers of their pods as processes of this machine. See docs/howto/process-nodes.md."""
