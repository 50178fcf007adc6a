"""An add-on that both versions run. It gives a PodDisruptionBudget to each Deployment that opts in with a label."""

from pysedna import Context, Manager

DEPLOYMENT, BUDGET = ("apps/v1", "Deployment"), ("policy/v1", "PodDisruptionBudget")


def reconcile(deployment, context: Context) -> None:
    spec = {"selector": deployment["spec"]["selector"], "maxUnavailable": 1}
    context.apply_children([{"apiVersion": BUDGET[0], "kind": BUDGET[1], "spec": spec}])


def setup(manager: Manager) -> None:
    manager.reconciler(DEPLOYMENT, reconcile, owns=[BUDGET], manages=lambda obj: "budget" in obj.labels)
