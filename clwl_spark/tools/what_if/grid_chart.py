"""Draw the peak loads as SVG: a row for each failure, and a column for each host.

The report, the explorer and a notebook all show this drawing. A large estate does not fit, so the
worst failures and the hosts that they load are chosen. Each row also names its overloads in words.
Positions and sizes are in pixels.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import tzinfo
from itertools import chain
from math import cos, radians, sin
from typing import Final

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.dispositions import format_amount
from clwl_spark.mq.text.lists import and_more, join_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.changes.outages import Outage, OutageKind
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import open_network
from clwl_spark.rows import Row
from clwl_spark.tools.assertions.intent import declared_limits
from clwl_spark.tools.shared.loads.scenarios import Gauge
from clwl_spark.tools.shared.loads.traffic import hourly_puts
from clwl_spark.tools.shared.svg import (
    NARROW_WIDTH,
    Element,
    bold,
    document,
    element,
    measure,
    text_at,
    wrapped,
)
from clwl_spark.tools.what_if.load_grid import Cell, LoadGrid, compute_grid

_USUAL_COLUMNS: Final = 12
_MAX_COLUMNS: Final = 18
_USUAL_ROWS: Final = 16
_MAX_ROWS: Final = 60
"""Only an overload gets a row or a column after the usual ones."""
_NAMED_OVERLOADS: Final = 2
_CELL_HEIGHT: Final = 30
_LEAST_CELL_WIDTH: Final = 60
_LEAST_WIDTH: Final = 620
_RISK_KEY_WIDTH: Final = 150
_LINE: Final = 15
_MAX_LINES: Final = 12
_SLANT: Final = 40
_TIGHT: Final = 0.8
"""The fraction of a limit from which little headroom is left."""

_RED: Final = "#dc3545"
_FILLS: Final = {
    "over the limit": ("#c62434", 1.0),
    "can exceed it": ("#9b59d0", 0.5),
    f"above {_TIGHT:.0%} of it": ("#e8930c", 0.55),
    "within it": ("#45a578", 0.3),
    "rises, no limit": ("#3f86d6", 0.35),
    "no rise": ("#8d99ab", 0.1),
}
_OVER, _AT_RISK, _NEAR, _WITHIN, _RISES, _CALM = _FILLS


@dataclass(frozen=True, slots=True)
class GridChart:
    """A grid as the explorer and the report get it. `grid` is None without messages."""

    grid: LoadGrid | None
    zone: tzinfo

    def to_json(self) -> Row:
        if not self.grid:
            return {"drawing": None, "notes": []}
        return {
            "drawing": draw_grid(self.grid, self.zone),
            "narrow_drawing": _Drawing(self.grid, self.zone, is_narrow=True).draw(),
            "notes": self.grid.notes,
        }


def report_grid(context: Context, paths: Paths | None = None, *, is_asked_for: bool) -> GridChart:
    """Return the grid of a report, in which each queue manager fails in turn.

    It takes a sweep, so a job's report has it only if a declared limit assumes a failure.
    `paths` is an open engine, which is reused if it has the period's snapshot and the same rules.
    """
    limits = declared_limits(context.source)
    if not is_asked_for and not any(limit.statement.conditions for limit in limits):
        return GridChart(None, context.zone)
    snapshot_id = context.snapshot()
    rule_set = context.rule_set()
    if not (paths and paths.network.snapshot_id == snapshot_id and paths.rule_set == rule_set):
        paths = Paths(open_network(context.lake, snapshot_id), rule_set)
    traffic = hourly_puts(context.lake, paths, (), context.settings.null_open_id)
    return GridChart(compute_grid(paths, traffic, [OutageKind.QMGR], limits), context.zone)


def draw_grid(grid: LoadGrid, zone: tzinfo) -> Element:
    """Return the grid as an `svg` element, whose text has the colour of the page around it."""
    return _Drawing(grid, zone).draw()


def _shown_failures(grid: LoadGrid) -> list[Outage]:
    """Return all failures that overload a host, and then those that raise a load the most."""

    def strain(failure: Outage) -> tuple[float, float]:
        risen = grid.rising(failure)
        return max(cell.utilization for cell in risen), max(cell.rise for cell in risen)

    overloading = grid.overloading[:_MAX_ROWS]
    others = [each for each in grid.peaks if each not in overloading and grid.rising(each)]
    raising = sorted(others, key=strain, reverse=True)
    return [*overloading, *raising[: max(_USUAL_ROWS - len(overloading), 0)]]


def _shown_gauges(grid: LoadGrid, failures: Sequence[Outage]) -> list[Gauge]:
    """Choose the overloaded gauges, then each row's worst, then the fullest and the busiest."""
    overloaded = [cell for failure in (None, *failures) for cell in grid.overloads(failure)]
    risen = [grid.rising(failure) for failure in failures]
    cells = [*overloaded, *(row[0] for row in risen if row), *chain.from_iterable(risen)]
    cells += sorted(grid.cells(None), key=lambda cell: (-cell.utilization, -cell.usual))
    count = min(max(len({cell.gauge for cell in overloaded}), _USUAL_COLUMNS), _MAX_COLUMNS)
    chosen = list(dict.fromkeys(cell.gauge for cell in cells))[:count]
    return sorted(chosen, key=lambda gauge: (gauge not in grid.limits, gauge.queue, gauge))


def _kind_of(cell: Cell) -> str:
    if cell.limit is None:
        return _RISES if cell.rise > 0 else _CALM
    if cell.is_overloaded:
        return _OVER
    if cell.risk:
        return _AT_RISK
    return _NEAR if cell.utilization > _TIGHT else _WITHIN


def _peak_text(cell: Cell) -> str:
    return ("≈" if cell.peak.estimates else "") + format_amount(cell.peak.messages)


def _margin_text(cell: Cell) -> str:
    """Return the headroom under a cell's limit, or without one the rise of its peak."""
    if cell.headroom is None:
        return f"+{format_amount(cell.rise)}" if cell.rise > 0 else ""
    if cell.risk:
        return f"up to {cell.risk.messages:,}"
    return f"{abs(cell.headroom):,} {'over' if cell.is_overloaded else 'left'}"


def _overloads_text(cells: Sequence[Cell]) -> str:
    named = [
        f"{cell.gauge} ({cell.utilization:.0%})" if cell.limit else str(cell.gauge)
        for cell in cells[:_NAMED_OVERLOADS]
    ]
    return ", ".join(named) + and_more(len(cells) - len(named))


def _failure_text(failure: Outage | None) -> str:
    if not failure:
        return "No failure"
    return f"{failure.name} down" if failure.part is OutageKind.QMGR else str(failure)


class _Drawing:
    """Draws from top to bottom. `top` is where the next part begins.

    A narrow grid still scrolls sideways, but its sentences and its key fit on a phone's screen.
    """

    def __init__(self, grid: LoadGrid, zone: tzinfo, *, is_narrow: bool = False) -> None:
        self.grid = grid
        self.zone = zone
        failures = _shown_failures(grid)
        self.gauges = _shown_gauges(grid, failures)
        self.rows = {
            failure: [grid.cell(failure, gauge) for gauge in self.gauges]
            for failure in (None, *failures)
        }
        self.overloads = {
            failure: _overloads_text(grid.overloads(failure)) for failure in self.rows
        }

        cells = list(chain.from_iterable(self.rows.values()))
        self.has_estimates = any(cell.peak.estimates for cell in cells)
        texts = [
            *map(_peak_text, cells),
            *map(_margin_text, cells),
            *map(self._limits, self.gauges),
        ]
        self.cell_width = max([_LEAST_CELL_WIDTH, *(measure(text) + 8 for text in texts)])
        self.left = max(measure(_failure_text(failure)) for failure in self.rows) * 1.1 + 30
        self.right = self.left + self.cell_width * len(self.gauges)
        longest = max((measure(str(gauge)) for gauge in self.gauges), default=0.0) * 1.1
        self.is_slanted = longest > self.cell_width
        slanted = longest if self.is_slanted else 0
        self.heading_height = slanted * sin(radians(_SLANT))
        overhang = slanted * cos(radians(_SLANT))
        words = max(map(measure, self.overloads.values())) * 1.1 + 16
        least = _LEAST_WIDTH + (_RISK_KEY_WIDTH if grid.risk_text else 0)
        self.width = max(self.right + max(overhang, words), NARROW_WIDTH if is_narrow else least)
        self.text_width = NARROW_WIDTH if is_narrow else self.width
        self.top = 0.0

    def draw(self) -> Element:
        grid = self.grid
        title = f"Messages in each host's peak hour, under each single failure{grid.traffic_text()}"
        calm = (
            "no failure exceeds a limit."
            if grid.limits
            else "no limit is declared for these hosts."
        )
        verdict = grid.overload_text or grid.risk_text or calm
        verdict = verdict[0].upper() + verdict[1:]
        parts = [*self._paragraph(title, font_weight="bold")]
        parts += self._paragraph(verdict, fill=_RED if grid.overload_text else "currentColor")
        parts += self._headings()
        for failure, cells in self.rows.items():
            parts += self._row(failure, cells)
        parts += self._key()
        parts += self._paragraph(self._scope(), opacity=0.75)
        return document(parts, self.width, self.top + 6, f"{title}. {verdict}")

    def _paragraph(self, text: str, **style: str | float) -> Iterator[Element]:
        for line in wrapped(text, self.text_width, _MAX_LINES):
            self.top += _LINE
            yield text_at(0, self.top, line, **style)

    def _middle(self, column: int) -> float:
        return self.left + (column + 0.5) * self.cell_width

    def _limits(self, gauge: Gauge) -> str:
        """Return a gauge's limit, or its lowest and highest if they depend on the failure."""
        column = self.gauges.index(gauge)
        limits = sorted({row[column].limit for row in self.rows.values()} - {None})  # type: ignore[type-var]
        return " to ".join(f"{limit:,}" for limit in dict.fromkeys(limits[:1] + limits[-1:]))

    def _headings(self) -> Iterator[Element]:
        self.top += self.heading_height + _LINE + 8
        for column, gauge in enumerate(self.gauges):
            middle = self._middle(column)
            if self.is_slanted:
                turn = f"rotate({-_SLANT} {middle:g} {self.top:g})"
                yield text_at(middle, self.top, bold(str(gauge)), transform=turn)
            else:
                yield text_at(middle, self.top, bold(str(gauge)), text_anchor="middle")
        if self.grid.limits:
            self.top += _LINE + 2
            yield text_at(self.left - 8, self.top, "Limit per hour", text_anchor="end")
            for column, gauge in enumerate(self.gauges):
                limits = self._limits(gauge) or "none"
                yield text_at(self._middle(column), self.top, limits, text_anchor="middle")
        if any(self.overloads.values()):
            yield text_at(self.right + 8, self.top, bold("Overloads"))
        self.top += 6

    def _row(self, failure: Outage | None, cells: Sequence[Cell]) -> Iterator[Element]:
        baseline = self.top + _CELL_HEIGHT / 2 + 3
        label = _failure_text(failure)
        overloads = self.overloads[failure]
        yield text_at(
            self.left - 8, baseline, bold(label) if overloads else label, text_anchor="end"
        )
        for column, cell in enumerate(cells):
            yield self._cell(failure, column, cell)
        if overloads:
            yield text_at(self.right + 8, baseline, bold(overloads), fill=_RED)
        self.top += _CELL_HEIGHT + (0 if failure else 6)

    def _cell(self, failure: Outage | None, column: int, cell: Cell) -> Element:
        is_down = failure == Outage(OutageKind.QMGR, cell.gauge.host)
        # The cells that a failure leaves as they are step back, so that its effect stands out.
        is_quiet = failure is not None and cell.rise <= 0 and not (cell.is_overloaded or cell.risk)
        kind = _CALM if is_quiet else _kind_of(cell)
        colour, opacity = _FILLS[kind]
        box = element(
            "rect",
            x=self.left + column * self.cell_width + 1,
            y=self.top + 1,
            width=self.cell_width - 2,
            height=_CELL_HEIGHT - 2,
            rx=3,
            fill=colour,
            fill_opacity=opacity,
        )
        hour = cell.peak.hour
        when = f" from {hour.astimezone(self.zone):%Y-%m-%d %H:%M}" if hour else ""
        hint = f"{_failure_text(failure)}: {cell.gauge} gets {_peak_text(cell)} in the hour{when}"
        peak = "down" if is_down else _peak_text(cell)
        margin = "" if is_down or is_quiet else _margin_text(cell)
        middle = self._middle(column)
        figure = peak if is_quiet else bold(peak)
        if margin:
            below = text_at(middle, self.top + 25, margin, font_size=10)
            lines = [text_at(middle, self.top + 13, figure), below]
        else:
            lines = [text_at(middle, self.top + 19, figure)]
        return element(
            "g",
            element("title", hint),
            box,
            *lines,
            text_anchor="middle",
            fill="#fff" if kind == _OVER else "currentColor",
            opacity=0.7 if is_quiet else 1,
        )

    def _key(self) -> Iterator[Element]:
        self.top += _LINE + 6
        left = 0.0
        kinds = [kind for kind in _FILLS if kind != _AT_RISK or self.grid.risk_text]
        for kind in kinds if self.grid.limits else (_RISES, _CALM):
            if left + 14 + measure(kind) > self.text_width:
                left = 0.0
                self.top += _LINE
            colour, opacity = _FILLS[kind]
            yield element(
                "rect",
                x=left,
                y=self.top - 9,
                width=10,
                height=10,
                fill=colour,
                fill_opacity=opacity,
            )
            yield text_at(left + 14, self.top, kind)
            left += measure(kind) + 26
        if self.has_estimates:
            yield from self._paragraph("≈ estimate")

    def _scope(self) -> str:
        """Describe what was tried, and what the drawing leaves out."""
        grid = self.grid
        text = f"Tried {counted(len(grid.peaks), 'failure')} on snapshot {grid.snapshot_id}."
        hidden = [failure for failure in grid.peaks if failure not in self.rows]
        if overloading := len(grid.overloading[_MAX_ROWS:]):
            text += f" Not shown: {overloading:,} more that exceed a limit by less."
        elif any(grid.rising(failure) for failure in hidden):
            text += f" The other {len(hidden):,} raise the load less, and overload no host."
        elif hidden:
            text += f" The other {len(hidden):,} raise no host's peak."
        if grid.idle_limits:
            text += f" No message counts for {join_names(grid.idle_limits)}."
        if len(grid.usual) > len(self.gauges):
            text += (
                f" Showing {len(self.gauges)} of {len(grid.usual):,} columns, for the worst rows."
            )
        return text
