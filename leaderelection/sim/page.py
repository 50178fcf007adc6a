"""Makes a page to explore a simulation in a browser.

The page simulates and draws in JavaScript, so that it can follow the mouse. `rules.js` has copies of the rules and the
drawing, and a test compares them with the originals. Some words and the style of the drawing are shared.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from importlib.resources import files
from string import Template

from leaderelection.sim.run import EFFECTS
from leaderelection.sim.svg import REASONS, STYLE
from leaderelection.sim.text import STATES

__all__ = ["page"]


def page(shown: Mapping[str, object]) -> str:
    """Return the page, which needs no other files and no network.

    :param shown: a run that was recorded, if it has a `log`, otherwise the settings that the user can change
    """
    shared = {"EFFECTS": EFFECTS, "REASONS": REASONS, "STATES": STATES, "STYLE": STYLE, "shown": shown}
    directory = files(__package__)
    return Template((directory / "page.html").read_text("utf-8")).substitute(
        shared=json.dumps(shared).replace("<", "\\u003c"),
        rules=(directory / "rules.js").read_text("utf-8"),
        page=(directory / "page.js").read_text("utf-8"),
    )
