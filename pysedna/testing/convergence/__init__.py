"""The implementation of `assert_converges`, which plays a scenario under faults and compares the outcomes.

The approach follows Sieve (Sun et al., OSDI 2022). The modules of this package share these terms:

- A *scenario* is a list of *steps*. Each step changes the cluster as a user would, or lets time pass.
- A *run* is one execution of a scenario, with or without injected *faults*, such as a crash or a lagging cache.
- A *reference* is a run without faults. Each run with faults is compared with the reference of the same scenario.
- The *title* of an object is the string "Kind/namespace/name".
- A *move* is one round of changes by the cluster's own controllers, such as creating the pods of a Deployment.
- An *outside system* is a system other than the cluster that the controllers change, such as a cloud API.

The modules, from the highest level to the lowest:

- `check` is the entry point. `explorer` generates scenarios, using field values from `edits`. `search` chooses which
  runs to play.
- `judge` compares a run with its reference, using the data that `states` and `survey` collect after each step.
  `history` decides which differences are harmless because the field only records a past event.
- `simulation` plays one run. `process` holds the controllers of that run, and `world` holds its cluster. `outside`
  intercepts calls to outside systems, and `logged` intercepts logged exceptions.
- `scenario` and `coverage` define the data types.
"""
