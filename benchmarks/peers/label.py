"""A webhook in pysedna that adds a label to a pod. See ../webhooks.py."""


def add_label(pod, request):
    pod["metadata"].setdefault("labels", {})["checked"] = "yes"


def setup(manager):
    manager.webhook(("v1", "Pod"), default=add_label)
