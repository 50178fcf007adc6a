"""`pysedna webhook`: runs the admission webhook that rejects pods with an invalid `oom_priority`."""

import sys
import threading
from typing import TYPE_CHECKING, Any

import click

from pysedna.cli.common import (
    Failure,
    address,
    http_option,
    log_level_option,
    one_line_errors,
    print_yaml,
    set_up_logging,
    stop_signal,
)
from pysedna.cli.qrm.ceilings import ceiling_option

if TYPE_CHECKING:
    from pysedna.admission.review import Handler
    from pysedna.controller import AdmissionRequest
    from qrm.ceilings import Ceilings
    from qrm.webhook import Rules

_M_MMAP_THRESHOLD = -3  # see mallopt(3)


@click.command("webhook", short_help="Reject pods whose priority is invalid or too high.")
@click.option(
    "--certificate",
    type=click.Path(exists=True, dir_okay=False),
    required=True,
    help="PEM file with the certificate of the webhook. It is read again when it changes.",
)
@click.option("--key", type=click.Path(exists=True, dir_okay=False), required=True, help="PEM file with its key.")
@ceiling_option
@click.option(
    "--https", default=":8443", metavar="[HOST]:PORT", callback=address, help="Address to serve the webhook on."
)
@http_option("127.0.0.1:8080")
@click.option(
    "--print-config",
    is_flag=True,
    help="Print the ValidatingWebhookConfiguration and the Secret with the certificate as YAML, and exit.",
)
@click.option(
    "--namespace", default="kube-system", metavar="NAME", help="With --print-config: the namespace of the webhook."
)
@click.option(
    "--failure-policy",
    type=click.Choice(("Ignore", "Fail")),
    default="Ignore",
    help="With --print-config: whether pods with a priority are accepted or rejected while the webhook is down.",
)
@log_level_option
def command(
    certificate: str,
    key: str,
    ceilings: Ceilings,
    https: str,
    http: str,
    print_config: bool,
    namespace: str,
    failure_policy: str,
    log_level: str,
) -> None:
    """Reject pods whose oom_priority is invalid or above the ceiling of their namespace.

    docs/qrm/oom-priority.md describes how to install this webhook.
    """
    from pathlib import Path

    from pysedna.admission import Certificate
    from pysedna.admission.server import AdmissionServer
    from pysedna.controller.loop.reporting.metrics import CollectorRegistry
    from pysedna.controller.manager.health import HealthServer
    from qrm.webhook import Rules, manifests
    from qrm.webhook.manifests import NAME

    if not https:
        raise click.UsageError("--https: expected an address such as :8443")
    set_up_logging(log_level)
    with one_line_errors():
        pair = Certificate(certificate, key)
        # Check that the certificate is valid for the DNS name of the webhook's Service. With a wrong certificate, each
        # call from the API server to the webhook fails. With `failurePolicy: Ignore`, the API server then admits all
        # pods unchecked, so the mistake could go unnoticed.
        if print_config:
            pair.check(f"{NAME}.{namespace}.svc")
    if print_config:
        files = (Path(certificate).read_bytes(), Path(key).read_bytes())
        print_yaml(manifests(*files, namespace=namespace, failure_policy=failure_policy))
        return
    _limit_fragmentation()
    registry = CollectorRegistry()
    server = AdmissionServer(https, pair, handlers(Rules(ceilings)), registry=registry)
    health = HealthServer(http, {"healthz": {}, "readyz": {}}, registry) if http else None
    with stop_signal() as wait, one_line_errors():
        try:
            server.start()
        except OSError as error:
            raise Failure(f"cannot listen on {https}: {error.strerror}; choose another address with --https") from error
        try:
            if health is not None:
                health.start()
            host = https.rpartition(":")[0]
            where = f"; health checks and metrics on http://{health.address}" if health is not None else ""
            click.echo(f"listening on https://{host}:{server.port}{where}")
            wait()
        finally:
            server.stop()
            if health is not None:
                health.stop()


def _limit_fragmentation() -> None:
    """Make glibc return large blocks of memory to the operating system when they are freed.

    Otherwise a series of large AdmissionReview requests can double the peak memory use.
    """
    if sys.platform == "linux":
        import ctypes

        if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):
            mallopt(_M_MMAP_THRESHOLD, 128 << 10)


def handlers(rules: Rules) -> dict[str, Handler]:
    """Return a dict that maps the webhook's URL path to its handler. The handler validates pods against `rules`."""
    from informers.kinds import POD
    from pysedna.admission.functions import handler
    from pysedna.controller import Webhook

    # Validate one pod at a time. Parsing an annotation can use megabytes of memory, and threads do not speed it up.
    lock = threading.Lock()

    def validate(pod: dict[str, Any], request: AdmissionRequest[dict[str, Any]]) -> None:
        with lock:
            decision = rules.decide(pod, request.old, namespace=request.namespace)
        if decision.problem:
            request.deny(decision.problem, field=decision.field)
        for warning in decision.warnings:
            request.warn(warning)

    webhook = Webhook(POD, validate)
    return {webhook.path: handler(webhook)}
