"""A simulator of leader election: what happens when candidates are cut off, are paused or have inaccurate clocks.

The simulator runs the same rules as the real elector, in ticks of one second. The command `pysedna simulate` runs the
simulator from a terminal.

    simulation = Simulation(SimConfig(renew_deadline=20), "c1", "c2")
    simulation.tick(7)
    simulation.partition("c1")
    simulation.tick(23)
    assert simulation.overlap == 4
    print(simulation.timeline().text())
"""

from leaderelection.sim.run import SimEvent
from leaderelection.sim.simulation import SimConfig, Simulation
from leaderelection.sim.timeline import Timeline

__all__ = ["SimEvent", "SimConfig", "Simulation", "Timeline"]
