"""`pysedna manifests`: writes the kustomization that runs a controller in a cluster.

The module `declarations` finds out what the controller needs. The module `objects` turns those declarations and the
command's options into YAML, and the module `folder` writes the files. The module `reconcilers` warns if a new release
would leave finalizers or children behind.
"""

import os
import re
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pysedna.cli import origins
from pysedna.cli.common import Failure
from pysedna.cli.operator.controller_module import ControllerModule, ModuleLocation, file_or_module
from pysedna.cli.operator.manifests import folder

if TYPE_CHECKING:
    from pysedna.cli.operator.manifests.objects import Declarations
    from pysedna.cli.operator.manifests.options import Options

DEFAULT_FOLDER = "manifests"
# Client-side `kubectl apply` copies each object into an annotation, and annotations are limited to this size. A larger
# CRD must therefore be applied with --server-side.
_MAX_ANNOTATION_BYTES = 256 * 1024
_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----\n[\w+/=\n]+-----END CERTIFICATE-----")


@click.command("manifests", short_help="Write an operator's CRDs, RBAC and Deployment.")
@click.argument("controller", callback=file_or_module)
@click.option(
    "-o",
    "--output",
    type=click.Path(file_okay=False, path_type=Path),
    help=f"Folder to write. Default: {DEFAULT_FOLDER}, beside a file, or in the current directory for a module.",
)
@click.option("--check", is_flag=True, help="Write nothing, and fail if the folder is not up to date.")
@click.option(
    "--name",
    metavar="NAME",
    help="Name of the objects. Default: that of CONTROLLER; for controller.py or main.py, that of its directory "
    "or package.",
)
@click.option(
    "--image",
    metavar="IMAGE",
    help="Image with pysedna, and the module installed or the file in its WORKDIR. Default: NAME:1.",
)
@click.option(
    "--install-namespace",
    metavar="NAME",
    help="Existing namespace to run the controller in. Default: a new one, NAME-system.",
)
@click.option(
    "-n",
    "--namespace",
    metavar="NAME",
    multiple=True,
    help="Manage only objects in this namespace, with a Role; can be repeated. Default: all namespaces.",
)
@click.option("--per-namespace", is_flag=True, help="Run a Deployment for each --namespace.")
@click.option(
    "--sharded",
    is_flag=True,
    help="Divide the objects among all replicas. There is one replica until you add more with kubectl scale. "
    "Provisional.",
)
@click.option(
    "--tls-secret",
    metavar="NAME",
    help="Existing Secret with the certificate of the webhooks. Default: cert-manager issues one.",
)
@click.option("--ca-file", type=_FILE, help="With --tls-secret: the certificate of the CA that has signed it.")
def command(controller: ModuleLocation, output: Path | None, check: bool, **values: Any) -> None:
    """Write a kustomization that runs CONTROLLER: CRDs, RBAC, a Deployment and webhooks.

    CONTROLLER is a file or a module, as for `pysedna run`.

    The manifests are derived from what the function setup(manager) declares, so no cluster is needed. Install them
    with: kubectl apply -k manifests

    The options that you pass are saved in options.yaml in the output folder, and apply to later runs and to --check.
    """
    from pysedna.cli.operator.manifests.objects import CERTIFICATE_FILE, leftovers, removal_recipes
    from pysedna.cli.operator.manifests.reconcilers import warnings

    target = output or (controller.file.parent if controller.file else Path()) / DEFAULT_FOLDER
    given = {name.replace("_", "-"): value for name, value in values.items() if value not in (None, (), False)}
    desired, declared, options = generate(controller, target, given)
    before = folder.read(target)
    for warning in warnings(before, desired):
        click.echo(warning, err=True)
    if check:
        if differences := folder.compare(target, desired):
            for path, difference in differences.items():
                click.echo(f"{path} is {difference}", err=True)
            arguments = [str(controller), *_arguments(given | ({"output": output} if output else {}))]
            raise Failure(f"the manifests are not up to date; run: pysedna manifests {shlex.join(arguments)}")
        click.echo(f"{target} is up to date")
        return
    differences = folder.update(target, desired)
    for path, difference in differences.items():
        click.echo(f"{'deleted' if difference == 'obsolete' else 'wrote'} {path}")
    if not differences:
        click.echo(f"{target} is up to date")
        return
    # `kubectl apply` does not delete objects that the new manifests no longer contain, such as a renamed Deployment.
    # The old Deployment must be deleted before the new one is installed, or both would reconcile the same objects. So
    # print the `kubectl delete` commands before the install command.
    if commands := leftovers(before, desired):
        heading = "if the previous version is installed, first delete what is no longer needed:"
        click.echo("\n  ".join([heading, *commands]))
    if CERTIFICATE_FILE in desired:
        click.echo("the webhooks need cert-manager in the cluster; to do without it, pass --tls-secret and --ca-file")
    server_side = " --server-side" if len(desired.get("crds.yaml", "")) > _MAX_ANNOTATION_BYTES else ""
    click.echo(f"to install: kubectl apply{server_side} -k {shlex.quote(str(target))}")
    if recipes := removal_recipes(declared, options, shlex.quote(str(target))):
        click.echo("\n".join(["", *recipes]))


def generate(
    controller: ModuleLocation, target: Path, given: Mapping[str, Any]
) -> "tuple[dict[str, str], Declarations, Options]":
    """Return the desired files of the folder `target`, together with the declarations and options behind these files.

    The options in `given` override the options that are saved in the folder.
    """
    from pysedna.cli.operator.manifests.declarations import declarations_of
    from pysedna.cli.operator.manifests.objects import files

    options = _options(controller, target, given)
    ca = None if options.ca_file is None else _certificates(Path(os.path.normpath(target / options.ca_file)))
    declared = declarations_of(ControllerModule(controller), options)
    try:
        return files(declared, options, ca), declared, options
    except ValueError as error:
        raise Failure(str(error)) from error


def _options(controller: ModuleLocation, target: Path, given: Mapping[str, Any]) -> "Options":
    import msgspec

    from informers import YAMLError, yaml
    from pysedna.cli.operator.manifests.options import OPTIONS_FILE, Options

    path = target / OPTIONS_FILE
    source = os.path.relpath(controller.file, target) if controller.file else controller.argument
    try:
        saved = msgspec.convert(yaml.load(folder.read(target).get(OPTIONS_FILE, "{}")) or {}, dict[str, Any])
    except (YAMLError, msgspec.ValidationError) as error:
        raise Failure(f"{path}: {error}") from error
    if saved.get("controller", source) != source:
        raise Failure(f"{path} is for {saved['controller']}; change it there, or choose another folder with --output")
    origins.remember({f"--{name}": str(path) for name in saved})
    values = {"controller": source, **saved, **given}
    if "ca-file" in given:
        values["ca-file"] = os.path.relpath(given["ca-file"], target)
    values.setdefault("name", controller.default_name)
    values.setdefault("image", f"{values['name']}:1")
    try:
        return msgspec.convert(values, Options)
    except msgspec.ValidationError as error:
        # An error from our own validation in `Options` starts with the option's name, such as "--name". Any other
        # error comes from msgspec, which has found an unknown key or a wrong type. Only options.yaml can contain such
        # mistakes, so put the path of that file in front of the message.
        raise click.UsageError(str(error) if str(error).startswith("--") else f"{path}: {error}") from error


def _certificates(path: Path) -> bytes:
    """Return only the certificates in a PEM file, because the file may also contain a private key."""
    found = _CERTIFICATE.findall(path.read_bytes().replace(b"\r", b"")) if path.is_file() else []
    if not found:
        raise Failure(f"--ca-file: expected a certificate in PEM format in {path}")
    return b"\n".join(found) + b"\n"


def _arguments(options: Mapping[str, Any]) -> list[str]:
    return [
        f"--{name}" if value is True else f"--{name}={value}"
        for name, values in options.items()
        for value in (values if isinstance(values, tuple) else [values])
    ]
