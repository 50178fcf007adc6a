"""The children of a reconciler: how they are written, and when they are ready."""
