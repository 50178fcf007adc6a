"""Turns the events of informers into keys, and answers the reads of a reconcile from the caches.

- `watches` maps an event to keys. `predicates` filter the events first, and `references` has the mapping `named_by`.
- `watched_kinds` finds or creates the informer of each watch.
- `caches` decides when a controller can start, and which reads need no request.
- `other_watches` turns the watches of a reconciler's children and inputs on and off.
- `own_versions` recognizes the events that a reconciler's own writes have caused.
"""
