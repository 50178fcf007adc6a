"""An informer of pods in the official client: `official_lister.py NAMESPACE`. See ../lists.py."""

import sys
import threading

from kubernetes import client, config, informer
from reading import report


def values(pod):
    metadata, status = pod.metadata, pod.status
    return metadata.name, metadata.labels["app.kubernetes.io/name"], pod.spec.node_name, status.phase, status.pod_ip


config.load_kube_config()
pods = informer.SharedInformer(client.CoreV1Api().list_namespaced_pod, namespace=sys.argv[1])
# This informer has no `has_synced`. It stores the whole list before it calls the first handler.
synced = threading.Event()
pods.add_event_handler(informer.ADDED, lambda pod: synced.set())
input("ready\n")
pods.start()
synced.wait()
if not pods.cache.list()[0].metadata.managed_fields:
    sys.exit("the informer has dropped managedFields: correct the description in questions.py")
input(f"synced {len(pods.cache.list_keys())}\n")
report(lambda number: [values(pod) for pod in pods.cache.list()])
