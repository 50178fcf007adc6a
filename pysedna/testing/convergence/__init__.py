"""`assert_converges`: plays a scenario under faults, and compares the outcomes.

`scenario` has the data, `states` compares, `process` steps the production runtime, `simulation` plays one run, and
`check` chooses and judges the runs. The idea is that of Sieve (Sun et al., OSDI 2022).
"""
