"""The lake's tables and views as gates read them, and the counts of how messages end."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import cache
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import TIMED_TABLES
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.validate.outcomes import OUTCOME_VIEWS, day_text
from clwl_spark.lakehouse.validate.results import Arrivals
from clwl_spark.lakehouse.validate.suites import Gates, names_read_by_gate, tables_read_by_gate
from clwl_spark.lakehouse.views.definitions import described_views, required_tables
from clwl_spark.lakehouse.views.frames import open_views, view_frame
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import collect_rows, frame_from_arrow, named_frames
from clwl_spark.tables import TABLES

ReadTable = Callable[[str], DataFrame]
_ENDINGS: Final = "SELECT * FROM dispositions_per_hour WHERE disposition <> 'rejected'"
ENDING_KEY: Final = (
    *("qmgr", "disposition", "is_harm", "has_arrived", "is_expected", "progress"),
    *("cause", "cause_qmgr", "cause_object"),
)


_SUMMARIES: Final = {
    "outcome_counts",
    "message_words",
    "plans",
    "candidates",
    "accounts",
    *(view.name for view in OUTCOME_VIEWS),
}
"""The summaries that users' gates get with literal names, and for all messages."""


def reads_summaries(gates: Gates) -> bool:
    """Return whether a user's gate reads a summary that the stored counts would change."""
    return any(_SUMMARIES & names_read_by_gate(gate) for gate in gates.user_gates)


def reads_detail(gates: Gates) -> bool:
    """Return whether a user's gate needs a row for each message."""
    if reads_summaries(gates):
        return True
    names = [name for gate in gates.user_gates for name in tables_read_by_gate(gate)]
    underlying = required_tables(*(f"FROM {name}" for name in names))
    return not TIMED_TABLES.isdisjoint(underlying)


@contextmanager
def table_reader(source: TableSource) -> Iterator[ReadTable]:
    """Yield a function that returns a table or view."""
    with ExitStack() as lifetime:

        @cache
        def read(name: str) -> DataFrame:
            if name in TABLES and name not in described_views():
                return source.read_or_empty(name)
            frames = lifetime.enter_context(named_frames(source.spark))
            return view_frame(Lake.of(source), frames, name, is_current=True)

        yield read


@contextmanager
def open_endings(lake: Lake) -> Iterator[DataFrame]:
    """Yield the sums of `dispositions_per_hour` by day, sender, disposition and root cause."""
    with open_views(lake, [_ENDINGS]) as views:
        groups = views.query(_ENDINGS).groupBy(day_text("day", lake_zone(lake)), *ENDING_KEY)
        yield groups.agg(F.sum("messages").alias("messages"), F.min("detail").alias("detail"))


def disposition_counts(endings: DataFrame) -> tuple[DataFrame, Arrivals]:
    """Return the rows of `open_endings` as the gates' table, and their totals."""
    table = collect_rows(endings)
    frame = frame_from_arrow(endings.sparkSession, table.drop_columns("progress"))
    return frame, _arrivals(table.to_pylist())


def _arrivals(rows: Sequence[Row]) -> Arrivals:

    def total(selected: Iterable[Row]) -> float:
        # Expected shares give fractions of messages, whose sum has rounding errors.
        messages: float = sum(row["messages"] for row in selected)
        return round(messages, 6)

    return Arrivals(
        messages=total(rows),
        not_arrived=total(row for row in rows if row["is_harm"]),
        unknown=total(row for row in rows if row["disposition"] == "unknown"),
        is_expected=any(row["is_expected"] for row in rows),
        waiting=total(row for row in rows if row["progress"] == "waiting"),
        arrived_late=total(row for row in rows if row["progress"] == "arrived_late"),
    )
