"""Horizontal bars with a name to the left and a figure to the right."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Final

from clwl_spark.present.report.drawing import ACCENT, CARD, INK, field, layer, literal, svg_of

_STEP: Final = 26
_NAMES: Final = {
    "title": None, "labelLimit": 250, "minExtent": 40, "domain": False, "ticks": False,
    "labelPadding": 8,
}  # fmt: skip
_HOLLOW: Final = {
    "type": "bar", "size": 7, "yOffset": 6, "fill": CARD, "stroke": INK, "strokeWidth": 1.2,
    "strokeDash": [3, 2],
}  # fmt: skip
_ROOM: Final = 1.22
"""The axis goes beyond the longest bar, so that its figure has room."""


@dataclass(frozen=True, slots=True)
class Bar:
    """One bar.

    Attributes:
        name: to the left of it; told apart from the others'.
        size: its length.
        text: to the right of it.
        colour: as CSS has it.
        beside: the length of a hollow bar below it; None = there is none.
    """

    name: str
    size: float
    text: str
    colour: str = ACCENT
    beside: float | None = None


def bars(rows: Sequence[Bar], longest: float | None = None, width: int = 440) -> str:
    """The bars as SVG, in the order given.

    Args:
        rows: at least one.
        longest: length of the whole axis; None = that of the longest bar.
        width: of the longest bar with its figure, in units of the SVG.
    """
    most = longest or max(max(x.size, x.beside or 0) for x in rows) or 1
    paired = any(x.beside is not None for x in rows)
    scale = {"domain": [0, most * _ROOM], "nice": False}
    data = [asdict(x) for x in rows]
    names = field("name:N", sort=[x.name for x in rows], axis=_NAMES)
    size, beside = (field(x, scale=scale, axis=None) for x in ("size:Q", "beside:Q"))
    # Offsets are of the bars' middles; a pair leaves a gap to the next one.
    up = -6 if paired else 0
    solid = {"type": "bar", "size": 11 if paired else 16, "yOffset": up}
    figure = {"type": "text", "align": "left", "dx": 6, "dy": up, "color": INK}
    layers = [
        layer(data, solid, x=size, y=names, color=literal("colour:N")),
        layer(data, figure, x=size, y=names, text=field("text:N")),
    ]
    if paired:
        layers.insert(
            0, layer([x for x in data if x["beside"] is not None], _HOLLOW, x=beside, y=names)
        )
    return svg_of(layers, width, {"step": _STEP + 8 if paired else _STEP})
