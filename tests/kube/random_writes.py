"""Random objects, and random writes to them by several managers, for comparing two API servers."""

import copy
import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from random import Random
from typing import Any

from informers.objects.views import Json

type Make = Callable[[Random], Any]

MANAGERS = ("a", "b", "c")
GROUP = "apply.example.com"
TEXT, NUMBER = {"type": "string"}, {"type": "integer"}


@dataclass(frozen=True)
class Write:
    """A request for the object `x`. `change` makes the body from the object as it is."""

    name: str
    method: str
    content: str
    change: Callable[[Json], Any]
    subresource: str = ""
    query: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Kind:
    """How to make random objects of a kind, and random statuses."""

    api_version: str
    name: str
    plural: str
    make: Make
    status: Make | None = None
    scale: bool = False

    @property
    def path(self) -> str:
        prefix = "apis" if "/" in self.api_version else "api"
        return f"/{prefix}/{self.api_version}/namespaces/default/{self.plural}"


# Values


def some(random: Random, **choices: Any) -> Json:
    """Some of the members. Each has a list of values, or a function that makes one."""
    return {
        name: choice(random) if callable(choice) else copy.deepcopy(random.choice(choice))
        for name, choice in choices.items()
        if random.random() < 0.5
    }


def items(random: Random, names: list[Any], make: Callable[[Random, Any], Any]) -> list[Any]:
    chosen = [name for name in names if random.random() < 0.5]
    random.shuffle(chosen)
    return [make(random, name) for name in chosen]


def conditions(*types: str) -> Make:
    return lambda random: items(
        random, list(types), lambda random, name: {"type": name, "status": random.choice(["True", "False"])}
    )


def metadata(random: Random) -> Json:
    labels = some(random, labels=lambda r: some(r, x=["1", "2"], y=["1", "2"]), annotations=lambda r: some(r, z=["1"]))
    if random.random() < 0.15:
        labels["finalizers"] = [name for name in ("example.com/a", "example.com/b") if random.random() < 0.6]
    return labels


def config_map(random: Random) -> Json:
    data = some(random, data=lambda r: some(r, a=["1", "2"], b=["1", "2"], c=["1"]), immutable=[False])
    return {"metadata": metadata(random), **data, **some(random, binaryData=[{"d": "AAE="}])}


def container(random: Random, name: str) -> Json:
    return {
        "name": name,
        "image": random.choice(["i:1", "i:2"]),
        **some(
            random,
            command=[["a"], ["a", "b"]],
            env=lambda r: items(r, ["E", "F", "G"], lambda r, name: {"name": name, "value": r.choice("12")}),
            ports=lambda r: items(r, [80, 81], lambda r, port: {"containerPort": port, **some(r, protocol=["TCP"])}),
            resources=[{}, {"limits": {"cpu": "1"}}, {"requests": {"cpu": "1", "memory": "1Gi"}}],
            readinessProbe=[{"httpGet": {"path": "/", "port": 80}}, {"httpGet": {"port": 81}, "periodSeconds": 5}],
        ),
    }


def deployment(random: Random) -> Json:
    containers = items(random, ["a", "b", "c"], container) or [container(random, "a")]
    volumes = [{"name": "v", "emptyDir": {}}, {"name": "w", "configMap": {"name": "x"}}]
    pod = some(
        random,
        volumes=[volumes[:1], volumes],
        nodeSelector=[{"a": "1"}, {"b": "1"}],
        terminationGracePeriodSeconds=[5, 30],
        tolerations=[[{"key": "a", "operator": "Exists"}]],
        securityContext=[{}, {"runAsUser": 5}],
    )
    spec = some(
        random,
        replicas=[1, 2, 3],
        minReadySeconds=[0, 5],
        paused=[False, True],
        strategy=[{"type": "Recreate"}, {"type": "RollingUpdate"}, {"rollingUpdate": {"maxSurge": 1}}],
    )
    if random.random() < 0.85:  # else it is incomplete
        template = {"metadata": {"labels": {"app": "x"}}, "spec": {"containers": containers, **pod}}
        spec |= {"selector": {"matchLabels": {"app": "x"}}, "template": template}
    return {"metadata": metadata(random), "spec": spec}


def pod(random: Random) -> Json:
    return {
        "metadata": metadata(random),
        "spec": {"containers": [{"name": "a", "image": random.choice(["i:1", "i:2"])}]},
    }


def service(random: Random) -> Json:
    def port(random: Random, number: int) -> Json:
        return {"port": number, "name": f"p{number}", **some(random, targetPort=[8080, "web"], protocol=["TCP"])}

    spec = some(
        random,
        selector=[{"a": "1"}, {"b": "1"}, {"a": "2", "b": "1"}],
        sessionAffinity=["ClientIP", "None"],
        type=["ClusterIP"],
        externalIPs=[["1.2.3.4"]],
    )
    ports = items(random, [80, 81, 82], port) or [port(random, 80)]
    return {"metadata": metadata(random), "spec": {"ports": ports, **spec}}


def widget(random: Random) -> Json:
    def rule(random: Random, name: str) -> Json:
        return {"name": name, **some(random, port=[80, 81], to=["x", "y"], weight=[1, 2])}

    spec = some(
        random,
        replicas=[1, 2],
        size=["big", "small"],
        rules=lambda r: items(r, ["a", "b", "c"], rule),
        tags=lambda r: items(r, ["t", "u", "v"], lambda _, name: name),
        order=[["a"], ["a", "b"], []],
        whole=[{"a": "1"}, {"b": "1"}],
        options=lambda r: some(r, a=["1", "2"], b=["1"]),
        limit=[5, "5%"],
        free=lambda r: some(r, a=[1, [1], {"b": 1}], c=[{"d": {"e": 1}}]),
        inner=lambda r: some(r, a=["1", "2"], b=lambda r: some(r, c=[1, 2])),
    )
    return {"metadata": metadata(random), "spec": spec}


def definition() -> Json:
    """The definition of Widgets, with all ways to share a list or a map."""

    def struct(**properties: Json) -> Json:
        return {"type": "object", "properties": properties}

    def keyed(keys: list[str], item: Json) -> Json:
        merged = {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": keys}
        return {"type": "array", "items": {**item, "required": keys[:1]}, **merged}

    texts = {"type": "object", "additionalProperties": TEXT}
    spec = struct(
        replicas=NUMBER,
        size={**TEXT, "default": "small"},
        rules=keyed(["name", "port"], struct(name=TEXT, port={**NUMBER, "default": 80}, to=TEXT, weight=NUMBER)),
        tags={"type": "array", "items": TEXT, "x-kubernetes-list-type": "set"},
        order={"type": "array", "items": TEXT},
        whole={**texts, "x-kubernetes-map-type": "atomic"},
        options=texts,
        limit={"x-kubernetes-int-or-string": True},
        free={"type": "object", "x-kubernetes-preserve-unknown-fields": True},
        inner=struct(a=TEXT, b=struct(c=NUMBER)),
    )
    status = struct(phase=TEXT, replicas=NUMBER, conditions=keyed(["type"], struct(type=TEXT, status=TEXT)))
    scale = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "subresources": {"status": {}, "scale": scale},
        "schema": {"openAPIV3Schema": struct(spec=spec, status=status)},
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"widgets.{GROUP}"},
        "spec": {
            "group": GROUP,
            "scope": "Namespaced",
            "names": {"plural": "widgets", "kind": "Widget"},
            "versions": [version],
        },
    }


def statuses(*types: str, **choices: Any) -> Make:
    return lambda random: {"status": some(random, conditions=conditions(*types), **choices)}


KINDS = (
    Kind("v1", "ConfigMap", "configmaps", config_map),
    Kind("v1", "Pod", "pods", pod, statuses("Ready", "Initialized", phase=["Pending", "Running"], podIP=["1.1.1.1"])),
    Kind("v1", "Service", "services", service),
    Kind("apps/v1", "Deployment", "deployments", deployment, statuses("Available", observedGeneration=[1]), scale=True),
    Kind(f"{GROUP}/v1", "Widget", "widgets", widget, statuses("Ready", "Done", phase=["A", "B"]), scale=True),
)


# Writes


def writes(kind: Kind, random: Random, count: int) -> Iterator[Write]:
    """Writes to an object `x`, which may not exist yet."""
    if random.random() < 0.4:
        body = _whole(kind, kind.make(random))
        yield Write(
            "create", "POST", "application/json", lambda _: body, query={"fieldManager": random.choice(MANAGERS)}
        )
    for _ in range(count):
        query = {"fieldManager": random.choice(MANAGERS)}
        chance = random.random()
        if chance < 0.5:
            query["force"] = random.choice(["true", "false"])
            yield _apply(_whole(kind, kind.make(random)), query)
        elif chance < 0.65:
            yield _patch(kind, random, query)
        elif chance < 0.8:
            yield _replace(kind.make(random), random.random(), query)
        elif chance < 0.93 and kind.status is not None:
            status = kind.status(random)
            if random.random() < 0.5:
                yield _apply(_whole(kind, status), {**query, "force": "true"}, "/status")
            else:
                yield _merge(status, query, "/status")
        elif kind.scale:
            yield _scale(random, query)


def _whole(kind: Kind, body: Json) -> Json:
    head = {"apiVersion": kind.api_version, "kind": kind.name}
    return {**head, **body, "metadata": {**body.get("metadata", {}), "name": "x"}}


def _apply(config: Json, query: dict[str, str], subresource: str = "") -> Write:
    return Write("apply", "PATCH", "application/apply-patch+yaml", lambda _: config, subresource, query)


def _merge(patch: Json, query: dict[str, str], subresource: str = "") -> Write:
    return Write("merge", "PATCH", "application/merge-patch+json", lambda _: patch, subresource, query)


def _patch(kind: Kind, random: Random, query: dict[str, str]) -> Write:
    """A merge patch or a strategic one, which may remove members."""
    patch = kind.make(random)
    for part in (patch.get("spec"), patch.get("data")):
        if part and random.random() < 0.4:
            part[random.choice(sorted(part))] = None
    if kind.name == "Widget" or random.random() < 0.5:
        return _merge(patch, query)
    return Write("strategic", "PATCH", "application/strategic-merge-patch+json", lambda _: patch, query=query)


def _replace(body: Json, how: float, query: dict[str, str]) -> Write:
    """A client that changes what it has read. It may have dropped managedFields, or resets them."""

    def change(current: Json) -> Json:
        new: Json = json.loads(json.dumps(current))
        for name, value in body.items():
            new[name] = {**(new.get(name) or {}), **value} if isinstance(value, dict) else value
        if how < 0.2:
            new["metadata"]["managedFields"] = []
        elif how < 0.5:
            new["metadata"].pop("managedFields", None)
        return new

    return Write("replace", "PUT", "application/json", change, query=query)


def _scale(random: Random, query: dict[str, str]) -> Write:
    """Return a write that scales to another size."""
    by = random.choice([1, 2])

    def change(current: Json) -> Json:
        return {"spec": {"replicas": (current.get("spec", {}).get("replicas") or 0) % 3 + by}}

    return Write("scale", "PATCH", "application/merge-patch+json", change, "/scale", query)
