"""Random histories of a StatefulSet, beside the real StatefulSet controller and garbage collector.

A seed draws a `scenario`. The `operator` turns a Database into a StatefulSet. A history consists of rounds (`play`). In
each round, a `user` does a few things in quick succession, while the operator may be killed and the StatefulSet
controller may be slow (`cluster`). Then the faults stop, and the state must become what the `judge` expects.

The `witness` sees each deletion of a pod or a claim, and asks `consent` whether the user has asked for the deletion or
was warned of it. That checks two properties:

- A claim is deleted only if a user has scaled down or deleted with a policy that says so.
- A pod restarts because of an edit only if ``pysedna diff`` has announced the restart, or has said that it cannot know.

A seed does not fix the timing of threads, so a wrong ending may need several runs to appear again.
"""
