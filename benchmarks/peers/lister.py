"""An informer of pods in pysedna: `lister.py NAMESPACE [OPTION=VALUE]...`. See ../lists.py.

The options are `watch_list=BOOL`, `compress=BOOL`, `indexes=COUNT`, `projection=BOOL` and `dicts=BOOL`.
"""

import sys
from ast import literal_eval

import msgspec
from reading import INDEX, SELECTOR, STRUCT, report

from informers import Client, ReflectorConfig, SharedInformerFactory, field_index

APP = "app.kubernetes.io/name"
INDEXERS = {
    "nodeName": lambda pod: [pod["spec"]["nodeName"]],
    "configMap": lambda pod: [each["configMap"]["name"] for each in pod["spec"]["volumes"] if "configMap" in each],
    "image": lambda pod: [container["image"] for container in pod["spec"]["containers"]],
    "serviceAccount": lambda pod: [pod["spec"].get("serviceAccountName", "default")],
    "pullSecret": lambda pod: [secret["name"] for secret in pod["spec"].get("imagePullSecrets", ())],
}


class Metadata(msgspec.Struct, gc=False):
    name: str
    labels: dict[str, str]


class Spec(msgspec.Struct, gc=False):
    node: str = msgspec.field(name="nodeName")


class Status(msgspec.Struct, gc=False):
    phase: str
    address: str = msgspec.field(name="podIP")


class Pod(msgspec.Struct, gc=False):
    metadata: Metadata
    spec: Spec
    status: Status


def values(pod):
    metadata, status = pod["metadata"], pod["status"]
    return metadata["name"], metadata["labels"][APP], pod["spec"]["nodeName"], status["phase"], status["podIP"]


def struct_values(pod):
    return pod.metadata.name, pod.metadata.labels[APP], pod.spec.node, pod.status.phase, pod.status.address


def read_cache(informer):
    lister = informer.lister

    def other_ways():
        informer.add_index("node", field_index("spec.nodeName"))
        return {
            INDEX: lambda number: [values(pod) for pod in lister.by_index("node", f"node-{number:03}")],
            STRUCT: lambda number: [struct_values(pod.decode(Pod)) for pod in lister.list()],
            SELECTOR: lambda number: lister.list(label_selector=f"{APP}=app-001"),
        }

    report(lambda number: [values(pod) for pod in lister.list()], other_ways)


def read_projection(projection):
    report(lambda number: [struct_values(pod) for pod in projection.values()])


def read_dicts(informer):
    by_key = {pod.key: pod.to_dict() for pod in informer.lister.list()}
    informer.add_event_handler(on_update=lambda old, new: by_key.update({new.key: new.to_dict()}))
    pods = by_key.values()
    ways = {SELECTOR: lambda number: [pod for pod in pods if pod["metadata"]["labels"].get(APP) == "app-001"]}
    report(lambda number: [values(pod) for pod in pods], lambda: ways)


namespace, *arguments = sys.argv[1:]
options = {name: literal_eval(value) for name, value in (argument.split("=") for argument in arguments)}
has_dicts, has_projection = options.pop("dicts", False), options.pop("projection", False)
indexers = dict([*INDEXERS.items()][: options.pop("indexes", 0)])
client = Client.from_kubeconfig(compress=options.pop("compress", True))
factory = SharedInformerFactory(client, namespace=namespace, reflector_config=ReflectorConfig(**options))
informer = factory.informer("v1", "Pod", indexers=indexers)
projection = informer.add_projection(lambda pod: pod.decode(Pod)) if has_projection else None
input("ready\n")
factory.start()
factory.wait_for_sync()
input(f"synced {len(informer.lister)}\n")
if has_projection:
    read_projection(projection)
elif has_dicts:
    read_dicts(informer)
else:
    read_cache(informer)
