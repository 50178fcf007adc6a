"""Previews an operator in the process of the test, which must not get the guard of the command."""

from collections.abc import Callable
from typing import Any

from informers import Client
from pysedna import Manager
from pysedna.controller.diff.dry_run import DryRun
from pysedna.controller.diff.report import Preview
from pysedna.controller.diff.runner import Runner

type Json = dict[str, Any]
OWNER, CONFIG_MAP, SECRET, SERVICE = ("v1", "ServiceAccount"), ("v1", "ConfigMap"), ("v1", "Secret"), ("v1", "Service")
NAMESPACE, JOB = ("v1", "Namespace"), ("batch/v1", "Job")
DEPLOYMENT, STATEFUL_SET = ("apps/v1", "Deployment"), ("apps/v1", "StatefulSet")


def child(kind: tuple[str, str], name: str, namespace: str | None = None, **body: Any) -> Json:
    return {"apiVersion": kind[0], "kind": kind[1], "metadata": {"name": name, "namespace": namespace}, **body}


def workload(tier: str, image: str, annotations: Json | None = None, **container: Any) -> Json:
    pod = {"containers": [{"name": "main", "image": image, **container}]}
    template = {"metadata": {"labels": {"tier": tier}, "annotations": annotations}, "spec": pod}
    return {"selector": {"matchLabels": {"tier": tier}}, "template": template}


def previews(setup: Callable[[Manager], object], client: Client) -> list[Preview]:
    """Return the previews of all objects. The manager has the name that `reconcile_once` gives it."""
    dry_run = DryRun()
    manager = Manager(client.wrap(dry_run.wrap), name="test", http=None)
    setup(manager)
    runner = Runner(manager, dry_run, lifespans=False)
    with runner.targets() as targets:
        return [*map(runner.preview, targets)]


def preview(setup: Callable[[Manager], object], client: Client) -> Preview:
    """Return the preview of the only object."""
    (result,) = previews(setup, client)
    return result
