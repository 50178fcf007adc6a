"""`pysedna models`: prints typed classes for custom kinds, like the tool kopium from the kube-rs project.

The module `shapes` decides which classes to generate, and `names` how to name them. The module `embedded` recognizes
the parts of a schema for which lightkube already has classes. The module `source` runs datamodel-code-generator to
write the Python code.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import click

from pysedna.cli.common import Failure, connect, connection_options, one_line_errors
from pysedna.cli.manifest_files import SUFFIXES, read_files


@click.command("models", short_help="Print typed Python classes for the kinds in CRDs.")
@click.argument("sources", metavar="CRD...", nargs=-1, required=True)
@click.option(
    "--api-version",
    "api_versions",
    metavar="GROUP/VERSION",
    multiple=True,
    help="Version to use for the kinds of a group; can be repeated. Default: the storage version.",
)
@click.option(
    "-o", "--output", type=click.Path(dir_okay=False, path_type=Path), help="File to write. Default: standard output."
)
@connection_options
def command(
    sources: tuple[str, ...],
    api_versions: tuple[str, ...],
    output: Path | None,
    kubeconfig: str | None,
    context: str | None,
) -> None:
    """Print a Python module with typed classes for the kinds that CRDs define.

    Each CRD argument is a YAML or JSON file, a folder of such files, `-` for standard input, or the name of a
    CustomResourceDefinition in the cluster, such as certificates.cert-manager.io. Files are read as `kubectl apply -f`
    reads them. Objects that are not CRDs are ignored.

    The name of each class begins with its kind, as in RayClusterHeadGroupSpec. A class that several kinds share is
    defined under its name in the first kind, and its other names are aliases. Adding a CRD keeps these names, unless
    the new kind itself needs one of them. A newer version of a CRD can rename a class.

    Attributes are in snake_case, except inside built-in types such as a pod template. An optional field other than
    `status` defaults to None, which is not sent. A string enum becomes a Literal, which rejects other values. If the
    CRD has status.conditions, the status has the methods `set`, `condition` and `is_true`, like pysedna's Status.
    """
    from informers.support import needs_extra

    with needs_extra("codegen", "generating classes"):
        from pysedna.cli.operator.models.source import module_source

    crds = [crd for source in sources for crd in _load(source, kubeconfig, context)]
    try:
        text = module_source(crds, api_versions)
    except ValueError as error:
        raise Failure(str(error)) from error
    if output is None:
        click.echo(text.encode(), nl=False)  # Python source is UTF-8 in every locale
    else:
        output.write_text(text, "utf-8")


def _load(source: str, kubeconfig: str | None, context: str | None) -> Sequence[dict[str, Any]]:
    from informers import YAMLError, yaml
    from informers.kinds import CRD

    path = Path(source)
    if source != "-" and not path.exists() and "/" not in source and path.suffix not in SUFFIXES:
        with one_line_errors(), connect(kubeconfig, context) as client:
            return [client.resource(CRD).get(source).to_dict()]
    objects = []
    for name, text in read_files([source]):
        try:
            objects += [document.value for document in yaml.load_objects(text)]
        except YAMLError as error:
            raise Failure(f"{name}: {error}") from error
    crds = [obj for obj in objects if isinstance(obj, dict) and (obj.get("apiVersion"), obj.get("kind")) == CRD]
    if not crds:
        raise Failure(f"{source}: expected a CustomResourceDefinition of {CRD.api_version}, found none")
    return crds
