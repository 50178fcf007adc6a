"""Records the reconcilers of a release, and warns about objects that the next release would abandon. Does no I/O.

In the cluster, a reconciler is identified only by its name. The name appears in the reconciler's finalizer and in a
label on its children. If a reconciler is renamed, the operator no longer finds the old finalizers and children. If a
kind is removed from the reconciler's argument `owns`, the operator no longer looks for children of that kind.
"""

from collections.abc import Iterator, Mapping, Sequence

import msgspec

from informers import YAMLError, yaml

RECONCILERS_FILE = "reconcilers.yaml"

type Owned = Mapping[str, Sequence[str]]
"""Maps the name of each reconciler to the kinds that it owns. Kinds have no version, as in "Deployment.apps"."""


def to_yaml(owned: Owned) -> str:
    """Return the text of `RECONCILERS_FILE`."""
    comment = "# The reconcilers and the kinds that they own. The next run warns if one of them is gone.\n"
    return comment + yaml.dump({name: sorted(set(owned[name])) for name in sorted(owned)})


def warnings(before: Mapping[str, str], after: Mapping[str, str]) -> Iterator[str]:
    """Yield a warning for each reconciler or owned kind that the previous release had, and the next release lacks.

    `before` holds the generated files of the previous release, and `after` those of the next release.
    """
    now = _read(after)
    for name, kinds in _read(before).items():
        if name not in now:
            yield (
                f"warning: there is no longer a reconciler named {name}. If the previous version is installed, objects "
                f"with the finalizer pysedna.io/{name} can no longer be deleted, and the operator no longer updates or "
                f'deletes the children of that reconciler. If it was renamed, pass name="{name}" to manager.reconciler.'
            ) + _list_command_hint(name, kinds)
        for kind in (kind for kind in kinds if kind not in now.get(name, kinds)):
            yield (
                f"warning: the reconciler {name} no longer owns {kind}. If the previous version is installed, the "
                f"operator no longer updates or deletes its children of that kind. To get rid of them, keep the kind "
                "in owns for one more release, in which reconcile no longer applies them. Their data is then lost."
            ) + _list_command_hint(name, [kind])


def _list_command_hint(name: str, kinds: Sequence[str]) -> str:
    command = f"kubectl get {','.join(kinds)} --all-namespaces --selector pysedna.io/controller={name}"
    return f" To list the children:\n  {command}" if kinds else ""


def _read(texts: Mapping[str, str]) -> Owned:
    try:
        return msgspec.convert(yaml.load(texts.get(RECONCILERS_FILE, "{}")), dict[str, list[str]])
    except YAMLError, msgspec.ValidationError:
        # The file is damaged, for example by merge conflict markers. Treat it as empty, because `pysedna manifests`
        # overwrites it anyway.
        return {}
