"""The environment variables and the command of a container. Pure functions."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from informers.objects import JsonView
from pysedna.testing.cluster.errors import CreateContainerError

type Read = Callable[[str, str], Mapping[str, bytes] | None]
"""A function that takes a kind (ConfigMap or Secret) and a name, and returns the data of that object.

The function returns None if the object does not exist.
"""


def variables(pod: JsonView, container: JsonView, base: Mapping[str, str], read: Read) -> dict[str, str]:
    """Return the environment of a container: `base`, overridden by `envFrom` and then by `env`.

    :raises CreateContainerError: if a variable refers to a required ConfigMap, Secret or key that does not exist, or
        uses an unsupported kind of `valueFrom`.
    """
    found = dict(base)
    for source in container.get("envFrom") or ():
        for kind, field in (("ConfigMap", "configMapRef"), ("Secret", "secretRef")):
            if field in source:
                data = data_of(kind, source[field]["name"], read, optional=source[field].get("optional"))
                found |= {source.get("prefix", "") + name: _text(value) for name, value in data.items()}
    for variable in container.get("env") or ():
        value = _value(pod, variable, read)
        if value is not None:
            found[variable["name"]] = value if variable.get("valueFrom") else expand(value, found)
    return found


def command(container: JsonView, images: Mapping[str, Sequence[str]], known: Mapping[str, str]) -> list[str]:
    """Return the command and arguments of a container. Raises CreateContainerError if there is no command."""
    image = container.get("image", "")
    start = container.get("command") or _command_of(image, images)
    if not start:
        raise CreateContainerError(
            f"process nodes have no images, so {image or 'a container without an image'} has no default command: "
            "give the container a command, or start the cluster with a command for the image (--image)"
        )
    return [expand(part, known) for part in (*start, *(container.get("args") or ()))]


def expand(text: str, known: Mapping[str, str]) -> str:
    """Replace each `$(NAME)` with the value of that variable in `known`, and each `$$` with a literal `$`.

    A reference to a variable that is not in `known` is left unchanged.
    """
    return re.sub(
        r"\$\$|\$\(([^()]+)\)", lambda match: "$" if match[0] == "$$" else known.get(match[1], match[0]), text
    )


def data_of(kind: str, name: str, read: Read, *, optional: bool | None) -> Mapping[str, bytes]:
    """Return the data of a ConfigMap or Secret. Raises CreateContainerError if a required object does not exist."""
    data = read(kind, name)
    if data is None and not optional:
        raise CreateContainerError(f'{kind.lower()} "{name}" not found')
    return data or {}


def field_of(pod: JsonView, path: str) -> str:
    """Return the value of the pod field that the `fieldPath` of a `fieldRef` selects."""
    if match := re.fullmatch(r"metadata\.(labels|annotations)\['(.+)'\]", path):
        return str((pod["metadata"].get(match[1]) or {}).get(match[2], ""))
    value: Any = pod
    for name in path.split("."):
        value = value.get(name) if isinstance(value, Mapping) else None
    if path in ("metadata.labels", "metadata.annotations"):
        return "\n".join(f'{name}="{text}"' for name, text in sorted((value or {}).items()))
    if path in ("status.podIPs", "status.hostIPs"):
        return ",".join(address["ip"] for address in value or ())
    return "" if value is None else str(value)


def _value(pod: JsonView, variable: JsonView, read: Read) -> str | None:
    """Return the value of a variable, or None if it refers to an optional object or key that does not exist."""
    source = variable.get("valueFrom")
    if not source:
        return str(variable.get("value", ""))
    for kind, field in (("ConfigMap", "configMapKeyRef"), ("Secret", "secretKeyRef")):
        if reference := source.get(field):
            data = data_of(kind, reference["name"], read, optional=reference.get("optional"))
            if reference["key"] in data:
                return _text(data[reference["key"]])
            if reference.get("optional"):
                return None
            raise CreateContainerError(f"couldn't find key {reference['key']} in {kind} {reference['name']}")
    if "fieldRef" in source:
        return field_of(pod, source["fieldRef"]["fieldPath"])
    raise CreateContainerError(f"env {variable['name']}: process nodes do not support {' or '.join(source)}")


def _command_of(image: str, images: Mapping[str, Sequence[str]]) -> Sequence[str]:
    return next((images[name] for name in _names(image) if name in images), ())


def _names(image: str) -> Iterable[str]:
    """Return the names under which to look up an image's command, from the most specific to the least specific.

    They are the full image name, the name without its tag or digest, and the last path component of that name.
    """
    repository = image.partition("@")[0]
    if ":" in repository.rpartition("/")[2]:
        repository = repository.rpartition(":")[0]
    return image, repository, repository.rpartition("/")[2]


def _text(value: bytes) -> str:
    return value.decode(errors="surrogateescape")
