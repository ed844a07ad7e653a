"""Keep a feed's rows in `load_problems`. A delivery ends the earlier problems of its period."""

import hashlib
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.rows import Row
from clwl_spark.spark.frames import where_in
from clwl_spark.store.lake import Lake
from clwl_spark.store.time_ranges import TimeRanges
from clwl_spark.tables import LOAD_PROBLEMS, LOAD_REJECTS, MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.tables.loading import LoadProblem
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.traffic.feeds.model import Delivery
from clwl_spark.traffic.feeds.period import FeedPeriod
from clwl_spark.traffic.feeds.stored import StoredPeriod
from clwl_spark.traffic.ledger import RecordTimes, derive_load_id, load_transaction
from clwl_spark.traffic.overlap import has_message_id
from clwl_spark.traffic.problems import Problems

_PUT: Final = (c.QMGR, c.PUT_TIME, c.OBJECT_NAME)
_JSON_VALUE: Final = r':"(?:[^"\\]|\\.)*"'


def store_problems(
    lake: Lake, period: FeedPeriod, found: Sequence[Row], kinds: Sequence[LoadProblem]
) -> None:
    """Make `found` the feed's only problems of some kinds in a period."""
    problems = Problems.read(lake)
    earlier = [
        row for row in problems.stored if row[t.FILE] == period.label and row[c.KIND] in kinds
    ]
    remaining = [part for row in earlier for part in _parts_outside(row, period)]
    wanted = {row[t.PROBLEM_ID]: row for row in (*remaining, *found)}
    known = {row[t.PROBLEM_ID] for row in earlier}
    new = [row for problem_id, row in wanted.items() if problem_id not in known]
    if new:
        lake.create([LOAD_PROBLEMS])
        schema = lake.arrow_schema(LOAD_PROBLEMS.name)
        lake.append(LOAD_PROBLEMS.name, pa.Table.from_pylist(new, schema))
    problems.delete([row for row in earlier if row[t.PROBLEM_ID] not in wanted])


def _parts_outside(problem: Row, period: FeedPeriod) -> Iterator[Row]:
    times = TimeRanges.during(TimeSpan(problem[t.SINCE], problem[t.UNTIL]))
    if not times & period.times:
        yield problem
        return
    for span in (times & ~period.times).spans():
        yield _with_id({**problem, t.SINCE: span.since, t.UNTIL: span.until})


def _with_id(problem: Row) -> Row:
    names = (t.LOAD_ID, c.KIND, t.ROWS, c.REASON, t.REPEATS, t.SINCE, t.UNTIL)
    identity = " ".join(str(problem.get(name)) for name in names)
    return {**problem, t.PROBLEM_ID: derive_load_id(_digest(identity))}


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def _problem(period: FeedPeriod, kind: LoadProblem, details: Row) -> Row:
    of_period = {
        c.KIND: kind.value,
        t.FILE: period.label,
        t.CONTENT: period.load_id,
        t.LOAD_ID: period.load_id,
        c.QMGR: "",
        t.SINCE: period.start,
        t.UNTIL: period.end,
    }
    return _with_id(of_period | details)


def interruption(period: FeedPeriod) -> Row:
    """Return the problem that is left if a delivery is killed before it has added its puts."""
    details = {t.ROWS: 1, c.REASON: period.label, t.REPEATS: period.load_id}
    return _problem(period, LoadProblem.REPLACING, details)


def store_rejects(lake: Lake, delivery: Delivery) -> list[Row]:
    """Store a delivery's invalid rows once, and return their problem if there are any."""
    if not delivery.rejects:
        return []
    rows = [(row.file, row.line, row.text, row.reason) for row in delivery.rejects]
    once = load_transaction(_digest(repr((delivery.period.load_id, rows))))
    lake.create([LOAD_REJECTS])
    lake.append(LOAD_REJECTS.name, lake.arrow_rows(LOAD_REJECTS.name, rows), once)
    ((reason, _),) = Counter(reject.reason for reject in delivery.rejects).most_common(1)
    return [_problem(delivery.period, LoadProblem.INVALID, {t.ROWS: len(rows), c.REASON: reason})]


def find_overlaps(stored: StoredPeriod, puts: DataFrame) -> list[Row]:
    """Return a problem for each load without a feed that seems to have some of a feed's puts."""
    period = stored.period
    files = {}
    for load in stored.loads:
        times = RecordTimes.of(load)
        is_near = times is None or period.span.overlaps(TimeSpan.including(*times))
        if load[c.TABLE] == MESSAGES.name and is_near and not FeedPeriod.of_load(load[t.LOAD_ID]):
            files[load[t.LOAD_ID]] = load[t.FILE] or "synthetic puts"
    if not files:
        return []
    others = stored.lake.read_times(MESSAGES.name, period.times)
    others = where_in(others, t.LOAD_ID, sorted(files))
    if others.isEmpty():
        return []

    time = F.unix_micros(c.PUT_TIME)
    by_load = _equal_puts(puts, others).groupBy(t.LOAD_ID)
    problems = []
    for load_id, count, first, last in by_load.agg(
        F.sum("puts"), F.min(time), F.max(time)
    ).collect():
        span = TimeSpan.including(from_epoch_micros(first), from_epoch_micros(last))
        details = {t.ROWS: count, c.REASON: files[load_id], t.REPEATS: load_id}
        details |= {t.SINCE: span.since, t.UNTIL: span.until}
        problems.append(_problem(period, LoadProblem.REPEATED, details))
    return problems


def _equal_puts(puts: DataFrame, others: DataFrame) -> DataFrame:
    """Count the `puts` that no ID and no kept value distinguishes from one of the `others`."""
    kept = F.coalesce(KEPT_VALUES, F.lit(""))
    kept_names = F.regexp_replace(kept, _JSON_VALUE, "")
    has_id = F.coalesce(has_message_id(), F.lit(False))
    rows = F.count(F.lit(1))
    pairs = []
    # Kept values can only be compared if both sides have kept the same columns.
    for compared, must_be_equal in ((kept, True), (kept_names, False)):
        new = puts.groupBy(*_PUT, has_id.alias("new_id"), compared.alias("new_kept"))
        old = others.groupBy(*_PUT, t.LOAD_ID, has_id.alias("old_id"), compared.alias("old_kept"))
        joined = new.agg(rows.alias("new")).join(old.agg(rows.alias("old")), list(_PUT))
        is_equal = F.col("new_kept") == F.col("old_kept")
        joined = joined.where(is_equal if must_be_equal else ~is_equal)
        joined = joined.where(~(F.col("new_id") & F.col("old_id")))
        pairs.append(joined.select(t.LOAD_ID, c.PUT_TIME, F.least("new", "old").alias("puts")))
    return pairs[0].union(pairs[1])
