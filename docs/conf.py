"""Settings of the documentation site, which `make docs` builds.

Each folder beside this file is a section of the site.
"""

import builtins
import re
from importlib import metadata

from sphinx.addnodes import pending_xref

project = "pysedna"
copyright = "The pysedna developers"
release = metadata.version("pysedna")

extensions = [
    "myst_parser",
    "sphinx.ext.autodoc",
    "sphinx.ext.autosummary",
    "sphinx_click",
    "sphinx_copybutton",
    "sphinxcontrib.mermaid",
]
exclude_patterns = ["README.md"]  # included by index.rst

highlight_language = "none"  # of blocks that do not name one, such as commands
html_theme = "furo"
html_title = "pysedna"
html_copy_source = False

smartquotes = False  # it would turn the -- of options into a dash
myst_heading_anchors = 3  # the anchors that web views of repositories have, too
myst_fence_as_directive = ["mermaid"]
mermaid_height = "auto"

default_role = "py:obj"  # `Name` in a docstring is a link if `Name` is documented
autodoc_default_options = {"members": True}
autosummary_generate = False
autodoc_member_order = "bysource"
autodoc_preserve_defaults = True
autodoc_typehints_format = "short"
python_use_unqualified_type_names = True


def errors_are_elsewhere(app, what, name, obj, skip, options):
    """Leave errors to the page reference/errors, because a package has many of them."""
    is_error = isinstance(obj, type) and issubclass(obj, Exception)
    return True if is_error and app.env.docname != "reference/errors" else None


def separate(found):
    """End the code before the letter that follows it."""
    return f"{found[1]}\\ {found[2]}" if found[2] else found[1]


def read_as_written(app, what, name, obj, options, lines):
    """Accept what reStructuredText does not: `Object`s, and trees of exceptions."""
    lines[:] = [re.sub(r"(`[^`]+`)(\w?)", separate, line) for line in lines]
    for number, line in enumerate(lines):
        if line.startswith(("├", "└")):
            start, end = number - 1, lines.index("", number)
            lines[start:end] = ["::", "", *(f"   {line}" for line in lines[start:end])]
            return


def leave_builtins_unlinked(app, doctree):
    """Do not link the type `object` or `list` to an attribute of that name."""
    for reference in doctree.findall(pending_xref):
        if reference["reftype"] == "class" and hasattr(
            builtins, reference["reftarget"]
        ):
            reference.attributes.pop("refspecific", None)


def setup(app):
    app.connect("doctree-read", leave_builtins_unlinked)
    app.connect("autodoc-skip-member", errors_are_elsewhere)
    app.connect("autodoc-process-docstring", read_as_written)
