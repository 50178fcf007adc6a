"""Runs one replica of the Website controller on the cluster of $KUBECONFIG, of its pod, or of ~/.kube/config."""

import argparse
import logging
import signal
import socket
import sys
import threading
import uuid
from contextlib import suppress

from prometheus_client import REGISTRY, start_http_server
from website_controller import WebsiteController

from informers import Client, ObjectKey, SharedInformerFactory
from informers.metrics import PrometheusEventMetrics, PrometheusInformerMetrics, PrometheusRequestMetrics
from informers.record import EventBroadcaster
from leaderelection import LeaderElector, LeaseLock
from leaderelection.metrics import PrometheusElectorMetrics
from workqueue import WorkQueue, default_controller_rate_limiter
from workqueue.metrics import PrometheusQueueMetrics

NAME = "website-controller"

log = logging.getLogger(__name__)


def run(lease: str) -> None:
    """Fill the caches, wait to be elected, and reconcile. Returns only if the lease is lost."""
    with (
        Client.from_environment(on_request=PrometheusRequestMetrics(REGISTRY)) as client,
        EventBroadcaster(client, on_result=PrometheusEventMetrics(REGISTRY)) as events,
        SharedInformerFactory(client, metrics=PrometheusInformerMetrics(REGISTRY)) as factory,
    ):
        queue: WorkQueue[ObjectKey] = WorkQueue(
            "websites", rate_limiter=default_controller_rate_limiter(), metrics=PrometheusQueueMetrics(REGISTRY)
        )
        controller = WebsiteController(client, factory, queue, events.recorder(NAME))
        factory.wait_for_sync(timeout=60)  # every replica keeps its caches filled, so a new leader can start at once
        elector = LeaderElector(
            LeaseLock(client, lease),
            identity=f"{socket.gethostname()}_{uuid.uuid4().hex[:8]}",
            name=NAME,
            on_started_leading=controller.run,
            caches=[factory],  # a new leader first fetches the changes that its watches might have missed
            metrics=PrometheusElectorMetrics(REGISTRY),
        )
        elector.run(threading.Event())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--lease", default=f"default/{NAME}", help="namespace and name of the Lease")
    parser.add_argument("--metrics-host", default="127.0.0.1", help="address of the metrics, which need no password")
    parser.add_argument("--metrics-port", type=int, default=0, help="port of the metrics; 0 chooses a free one")
    options = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)-7s %(message)s", datefmt="%H:%M:%S")

    # SIGTERM raises KeyboardInterrupt, like Ctrl-C. The elector then stops the workers and releases the lease.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt):
        server, _ = start_http_server(options.metrics_port, options.metrics_host)
        log.info("serving metrics on http://%s:%d/metrics", options.metrics_host, server.server_port)
        run(options.lease)
        sys.exit("lost the lease; exiting in order to be restarted as a candidate")


if __name__ == "__main__":
    main()
