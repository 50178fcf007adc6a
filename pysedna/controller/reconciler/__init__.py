"""`Manager.reconciler`: decodes an object, calls the user's function, and manages its status, children and finalizer.

`object_events` decides which events cause a reconcile. `reconciler` then reads the object and creates three things that
last for this one reconcile: an `OwnerHandle`, which has the latest version of the object and sends all its writes, a
`ChildSet` for its children, and a `StatusSession` for its status. `Reconciliation.run` takes them through these steps:

1. Store the status changes that the previous reconcile could not save.
2. Add our finalizer if there is a `finalize` or `manages` function.
3. Call the function with a copy of the object, see `call`. It applies its children through the package `children`.
4. Prune the children that are no longer desired.
5. Compute the condition Ready (`status`), and write it with the function's changes (`status_writer`).

For an object that is being deleted and has our finalizer, `Finalization.run` calls `finalize` instead. When that
function has finished, we delete the children that cannot be left to the garbage collector, and remove the finalizer.

An object that `manages` rejects is ignored, unless it has our finalizer. Then it has opted out, and is finalized too.

For a paused object, none of this happens: `paused` only reports the pause.

Invariants:

- The work queue gives a key to one worker at a time, and only that reconcile uses the object's `record.Record`.
- Of the changes that the function makes to its copy, only those to the status are stored. They are merged with what
  other clients have written in the meantime, and are stored even if the function raises.
- An unchanged status is not written, and the event of our own status write is dropped, see `object_events`.
- Our finalizer is removed last. If a step fails or the process dies, `finalize` is called again.
"""
