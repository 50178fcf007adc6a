"""Add an informer to a program that uses the official `kubernetes` client for its configuration, models and writes.

The program labels each pod in one namespace with `example.com/memory-limit=set` or `missing`. You can then find the
pods that have a container without a memory limit by using a label selector.

Run `python examples/official_client.py [KUBECONFIG [NAMESPACE]]`. The default namespace is "default". Without a
kubeconfig, the program starts an embedded cluster with two pods.
"""

import contextlib
import sys
import threading
import time

from kubernetes import config
from kubernetes.client import ApiException, CoreV1Api, V1Container, V1Pod
from urllib3.exceptions import HTTPError

from informers import Client, Lister, ObjectKey, SharedInformerFactory
from workqueue import ShutDown, WorkQueue

LABEL = "example.com/memory-limit"


def has_memory_limit(container: V1Container) -> bool:
    return container.resources is not None and "memory" in (container.resources.limits or {})


def label_pod(core: CoreV1Api, key: ObjectKey, pod: V1Pod) -> None:
    """Set the label, unless the pod already has the desired value."""
    assert pod.metadata is not None  # the official models declare these fields as optional
    assert pod.spec is not None
    value = "set" if all(map(has_memory_limit, pod.spec.containers)) else "missing"
    if (pod.metadata.labels or {}).get(LABEL) != value:
        patch = {"metadata": {"labels": {LABEL: value}}}
        core.patch_namespaced_pod(key.name, key.namespace, patch, _request_timeout=30)
        print(f"labeled {key} with {LABEL}={value}")


def work(queue: WorkQueue[ObjectKey], pods: Lister[V1Pod], core: CoreV1Api) -> None:
    """Label the queued pods, until the queue is shut down."""
    with contextlib.suppress(ShutDown):
        while not queue.shutting_down:
            with queue.processing() as key:
                try:
                    if (pod := pods.get(key)) is not None:  # reads a V1Pod from the cache, and sends no request
                        label_pod(core, key, pod)
                except (ApiException, HTTPError) as error:
                    print(f"could not label {key}, and will try again: {error}", file=sys.stderr)
                    queue.add_rate_limited(key)
                else:
                    queue.forget(key)


def label_pods(kubeconfig: str, namespace: str = "default") -> None:
    """Keep the labels of the pods in `namespace` up to date, until the program is interrupted."""
    queue: WorkQueue[ObjectKey] = WorkQueue("pods")
    with (
        config.new_client_from_config(kubeconfig) as api_client,
        Client.from_api_client(api_client) as client,  # uses the same server and credentials
        SharedInformerFactory(client, namespace=namespace) as factory,
    ):
        pods = factory.lister(V1Pod)
        factory.informer(V1Pod).add_event_handler(on_event=lambda event: queue.add(event.object.key))
        factory.start()
        factory.wait_for_sync(timeout=60)
        # Ctrl-C raises KeyboardInterrupt anywhere in the main thread. Inside a request, that can leave a lock of the
        # official client held for good. So another thread does the work, and the main thread only waits.
        worker = threading.Thread(target=work, args=(queue, pods, CoreV1Api(api_client)), daemon=True)
        worker.start()
        try:
            while worker.is_alive():
                time.sleep(1)
            sys.exit("the worker has failed")
        finally:
            queue.shut_down()
            worker.join(timeout=2)  # a request that hangs must not delay the exit


def main() -> None:
    with contextlib.suppress(KeyboardInterrupt):
        if len(sys.argv) > 1:
            label_pods(*sys.argv[1:])
            return
        from pysedna.testing import LocalCluster

        with LocalCluster() as cluster:
            for name, limits in ("web", {"memory": "128Mi"}), ("batch", {}):
                spec = {"containers": [{"name": name, "image": "nginx", "resources": {"limits": limits}}]}
                metadata = {"namespace": "default", "name": name}
                cluster.client.resource("v1", "Pod").create({"metadata": metadata, "spec": spec})
            print(f"try: kubectl --kubeconfig {cluster.kubeconfig} get pods --selector {LABEL}=missing")
            print("Ctrl-C ends the example.")
            label_pods(cluster.kubeconfig)


if __name__ == "__main__":
    main()
