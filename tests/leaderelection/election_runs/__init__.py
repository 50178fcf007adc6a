"""Elections of real processes under faults, and the judge of their logs.

`schedule` draws the faults, `play` applies them to the processes and network namespaces of
`examples.network_partition`, and `judge` checks the log that the processes write.
"""
