"""The loop behind `Manager.controller`: watches, the work queue, workers, and the client of a reconcile."""
