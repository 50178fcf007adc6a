"""Starts an embedded cluster with one Website, and runs the controller on it until you press Ctrl-C."""

import logging
import os
from pathlib import Path

from main import main

from informers import yaml
from pysedna.testing import LocalCluster

HERE = Path(__file__).parent
INSTRUCTIONS = """\
An embedded cluster with simulated pods is running. Try this in another terminal:

  export KUBECONFIG={kubeconfig}
  kubectl get websites,deployments
  kubectl delete deployment blog      # the controller creates it again
  kubectl patch website blog --type merge --patch '{{"spec": {{"replicas": 5}}}}'
  kubectl describe website blog       # shows the status and the events

Press Ctrl-C to stop the controller and delete the cluster.
"""

if __name__ == "__main__":
    logging.getLogger("pysedna").setLevel(logging.WARNING)  # hides the progress of the cluster itself
    with LocalCluster() as cluster:
        cluster.install_crds(yaml.load_all((HERE / "crd.yaml").read_bytes()))
        for file in "lease.yaml", "website.yaml":
            manifest = yaml.load((HERE / file).read_bytes())
            cluster.client.resource(manifest["apiVersion"], manifest["kind"]).create(manifest)
        print(INSTRUCTIONS.format(kubeconfig=cluster.kubeconfig), flush=True)
        os.environ["KUBECONFIG"] = str(cluster.kubeconfig)
        main()
