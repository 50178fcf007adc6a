"""`Timeline`: a recorded simulation that can be drawn, or explored on a page in a browser.

The page simulates and draws in JavaScript, so that it can update while the user drags a control. `rules.js` therefore
has JavaScript copies of the election rules and of the drawing code. A test compares the copies with the Python code.
"""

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
        """Return a plain-text drawing for terminals."""
        return text(self)

    def svg(self) -> str:
        """Return an SVG drawing for documents."""
        return svg(self)

    def html(self) -> str:
        """Return a self-contained HTML page on which the user can explore the simulation."""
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
    """Return the simulator's HTML page, which needs no other files and no network.

    :param shown: the data to show. If the mapping has the key `log`, it holds a recorded simulation. Otherwise it holds
        the settings of a scenario, which the user can change on the page
    """
    shared = {"EFFECTS": EFFECTS, "REASONS": REASONS, "STATES": STATES, "STYLE": STYLE, "shown": shown}
    directory = files(__package__)
    return Template((directory / "page.html").read_text("utf-8")).substitute(
        shared=json.dumps(shared).replace("<", "\\u003c"),
        rules=(directory / "rules.js").read_text("utf-8"),
        page=(directory / "page.js").read_text("utf-8"),
    )
