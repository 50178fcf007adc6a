"""Remembers the reconcilers of a release, and warns of what the next one would leave behind. Pure.

A cluster knows a reconciler only by its name, which is in its finalizer and in a label of its children. An operator
looks for neither under another name, nor among kinds that it does not own.
"""

from collections.abc import Iterator, Mapping, Sequence

import msgspec

from informers import YAMLError, yaml

RECONCILERS_FILE = "reconcilers.yaml"

Owned = Mapping[str, Sequence[str]]
"""The kinds in `owns` by the name of the reconciler. They have no version, as in "Deployment.apps"."""


def to_yaml(owned: Owned) -> str:
    """Return the text of `RECONCILERS_FILE`."""
    comment = "# The reconcilers and the kinds that they own. The next run warns if one of them is gone.\n"
    return comment + yaml.dump({name: sorted(set(owned[name])) for name in sorted(owned)})


def warnings(before: Mapping[str, str], after: Mapping[str, str]) -> Iterator[str]:
    """Yield a warning for each reconciler, and each owned kind, that is in the files `before` but not `after`."""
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
    except (YAMLError, msgspec.ValidationError):  # such as a merge conflict, which generating the file again resolves
        return {}
