"""`assert_converges`: plays a scenario under faults, and compares the outcomes.

The idea is that of Sieve (Sun et al., OSDI 2022). From the top:

- `check` is the entry; `explorer` writes scenarios with the values from `edits`; `search` chooses the runs.
- `judge` compares a run with one without faults, by the `states` and the `survey` after each step.
  `history` tells which differences are records of the past.
- `simulation` plays one run of a `process` in a `world`, with `workloads` and `outside` systems. It reads the
  exceptions that are `logged`.
- `scenario` and `coverage` have the data.
"""
