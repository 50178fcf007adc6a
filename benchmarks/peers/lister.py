"""An informer of pods in pysedna: `lister.py NAMESPACE [watch_list=BOOL] [compress=BOOL]`. See ../lists.py."""

import sys

from informers import Client, ReflectorConfig, SharedInformerFactory

namespace, *arguments = sys.argv[1:]
options = {name: value == "True" for name, value in (argument.split("=") for argument in arguments)}
client = Client.from_kubeconfig(compress=options.pop("compress", True))
factory = SharedInformerFactory(client, namespace=namespace, reflector_config=ReflectorConfig(**options))
informer = factory.informer("v1", "Pod")
input("ready\n")
factory.start()
factory.wait_for_sync()
input(f"synced {len(informer.lister)}\n")
