"""The options of `pysedna manager` that concern local controllers on edge nodes."""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click

from pysedna.cli.common import Failure, address

if TYPE_CHECKING:
    import ssl

    from pysedna.controller import Manager
    from pysedna.sedna.edge import EdgeSink, HostPaths
    from pysedna.sedna.edge.identity import Identity

F = TypeVar("F", bound=Callable[..., object])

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
        "--edge-service",
        metavar="NAME",
        help="Service without a selector, in the namespace of the Lease, that shall lead to the leader.",
    ),
    click.option("--edge-certificate", type=_FILE, help="PEM file with the certificate for connections with TLS."),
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


def edge_options(command: F) -> F:
    """Add the options to a command, which passes their values to `EdgeOptions`."""
    for option in reversed(_OPTIONS):
        command = option(command)
    return command


@dataclass(frozen=True, slots=True)
class EdgeOptions:
    """The values of the options. Raises UsageError if they do not fit together."""

    edge: str
    edge_service: str | None
    edge_certificate: str | None
    edge_key: str | None
    edge_client_ca: str | None
    edge_account: str | None
    edge_tokens: str | None
    edge_any_client: bool

    def __post_init__(self) -> None:
        checks = (self.edge_client_ca, self.edge_account, self.edge_tokens, self.edge_any_client)
        if not self.edge:
            if any((*checks, self.edge_service, self.edge_certificate, self.edge_key)):
                raise click.UsageError("the options --edge-... need --edge HOST:PORT")
            return
        if sum(map(bool, checks)) != 1:
            choice = "--edge-client-ca, --edge-account, --edge-tokens or --edge-any-client"
            raise click.UsageError(f"--edge needs exactly one way to check who connects: {choice}")
        if bool(self.edge_certificate) != bool(self.edge_key):
            raise click.UsageError("--edge-certificate and --edge-key need each other")
        if self.edge_client_ca and not self.edge_certificate:
            raise click.UsageError("--edge-client-ca needs --edge-certificate and --edge-key")
        from informers.extras import needs_extra

        with needs_extra("edge", "--edge"):  # before the manager waits for its cluster
            import pysedna.sedna.edge.layer  # noqa: F401

    def add_to(self, manager: Manager, namespace: str, host_paths: HostPaths) -> EdgeSink | None:
        """Add the message layer to a manager, and return the sink for its controllers. `namespace`: of the Lease."""
        if not self.edge:
            return None
        from pysedna.sedna.edge.layer import EdgeLayer

        layer = EdgeLayer(
            manager,
            self.edge,
            identity=self._identity(manager),
            tls=self._tls(),
            namespace=namespace,
            service=self.edge_service,
            host_paths=host_paths,
        )
        return layer.claims

    def _identity(self, manager: Manager) -> Identity:
        from pysedna.sedna.edge.identity import AnyClient, ClientCertificates, NodeTokens, ServiceAccountTokens

        if self.edge_client_ca:
            return ClientCertificates()
        if self.edge_account:
            manager.permit(("authentication.k8s.io/v1", "TokenReview"), "create")
            return ServiceAccountTokens(manager.client, self.edge_account)
        if self.edge_tokens:
            return NodeTokens(_tokens(Path(self.edge_tokens)))
        _log.warning("--edge-any-client: every client that reaches %s can report as any node", self.edge)
        return AnyClient()

    def _tls(self) -> ssl.SSLContext | None:
        import ssl

        if not self.edge_certificate:
            _log.warning("edge nodes connect without encryption: Datasets with credentials are not sent to them")
            return None
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=self.edge_client_ca)
        if self.edge_client_ca:
            context.verify_mode = ssl.CERT_REQUIRED
        try:
            context.load_cert_chain(self.edge_certificate, self.edge_key, password="")
        except ssl.SSLError as error:
            pair = f"{self.edge_certificate} and {self.edge_key}"
            raise Failure(f"{pair} are not a certificate and its private key: {error}") from error
        return context


def _tokens(path: Path) -> dict[str, str]:
    tokens: dict[str, Any] = {}
    for number, line in enumerate(path.read_text().splitlines(), 1):
        words = line.split()
        if words and len(words) != 2:
            raise Failure(f"{path}, line {number}: expected 'NODE TOKEN', got {len(words)} words")
        if words:
            tokens[words[0]] = words[1]
    return tokens
