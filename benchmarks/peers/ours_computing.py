"""The operator of ours.py with a reconcile that computes first. See ../shards.py."""

import os
import time

import ours
from lightkube.models.core_v1 import ConfigMap, Secret
from page import Page

from pysedna.controller import Context, Manager

SECONDS = int(os.environ["COMPUTE_MS"]) / 1000


def reconcile(page: Page, context: Context) -> None:
    if page.metadata.name.startswith("page-"):  # not for the probes
        end = time.thread_time() + SECONDS
        while time.thread_time() < end:
            sum(range(1000))
    ours.reconcile(page, context)


def setup(manager: Manager) -> None:
    manager.reconciler(Page, reconcile, owns=[ConfigMap, Secret], workers=4)
