"""The result of `OpenLake.chart`."""

from dataclasses import dataclass

import pandas as pd

from clwl_spark.errors import UsageError
from clwl_spark.render.host_chart.drawing import draw_history
from clwl_spark.render.host_chart.summary import QueueHistory
from clwl_spark.render.report.charts import read_charts
from clwl_spark.store.lake import Lake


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
        return pd.DataFrame([episode.to_json() for episode in self._history.all_episodes])

    def __repr__(self) -> str:
        columns = ["host", "starts_at", "ends_at", "share", "arrived", "failed", "reason"]
        return str(self.shares[columns].to_string(index=False))

    def _repr_svg_(self) -> str:
        return self.svg

    def _repr_html_(self) -> str:
        # Inline, its text takes the colour of a light or a dark notebook.
        return f'<div style="overflow-x: auto">{self.svg}</div>'


def queue_chart(lake: Lake, queue: str) -> HostChart:
    """Return a queue's chart for a lake's period, or raise `UsageError` if it has no messages."""
    for history in read_charts(lake, [queue]).histories:
        return HostChart(history)
    period = f" {lake.span.text}" if lake.span else ""
    raise UsageError(
        f"lake {lake.root} has no routed messages to {queue}{period}. Check the name, or route "
        "the messages first"
    )
