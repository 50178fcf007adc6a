"""Draws a simulation as SVG.

The top of the drawing shows the faults, which are the periods in which a candidate is cut off or paused. Below them is
one horizontal lane per candidate, and the number of leaders is at the bottom. Labels above each lane explain why the
candidate's state changes.

Each state has its own shape, so the drawing can be read without colours. A thick bar means that the candidate leads,
and a thin line means that it waits. A dashed line means that it is cut off, and a dotted line means that it is paused.
"""

from collections.abc import Iterable
from html import escape
from typing import NamedTuple

from leaderelection.sim.run import SimRecording, Span, figure, number
from leaderelection.sim.text import STATES

_WIDTH = 720
_LETTER = 6.4
"""The average width of a letter in pixels."""
_LANE = 40
_FAULT = 26
_HANDLE = 28
"""The room in pixels that the page needs on each side of a fault, for the handle with which the user drags it."""

REASONS = {"leads cut": "does not renew", "": "sees no change"}
"""The labels that explain a change of leadership, keyed by the candidate's state before the change.

A leader that is cut off ("leads cut") stops because it does not renew. That label begins at the last renewal, which
may precede the cut. A waiting candidate ("") takes over because it sees no change of the lease.
"""

STYLE = """
.timeline{font:12px system-ui,sans-serif;fill:#1c2024}
.timeline path{fill:none;stroke:#5c6872;stroke-width:1.5}
.timeline .soft{fill:#5c6872}
.timeline .paper{fill:#fff;stroke:#fff}
.timeline .cut{stroke-width:4;stroke-dasharray:5 4}
.timeline .paused{stroke-width:4;stroke-dasharray:1.5 4}
.timeline .leads{stroke:#1d5ea8;stroke-width:14;stroke-dasharray:none}
.timeline .leads.cut{stroke-dasharray:4 2}
.timeline .hollow{stroke-width:10}
.timeline .one{stroke:#1d5ea8;stroke-width:4}
.timeline .many{stroke:#b8480b;stroke-width:4}
.timeline circle{fill:#b8480b;stroke:#fff;stroke-width:1.5}
.timeline rect.many{fill:#b8480b;stroke:none;opacity:.14}
.timeline rect.none{fill:#5c6872;opacity:.16}
@media screen and (prefers-color-scheme:dark){
.timeline{fill:#e8eaec}
.timeline path{stroke:#9ca7b1}
.timeline .soft{fill:#9ca7b1}
.timeline .paper{fill:#15181b;stroke:#15181b}
.timeline .leads,.timeline .one{stroke:#74b0f4}
.timeline .many{stroke:#ff9b54}
.timeline circle{fill:#ff9b54;stroke:#15181b}
.timeline rect.many{fill:#ff9b54}
}
"""


class Frame(NamedTuple):
    """The layout of a drawing, in pixels.

    The time axis runs from `left` to `right`. The horizontal lanes of the candidates lie between `top` and `bottom`.
    """

    width: int
    left: int
    right: int
    top: int
    bottom: int
    letters: int
    """The maximum displayed length of a candidate's name, in letters. Longer names are shortened."""
    spread: int
    """The room that the bars of more than two leaders need above and below those of two."""

    @classmethod
    def of(cls, run: SimRecording) -> Frame:
        """Compute the size and the margins of the drawing of the simulation `run`."""
        letters = min(max(map(len, run.names)), _WIDTH // 30)
        top = 22 + _FAULT * len(run.faults())
        spread = 6 * max([0, *(span.value - 2 for span in run.leaders())])
        bottom = top + _LANE * (len(run.names) + 1) + 2 * spread
        return cls(_WIDTH, 16 + 8 * letters, _WIDTH - 14, top, bottom, letters, spread)


class _Label(NamedTuple):
    """A text label, which is placed at the time `start` on the time axis.

    If `end` is set, the text begins at `start` and must fit before `end`. Otherwise the text is drawn to the right of
    `start`, or to the left if there is no room on the right.
    """

    start: int
    texts: tuple[str, ...]
    """Alternative texts for the label. The first text that fits is drawn."""
    end: int | None = None


def svg(run: SimRecording) -> str:
    """Return the drawing as an SVG document, which can also be part of an HTML page."""
    drawing = _Drawing(run)
    drawing.faults()
    drawing.axis()
    drawing.shades()
    for index, name in enumerate(run.names):
        drawing.lane(name, drawing.frame.top + _LANE * index + 26)
    drawing.leaders(drawing.frame.bottom - 12 - drawing.frame.spread)
    width, height = drawing.frame.width, drawing.frame.bottom
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" class="timeline" width="{width}" height="{height}" '
        f'viewBox="0 0 {width} {height}" role="img" aria-label="{escape(run.summary())}"><style>{STYLE}</style>\n'
        f'<rect class="paper" width="{width}" height="{height}"/>\n' + "\n".join(drawing.parts) + "\n</svg>\n"
    )


class _Drawing:
    def __init__(self, run: SimRecording) -> None:
        self.run = run
        self.frame = Frame.of(run)
        self.parts: list[str] = []
        self._scale = (self.frame.right - self.frame.left) / max(run.end, 1)
        self._marks: list[int] = []

    def faults(self) -> None:
        """Draw a line for each period in which a candidate is cut off or paused.

        The start and end times of each period are also written on the time axis, where there is room. A period that
        reaches the end of the axis has no end time.
        """
        for index, (kind, name, spans) in enumerate(self.run.faults()):
            y = 22 + _FAULT * index
            text = f"{self._shortened(name)} {'cut off' if kind == 'cut' else kind}"
            for span in spans:
                self._line(kind, span, y)
                self._mark(span.start, ' font-weight="600"')
                if span.end < self.run.end:
                    self._mark(span.end, ' font-weight="600"')
            self._name_fault(text, spans, y + 17)

    def axis(self) -> None:
        """Label the time axis at regular intervals, such as every 10 seconds, where there is room."""
        step = next((step for step in (1, 5, 10, 20, 50, 100, 200, 500) if step * self._scale >= 30), 1000)
        for time in range(0, self.run.end + 1, step):
            self._mark(time, ' class="soft"')

    def shades(self) -> None:
        """Shade the periods in which there is no leader, or more than one leader."""
        for span in self.run.leaders():
            if span.value != 1:
                x, width = number(self._x(span.start)), number(span.length * self._scale)
                y, height = self.frame.top, self.frame.bottom - self.frame.top
                kind = "many" if span.value else "none"
                self.parts.append(f'<rect class="{kind}" x="{x}" y="{y}" width="{width}" height="{height}"/>')

    def lane(self, name: str, y: int) -> None:
        """Draw the row that shows one candidate's states over time, with labels that explain why the state changes."""
        spans, moves = self.run.states(name), self.run.moves(name)
        self._text(self.frame.left - 10, y + 4, self._shortened(name), ' font-weight="600" text-anchor="end"')
        for span in spans:
            self._line(span.value or "waits", span, y)
            if span.value == "leads paused":
                self._line("paper hollow", span, y)
            self._notches(name, span, y)
        labels = [_Label(move.when, (move.text,)) for move in moves]
        for move in moves:
            before = next((span.value for span in spans if span.end == move.when), "paused")
            if reason := REASONS.get(before):
                labels.append(_Label(move.since, (f"{reason} for {move.when - move.since} s", reason), move.when))
        labels += [_Label(span.start, (STATES[span.value][2:],), span.end) for span in spans]
        self._labels(y - 12, labels)

    def leaders(self, y: int) -> None:
        """Draw the bottom row, which has one line per current leader and a dot for each action of a former leader."""
        spans = self.run.leaders()
        for span in spans:
            for index in range(span.value):
                self._line("many" if span.value > 1 else "one", span, y + 6 * (2 * index - span.value + 1))
        radius = number(min(4, self._scale * 0.4))
        for entry in self.run.log:
            if entry.what == "stale act":
                self.parts.append(f'<circle cx="{number(self._x(entry.when))}" cy="{y}" r="{radius}"/>')
        labels = []
        for span in spans:
            if span.value != 1:
                leaders, length = _leaders(span.value), figure(span.length, cut_off=span.end == self.run.end)
                labels.append(_Label(span.start, (f"{leaders} for {length} s", leaders)))
        labels += [_Label(span.start, ("one leader",), span.end) for span in spans if span.value == 1][:1]
        self._labels(y - 14 - self.frame.spread, labels)

    def _name_fault(self, text: str, spans: list[Span[bool]], y: int) -> None:
        """Write `text` below each span that is long enough. If no span is, write `text` beside the first span."""
        width = len(text) * _LETTER
        long_spans = [span for span in spans if span.length * self._scale > width + 8]
        for span in long_spans:
            self._text(self._x((span.start + span.end) / 2), y, text, ' text-anchor="middle"')
        if long_spans:
            return
        after, before = self._x(spans[0].end) + _HANDLE, self._x(spans[0].start) - _HANDLE
        if after + width <= self.frame.width:
            self._text(after, y, text)
        else:
            self._text(max(before, width), y, text, ' text-anchor="end"')

    def _shortened(self, name: str) -> str:
        letters = self.frame.letters
        return name if len(name) <= letters else "…" + name[1 - letters :]

    def _notches(self, name: str, span: Span[str], y: int) -> None:
        """Draw a short vertical mark each time that the candidate renews the lease or sees a renewal during `span`."""
        if span.value not in ("", "leads"):
            return
        times = [
            entry.when
            for entry in self.run.log
            if entry.what == "renews" and span.start < entry.when <= span.end and (not span.value or entry.who == name)
        ]
        if times:
            path = "".join(f"M{number(self._x(time))} {y - 7}v5" for time in times)
            self.parts.append(f'<path class="{"paper" if span.value else "waits"}" d="{path}"/>')

    def _labels(self, y: int, labels: Iterable[_Label]) -> None:
        """Draw the labels of one row, which are given in order of importance. A label that does not fit is omitted."""
        taken: list[tuple[float, float]] = []
        for label in labels:
            at = self._x(label.start)
            end = self._x(self.run.end if label.end is None else label.end)
            for text in label.texts:
                width = len(text) * _LETTER
                starts = [at] if label.end is not None else [at, at - width]
                free = [
                    start
                    for start in starts
                    if start >= self.frame.left
                    and start + width <= end
                    and all(start + width + 8 <= left or start >= right + 8 for left, right in taken)
                ]
                if free:
                    taken.append((free[0], free[0] + width))
                    self._text(at, y, text, ' text-anchor="end"' if free[0] < at else "")
                    break

    def _mark(self, time: int, attributes: str) -> None:
        if all(abs(other - time) * self._scale >= 24 for other in self._marks):
            self._marks.append(time)
            self._text(self._x(time), 12, str(time) if time else "0 s", f' text-anchor="middle"{attributes}')

    def _line(self, kind: str, span: Span[str] | Span[int] | Span[bool], y: int) -> None:
        start, end = number(self._x(span.start)), number(self._x(span.end))
        self.parts.append(f'<path class="{kind}" d="M{start} {y}H{end}"/>')

    def _text(self, x: float, y: int, text: str, attributes: str = "") -> None:
        self.parts.append(f'<text x="{number(x)}" y="{y}"{attributes}>{escape(text)}</text>')

    def _x(self, time: float) -> float:
        return self.frame.left + time * self._scale


def _leaders(count: int) -> str:
    return f"{count} leaders" if count else "no leader"
