"""Charts as SVG for a page: its colours and fonts, no script, nothing fetched.

Colours are CSS variables, so one SVG serves light, dark and paper. The texts of a chart are for
the eye alone; what it says is in the figure's label and table.

Source: Vega-Lite's specification, whose words layers, marks and encodings are.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clwl_spark.present.report.renderer import rendered

Spec = Mapping[str, Any]
"""A part of a chart: a layer, a mark, an encoding, or a row of its data."""

INK: Final = "var(--ink)"
DIM: Final = "var(--dim)"
LINE: Final = "var(--line)"
CARD: Final = "var(--card)"
ACCENT: Final = "var(--c1)"
FAINT: Final = "var(--faint)"
BAD: Final = "var(--no)"
SERIES: Final = tuple(f"var(--c{at})" for at in range(1, 8))
WIDTH: Final = 720
"""Units of an SVG, with its axes; the page scales it."""
FONT_SIZE: Final = 12

_FONT: Final = "system-ui, sans-serif"
_CONFIG: Final[dict[str, Any]] = {
    "aria": False,
    "background": "transparent",
    "font": _FONT,
    "padding": 4,
    "view": {"stroke": None},
    "axis": {
        "domainColor": LINE,
        "gridColor": LINE,
        "tickColor": LINE,
        "labelColor": INK,
        "labelFontSize": FONT_SIZE,
        "titleColor": DIM,
        "titleFontSize": FONT_SIZE,
        "titleFontWeight": "normal",
    },
    "legend": {
        "labelColor": INK,
        "labelFontSize": FONT_SIZE,
        "titleColor": DIM,
        "titleFontSize": FONT_SIZE,
        "titleFontWeight": "normal",
        "labelLimit": 260,
    },
    "text": {"color": INK, "fontSize": FONT_SIZE},
}
_TYPES: Final = {"N": "nominal", "Q": "quantitative", "T": "temporal"}
_NAMESPACES: Final = re.compile(r' xmlns(:\w+)?="[^"]*"')
_SIZE: Final = re.compile(r' width="([\d.]+)" height="[\d.]+"')


def field(shorthand: str, **properties: object) -> Spec:
    """The encoding of `NAME:TYPE`; types are N (nominal), Q (quantitative) and T (temporal)."""
    name, _, letter = shorthand.partition(":")
    return {"field": name, "type": _TYPES[letter], **properties}


def literal(shorthand: str) -> Spec:
    """The encoding of a field whose values are colours, widths or angles as they are."""
    return field(shorthand, scale=None, legend=None)


def layer(rows: Sequence[Spec], mark: Spec, **encoding: Spec) -> Spec:
    """A mark for each row; every value stays within the SVG."""
    return {"data": {"values": [*rows]}, "mark": mark, "encoding": encoding}


def svg_of(layers: Sequence[Spec], width: float, height: float | Spec) -> str:
    """Layers as an SVG element for within a page: as wide as there is room, up to its width."""
    chart = {"layer": [*layers], "width": width, "height": height, "config": _CONFIG}
    svg = rendered(chart)
    head, rest = svg.split(">", 1)
    # Within HTML an SVG needs no namespaces; its size comes from the viewBox.
    head = _SIZE.sub(r' style="max-width:\1px"', _NAMESPACES.sub("", head))
    return f'{head} aria-hidden="true" focusable="false">{rest}'
