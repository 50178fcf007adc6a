"""The Python names of generated classes and their fields. Does no I/O.

The name of a class begins with its kind, and depends only on the schema of that kind. So a module keeps its names if it
is generated again with more CRDs.
"""

import keyword
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import chain, count

type Path = tuple[str, ...]
"""A kind, followed by the fields that lead to an object in its schema, all in PascalCase."""

_WORD = re.compile(r"[Kk]\ds|K\dS(?![a-z])|[A-Z]{2,}s(?![a-z])|IP[vV]\d|[A-Z]+\d*(?![a-z])|[A-Z]?[a-z]+\d*|\d+")
HIDDEN = frozenset({"bool", "dict", "field", "float", "int", "list", "str"})
"""Names that a field must not have. A field named `list` would break the annotation `list[str]` of a later field."""
_SINGULARS = (("ies$", "y"), ("(ss|ch|sh|x|tus|lias)es$", r"\1"), ("(?<!s|u|i)(?<!lia)(?<!Tl|Dn)(?<!K8)s$", ""))


def field_names(keys: Iterable[str], inherited: Iterable[str] = ()) -> dict[str, str]:
    """Return the Python name for each key of an object: "pod_ips" for podIPs, "from_" for from."""
    names, taken = {}, {*keyword.kwlist, *HIDDEN, *inherited}
    # Two keys can have the same snake_case form, as Istio's mirror_percent and mirrorPercent do. Handle the keys that
    # are already in snake_case first, so that they keep their name.
    for key in sorted(keys, key=lambda key: key != _snake(key)):
        name = _snake(key)
        while name in taken:
            name += "_"
        taken.add(name)
        names[key] = name
    return names


def class_names(classes: Sequence[Sequence[Path]], taken: set[str]) -> list[str]:
    """Return a name for each class of one kind, and add it to `taken`.

    A class gets the shortest name that fits all its places, and no other class.

    :param classes: for each class, the places at which it occurs, beginning with the shortest
    """
    common = [[name for name in _names(paths[0]) if all(name in _names(each) for each in paths)] for paths in classes]
    counts = Counter(chain.from_iterable(common))
    names = {}
    for index in sorted(range(len(classes)), key=lambda index: (len(classes[index][0]), -len(classes[index]))):
        paths = classes[index]
        first = _names(paths[0])
        unique = [name for name in common[index] if counts[name] == 1]
        shared = common[index] if len(paths) > 1 or len(paths[0]) == 2 else []
        numbered = (f"{first[-1]}{number}" for number in count(2))
        names[index] = next(name for name in chain(unique, shared, first, numbered) if name not in taken)
        taken.add(names[index])
    return [names[index] for index in range(len(classes))]


def _names(path: Path) -> list[str]:
    """Return the possible names for the class of a field, shortest first.

    For ("Backup", "Spec", "Storage", "Bucket"), these are BackupBucket, BackupStorageBucket and
    BackupSpecStorageBucket.
    """
    kind, *steps = path
    inner = [step for step in steps[:-1] if step != "Spec"] + steps[-1:]
    suffixes = ["".join(inner[start:]) for start in reversed(range(len(inner)))]
    if steps[-1] in ("Spec", "Status", "Metadata") and len(steps) > 1:  # these would look like parts of the kind itself
        del suffixes[0]
    return [kind + suffix for suffix in dict.fromkeys([*suffixes, "".join(steps)])]


def _snake(key: str) -> str:
    name = "_".join(_WORD.findall(key)).lower()
    return name if name[:1].isalpha() else f"field_{name}"


def pascal(key: str) -> str:
    """Return the key of a field as a part of a class name."""
    return "".join(word[0].upper() + word[1:] for word in _WORD.findall(key)) or "Field"


def singular(name: str) -> str:
    """Return the name for an item of a list or map."""
    return next((re.sub(ending, new, name) for ending, new in _SINGULARS if re.search(ending, name)), name) or name
