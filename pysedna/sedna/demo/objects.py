"""The manifests that the steps in `story` apply: models, datasets, a federated job and a joint inference service.

The manifests are based on Sedna's examples. The containers run `pause`, which works on any cluster. The URLs of models
and datasets have a scheme that needs no volume and no download, so that a pod can start on any node.
"""

from collections.abc import Mapping, Sequence
from typing import Any

API_VERSION = "sedna.io/v1alpha1"
JOB = "surface-defects"
SERVICE = "helmet-detection"
TRAINERS = 2
IMAGE = "registry.k8s.io/pause:3.10"

type Manifest = dict[str, Any]


def models(namespace: str) -> list[Manifest]:
    """Return three Models: the model that the job trains, and the service's big and little models."""
    names = ("surface-defects-model", "helmet-big-model", "helmet-little-model")
    return [_sedna("Model", name, namespace, {"url": f"hdfs://models/{name}", "format": "pb"}) for name in names]


def datasets(namespace: str, nodes: Sequence[str]) -> list[Manifest]:
    """Return one dataset per trainer, on the trainer's node."""
    return [
        dataset(namespace, dataset_name(index), _trainer_node(nodes, index), f"hdfs://datasets/{dataset_name(index)}")
        for index in range(TRAINERS)
    ]


def dataset(namespace: str, name: str, node: str, url: str) -> Manifest:
    """Return a dataset on this node."""
    return _sedna("Dataset", name, namespace, {"url": url, "format": "txt", "nodeName": node})


def federated_learning_job(namespace: str, nodes: Sequence[str], *, batch_size: str) -> Manifest:
    """Return a job with one aggregator and two trainers."""
    return _sedna(
        "FederatedLearningJob",
        JOB,
        namespace,
        {
            "aggregationWorker": {
                "model": {"name": "surface-defects-model"},
                "template": _template("aggregator", {"exit_round": "3"}, nodes[0]),
            },
            "trainingWorkers": [
                {
                    "dataset": {"name": dataset_name(index)},
                    "template": _template(
                        "trainer",
                        {"batch_size": batch_size, "learning_rate": "0.001"},
                        _trainer_node(nodes, index),
                    ),
                }
                for index in range(TRAINERS)
            ],
        },
    )


def joint_inference_service(namespace: str, nodes: Sequence[str], *, parameter: str) -> Manifest:
    """Return a service with a big model in the cloud and a little model at the edge.

    The edge worker passes the requests that are hard for the little model on to the big model.
    """
    return _sedna(
        "JointInferenceService",
        SERVICE,
        namespace,
        {
            "cloudWorker": {
                "model": {"name": "helmet-big-model"},
                "template": _template("big-model", {"input_shape": "544,544"}, nodes[0]),
            },
            "edgeWorker": {
                "model": {"name": "helmet-little-model"},
                "hardExampleMining": {"name": "IBT", "parameters": [{"key": "key1", "value": parameter}]},
                "template": _template("little-model", {"input_shape": "416,736"}, nodes[-1]),
            },
        },
    )


def dataset_name(index: int) -> str:
    """Return the name of the dataset of trainer `index`."""
    return f"edge{index + 1}-surface-defects"


def environment(pod: Mapping[str, Any]) -> dict[str, str]:
    """Return the environment variables of a pod's first container. Only variables with a literal value are included."""
    entries = pod["spec"]["containers"][0].get("env", ())
    return {entry["name"]: entry["value"] for entry in entries if "value" in entry}


def _trainer_node(nodes: Sequence[str], index: int) -> str:
    return nodes[(index + 1) % len(nodes)]


def _sedna(kind: str, name: str, namespace: str, spec: Manifest) -> Manifest:
    return {
        "apiVersion": API_VERSION,
        "kind": kind,
        "metadata": {"name": name, "namespace": namespace},
        "spec": spec,
    }


def _template(container: str, env: Mapping[str, str], node: str) -> Manifest:
    spec: Manifest = {
        "nodeName": node,
        "terminationGracePeriodSeconds": 5,
        "containers": [
            {"name": container, "image": IMAGE, "env": [{"name": name, "value": value} for name, value in env.items()]}
        ],
    }
    return {"spec": spec}
