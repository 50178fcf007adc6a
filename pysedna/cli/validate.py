"""`pysedna validate`: checks manifests without a cluster."""

from typing import IO

import click

from pysedna.cli.common import Failure


@click.command("validate")
@click.argument("files", metavar="FILE...", type=click.File(), nargs=-1, required=True)
def command(files: tuple[IO[str], ...]) -> None:
    """Check manifests without a cluster. `-` reads standard input.

    The rules are those of the API server, with the Sedna kinds installed, and those of the controllers. Each mistake is
    reported with its file, line and field. Objects that a manifest refers to are not looked up.
    """
    from informers.extras import needs_extra

    with needs_extra("localcluster", "validate"):
        from pysedna.sedna.validate import problems

    count = 0
    for file in files:
        for problem in problems(file.read()):
            count += 1
            click.echo(f"{file.name}:{problem.line}: {problem.text}")
    if count:
        raise Failure(f"{count} {'mistake' if count == 1 else 'mistakes'} found")
    click.echo("no mistakes found", err=True)
