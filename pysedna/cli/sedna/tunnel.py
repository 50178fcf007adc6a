"""`pysedna tunnel`: connects Sedna's local controller, which runs in the same pod, to the manager."""

from pathlib import Path

import click

from pysedna.cli.common import address, log_level_option, one_line_errors, set_up_logging

_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)


@click.command("tunnel", short_help="Add TLS and a token to a local controller's connections.")
@click.option("--manager", metavar="HOST:PORT", required=True, callback=address, help="Edge port of the manager.")
@click.option("--certificate", type=_FILE, required=True, help="PEM file with the manager's own certificate.")
@click.option("--token", type=_FILE, required=True, help="File with the token of this node. It may be replaced.")
@click.option("--port", type=click.IntRange(1, 65535), default=9000, help="Port on 127.0.0.1 for the local controller.")
@log_level_option
def command(manager: str, certificate: Path, token: Path, port: int, log_level: str) -> None:
    """Add TLS and the node's token to the connections of Sedna's local controller, until SIGTERM or Ctrl-C.

    Any client that can reach --port can act as the node. So run the tunnel and the local controller in the same pod,
    and do not let that pod use the host network.
    """
    import asyncio
    import contextlib
    import signal

    from pysedna.sedna.edge.tunnel import Tunnel
    from pysedna.serving.addresses import listen, parse_address

    if not manager:
        raise click.UsageError("--manager: expected HOST:PORT, got ''")
    set_up_logging(log_level)
    tunnel = Tunnel(*parse_address(manager), certificate, token)

    async def serve() -> None:
        with listen("127.0.0.1", port) as listener, contextlib.suppress(asyncio.CancelledError):
            serving = asyncio.create_task(tunnel.serve(listener))
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, serving.cancel)
            await serving

    with one_line_errors():
        asyncio.run(serve())
