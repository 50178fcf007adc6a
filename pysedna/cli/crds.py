"""`pysedna crds`: prints custom resource definitions as YAML."""

import click

from pysedna.cli.common import print_yaml
from pysedna.cli.operator.controller_module import ControllerModule, ModuleLocation, file_or_module
from pysedna.cli.sedna.plugins import inspect_controllers


@click.command("crds", short_help="Print the CRDs of an operator, or those of Sedna.")
@click.argument("controller", callback=file_or_module, required=False)
def command(controller: ModuleLocation | None) -> None:
    """Print the CRDs that CONTROLLER defines, or by default the CRDs that `pysedna manager` needs.

    CONTROLLER is a file or a module, as for `pysedna run`. If you omit CONTROLLER, the command prints the CRDs of
    Sedna, followed by the CRDs of the installed plug-ins.

    Install them with: pysedna crds | kubectl apply -f -
    """
    if controller is not None:
        from pysedna.cli.operator.manifests.declarations import crds_of
        from pysedna.controller.webhooks.conversion import needs_conversion

        definitions = crds_of(ControllerModule(controller), controller.default_name)
        if not definitions:
            click.echo(f"{controller} defines no CRD; a custom kind needs a line like CRD = crd(MyKind)", err=True)
        for definition in filter(needs_conversion, definitions):
            name = definition["metadata"]["name"]
            click.echo(f"{name} cannot be installed without its conversion webhook: use pysedna manifests", err=True)
        print_yaml(definitions)
        return
    print_yaml(inspect_controllers().crds())
