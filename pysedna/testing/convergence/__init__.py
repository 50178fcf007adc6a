"""The implementation of `assert_converges`, which plays a scenario under faults and compares the outcomes.

The approach follows Sieve (Sun et al., OSDI 2022). The modules of this package share these terms:

- A *scenario* is a list of *steps*. Each step changes the cluster as a user would, or lets time pass.
- A *run* is one execution of a scenario, with or without injected *faults*, such as a crash or a lagging cache.
- A *reference* is a run without faults. Each run with faults is compared with the reference of the same scenario.
- The *title* of an object is the string "Kind/namespace/name". In a member cluster of a hub, "@" and the key of the
  member's Secret follow.
- A *move* is one round of changes by the cluster's own controllers, such as creating the pods of a Deployment.
- An *outside system* is a system other than the cluster that the controllers change, such as a cloud API.

The modules, from the highest level to the lowest:

- The module `check` is the entry point. The module `explorer` generates scenarios, using field values from the module
  `edits`. The module `search` chooses which runs to play.
- The module `judge` compares a run with its reference, using the data that the modules `states` and `survey` collect
  after each step. The module `history` decides which differences are harmless because the differing field only records
  a past event.
- The module `simulation` plays the steps of one run. After each step, `runner` lets everything converge, `disturbances`
  damages objects, and `violations` checks the result. The module `writes` injects faults into writes, and `trace`
  records what happens.
- The module `process` holds the controllers of a run: those of a manager in `manager_process`, or those without one in
  `parts_process` and `worker`. Through `connection`, they reach the clusters in the modules `world` and `worlds`. The
  module `outside` intercepts calls to outside systems, and the module `logged` intercepts logged exceptions.
- The modules `parts`, `scenario` and `coverage` define the data types.
"""
