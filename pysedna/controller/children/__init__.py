"""Makes the stored children of an owner match the desired ones, and tells when they are ready.

One reconcile goes through these steps, which `child_set` drives:

1. `desired` validates and normalizes the manifests that were passed to `Context.apply_children`.
2. `order` sorts each stage into waves. A stage starts when the previous one is ready, see `readiness`.
   If a workload stays unready, `causes` asks its pods why.
3. For each child, `owned` looks up the stored object, `tracking` tells whose it is, and `plan` chooses the next write.
   `writer` sends it through `client`, and plans again until the child is up to date. If an immutable field changes,
   `replacement` says whether the child may be replaced. `failures` collects the writes that fail.
4. After the reconcile function, `retention` selects the children that are no longer desired, and `pruner` deletes them.

Children that an earlier operator has left may be in no cache. `handed_over` finds them for `Context.children`.

Jobs, Secrets and StatefulSets add rules of their own to these steps, see `kinds`. Every write of the owner goes through
the handle in `owner`.

When the owner is deleted, the garbage collector deletes the children that have an owner reference. Our finalizer
deletes those that cannot have one, unless the user asked to orphan them, see `propagation`.

Invariants:

- Every write of a child has a precondition: the version that it was planned for, or that the child does not exist. A
  stale cache can cause a conflict, but cannot make us overwrite or delete another owner's object.
- An unchanged manifest is not applied again, unless another client has changed or removed one of our fields.
- A paused child is not deleted, and its content is not written, see `pause`.
- Replacing a child deletes no claim, volume, Namespace or CRD.
- Nothing is pruned until the reconcile has listed all desired children.
- A child is pruned only if its marks name this owner's uid, or if it is handed over to a reconciler that adopts.
- Ownership and the digest of the last manifest are stored in the child, so they survive a restart. See `memory` for
  what does not.
"""
