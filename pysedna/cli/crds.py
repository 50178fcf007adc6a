"""`pysedna crds`: prints custom resource definitions as YAML."""

from pathlib import Path

import click

from pysedna.cli.common import print_yaml


@click.command("crds")
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path), required=False)
def command(file: Path | None) -> None:
    """Print the CRDs that FILE defines, or by default those that `pysedna manager` needs.

    Install them with: pysedna crds | kubectl apply -f -
    """
    if file is not None:
        from pysedna.cli.controller_file import ControllerFile
        from pysedna.controller.webhooks.conversion import needs_conversion

        definitions = ControllerFile(file).crds()
        for definition in filter(needs_conversion, definitions):
            name = definition["metadata"]["name"]
            click.echo(f"{name} cannot be installed without its conversion webhook: use pysedna manifests", err=True)
        print_yaml(definitions)
        return
    from pysedna.sedna.api.crds import crds

    print_yaml(crds())
