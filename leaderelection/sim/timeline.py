"""`Timeline`: a recorded run that can be drawn, or explored on a page in a browser.

The page simulates and draws in JavaScript, so that it can follow the mouse. `rules.js` has copies of the rules and the
drawing, and a test compares them with the originals.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from importlib.resources import files
from string import Template

from leaderelection.sim.run import EFFECTS, SimRecording
from leaderelection.sim.svg import REASONS, STYLE, svg
from leaderelection.sim.text import STATES, text


class Timeline(SimRecording):
    """A recorded simulation, and its drawings."""

    def text(self) -> str:
        """Return a drawing for terminals."""
        return text(self)

    def svg(self) -> str:
        """Return a drawing for documents."""
        return svg(self)

    def html(self) -> str:
        """Return a page to explore the run in a browser. It needs no other files."""
        return page(
            {
                "lease": self.config.lease_duration,
                "renew": self.config.renew_deadline,
                "retry": self.config.retry_period,
                "names": self.names,
                "rates": [rate.as_integer_ratio() for rate in self.rates],
                "end": self.end,
                "log": self.log,
            }
        )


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
