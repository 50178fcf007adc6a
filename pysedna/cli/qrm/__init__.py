"""The commands that set OOM priorities on nodes: qrm and webhook."""
