"""Installs CustomResourceDefinitions and webhook configurations in a cluster."""

import base64
import json
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any
from urllib.parse import urlsplit

from informers import AlreadyExistsError, ApiError, Client, ConflictError, NotFoundError, Object, ObjectKey, ObjectLike
from informers.objects import as_mapping
from informers.support import checked
from pysedna.serving.addresses import is_loopback
from pysedna.testing.control_plane.errors import ServerStartError
from pysedna.testing.control_plane.settings import Settings

_POLL = 0.05

type Definition = Mapping[str, Any]


def create_or_replace(client: Client, definition: Definition) -> Object:
    """Create an object, or replace the existing object with the same name. Raises ApiError if a request fails."""
    resource = client.resource(definition["apiVersion"], definition["kind"])
    metadata = definition["metadata"]
    while True:
        try:
            return resource.create(definition)
        except AlreadyExistsError:
            current = resource.get(ObjectKey(metadata.get("namespace", ""), metadata["name"]))
        try:
            version = {"resourceVersion": current.resource_version}
            return resource.replace({**definition, "metadata": {**metadata, **version}})
        except ConflictError, NotFoundError:
            continue  # the object was changed or deleted in the meantime


def find(client: Client, api_version: str, kind: str, name: str) -> Object | None:
    """Return a cluster-scoped object, or None if it does not exist."""
    with suppress(NotFoundError):
        return client.resource(api_version, kind).get(name)
    return None


def delete_exactly(client: Client, obj: Object) -> None:
    """Delete an object, unless it is gone or another object has taken its name."""
    with suppress(NotFoundError, ConflictError):
        client.resource(obj.api_version, obj.kind).delete(obj.key, uid=obj.uid)


def name_taken(obj: Object) -> ValueError:
    """Return the error for an object with webhooks that a test must not replace."""
    return ValueError(
        f"the cluster already has the {obj.kind} {obj.name!r} with a webhook that is not this test's: "
        "use another name or another cluster"
    )


def install_crds(client: Client, definitions: Iterable[ObjectLike], *, timeout: float) -> None:
    """Create or replace CustomResourceDefinitions, and wait until the API server serves their kinds.

    Raises ApiError if a definition is rejected, and ServerStartError after `timeout` seconds.
    """
    manifests = [*map(as_mapping, definitions)]
    _check_not_deployed(client, manifests)
    for manifest in manifests:
        create_or_replace(client, manifest)
    wait_until_served(client, manifests, timeout=timeout)


def wait_until_served(client: Client, definitions: Iterable[Definition], *, timeout: float) -> None:
    """Wait until all versions of the CustomResourceDefinitions can be listed and discovered.

    After an API server has accepted a definition, it takes some time to start serving the kind. Raises ServerStartError
    after `timeout` seconds.
    """
    deadline = time.monotonic() + timeout
    for definition in definitions:
        what = f"CustomResourceDefinition {definition['metadata']['name']}"
        wait_until(partial(_is_served, client, definition), what, deadline)


@checked
def install_webhooks(client: Client, configurations: Iterable[ObjectLike], *, url: str, authority: bytes) -> None:
    """Create or replace Mutating- and ValidatingWebhookConfigurations. They take effect shortly afterwards.

    :param client: a client that may write webhook configurations
    :param configurations: complete manifests
    :param url: ``https://HOST:PORT`` of the webhook server. Services have no endpoints in a test control plane, so
        every ``clientConfig.service`` is replaced by this URL, with the ``path`` of the service reference appended.
    :param authority: the CA certificate, in PEM format, with which the API server verifies the webhook server
    :raises ApiError: a configuration is rejected
    :raises ValueError: ``USE_EXISTING_CLUSTER`` is set, and a configuration of the same name calls another server
    """
    bundle = base64.b64encode(authority).decode()
    manifests = []
    for each in map(as_mapping, configurations):
        hooks = [{**hook, "clientConfig": _at_url(hook["clientConfig"], url, bundle)} for hook in each["webhooks"]]
        manifests.append({**each, "webhooks": hooks})
    _check_not_deployed(client, manifests)
    for manifest in manifests:
        create_or_replace(client, manifest)


def _check_not_deployed(client: Client, manifests: Iterable[Definition]) -> None:
    """On an existing cluster, raise ValueError if a manifest would take its webhook away from a deployed operator."""
    for each in manifests if Settings.from_environment().use_existing_cluster else ():
        found = find(client, each["apiVersion"], each["kind"], each["metadata"]["name"])
        if found is not None and not _servers(found.to_dict()) <= _servers(each):
            raise name_taken(found)


def _servers(manifest: Definition) -> set[str]:
    """Return the Services and the hosts that a webhook configuration or a CRD calls, apart from this machine."""
    conversion = ((manifest.get("spec") or {}).get("conversion") or {}).get("webhook")
    configs = [hook["clientConfig"] for hook in manifest.get("webhooks") or filter(None, [conversion])]
    hosts = {urlsplit(each["url"]).hostname or "" for each in configs if "url" in each}
    services = {"{namespace}/{name}".format_map(each["service"]) for each in configs if "service" in each}
    return services | {host for host in hosts if not is_loopback(host)}


def _is_served(client: Client, definition: Definition) -> bool:
    spec = definition["spec"]
    plural = spec["names"]["plural"]
    for version in (version["name"] for version in spec["versions"] if version["served"]):
        group = f"/apis/{spec['group']}/{version}"
        try:
            found = json.loads(client.raw("GET", group))["resources"]
            client.raw("GET", f"{group}/{plural}", query={"limit": "1"})
        except ApiError as error:
            if error.status != 404:
                raise
            return False
        if plural not in (resource["name"] for resource in found):
            return False
    return True


def _at_url(config: Mapping[str, Any], url: str, bundle: str) -> dict[str, Any]:
    """Return the clientConfig of a webhook, with its service reference, if it has one, replaced by `url`."""
    service = config.get("service")
    if service is not None:
        rest = {name: value for name, value in config.items() if name != "service"}
        return {**rest, "url": url.rstrip("/") + service.get("path", "/"), "caBundle": bundle}
    return {"caBundle": bundle, **config}


def wait_until(condition: Callable[[], bool], what: str, deadline: float) -> None:
    """Block until `condition()` returns True. An ApiError raised by `condition` counts as False.

    `deadline` is a value of time.monotonic(). When it has passed, ServerStartError is raised, and its message includes
    the last ApiError.
    """
    reason = ""
    while True:
        try:
            if condition():
                return
        except ApiError as error:
            reason = f": {error}"
        if time.monotonic() >= deadline:
            raise ServerStartError(f"timed out waiting for {what}{reason}")
        time.sleep(_POLL)
