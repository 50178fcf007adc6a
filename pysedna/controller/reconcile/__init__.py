"""A controller: from the events of its watches to the calls of its reconcile function, and their results."""
