"""An informer of pods in pysedna: `lister.py NAMESPACE [watch_list=BOOL] [compress=BOOL] [dicts=BOOL]`.

See ../lists.py.
"""

import sys

import msgspec
from reading import EVERY, INDEX, SELECTOR, STRUCT, report

from informers import Client, ReflectorConfig, SharedInformerFactory, field_index

APP = "app.kubernetes.io/name"


class Metadata(msgspec.Struct):
    name: str
    labels: dict[str, str]


class Spec(msgspec.Struct):
    node: str = msgspec.field(name="nodeName")


class Status(msgspec.Struct):
    phase: str
    address: str = msgspec.field(name="podIP")


class Pod(msgspec.Struct):
    metadata: Metadata
    spec: Spec
    status: Status


def values(pod):
    metadata, status = pod["metadata"], pod["status"]
    return metadata["name"], metadata["labels"][APP], pod["spec"]["nodeName"], status["phase"], status["podIP"]


def struct_values(obj):
    pod = obj.decode(Pod)
    return pod.metadata.name, pod.metadata.labels[APP], pod.spec.node, pod.status.phase, pod.status.address


def read_cache(informer):
    informer.add_index("node", field_index("spec.nodeName"))
    lister, known = informer.lister, {}

    def scan_again(number):
        nonlocal known
        known = {pod: known.get(pod) or values(pod) for pod in lister.list()}
        return known

    ways = {
        INDEX: lambda number: [values(pod) for pod in lister.by_index("node", f"node-{number:03}")],
        EVERY: lambda number: [values(pod) for pod in lister.list()],
        STRUCT: lambda number: [struct_values(pod) for pod in lister.list()],
        SELECTOR: lambda number: lister.list(label_selector=f"{APP}=app-001"),
    }
    report(ways, scan_again)


def read_dicts(informer):
    by_key = {pod.key: pod.to_dict() for pod in informer.lister.list()}
    informer.add_event_handler(on_update=lambda old, new: by_key.update({new.key: new.to_dict()}))
    pods = by_key.values()
    ways = {
        EVERY: lambda number: [values(pod) for pod in pods],
        SELECTOR: lambda number: [pod for pod in pods if pod["metadata"]["labels"].get(APP) == "app-001"],
    }
    report(ways)


namespace, *arguments = sys.argv[1:]
options = {name: value == "True" for name, value in (argument.split("=") for argument in arguments)}
read = read_dicts if options.pop("dicts", False) else read_cache
client = Client.from_kubeconfig(compress=options.pop("compress", True))
factory = SharedInformerFactory(client, namespace=namespace, reflector_config=ReflectorConfig(**options))
informer = factory.informer("v1", "Pod")
input("ready\n")
factory.start()
factory.wait_for_sync()
input(f"synced {len(informer.lister)}\n")
read(informer)
