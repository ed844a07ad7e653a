"""Find MQ's records of each message, and the put times that they concern.

Records come from two tables. `observed_routes` has the puts that MQ traced, including failed ones.
`sightings` has the puts of receiving channels, each linked to its *origin*, which is the
application's put of the same message.

Times are in microseconds.
"""

from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.corrections.crossings import first_crossed_put
from clwl_spark.lakehouse.backlogs.corrections.model import (
    BETWEEN_FIELDS,
    BETWEEN_PUTS,
    MAX_SKEW,
    MAX_TRANSIT,
    RecordedPut,
)
from clwl_spark.lakehouse.counts.sums import bucket_start, put_key
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import Mark
from clwl_spark.lakehouse.store.time_ranges import END, NEVER, TimeRanges
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, QUEUE_MANAGERS, SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import RECORDED_AT, RECORDED_RESULTS
from clwl_spark.tables.loading import ORIGIN_QMGR, ORIGIN_TIME, PREVIOUS_QMGR
from clwl_spark.tables.routing import OPTIONS
from clwl_spark.tables.timestamps import DAY, FIRST

RECORD_TABLES: Final = (OBSERVED_ROUTES, SIGHTINGS)
PUT_KEY: Final = "put_key"
RECORDS: Final = "records"
"""A message's recorded puts as text, which `Records.parse` reads."""
_ORIGIN: Final = "origin_key"
_FAILED_AT: Final = "failed_at"
_TRIED: Final = "tried_queue"
_FIRST_RECORD: Final = (c.RECORDED_QMGR, c.RECORDED_OBJECT, c.RECORDED_XMITQ)


def has_records(lake: Lake) -> bool:
    """Return whether any records were ever loaded. Their tables may be empty by now."""
    return any(lake.exists(table.name) for table in RECORD_TABLES)


def dead_letter_queues(lake: Lake) -> list[str]:
    """Return the dead-letter queues of all snapshots, each as a text such as "QM1 DLQ".

    One text has both names, so that a query can match a record's queue with a single `isin`.
    """
    table = QUEUE_MANAGERS.name
    heads = {head.snapshot_id: head for head in snapshot_catalog(lake, or_empty=True).ordered}
    # Rebuilding the other snapshots from their bases would take a query.
    snapshot_ids = [
        name for name, head in heads.items() if head.may_change(table) or head.base not in heads
    ]
    names = [c.QMGR, c.DEADQ]
    rows = lake.in_memory(table, c.SNAPSHOT_ID, snapshot_ids, names=names)
    pairs = rows.group_by(names).aggregate([])
    return [f"{pair[c.QMGR]} {pair[c.DEADQ]}" for pair in pairs.to_pylist() if pair[c.DEADQ]]


def is_on_dead_letter_queue(lake: Lake) -> Column:
    """True for a record of a put to its queue manager's dead-letter queue."""
    # The blank value matches no record, and only keeps the list from being empty.
    return F.concat_ws(" ", c.QMGR, c.OBJECT_NAME).isin("", *dead_letter_queues(lake))


def recorded_days(lake: Lake, since: int) -> list[int]:
    """Return the midnights of the days, from that of `since` on, whose puts can have records."""
    if not has_records(lake):
        return []
    midnight = since // DAY * DAY
    # By another queue manager's clock, a record can be dated up to MAX_SKEW before its put.
    return [day for day in _first_puts_by_day(lake, midnight - MAX_SKEW) if day >= midnight]


def after_new_records(lake: Lake, mark: Mark) -> TimeRanges:
    """Return the put times to decide again, because records have changed since a mark.

    They run from the earliest put that the changed records concern, and have no end.

    The mark has the versions of the tables that the stored results are based on.
    """
    tables = [table for table in RECORD_TABLES if lake.exists(table.name)]
    # Find the time of the earliest changed record. It is FIRST if the mark lacks a table, and END
    # if nothing has changed. The mark's pending times are not about records, so they are ignored.
    since = FIRST
    if all(table.name in mark.versions for table in tables):
        without_pending = Mark(mark.versions, NEVER)
        since = without_pending.only(tables).outdated(lake).start
    if since == END:
        return NEVER

    starts: list[int | None] = list(_first_puts_by_day(lake, since).values())
    # A record also shows that its channel ran, which can end the waits of other messages.
    starts.append(first_crossed_put(lake, since))
    # Records that were unloaded have left only their results.
    starts.append(_first_decided_put(lake, since))
    return TimeRanges.of((start, END) for start in filter(None, starts))


def _first_decided_put(lake: Lake, since: int) -> int | None:
    """Return the first put whose stored result has its last record from `since` on, or None."""
    results = lake.read_or_empty(RECORDED_RESULTS.name)
    if is_known_empty(results):
        return None
    results = results.where(F.col(RECORDED_AT) >= F.timestamp_micros(F.lit(since)))
    (row,) = results.agg(F.min(F.unix_micros(c.PUT_TIME))).collect()
    first_put: int | None = row[0]
    return first_put


def _first_puts_by_day(lake: Lake, since: int) -> dict[int, int]:
    """Return {midnight: earliest put time} for the puts that MQ recorded from `since` on.

    A channel's later record counts for the application's put, which can be before `since`.
    """
    routes = lake.read_times(OBSERVED_ROUTES.name, TimeRanges.of([(since, END)]))
    sightings = _channel_puts(lake, TimeRanges.of([(since, END)]))
    if is_known_empty(routes) and is_known_empty(sightings):
        return {}
    # A row with neither a put_seq nor a message ID is an event, and describes no put.
    times = routes.where(F.isnotnull(c.PUT_SEQ) | F.isnotnull(c.MESSAGE_ID)).select(c.PUT_TIME)
    if not is_known_empty(sightings):
        # A sighting concerns its origin. If it has none, it is itself a row of `messages`.
        times = times.union(sightings.select(F.coalesce(ORIGIN_TIME, c.PUT_TIME).alias(c.PUT_TIME)))
    days = times.dropna().groupBy(bucket_start(F.col(c.PUT_TIME), DAY).alias("day"))
    first_puts = days.agg(F.min(F.unix_micros(c.PUT_TIME))).collect()
    return dict(sorted(map(tuple, first_puts)))


def _channel_puts(lake: Lake, times: TimeRanges) -> DataFrame:
    """Return rows of `sightings`, and a sending channel's dead letters converted to such rows."""
    sightings = lake.read_times(SIGHTINGS.name, times)
    routes = lake.read_times(OBSERVED_ROUTES.name, times)
    if is_known_empty(routes):
        return sightings
    # INBOUND_CHANNEL is null for an application's put, and blank if a channel's name was not
    # recorded.
    dead_letters = routes.where((F.col(c.INBOUND_CHANNEL) == "") & (F.col(c.REASON) == 0))
    dead_letters = dead_letters.where(is_on_dead_letter_queue(lake))
    ((first_time,),) = dead_letters.agg(F.min(F.unix_micros(c.PUT_TIME))).collect()
    if first_time is None:
        return sightings

    # A blank channel name can also belong to a receiving channel. Its put is a sighting already,
    # and is left out.
    put = [c.QMGR, c.PUT_TIME, c.MESSAGE_ID, c.OBJECT_NAME]
    dead_letters = (
        dead_letters.select(*put).distinct().join(sightings.select(*put), put, "left_anti")
    )
    both = sightings.unionByName(
        _as_sightings(lake, dead_letters, first_time), allowMissingColumns=True
    )
    # The embedded engine cannot plan this union as a part of another.
    return checkpoint(both, on_disk=True)


def _as_sightings(lake: Lake, dead_letters: DataFrame, first_time: int) -> DataFrame:
    """Link each dead letter to its origin, or drop it.

    Exactly one application's put must have its message ID, at most MAX_TRANSIT earlier.
    """
    messages = lake.read_times(MESSAGES.name, TimeRanges.of([(first_time - MAX_TRANSIT, END)]))
    messages = messages.join(dead_letters.select(c.MESSAGE_ID), c.MESSAGE_ID, "left_semi")
    origins = messages.groupBy(c.MESSAGE_ID).agg(
        F.max(c.QMGR).alias(ORIGIN_QMGR),
        F.max(c.PUT_TIME).alias(ORIGIN_TIME),
        F.count(c.QMGR).alias("puts"),
    )
    transit = F.unix_micros(c.PUT_TIME) - F.unix_micros(ORIGIN_TIME)
    is_linked = (F.col("puts") == 1) & transit.between(-MAX_SKEW, MAX_TRANSIT)
    linked = dead_letters.join(origins, c.MESSAGE_ID).where(is_linked)
    # A sending channel's dead letter never leaves its queue manager, which is therefore both the
    # previous one and the destination.
    linked = linked.withColumns({PREVIOUS_QMGR: F.col(c.QMGR), c.RECORDED_QMGR: F.col(c.QMGR)})
    return linked.drop("puts")


def puts_with_records(lake: Lake, times: TimeRanges) -> DataFrame:
    """Return each application's put of some times, with everything that MQ recorded of it.

    The columns are PUT_KEY, the put's options, RECORDS and RECORDED_AT.
    """
    puts = checkpoint(_distinct_puts(lake, times), on_disk=True)
    # Add to each put the reason if MQ refused it, and the puts that channels made later.
    later_puts = _later_puts(lake, times, puts)
    rows = _refusals(lake, times).join(puts, [_ORIGIN, c.OBJECT_NAME], "right")
    rows = later_puts.join(rows, _ORIGIN, "right")

    # Encode the application's own put, and append the later ones. `is_accepted` means that MQ
    # recorded its success.
    accepted_put = _put_text(
        dest=F.col(c.RECORDED_QMGR),
        queue=_other_than(F.col(c.RECORDED_OBJECT), c.OBJECT_NAME),
        xmitq=F.col(c.RECORDED_XMITQ),
    )
    all_puts = F.concat_ws(BETWEEN_PUTS, F.when(F.col("is_accepted"), accepted_put), RECORDS)
    # A recorded success outranks a recorded failure. A retry can succeed with the same ID, within
    # the second to which a trace rounds its times.
    is_refused = F.isnotnull(c.REASON) & ~F.col("is_accepted")
    records = F.when(is_refused, _put_text(reason=F.col(c.REASON))).otherwise(all_puts)
    recorded_at = F.coalesce(F.when(~is_refused, F.col(RECORDED_AT)), c.PUT_TIME)
    return rows.select(PUT_KEY, *OPTIONS, records.alias(RECORDS), recorded_at.alias(RECORDED_AT))


def _distinct_puts(lake: Lake, times: TimeRanges) -> DataFrame:
    """Return a row for each PUT_KEY. `is_accepted` means that MQ recorded the put's success."""
    # A message has these columns only if it was loaded from MQ's record of a successful put.
    is_accepted = F.isnotnull(c.RECORDED_QMGR) | F.isnotnull(c.RECORDED_CONTEXT)
    names = (c.QMGR, c.PUT_TIME, c.OBJECT_NAME, *_FIRST_RECORD, *OPTIONS)
    # Rejected duplicates share a key. The greatest options apply.
    puts = lake.read_times(MESSAGES.name, times).groupBy(put_key().alias(PUT_KEY))
    return puts.agg(
        F.max(_origin_key(c.QMGR, c.PUT_TIME)).alias(_ORIGIN),
        F.max(is_accepted).alias("is_accepted"),
        *(F.max(name).alias(name) for name in names),
    )


def _origin_key(qmgr: str, time: str) -> Column:
    """Hash the queue manager, time and message ID by which a record names an application's put."""
    return F.xxhash64(qmgr, F.unix_micros(time), F.coalesce(c.MESSAGE_ID, F.unhex(F.lit(""))))


def _other_than(queue: Column, first_name: str) -> Column:
    """Return a queue's name, or null if it equals the name that the application used.

    Messages with equal records are decided together, and dynamic queues' names would part them.
    """
    return F.when(queue != F.col(first_name), queue)


def _put_text(**fields: Column) -> Column:
    blank = F.lit("")
    names = RecordedPut._fields[1:]
    texts = (F.coalesce(fields.get(name, blank).cast("string"), blank) for name in names)
    return F.concat_ws(BETWEEN_FIELDS, c.QMGR, *texts)


def _refusals(lake: Lake, times: TimeRanges) -> DataFrame:
    routes = lake.read_times(OBSERVED_ROUTES.name, times)
    # A row with neither a put_seq nor a message ID is an event. INBOUND_CHANNEL is null unless a
    # channel made the put.
    is_put = F.isnotnull(c.PUT_SEQ) | F.isnotnull(c.MESSAGE_ID)
    refused = routes.where(is_put & (F.col(c.REASON) != 0) & F.isnull(c.INBOUND_CHANNEL))
    puts = refused.groupBy(_origin_key(c.QMGR, c.PUT_TIME).alias(_ORIGIN), c.OBJECT_NAME)
    return puts.agg(F.max(c.REASON).alias(c.REASON))


def _later_puts(lake: Lake, times: TimeRanges, puts: DataFrame) -> DataFrame:
    """Collect the puts that channels made of each message, after the application's put.

    The result has _ORIGIN, RECORDS and RECORDED_AT. That is the time of the dead letter if there is
    one, and otherwise of the last put.

    `puts` are the applications' puts of `times`, which must be a single range.
    """
    # A channel's put can come any time after its origin, or just before it by another clock.
    sighting_times = TimeRanges.of([(times.start - MAX_SKEW, END)])
    start, end = (F.timestamp_micros(F.lit(bound)) for bound in times.ranges[0])
    sightings = _channel_puts(lake, sighting_times)
    sightings = sightings.where((F.col(ORIGIN_TIME) >= start) & (F.col(ORIGIN_TIME) < end))
    sightings = sightings.withColumn(_ORIGIN, _origin_key(ORIGIN_QMGR, ORIGIN_TIME))

    # A dead letter's own record has no reason, so it is taken from the failed put before it.
    is_dead_letter = is_on_dead_letter_queue(lake)
    attempts = _failed_attempts(lake, sighting_times, sightings.where(is_dead_letter))
    sightings = attempts.join(sightings, [_ORIGIN, c.QMGR], "right")

    # If several puts share a queue manager, time and ID, a sighting could belong to any of them.
    # Their sightings are not used.
    origins = puts.groupBy(_ORIGIN).agg(
        F.max(c.OBJECT_NAME).alias("first_name"), F.count(PUT_KEY).alias("puts")
    )
    sightings = origins.where(F.col("puts") == 1).join(sightings, _ORIGIN)

    texts = F.sort_array(F.collect_list(_sighting_text(is_dead_letter)))
    dead_lettered_at = F.max(F.when(is_dead_letter, F.col(c.PUT_TIME)))
    return sightings.groupBy(_ORIGIN).agg(
        F.array_join(texts, BETWEEN_PUTS).alias(RECORDS),
        F.coalesce(dead_lettered_at, F.max(c.PUT_TIME)).alias(RECORDED_AT),
    )


def _sighting_text(is_dead_letter: Column) -> Column:
    # For a dead letter, _TRIED and the reason are those of the channel's failed put before it.
    # `first_name` is the name that the application used.
    resolved_queue = F.coalesce(c.RECORDED_OBJECT, c.OBJECT_NAME)
    queue = F.when(is_dead_letter, F.col(_TRIED)).otherwise(resolved_queue)
    return _put_text(
        dest=F.col(c.RECORDED_QMGR),
        queue=_other_than(queue, "first_name"),
        xmitq=F.col(c.RECORDED_XMITQ),
        previous=F.col(PREVIOUS_QMGR),
        channel=F.col(c.INBOUND_CHANNEL),
        dead_letter_queue=F.when(is_dead_letter, F.col(c.OBJECT_NAME)),
        reason=F.when(is_dead_letter, F.col(c.REASON)),
    )


def _failed_attempts(lake: Lake, times: TimeRanges, dead_letters: DataFrame) -> DataFrame:
    message = [c.QMGR, c.MESSAGE_ID]
    routes = lake.read_times(OBSERVED_ROUTES.name, times)
    # INBOUND_CHANNEL is null unless a channel made the put.
    failed = routes.where((F.col(c.REASON) != 0) & F.isnotnull(c.INBOUND_CHANNEL))
    failed = failed.withColumn(_FAILED_AT, F.unix_micros(c.PUT_TIME))

    # Dead letters and failures are sorted together, to find the last failure before each dead
    # letter. A join on the ID alone would be quadratic for an application that reuses one.
    both = dead_letters.select(*message, c.PUT_TIME, _ORIGIN).unionByName(
        failed.select(*message, c.PUT_TIME, _FAILED_AT), allowMissingColumns=True
    )
    so_far = Window.partitionBy(*message).orderBy(F.unix_micros(c.PUT_TIME))
    # Only a dead letter has an _ORIGIN, so `dropna` below leaves the dead letters that have a
    # failure.
    latest = both.select(*message, _ORIGIN, F.max(_FAILED_AT).over(so_far).alias(_FAILED_AT))
    attempts = latest.dropna().join(failed, [*message, _FAILED_AT]).groupBy(_ORIGIN, c.QMGR)
    return attempts.agg(F.max(c.REASON).alias(c.REASON), F.max(c.OBJECT_NAME).alias(_TRIED))
