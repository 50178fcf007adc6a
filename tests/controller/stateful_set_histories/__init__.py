"""Random histories of a StatefulSet, beside the real StatefulSet controller and garbage collector.

A seed draws a `scenario`. The `operator` turns a Database, the owner, into a StatefulSet. The nodes and the volume
provisioner are simulated. A history consists of rounds (`play`), and the last round deletes the owner. In each round, a
`user` takes up to three of these actions in quick succession:

- Edit mutable or immutable fields of the StatefulSet, or expand its volumes. For each edit, the test pauses the owner,
  previews the edit with the code of ``pysedna diff``, and then lets the operator continue.
- Scale the StatefulSet, in the manifest or as an autoscaler does. With an autoscaler, the manifest either omits
  `replicas` or copies the value from the existing StatefulSet.
- Change the `partition` of the rolling update, in the manifest or with ``kubectl patch``.
- Run ``kubectl rollout restart``, or delete the StatefulSet with ``--cascade=orphan``.
- Restore a backup into another namespace, in the order that Velero uses by default.

Meanwhile, the operator is killed after a random write, and a webhook delays the writes of the StatefulSet controller
(`cluster`). Then the faults stop, and the state must become what the `judge` expects:

- The owner is ready, the claims have the desired size, and the StatefulSet has adopted all pods.
- The fields that other clients have set still have their values.
- A pod that the partition excludes from the rolling update still has its old image.

The `witness` sees each deletion of a pod or a claim, and asks `consent` whether the user has asked for the deletion or
was warned of it in the same round. That checks two properties:

- A claim is deleted only if a user has scaled down, or deleted the owner or the StatefulSet, with a retention policy
  that says so.
- A pod restarts because of an edit only if ``pysedna diff`` has announced the restart, or has said that it cannot know.

A change of an immutable field replaces the StatefulSet. If a partition makes the replacement wait, the owner's `Ready`
condition must say so, and the actions of the waiting round also count in the next round.

The log of a failed history shows each action, each preview, each write of the operator, and why each deletion was
allowed. A seed does not fix the timing of threads, so a wrong ending may need several runs to appear again.

    python -m tests.controller.stateful_set_histories 1-200
"""
