"""A Sphinx extension that links names in the Markdown pages to the reference.

The pages are also read in the repository, where Sphinx's roles would be noise. So they
write a plain `Manager` or `context.apply_children`, and this module adds the link.
"""

import re
from collections import defaultdict

from docutils import nodes
from sphinx.transforms.post_transforms import SphinxPostTransform
from sphinx.util.nodes import make_refnode

# A name, perhaps with its class or module and with arguments: `Owns(update=False)`.
NAME = re.compile(r"([A-Za-z]\w*(?:\.\w+)*)(?:\(.*\))?")
# The pages call instances of these classes by the name of the class.
INSTANCES = {"client": "Client", "context": "Context", "manager": "Manager"}
# In the pages, these words usually mean a condition, a reason or a kind of Kubernetes.
OTHER_MEANINGS = {
    "BadReport",
    "Event",
    "InsecureConnection",
    "Job",
    "Problem",
    "Record",
    "Table",
}


def unambiguous_names(objects):
    """Return the documented objects by each ending of their names that only one has.

    A single word must be a class or have an underscore. Any other word, such as `rule`,
    is more often a field or an argument than a function.
    """
    found = defaultdict(set)
    for name, entry in objects.items():
        if entry.aliased or entry.objtype == "module":
            continue
        parts = name.split(".")
        for start in range(len(parts) - 1):
            found[".".join(parts[start:])].add(entry)
        is_class = entry.objtype in ("class", "exception")
        if is_class or (entry.objtype in ("function", "method") and "_" in parts[-1]):
            found[parts[-1]].add(entry)
    return {
        name: next(iter(entries))
        for name, entries in found.items()
        if len(entries) == 1 and name not in OTHER_MEANINGS
    }


def can_be_linked(node):
    """Return whether a node is outside of all links and headings."""
    while node := node.parent:
        if isinstance(node, nodes.reference | nodes.title):
            return False
    return True


class LinkNames(SphinxPostTransform):
    default_priority = 20  # after the explicit links have been resolved

    def run(self):
        page = self.env.docname
        if page.startswith("reference/") and self.document["source"].endswith(".rst"):
            return
        targets = unambiguous_names(self.env.domains["py"].objects)
        for code in list(self.document.findall(nodes.literal)):
            if not (found := NAME.fullmatch(code.astext())) or not can_be_linked(code):
                continue
            first, dot, rest = found[1].partition(".")
            if target := targets.get(
                INSTANCES.get(first, first) + dot + rest if dot else first
            ):
                link = make_refnode(
                    self.app.builder,
                    page,
                    target.docname,
                    target.node_id,
                    code.deepcopy(),
                )
                code.replace_self(link)


def setup(app):
    app.add_post_transform(LinkNames)
    return {"parallel_read_safe": True}
