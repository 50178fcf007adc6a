"""A FastAPI service that answers from a cache, feeds a work queue, and runs one background job only on the leader.

Every replica serves `GET /pods` and `GET /pods/NAME` for the namespace "default". The leader also labels each pod with
the name of its node.

Run `python examples/fastapi_service.py [--kubeconfig FILE] [--port PORT]`. Without a kubeconfig, the program starts an
embedded cluster with one pod.
"""

import argparse
import asyncio
import logging
import socket
import uuid
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, suppress
from typing import Any

import uvicorn
from fastapi import Depends, FastAPI, HTTPException

from informers import Client, InformersError, ObjectKey, SharedInformerFactory
from leaderelection import Leadership, LeaseLock, lead
from workqueue import AsyncWorkQueue

NAMESPACE, LEASE, LABEL = "default", "pod-service", "example.com/node"
log = logging.getLogger("service")


class Service:
    """The cache and the background job of one replica."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.factory = SharedInformerFactory(client, namespace=NAMESPACE)
        self.pods = self.factory.informer("v1", "Pod")

    @asynccontextmanager
    async def lifespan(self, app: FastAPI) -> AsyncIterator[None]:
        self.factory.start()  # do not wait for the cache here: uvicorn ignores Ctrl-C until the startup has ended
        lock, identity = LeaseLock(self.client, f"{NAMESPACE}/{LEASE}"), f"{socket.gethostname()}-{uuid.uuid4()}"
        self.election = asyncio.create_task(lead(lock, identity, self.label_pods, caches=[self.factory]))
        try:
            yield
        finally:
            self.election.cancel()
            await asyncio.wait([self.election], timeout=2)  # time to release the Lease
            self.factory.stop(timeout=0)
            self.client.close()  # if the API server hangs, this aborts the remaining requests
            await asyncio.gather(self.election, return_exceptions=True)  # the elector has logged any failure

    async def label_pods(self, leadership: Leadership) -> None:
        """Label pods until the term ends. The queue belongs to the term, so that it cannot grow on another replica."""
        queue: AsyncWorkQueue[ObjectKey] = AsyncWorkQueue("pods")
        handler = self.pods.add_event_handler(on_event=lambda event: queue.add(event.object.key))
        try:
            while True:
                async with queue.processing() as key:
                    try:
                        await asyncio.to_thread(self.label_pod, key, leadership)  # requests block
                    except InformersError as error:
                        log.warning("could not label %s, and will try again: %s", key, error)
                        queue.add_rate_limited(key)
                    else:
                        queue.forget(key)
        finally:
            handler.remove()

    def label_pod(self, key: ObjectKey, leadership: Leadership) -> None:
        pod = self.pods.lister.get(key)
        if pod is not None and pod.labels.get(LABEL) != (node := pod["spec"].get("nodeName")):
            leadership.guard()
            # A cancellation does not stop this thread. With the resourceVersion, a late write cannot undo a newer one.
            metadata = {"resourceVersion": pod.resource_version, "labels": {LABEL: node}}
            self.client.resource("v1", "Pod").patch(key, {"metadata": metadata})
            log.info("labeled %s with %s=%s", key, LABEL, node)


def make_app(client: Client) -> FastAPI:
    service = Service(client)
    app = FastAPI(lifespan=service.lifespan)

    @app.get("/healthz")
    async def check_election() -> None:
        if service.election.done():
            raise HTTPException(500, "the background job has failed")

    @app.get("/readyz")
    async def check_cache() -> None:
        if not service.pods.has_synced():
            raise HTTPException(503, "the cache has not synced yet")

    @app.get("/pods", dependencies=[Depends(check_cache)])
    async def list_pods() -> list[str]:
        return sorted(pod.name for pod in service.pods.lister.list())

    @app.get("/pods/{name}", dependencies=[Depends(check_cache)])
    async def get_pod(name: str) -> dict[str, Any]:
        if (pod := service.pods.lister.get(ObjectKey(NAMESPACE, name))) is None:
            raise HTTPException(404, "no such pod")
        return {"labels": pod.labels, "status": pod.get("status")}

    return app


def start_embedded_cluster(stack: ExitStack) -> str:
    from pysedna.testing import LocalCluster

    cluster = stack.enter_context(LocalCluster())
    # If the Lease does not exist yet, the first leader starts 15 seconds later.
    leases = cluster.client.resource("coordination.k8s.io/v1", "Lease")
    leases.create({"metadata": {"namespace": NAMESPACE, "name": LEASE}})
    spec = {"containers": [{"name": "web", "image": "nginx"}]}
    cluster.client.resource("v1", "Pod").create({"metadata": {"namespace": NAMESPACE, "name": "web"}, "spec": spec})
    return cluster.kubeconfig


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kubeconfig")
    parser.add_argument("--port", type=int, default=8000)
    arguments = parser.parse_args()
    logging.basicConfig(format="%(levelname)-9s %(message)s")
    for name in ("service", "leaderelection", "uvicorn"):
        logging.getLogger(name).setLevel(logging.INFO)
    with suppress(KeyboardInterrupt), ExitStack() as stack:
        client = Client.from_kubeconfig(arguments.kubeconfig or start_embedded_cluster(stack))
        uvicorn.run(make_app(client), port=arguments.port, log_config=None)


if __name__ == "__main__":
    main()
