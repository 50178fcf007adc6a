"""Deletes a Job some time after it has finished, like pkg/controller/ttlafterfinished of kubernetes/kubernetes."""

import logging
import time
from datetime import datetime

from informers import NotFoundError

log = logging.getLogger(__name__)


def final_condition(job):
    conditions = job.get("status", {}).get("conditions") or []
    return next((c for c in conditions if c["type"] in ("Complete", "Failed") and c["status"] == "True"), None)


def will_expire(job):
    has_ttl = job["spec"].get("ttlSecondsAfterFinished") is not None
    return has_ttl and not job.deletion_timestamp and final_condition(job) is not None


class TtlAfterFinished:
    """The keys in the queue are keys of Jobs."""

    def __init__(self, client, factory, queue):
        self.queue = queue
        self.api = client.resource("batch/v1", "Job")
        jobs = factory.informer("batch/v1", "Job")
        jobs.add_event_handler(on_add=self.job_added, on_update=self.job_updated)
        self.jobs = jobs.lister

    def job_added(self, job, is_initial):
        if will_expire(job):
            self.queue.add(job.key)

    def job_updated(self, old, new):
        if will_expire(new):
            self.queue.add(new.key)

    def process_next(self):
        with self.queue.processing() as key:
            try:
                self.sync(key)
            except Exception:
                log.exception("could not sync %s", key)
                self.failed(key)
            else:
                self.succeeded(key)

    def failed(self, key):
        self.queue.add_rate_limited(key)  # the original never gives up

    def succeeded(self, key):
        self.queue.forget(key)

    def sync(self, key):
        # The cache may have an outdated TTL, so the API server has the last word.
        if self.has_expired(self.jobs.get(key)) and self.has_expired(job := self.read_again(key)):
            self.delete(job)

    def has_expired(self, job):
        """Return whether the Job is due now. If it is due later, queue it for that time."""
        if job is None or not will_expire(job):
            return False
        finished = datetime.fromisoformat(final_condition(job)["lastTransitionTime"]).timestamp()
        seconds = finished + job["spec"]["ttlSecondsAfterFinished"] - time.time()
        if seconds > 0:
            self.come_back(job.key, seconds)
        return seconds <= 0

    def come_back(self, key, seconds):
        self.queue.add_after(key, seconds)

    def read_again(self, key):
        try:
            return self.api.get(key)
        except NotFoundError:
            return None

    def delete(self, job):
        self.api.delete(job.key, propagation="Foreground", uid=job.uid)


def build(client, factory, queue):
    return TtlAfterFinished(client, factory, queue).process_next
