"""The options of `pysedna manager` that concern local controllers on edge nodes."""

import logging
from collections.abc import Callable
from dataclasses import dataclass, fields
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pysedna.cli.common import Failure, address

if TYPE_CHECKING:
    import ssl

    from pysedna.controller import Manager
    from pysedna.sedna.edge import EdgeSink, HostPaths
    from pysedna.sedna.edge.identity import Identity


_log = logging.getLogger(__name__)
_FILE = click.Path(exists=True, dir_okay=False)
_OPTIONS = (
    click.option(
        "--edge",
        metavar="HOST:PORT",
        default="",
        show_default="none",
        callback=address,
        help="Address on which the leader serves the local controllers of edge nodes.",
    ),
    click.option(
        "--edge-pod",
        metavar="NAME",
        help="Pod of this replica, in the Lease's namespace. The leader labels its pod sedna.io/serves-edge=true.",
    ),
    click.option(
        "--edge-secret",
        metavar="NAME",
        help="Secret with the certificate for connections with TLS, in the namespace of the Lease. It is created if it "
        "is missing, and a ConfigMap of the same name gets the certificate.",
    ),
    click.option("--edge-certificate", type=_FILE, help="PEM file with the certificate, instead of --edge-secret."),
    click.option("--edge-key", type=_FILE, help="PEM file with its key."),
    click.option(
        "--edge-client-ca", type=_FILE, help="Accept nodes that have a certificate of this authority (PEM file)."
    ),
    click.option(
        "--edge-account",
        metavar="NAMESPACE:NAME",
        help="Accept nodes that present a token of this service account, made for a pod on the node.",
    ),
    click.option(
        "--edge-tokens", type=_FILE, help="Accept nodes by the tokens in this file: a line 'NODE TOKEN' each."
    ),
    click.option(
        "--edge-any-client", is_flag=True, help="Accept every client as any node, and send no credentials. Insecure."
    ),
)


def edge_options[F: Callable[..., object]](command: F) -> F:
    """Add the --edge options to a command. The command should pass their values to `EdgeOptions`."""
    for option in reversed(_OPTIONS):
        command = option(command)
    return command


@dataclass(frozen=True, slots=True)
class EdgeOptions:
    """The values of the --edge options. Raises UsageError if the options conflict."""

    edge: str
    edge_pod: str | None
    edge_certificate: str | None
    edge_key: str | None
    edge_client_ca: str | None
    edge_account: str | None
    edge_tokens: str | None
    edge_any_client: bool
    edge_secret: str | None = None

    def __post_init__(self) -> None:
        checks = (self.edge_client_ca, self.edge_account, self.edge_tokens, self.edge_any_client)
        if not self.edge:
            if given := [field.name for field in fields(self) if getattr(self, field.name)]:
                raise click.UsageError(f"--{given[0].replace('_', '-')} needs --edge HOST:PORT")
            return
        if sum(map(bool, checks)) != 1:
            choice = "--edge-client-ca, --edge-account, --edge-tokens or --edge-any-client"
            raise click.UsageError(f"--edge needs exactly one way to check who connects: {choice}")
        if bool(self.edge_certificate) != bool(self.edge_key):
            raise click.UsageError("--edge-certificate and --edge-key must be given together")
        if self.edge_certificate and self.edge_secret:
            raise click.UsageError("use either --edge-certificate or --edge-secret")
        if self.edge_client_ca and not self.edge_certificate:
            raise click.UsageError("--edge-client-ca needs --edge-certificate and --edge-key")
        from informers.support import needs_extra

        with needs_extra("edge", "--edge"):  # report missing packages now, before the manager waits for its cluster
            import pysedna.sedna.edge.layer
        if self.edge_secret:
            with needs_extra("edge", "--edge-secret"):
                import pysedna.sedna.edge.certificate  # noqa: F401

    def add_to(self, manager: Manager, namespace: str, host_paths: HostPaths) -> EdgeSink | None:
        """Add an `EdgeLayer` to `manager`. The layer exchanges messages with the local controllers of edge nodes.

        Return the sink through which the manager's controllers send objects to edge nodes, or None without --edge.

        :param namespace: the namespace of the manager's Lease
        """
        if not self.edge:
            return None
        from pysedna.sedna.edge.errors import CannotCheck
        from pysedna.sedna.edge.identity import ClientCertificates
        from pysedna.sedna.edge.layer import EdgeLayer

        try:
            identity = self._identity(manager)
        except CannotCheck as error:
            raise Failure(str(error)) from error
        layer = EdgeLayer(
            manager,
            self.edge,
            identity=identity,
            tls=identity.context if isinstance(identity, ClientCertificates) else self._tls(),
            namespace=namespace,
            pod=self.edge_pod,
            secret=self.edge_secret,
            host_paths=host_paths,
        )
        return layer.claims

    def _identity(self, manager: Manager) -> Identity:
        from pysedna.sedna.edge.identity import AnyClient, ClientCertificates, ServiceAccountTokens, TokenFile

        if self.edge_client_ca:
            return ClientCertificates(Path(self.edge_client_ca), self._server_context)
        if self.edge_account:
            manager.permit(("authentication.k8s.io/v1", "TokenReview"), "create")
            return ServiceAccountTokens(manager.client, self.edge_account)
        if self.edge_tokens:
            return TokenFile(Path(self.edge_tokens))
        _log.warning("--edge-any-client: every client that reaches %s can report as any node", self.edge)
        return AnyClient()

    def _tls(self) -> ssl.SSLContext | None:
        if self.edge_secret:
            return None  # the leader loads the certificate from the Secret later
        if not self.edge_certificate:
            _log.warning("edge nodes connect without encryption: Datasets with credentials are not sent to them")
            return None
        try:
            return self._server_context()
        except OSError as error:
            raise Failure(str(error)) from error

    def _server_context(self) -> ssl.SSLContext:
        import ssl

        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        try:
            context.load_cert_chain(self.edge_certificate or "", self.edge_key, password="")
        except ssl.SSLError as error:
            pair = f"{self.edge_certificate} and {self.edge_key}"
            raise OSError(f"{pair} are not a certificate and its private key: {error}") from error
        return context
