"""Reports a module of another project that has the name of one of our packages, and so hides that package.

The folder of a script comes first on `sys.path`, so a user's own `workqueue.py` is imported instead of our package.
Without this check, the error would be about a missing name, and would not mention the user's file.
"""

import sys

# The location of a package does not tell whose it is, because pip lets another project overwrite the package in place.
_MARKER = b"This package is part of the distribution pysedna."


def check_not_hidden(*packages: str) -> None:
    """Raise ImportError if the import system now finds another module under the name of one of `packages`.

    The other module is only read and never run, because it might import our packages itself.
    """
    for package in packages:
        specs = (finder.find_spec(package, None) for finder in sys.meta_path if hasattr(finder, "find_spec"))
        if (spec := next(filter(None, specs), None)) is None:
            continue
        # A folder without `__init__.py` has no origin.
        path = spec.origin or next(iter(spec.submodule_search_locations or ()), package)
        if spec.origin is None or _lacks_marker(path):
            raise ImportError(
                f"{path} hides the package {package!r} of pysedna: rename your module or folder. "
                "If it belongs to another project, uninstall that project and reinstall pysedna",
                name=package,
                path=path,
            )


def _lacks_marker(path: str) -> bool:
    try:
        with open(path, "rb") as file:
            return _MARKER not in file.read()
    except OSError:  # a module in a zip file or in a frozen program cannot be checked
        return False
