"""The values of the Helm chart, with their defaults, their schema and their descriptions. Does no I/O.

The names are those that `helm create` and kubebuilder use.
"""

import json
from collections.abc import Mapping

from informers import Json, yaml
from pysedna.cli.operator.manifests.objects import CONTAINER_SECURITY, POD_SECURITY, RESOURCES, SELECTOR_LABELS
from pysedna.cli.operator.manifests.options import Options

_OBJECT: Json = {"type": "object"}
_LIST: Json = {"type": "array", "items": _OBJECT}
_STRING: Json = {"type": "string"}
_TEXTS: Json = {"type": "object", "additionalProperties": _STRING}
# The values that become a field of the same name in the pod's spec, each with its schema and its description.
OF_POD = {
    "imagePullSecrets": (_LIST, "Secrets for a private registry, such as [{name: registry}]."),
    "nodeSelector": (_OBJECT, "Labels of the nodes on which the operator may run."),
    "tolerations": (_LIST, "Taints that the operator's pods tolerate."),
    "affinity": (_OBJECT, "Affinity of the operator's pods. The replicas prefer different nodes in any case."),
    "priorityClassName": (_STRING, "PriorityClass of the operator's pods."),
}


def files(options: Options) -> dict[str, str]:
    """Return the text of values.yaml and of its schema."""
    values = _values(options)
    schema = _closed({name: schema for name, (_, schema, _) in values.items()})
    schema["properties"] |= {"global": _OBJECT, "enabled": {"type": "boolean"}}  # a parent chart sets these values
    # `helm upgrade --reuse-values` ignores the defaults of new values. Fail then, instead of dropping the CRDs.
    schema["required"] = ["crd", "serviceAccount"]
    return {
        "values.yaml": "".join(f"\n# {text}\n{yaml.dump({name: value})}" for name, (value, _, text) in values.items()),
        "values.schema.json": json.dumps(schema, indent=2) + "\n",
    }


def _values(options: Options) -> Mapping[str, tuple[object, Json, str]]:
    """Return the default, the schema and the description of each value."""
    name, at, digest = options.image.partition("@")
    repository, _, tag = name.rpartition(":")
    if not repository or "/" in tag:  # the image has no tag, and any colon belongs to the port of the registry
        repository, tag = name, "latest"
    policies = {"enum": ["", "Always", "IfNotPresent", "Never"]}
    word = _STRING | {"pattern": r"^\S+$"}  # a number is rejected, because YAML reads the tag 1.10 as 1.1
    image = _closed({"repository": word, "tag": word, "pullPolicy": policies})
    namespace = _STRING | {"pattern": "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$"}
    empty = {"array": list, "object": dict, "string": str}
    return {
        "image": (
            {"repository": repository, "tag": tag + at + digest, "pullPolicy": ""},
            image | {"required": ["repository", "tag"]},
            "Image with pysedna and the controller. An empty pullPolicy means the default of Kubernetes.",
        ),
        "replicas": (
            2,
            {"type": ["integer", "null"], "minimum": 0},
            "Number of pods. With null, Helm leaves the number to kubectl scale or to an autoscaler.",
        ),
        "watchNamespaces": (
            sorted(set(options.namespaces)),
            {"type": "array", "items": namespace, "uniqueItems": True},
            "Manage only objects in these existing namespaces, with a Role in each. Empty means all namespaces.",
        ),
        "resources": (RESOURCES, _OBJECT, "Requests and limits of the operator's container."),
        "env": ([], _LIST, "Environment variables of the operator, such as [{name: TZ, value: UTC}]."),
        "envFrom": ([], _LIST, "Sources of environment variables, such as [{secretRef: {name: login}}]."),
        "args": (
            [],
            {"type": "array", "items": _STRING},
            "Further arguments of pysedna run, such as [--log-level=debug].",
        ),
        "volumes": ([], _LIST, "Further volumes of the operator's pods."),
        "volumeMounts": ([], _LIST, "Further mounts of the operator's container."),
        "podLabels": (
            {},
            _TEXTS | {"propertyNames": {"not": {"enum": SELECTOR_LABELS}}},
            "Further labels of the operator's pods.",
        ),
        "podAnnotations": ({}, _TEXTS, "Annotations of the operator's pods."),
        "podSecurityContext": (
            POD_SECURITY,
            _OBJECT,
            "Security context of the pods. On OpenShift, set runAsUser to null, so that the cluster chooses the user.",
        ),
        "securityContext": (CONTAINER_SECURITY, _OBJECT, "Security context of the operator's container."),
        **{name: (empty[str(schema["type"])](), schema, text) for name, (schema, text) in OF_POD.items()},
        "serviceAccount": (
            {"annotations": {}},
            _closed({"annotations": _TEXTS}),
            "Annotations of the operator's ServiceAccount, such as its identity in a cloud.",
        ),
        "crd": (
            {"enabled": True},
            _closed({"enabled": {"type": "boolean"}}),
            "Whether the release installs and upgrades the CRDs. If you turn this off, they stay in the cluster.",
        ),
        "prometheus": (
            {"enabled": options.prometheus, "labels": {}},
            _closed({"enabled": {"type": "boolean"}, "labels": _OBJECT}),
            "A PodMonitor and alert rules, with the labels by which your Prometheus Operator selects them.",
        ),
    }


def _closed(properties: Json) -> Json:
    """Return the schema of an object with only these properties, so that Helm rejects a misspelled value."""
    return {"type": "object", "additionalProperties": False, "properties": properties}
