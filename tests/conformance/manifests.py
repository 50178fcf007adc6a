"""Pods whose status only the test writes."""

from typing import Any

from informers.objects.views import Json
from tests.support.objects import pod


def unscheduled_pod(name: str = "p", **spec: Any) -> Json:
    """Return a pod that no scheduler binds."""
    return pod(name, **{"schedulerName": "nobody", **spec})


def bound_pod(name: str = "p", **spec: Any) -> Json:
    """Return a pod on a node that nobody simulates."""
    return pod(name, **{"nodeName": "nowhere", **spec})


def workload(name: str = "d", **spec: Any) -> Json:
    """Return a Deployment or ReplicaSet of such pods."""
    template = {"metadata": {"labels": {"app": name}}, "spec": bound_pod()["spec"]}
    selector = {"matchLabels": {"app": name}}
    return {"metadata": {"name": name}, "spec": {"selector": selector, "template": template, **spec}}
