"""`Manager.reconciler`: decodes an object, and keeps its status, children and finalizer."""
