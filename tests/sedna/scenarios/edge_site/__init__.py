"""A cluster, a manager and edge nodes, for scenarios that run on the simulated local controller and on Sedna's."""

from tests.sedna.scenarios.edge_site.learning import DATA, LearningJob, template, trigger
from tests.sedna.scenarios.edge_site.nodes import Node
from tests.sedna.scenarios.edge_site.site import Site

__all__ = ["DATA", "LearningJob", "Node", "Site", "template", "trigger"]
