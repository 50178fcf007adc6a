"""`serve_webhooks`: serves the webhooks and conversions of a manager while the manager runs."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING

from informers.support import checked
from pysedna.admission.certificate import Certificate
from pysedna.admission.functions import handler
from pysedna.admission.review import Handler
from pysedna.controller import ControllerError, Manager

if TYPE_CHECKING:
    from pysedna.admission.server import AdmissionServer


@checked
@contextmanager
def serve_webhooks(manager: Manager, certificate: Certificate, *, address: str = ":9443") -> Iterator[int]:
    """Serve the webhooks and conversions of a manager over HTTPS, and yield the port. `pysedna run` does this for you.

    Call `Manager.run` inside the `with` block. The webhook server then starts before the first reconcile and stops
    after the last one. This order matters because the writes of a reconcile may trigger a webhook. The server runs
    whether or not this replica is the leader.

    This function adds the readiness check "webhooks". Point the readiness probe at /readyz/webhooks. A Service routes
    only to ready pods, so with a probe of /readyz, one failing cache makes all webhooks unreachable. The pod might even
    never become ready, because the caches may need the conversion webhook in order to sync.

    :param manager: the manager, on which all webhooks must already be declared
    :param certificate: a certificate that is valid for the name of the Service through which the API server connects
    :param address: "host:port", or ":port" for all addresses; port 0 picks a free one
    :raises OSError: the address is not available
    """
    with server_for(manager, certificate, address) as server:
        yield server.port


def server_for(
    manager: Manager, certificate: Certificate, address: str, extra: Mapping[str, Handler] | None = None
) -> AdmissionServer:
    """Return a server, not yet started, for the webhooks of `manager` and the `extra` handlers."""
    # A FakeClient uses the types of this package, but has no HTTP server. So aiohttp is imported only here.
    from pysedna.admission.server import AdmissionServer

    runtime = manager.runtime
    handlers = {webhook.path: handler(webhook, runtime.values) for webhook in manager.webhooks()}
    handlers |= extra or {}
    conversions = manager.conversions()
    server = AdmissionServer(address, certificate, handlers, conversions=conversions, registry=manager.registry)

    def check() -> None:
        server.check()
        if runtime.lifespans and not runtime.is_open.is_set():
            raise ControllerError("the lifespans are not open")

    manager.add_ready_check("webhooks", check)
    return server
