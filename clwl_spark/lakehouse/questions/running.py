"""Run one built-in query on a lake."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, timedelta, tzinfo
from itertools import compress
from typing import Any, Final

import pyarrow as pa

from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
from clwl_spark.lakehouse.counts.dispositions import format_amount
from clwl_spark.lakehouse.questions.class_members import tables_of_member
from clwl_spark.lakehouse.questions.sql import Question, reads_hops
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.doubt import Doubt
from clwl_spark.lakehouse.views.definitions import portable_spark_sql
from clwl_spark.lakehouse.views.frames import open_views
from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.frames import MAX_LIMIT, NamedFrames, to_arrow
from clwl_spark.tables.timestamps import format_timestamp

UNREAD_QUEUES: Final = "unread-queues"

_NOT_FOLLOWED: Final = """SELECT
  CAST(sum(not_followed) AS BIGINT) AS not_followed,
  CAST(sum(messages) AS BIGINT) AS messages,
  min(CASE WHEN NOT whole_paths THEN hour END) AS first_hour,
  max(CASE WHEN NOT whole_paths THEN hour END) AS last_hour
FROM hop_coverage"""
_UNCONFIRMED: Final = """SELECT sum(messages) FROM dispositions_per_hour
WHERE disposition IN ('unknown', 'rejected')"""
# A dynamic or managed queue has no status of its own, so any status of its queue manager counts.
_WITHOUT_STATUS: Final = """SELECT sum(d.messages) FROM (
  SELECT snapshot_id, final_qmgr, final_queue, sum(messages) AS messages
  FROM dispositions_per_hour WHERE disposition = 'delivered' GROUP BY 1, 2, 3
) AS d
LEFT ANTI JOIN queue_status AS s
  ON s.snapshot_id = d.snapshot_id AND s.qmgr = d.final_qmgr AND s.ipprocs IS NOT NULL
  AND (s.queue = d.final_queue OR d.final_queue = '' OR d.final_queue LIKE '%*')"""
_USUAL: Final = {"whole_paths": True, "is_expected": False, "applications": None}
"""Columns that only mark exceptions, with their usual value."""
_IN_UTC: Final = {"spark.sql.session.timeZone": "UTC"}


@dataclass(frozen=True, slots=True)
class QueryResult:
    """The rows that a question returned.

    Attributes:
        numbers: the columns that hold numbers.
        rows: values in the order of `columns`; times are in UTC, except for `day`.
        more: there are rows beyond the limit.
        note: why the answer may be incomplete; blank if there is no reason.
    """

    question: Question
    columns: tuple[str, ...]
    numbers: frozenset[str]
    rows: tuple[tuple[Any, ...], ...]
    more: bool
    note: str = ""
    period: CoveredPeriod | None = None
    doubts: tuple[Doubt, ...] = ()

    def for_readers(self) -> "QueryResult":
        """Return this result for display, without the columns that would tell a reader nothing.

        Some columns only flag exceptions. For example, `is_expected` is dropped if it is false in
        every row.
        """
        shown = [
            column not in _USUAL or any(row[index] != _USUAL[column] for row in self.rows)
            for index, column in enumerate(self.columns)
        ]
        columns = tuple(compress(self.columns, shown))
        rows = [tuple(compress(row, shown)) for row in self.rows]
        return replace(self, columns=columns, rows=tuple(rows))


@contextmanager
def question_sources(
    lake: Lake, questions: Collection[Question], *, is_current: bool = False
) -> Iterator[NamedFrames]:
    """Register the tables and views that built-in SQL queries read, within a `with` block.

    `is_current` is as for `period_frame`.

    Raises:
        MissingColumnsError: a table lacks columns, or has them with other types.
    """
    queries = [question.sql for question in questions]
    # The notes on incomplete answers have queries of their own, whose views are needed too.
    if any(map(reads_hops, queries)):
        queries.append(_NOT_FOLLOWED)
    queries += [_WITHOUT_STATUS for question in questions if question.name == UNREAD_QUEUES]
    names = {question.object_name for question in questions}
    name = names.pop() if len(names) == 1 else None
    frames = tables_of_member(lake, name) if name else {}
    with (
        with_settings(lake.spark, _IN_UTC),
        open_views(lake, queries, frames, is_current=is_current) as sources,
    ):
        yield sources


def run_question(
    sources: NamedFrames, question: Question, limit: int, zone: tzinfo = UTC
) -> QueryResult:
    """Run a built-in SQL query on the registered tables, and collect up to `limit` rows."""
    # One row beyond the limit shows whether there are more.
    answer = sources.query(portable_spark_sql(question.sql, zone))
    table = to_arrow(answer.limit(min(limit + 1, MAX_LIMIT)))
    # A day is its midnight, whose date is only right in the lake's zone.
    if "day" in table.column_names:
        days = table["day"].cast(pa.timestamp("us", str(zone)))
        table = table.set_column(table.column_names.index("day"), "day", days)
    rows = [tuple(row.values()) for row in table.to_pylist()]
    types = zip(table.column_names, map(str, table.schema.types), strict=True)
    numbers = frozenset(name for name, kind in types if kind.startswith(("int", "double")))
    columns = tuple(table.column_names)
    return QueryResult(question, columns, numbers, tuple(rows[:limit]), len(rows) > limit)


def hops_note(sources: NamedFrames) -> str:
    """Return a warning of how many of a period's messages lack predicted later hops, or ""."""
    (row,) = to_arrow(sources.query(_NOT_FOLLOWED)).to_pylist()
    missing, messages, first, last = row.values()
    if not missing:
        return ""
    start = format_timestamp(first, "seconds")
    # `last` is the start of the last hour that lacks hops.
    end = format_timestamp(last + timedelta(hours=1), "seconds")
    return (
        f"Later hops are missing for {missing:,} of {messages:,} messages, which were put between "
        f"{start} and {end}, so this answer misses part of their paths. Run "
        f"`clwl route --hops {DAILY_HOPS}` to follow them."
    )


def unconfirmed_note(sources: NamedFrames) -> str:
    """Return a note on how many messages were rejected or have an unknown end; "" if none.

    Queries do not count these as failures, so an empty result would otherwise look like success.
    """
    ((messages,),) = sources.query(_UNCONFIRMED).collect()
    if not messages:
        return ""
    return (
        f"{format_amount(messages)} of the messages were rejected or have an unknown end, so they "
        "are not counted as failures. `clwl report` shows why."
    )


def readers_note(sources: NamedFrames) -> str:
    """Return a note on how many messages went to queues whose IPPROCS is not known; "" if none.

    The query on unread queues cannot tell whether an application reads those messages.
    """
    ((messages,),) = sources.query(_WITHOUT_STATUS).collect()
    if not messages:
        return ""
    return (
        f"It is not known whether {format_amount(messages)} of the messages have a reader. Ingest "
        "the output of DISPLAY QSTATUS(*) ALL from each queue manager that hosts queues."
    )
