"""Scenarios: Sedna jobs from beginning to end, in which the test itself acts as the workers.

The fixture `site` provides a cluster, a running `pysedna manager`, and edge nodes that the test can disconnect and
restart. Each scenario runs with a simulation of Sedna's local controller, and again with the real program if `SEDNA_LC`
names it. A crash of either local controller fails the test. A scenario that takes the fixture `real_site` can also
start Sedna's original manager, which `SEDNA_GM` names.

The real local controller listens on all network interfaces, so its scenarios run in a network namespace that has only a
loopback interface. Each local controller is also confined to its own root directory in `tmp_path`, next to the logs.
These scenarios mostly wait, because the program checks its jobs every 10 seconds, and counts the samples of a Dataset
every 60 seconds.

To use Sedna's programs, run this command as root or under `unshare -rn`:

    SEDNA_LC=path/to/sedna-lc SEDNA_GM=path/to/sedna-gm pytest tests/sedna/scenarios -n 8
"""
