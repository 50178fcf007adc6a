"""Makes the stored children of an owner match the desired children, and reports when the children are ready.

Terms used in this package:

- The *owner* is the object that is reconciled, and the *reconcile function* is the user's code.
- A *desired* child is one that was passed to `Context.apply_children`. A *stored* child exists in the cluster.
- A *stage* is one list of children passed to `Context.apply_children`. A *wave* is a group of children that do not
  depend on each other and are written or deleted concurrently.
- An owner has *opted out* if the function `manages`, an option of `Manager.reconciler`, now returns False for it.

One reconcile goes through these steps. The module `child_set` runs the steps, and uses the modules named here:

1. `desired` validates and normalizes the manifests that were passed to `Context.apply_children`.
2. `order` sorts each stage into waves. A stage starts when the previous stage is ready, see `readiness`.
   If a workload stays unready, `causes` examines its pods to find the reason.
3. For each child, `owned` looks up the stored object, `tracking` determines who owns it, and `plan` chooses the next
   write. `writer` sends the write through `client`, and plans again until the child is up to date. If an immutable
   field changes, `replacement` decides whether the child may be replaced. `failures` collects the writes that fail.
4. After the reconcile function has returned, `pruning` selects the children that are no longer desired, and `deleter`
   deletes them. `retention` says which children must be kept. If a desired child was rejected, `obstacles` determines
   whether an old child has to be deleted first.

Children that an earlier operator created may be missing from our caches. The module `handed_over` finds these children,
so that `Context.children` can return them.

Jobs, Secrets and StatefulSets add rules of their own to the steps of a reconcile, see the package `kinds`. The module
`stateful_sets` has the facts about StatefulSets that these rules share with pruning and with `pysedna diff`. Every
request that changes the owner object is sent by the class `owner.OwnerHandle`.

When the owner is deleted, the garbage collector deletes the children that have an owner reference. Our finalizer
deletes the children that cannot have an owner reference, unless the user asked to orphan them. The module `ending` has
the table of all cases, `propagation` finds out from the owner's `marker` what the user asked for, and `cleanup` sends
the requests.

Invariants:

- Every write to a child has a precondition. An update or deletion succeeds only if the child still has the
  resourceVersion that we saw when we planned the write. A creation succeeds only if the child does not exist. A stale
  cache can therefore cause a conflict, but cannot make us overwrite or delete another owner's object.
- An object in a namespace that the owner does not trust is never read or written as a child, see `owned`.
- An unchanged manifest is not applied again, unless another client has changed or removed one of our fields.
- If a child has the annotation pysedna.io/paused, we do not delete the child or write its content, see `pause`.
- Replacing a child never deletes a PersistentVolumeClaim, a PersistentVolume, a Namespace or a CRD.
- Nothing is pruned until the reconcile function has declared all desired children.
- A child is pruned only if its tracking annotations contain this owner's uid. The one exception is a reconciler with
  the option `adopt`, which also prunes children that an earlier operator created for the owner.
- Ownership and the digest of the last manifest are stored in the child, so they survive a restart of the operator. See
  `memory` for the state that is lost in a restart.
"""
