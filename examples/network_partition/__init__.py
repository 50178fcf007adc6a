"""Cuts the network link of a real leader, and compares the failover with the simulator's prediction.

`partition` runs the experiment, `comparison` checks its log, and `report` writes the text for the terminal. `election`
runs the programs `server` and `candidate` in the namespaces of `network`. The tests of leader election use these
modules too.
"""
