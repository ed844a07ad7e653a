"""What loaded traffic adds to a diagnosis: the puts in use, failed puts and channel events.

Messages are counted by summing the column WEIGHT, so that a row can stand for many messages, or
cancel a duplicate. Their *part* says whether they were put under the diagnosed snapshot, and if so
whether they are routed.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.checks.channels import DOWN_STATUSES, status_finding
from clwl_spark.checks.usage import History
from clwl_spark.lakehouse.counts.applications import applications_by_cause
from clwl_spark.lakehouse.counts.dispositions import complete_hops, sum_completed
from clwl_spark.lakehouse.counts.reading import Counts, read_counts
from clwl_spark.lakehouse.events.start_commands import resolve_starts
from clwl_spark.lakehouse.runs.staleness import stale_causes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.evidence.passages import Evidence
from clwl_spark.mq.traffic.events import Origin
from clwl_spark.mq.vocabulary import Disposition, ObjectType
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Applications, Finding, Impact
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.routing.plans.class_counts import by_class
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, OUTCOMES, SNAPSHOTS, STATUS_EVENTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ORIGIN
from clwl_spark.time_options import ALL_TIME
from clwl_spark.tools.diagnose.failures import Failure
from clwl_spark.tools.shared.put_counts import PART, count_parts, count_puts
from clwl_spark.tools.shared.weighted_puts import EVER, weighted_from_counts, weighted_from_messages

if TYPE_CHECKING:  # Every command imports this module, and most need no parser.
    from clwl_spark.lakehouse.load.model import LoadFile

_WARNINGS: Final = (0, 2049, 2104)
"""Reason codes of puts that succeed."""


def is_under(source: TableSource, snapshot_id: str) -> Column:
    """Return a Spark filter for the messages that were put while a snapshot was in effect.

    The earlier snapshots with the same definitions count too. Every message passes if the source
    has no snapshots, as with files.
    """
    if not source.exists(SNAPSHOTS.name):
        return F.lit(True)
    starts = {ref.snapshot_id: ref.valid_from for ref in snapshot_catalog(source).refs}
    start = starts.get(snapshot_id)
    if start is None:
        return F.lit(False)
    # The last snapshot has no end. EVER is the distant past, so its negative is the distant
    # future.
    end = min((other for other in starts.values() if other > start), default=-EVER)
    return F.unix_micros(c.PUT_TIME).between(
        starts[_with_earlier_patches(source, snapshot_id)[0]], end - 1
    )


def _with_earlier_patches(source: TableSource, snapshot_id: str) -> list[str]:
    """Return a snapshot and the earlier ones with the same definitions, the oldest first.

    They differ only by channel events. Such an event repairs no definition, so the traffic before
    it is still evidence.
    """
    if not source.exists(SNAPSHOTS.name):
        return [snapshot_id]
    return snapshot_catalog(source).with_same_definitions(snapshot_id)


def puts_and_history(lake: Lake, paths: Paths, *, is_edited: bool) -> tuple[Counter[Put], History]:
    """Count a lake's messages by put, and find what became of them under the snapshot of `paths`.

    The history says which messages were put at other times, which were routed under this snapshot,
    and how those failed or went unread. If the user's files have changed the snapshot
    (`is_edited`), it was never in force, so all messages count as put at other times.
    """
    if is_edited or not lake.exists(MESSAGES.name):
        puts = count_puts(lake, paths)
        return puts, History(other_times=puts)

    stored_counts = weighted_from_counts(lake, paths)
    # If a snapshot was added after routing, one count can mix messages from before and after its
    # start, and so cannot be assigned to either side.
    if stored_counts and stale_causes(replace(lake, span=ALL_TIME)):
        stored_counts = None
    is_own = is_under(lake, paths.network.snapshot_id)
    snapshot_ids = _with_earlier_patches(lake, paths.network.snapshot_id)
    # This selects the outcomes that were routed under these snapshots.
    is_routed = is_own & F.col(c.SNAPSHOT_ID).isin(snapshot_ids)
    if stored_counts:
        # The stored counts are used only if no message remains to be routed.
        messages = stored_counts.withColumn(PART, _part(is_own, F.lit(True)))
    else:
        messages = _messages_with_part(lake, is_own, is_routed)

    collect = by_class(paths.network.snapshot, paths.rule_set)
    parts = count_parts(messages, collect)
    puts = sum(parts.values(), Counter[Put]())
    endings: dict[Ending, list[tuple[Put, float]]] = defaultdict(list)
    history = History(parts["other times"], parts["routed"], endings)
    if not parts["routed"]:
        return puts, history

    if stored_counts:
        routed = read_counts(lake).under(*snapshot_ids)
    else:
        routed = Counts.of_detail(lake, is_routed)
    completed = complete_hops(routed)
    # Paths that were not followed rule out no fault, so the messages are rated as if not routed.
    if completed.unfollowed_endings:
        return puts, History(parts["other times"])
    for count in sum_completed(completed, collect).counts:
        ending = count.ending
        if count.messages and (ending.is_harm or ending.disposition == Disposition.NO_READER):
            # A count without a first put is listed under the queue manager on which it ends.
            endings[ending].append((count.put or Put(ending.qmgr, ""), count.messages))
    applications = applications_by_cause(routed, *snapshot_ids) if endings else Applications()
    return puts, replace(history, is_all_routed=not parts["not routed"], applications=applications)


def _part(is_own: Column, is_routed: Column) -> Column:
    """Return each message's part. `is_own` is true if it was put under the diagnosed snapshot."""
    return F.when(~is_own, "other times").when(is_routed, "routed").otherwise("not routed")


def _messages_with_part(lake: Lake, is_own: Column, is_routed: Column) -> DataFrame:
    """Read the messages with their `part`. `is_routed` selects the outcomes of the snapshot."""
    messages = weighted_from_messages(lake)
    if not lake.exists(OUTCOMES.name):
        return messages.withColumn(PART, _part(is_own, F.lit(False)))
    # Each queue manager's messages are routed in order.
    bounds = (F.min(c.PUT_SEQ).alias("lowest"), F.max(c.PUT_SEQ).alias("highest"))
    ranges = lake.read(OUTCOMES.name).where(is_routed).groupBy(c.QMGR).agg(*bounds)
    # So a message counts as routed if its put_seq is within the range of its sender's outcomes.
    is_in_range = F.col(c.PUT_SEQ).between(F.col("lowest"), F.col("highest"))
    return ranges.join(messages, c.QMGR, "right").withColumn(PART, _part(is_own, is_in_range))


def count_puts_in_files(spark: SparkSession, files: Sequence["LoadFile"]) -> Counter[Put]:
    """Count the messages in parsed traffic files by sender, target and put options."""
    return count_puts(tables_of_files(spark, files))


def tables_of_files(spark: SparkSession, files: Sequence["LoadFile"]) -> MemoryTables:
    """Return the `messages` and `observed_routes` of parsed traffic files."""
    tables = {}
    for name in (MESSAGES.name, OBSERVED_ROUTES.name):
        parts = [file.rows[name] for file in files if name in file.rows]
        if parts:
            tables[name] = pa.concat_tables(parts)
    rows = tables.get(MESSAGES.name)
    if rows is not None and rows[c.PUT_SEQ].null_count:
        # As in a load, they are numbered by time, and then by their order in the files.
        numbers = pc.rank(rows[c.PUT_TIME], tiebreaker="first").cast(pa.int64())
        at = rows.column_names.index(c.PUT_SEQ)
        tables[MESSAGES.name] = rows.set_column(at, c.PUT_SEQ, numbers)
    return MemoryTables(spark, tables=tables)


def failed_puts(files: Sequence["LoadFile"]) -> Iterator[Failure]:
    """Yield the puts that MQ's traces and events record as failed."""
    has_failed = pc.field(c.REASON).is_valid() & ~pc.field(c.REASON).isin(_WARNINGS)
    keys = [c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.OBJECT_TYPE, c.REASON]
    for file in files:
        if OBSERVED_ROUTES.name not in file.rows:
            continue
        failed = file.rows[OBSERVED_ROUTES.name].filter(has_failed)
        for row in failed.group_by(keys).aggregate([([], "count_all")]).to_pylist():
            put = Put(
                row[c.QMGR] or "",
                row[c.OBJECT_NAME] or "",
                row[c.OBJECT_QMGR] or "",
                object_type=row[c.OBJECT_TYPE] or ObjectType.QUEUE.value,
            )
            evidence = Evidence(file.name, 0, f"puts to {put.target} with reason {row[c.REASON]}")
            yield Failure(put, row[c.REASON], row["count_all"], evidence)


def event_findings(files: Sequence["LoadFile"]) -> Iterator[Finding]:
    """Yield a finding for each channel or queue manager that is down after its latest event."""
    events = (
        {**row, c.SOURCE: file.name}
        for file in files
        if STATUS_EVENTS.name in file.rows
        for row in resolve_starts(file.rows[STATUS_EVENTS.name]).to_pylist()
        # A START command does not show that the channel then ran.
        if (row[ORIGIN], row[c.STATUS]) != (Origin.COMMAND, "RUNNING")
    )
    latest = {
        (event[c.QMGR], event[c.CHANNEL]): event
        for event in sorted(events, key=lambda event: event[AT])
    }
    for event in latest.values():
        if event[c.STATUS] in DOWN_STATUSES:
            # An event without a channel is about the queue manager itself.
            yield status_finding([event]) if event[c.CHANNEL] else _inactive_finding(event)


def _inactive_finding(event: Row) -> Finding:
    qmgr = event[c.QMGR]
    return Finding(
        "not-active",
        qmgr,
        qmgr,
        f"Queue manager {qmgr} ended, and no later event shows that it started again.",
        "Unless it was ended on purpose, start it.",
        Impact.SUSPECTED,
        established=False,
        confirm="dspmq",
        evidence=(Evidence(event[c.SOURCE], 0, "Queue Manager Not Active"),),
        may_be_deliberate=True,
    )
