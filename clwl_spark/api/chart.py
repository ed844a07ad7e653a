"""The results of `OpenLake.chart` and `OpenLake.load_grid`."""

from dataclasses import dataclass
from datetime import tzinfo

import pandas as pd

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.rows import json_list
from clwl_spark.tools.report.charts import read_charts
from clwl_spark.tools.report.host_chart.drawing import draw_history
from clwl_spark.tools.report.host_chart.summary import QueueHistory
from clwl_spark.tools.shared.published_findings import findings_during
from clwl_spark.tools.what_if.grid_chart import GridChart, draw_grid
from clwl_spark.tools.what_if.load_grid import LoadGrid


@dataclass(frozen=True, slots=True, repr=False)
class HostChart:
    """A queue's arrivals per host over time, with the reasons. A notebook draws it."""

    _history: QueueHistory

    @property
    def svg(self) -> str:
        """The chart as an SVG document, to save or to embed."""
        return draw_history(self._history).markup()

    @property
    def shares(self) -> pd.DataFrame:
        """One row per host and time in which it got its share for one reason.

        Queue managers that chose alike share a row. The view `host_shares` keeps them apart.
        """
        return pd.DataFrame(json_list(self._history.all_episodes))

    def __repr__(self) -> str:
        columns = ["host", "starts_at", "ends_at", "share", "arrived", "failed", "reason"]
        return str(self.shares[columns].to_string(index=False))

    def _repr_svg_(self) -> str:
        return self.svg

    def _repr_html_(self) -> str:
        return _inline(self.svg)


def queue_chart(context: Context, queue: str) -> HostChart:
    """Return a queue's chart for a period, or raise `UsageError` if it has no messages."""
    lake = context.lake
    findings = findings_during(context, lake.span).findings
    for history in read_charts(lake, [queue], findings).histories:
        return HostChart(history)
    period = f" {lake.span.text}" if lake.span else ""
    raise UsageError(
        f"lake {lake.root} has no routed messages to {queue}{period}. Check the name, or route "
        "the messages first"
    )


@dataclass(frozen=True, slots=True, repr=False)
class LoadChart:
    """Each host's peak hour under each single failure, with its limit. A notebook draws it."""

    _grid: LoadGrid
    _zone: tzinfo

    @property
    def svg(self) -> str:
        """The grid as an SVG document, to save or to embed."""
        return draw_grid(self._grid, self._zone).markup()

    @property
    def cells(self) -> pd.DataFrame:
        """One row per failure and host, and per limited queue or channel.

        `failure` is empty in the rows without one. `peak` is the messages of the busiest `hour`,
        and `usual` the peak without a failure. `headroom` is negative if `limit` is exceeded.
        """
        grid = self._grid
        return pd.DataFrame(
            {"failure": str(failure or ""), **grid.cell(failure, gauge).to_json()}
            for failure in (None, *grid.peaks)
            for gauge in grid.usual
        )

    def __repr__(self) -> str:
        return repr(self.cells)

    def _repr_svg_(self) -> str:
        return self.svg

    def _repr_html_(self) -> str:
        return _inline(self.svg)


def load_chart(chart: GridChart) -> LoadChart:
    """Return a sweep's grid for a notebook, or raise `UsageError` if it had no messages."""
    if not chart.grid:
        raise UsageError("there are no messages in this period. Load some, or pass `puts`")
    return LoadChart(chart.grid, chart.zone)


def _inline(svg: str) -> str:
    # Inline, its text takes the colour of a light or a dark notebook.
    return f'<div style="overflow-x: auto">{svg}</div>'
