"""`local_webhooks`: connects the webhooks of a manager to a cluster on this machine."""

import base64
import secrets
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from informers import Client, Json, Object, ObjectLike
from informers.objects import as_mapping
from informers.support import checked
from pysedna.controller import Manager
from pysedna.controller.loop.runtime import Values
from pysedna.controller.webhooks.configurations import (
    API_VERSION,
    MUTATING,
    VALIDATING,
    webhook_configurations,
    with_path,
)
from pysedna.controller.webhooks.conversion import with_conversion_webhook
from pysedna.serving.addresses import is_loopback
from pysedna.testing.control_plane.certificate import self_signed
from pysedna.testing.control_plane.install import (
    create_or_replace,
    delete_exactly,
    find,
    install_crds,
    name_taken,
    wait_until,
)
from pysedna.testing.permissions import unobserved

if TYPE_CHECKING:
    from pysedna.admission.review import Request, Response

_HOST = "127.0.0.1"
_PROBE = "probe.pysedna.io"
_WAIT_SECONDS = 60.0


@checked
@contextmanager
def local_webhooks(
    manager: Manager,
    *,
    crds: Sequence[ObjectLike] = (),
    client: Client | None = None,
    keep: bool = False,
    lifespans: Values | None = None,
) -> Iterator[None]:
    """Serve the webhooks of a manager, and make a `LocalCluster` or `ControlPlane` call them within the block.

    The manager does not have to be running, because this function itself opens the resources that were added with
    `Manager.lifespan`. The webhook server listens on a loopback address with a new certificate. The webhook
    configurations are named after the manager, and apply only to the manager's namespaces.

    :param manager: a manager whose webhooks have all been declared. The CRDs that the webhooks refer to must be
        installed already, or be among `crds`
    :param crds: CRDs to install first. They stay installed after the block. Conversions declared with
        `Manager.conversion` take effect only for the CRDs in this list. A CRD with conversions needs a real control
        plane, and its objects can be converted only while the block runs
    :param client: a client that may write webhook configurations and Leases; by default the manager's client
    :param keep: leave the webhook configurations in place after the block, although the webhook server stops. Every
        write that needs one of the webhooks fails from then on, until this function is called again
    :param lifespans: stand-ins for the resources of `Manager.lifespan`, as ``{function: stand-in}``. The manager does
        not run a listed function, and uses the stand-in as the resource that the function would have provided
    :raises ApiError: a webhook configuration or a CRD is rejected
    :raises ServerStartError: the API server has not called the webhook server within a minute
    :raises ValueError: the client is a `FakeClient` or connects to a remote cluster, the conversions do not match the
        versions of `crds`, or the cluster has a webhook configuration with the manager's name that no test has created
    """
    # pysedna.admission needs an extra that might not be installed. Import it only here, because pytest imports
    # pysedna.testing in every project that has pysedna installed.
    from pysedna.admission import Certificate
    from pysedna.admission.serve import server_for

    # The requests below only set up the test, and the manager does not send them in production. Use a client whose
    # requests are not checked against the manager's RBAC permissions.
    client = unobserved(client or manager.client)
    if not is_loopback(urlsplit(client.server).hostname or ""):
        raise ValueError(
            f"only a LocalCluster or ControlPlane on loopback can call these webhooks, not {client.server}"
        )
    probe = _Probe(client, manager.name)
    if not (manager.webhooks() or crds):  # nothing to serve
        probe.configure([])
        yield
        return
    probe.check_name()
    manager.runtime.use_stand_ins(lifespans)
    with ExitStack() as stack:
        if manager.webhooks():
            stack.enter_context(manager.runtime.opened())
        certificate, key = self_signed(Path(stack.enter_context(TemporaryDirectory(prefix="pysedna-"))), _HOST)
        handlers = {f"/{kind}": partial(probe.answer, kind) for kind in (MUTATING, VALIDATING)}
        server = stack.enter_context(server_for(manager, Certificate(certificate, key), f"{_HOST}:0", handlers))
        authority = base64.b64encode(certificate.read_bytes()).decode()
        client_config = {"url": f"https://{_HOST}:{server.port}", "caBundle": authority}
        if crds:
            definitions = with_conversion_webhook([*map(as_mapping, crds)], manager.conversions(), client_config)
            install_crds(client, definitions, timeout=_WAIT_SECONDS)
        configurations = webhook_configurations(
            manager.webhooks(),
            name=manager.name,
            client_config=client_config,
            plural=lambda kind: client.resource(kind).info().plural,
            namespaces=manager.namespaces,
        )
        for configuration in configurations:
            configuration["webhooks"].append(probe.webhook(with_path(client_config, f"/{configuration['kind']}")))
        if not keep:
            stack.callback(probe.configure, [])
        probe.configure(configurations)
        yield


class _Probe:
    """Replaces webhook configurations, and waits until they are in effect.

    An API server reads webhook configurations from a cache, and does not report when a change has reached that cache.
    To find out, each configuration gets an extra webhook that matches only Leases with a random label. This class
    repeatedly creates such a Lease as a dry run. Once the API server calls the extra webhook, the new configuration is
    in effect. That webhook also shows that a configuration is from a test, and may be replaced or deleted.
    """

    def __init__(self, client: Client, name: str) -> None:
        self._client, self._name = client, name
        self._labels = {"pysedna.io/probe": secrets.token_hex(8)}
        self._called: set[str] = set()

    def webhook(self, client_config: Json) -> Json:
        rule = {"apiGroups": ["coordination.k8s.io"], "apiVersions": ["v1"], "resources": ["leases"]}
        return {
            "name": _PROBE,
            "admissionReviewVersions": ["v1"],
            "clientConfig": client_config,
            "rules": [{**rule, "operations": ["CREATE"]}],
            "objectSelector": {"matchLabels": self._labels},
            "sideEffects": "None",
        }

    def answer(self, kind: str, request: Request) -> Response:
        from pysedna.admission.review import allow

        self._called.add(kind)
        return allow()

    def check_name(self) -> None:
        """Raise ValueError if a configuration has our name, but is not from a test."""
        for found in self._existing():
            if not _is_of_test(found):
                raise name_taken(found)

    def configure(self, configurations: Sequence[Json]) -> None:
        kinds = {configuration["kind"] for configuration in configurations}
        for configuration in configurations:
            create_or_replace(self._client, configuration)
        for found in self._existing():
            if found.kind not in kinds and _is_of_test(found):
                delete_exactly(self._client, found)
        what = f"the API server to use the webhook configurations {self._name!r}"
        wait_until(lambda: self._kinds_in_effect() == kinds, what, time.monotonic() + _WAIT_SECONDS)

    def _existing(self) -> list[Object]:
        found = (find(self._client, API_VERSION, kind, self._name) for kind in (MUTATING, VALIDATING))
        return [each for each in found if each is not None]

    def _kinds_in_effect(self) -> set[str]:
        self._called.clear()
        metadata = {"generateName": "probe-", "namespace": "default", "labels": self._labels}
        self._client.resource("coordination.k8s.io/v1", "Lease").create({"metadata": metadata}, dry_run=True)
        return self._called


def _is_of_test(configuration: Object) -> bool:
    return any(hook["name"] == _PROBE for hook in configuration.get("webhooks") or ())
