"""Read hops and counts as they are after waits have ended, like the `current_` views.

`path_counts` has every message on its path as of the put. `held_counts` has the held ones again,
with that PATH_ID and with the HELD_PATH_ID of the path that they really take. `put_key` hashes the
columns that identify a message.
"""

from collections.abc import Sequence
from datetime import UTC, tzinfo
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.counts.recount import (
    bucket_start,
    message_paths,
    put_key,
    single_counts,
    substitute,
    sum_counts,
    whole_buckets,
)
from clwl_spark.lakehouse.counts.stored import stored_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.lookups import read_referenced
from clwl_spark.lakehouse.store.marks import read_mark
from clwl_spark.lakehouse.store.sizing import sized_for
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, NEVER, TimeRanges
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.spark.frames import has_row, is_known_empty
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import HOPS, PATH_COUNTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    COUNT_KEY,
    DELAY,
    FIRST_NAMES,
    HELD_COUNTS,
    HELD_MARKS,
    HELD_MESSAGES,
    HELD_PATH_ID,
    HELD_PATHS,
    MESSAGE_KEY,
    OVERDRAWN,
    PART,
    PREDICTED_PATH_ID,
    Part,
)
from clwl_spark.tables.counts import BUCKET, PATH_ID, PUT_DATE, STEP, STEP_NAMES, TOTALS, WEIGHT
from clwl_spark.tables.hops import AT_SEQ, CLASS_ID, FIRST_PLAN_ID, HOP, RENAMED

_KEY: Final = "held_key"
_OTHER_RUN: Final = "other_run"
_COUNTED: Final = (*COUNT_KEY, *TOTALS)
_ADDED: Final = {
    column.name: column.type for column in HELD_PATHS.columns if column.name in (PART, *DELAY)
}
CURRENT: Final = (*HOPS.names, *_ADDED)
"""The columns of current hops. `part` is null unless the message was held."""


def has_held(lake: Lake) -> bool:
    """Return whether a lake's period may have held messages.

    Raises:
        LakeStateError: the lake has held counts, but this reader cannot see them.
    """
    if not lake.exists(HELD_COUNTS.name):
        # A table that a reader may not use can look missing. Late messages would seem to wait.
        if HELD_COUNTS.name in read_mark(lake, HELD_MARKS).versions:
            raise LakeStateError(
                f"table '{HELD_COUNTS.name}' of lake {lake.root} cannot be read, so it is unknown "
                "which messages still wait. Get read access to all of the lake's tables. If the "
                "table was deleted, run `clwl maintain` to rebuild it"
            )
        return False
    # Without a period, the table's number of rows is enough.
    if not lake.span:
        return bool(lake.count(HELD_COUNTS.name))
    rows = lake.read_times(HELD_COUNTS.name, TimeRanges.during(lake.span).rounded(BUCKET))
    return has_row(rows)


def count_held(messages: DataFrame, zone: tzinfo = UTC) -> DataFrame:
    """Turn rows of `held_messages` into those of `held_counts`."""
    # Each message becomes a row with the weight 1. PREDICTED_PATH_ID is the path that it would take
    # without MQ's records, and COUNT_KEY has its bucket, run and options.
    singles = single_counts(messages, HELD_COUNTS.names, zone)
    return sum_counts(singles, HELD_PATH_ID, PREDICTED_PATH_ID, *COUNT_KEY)


def overdrawn_times(lake: Lake, times: TimeRanges) -> TimeRanges:
    """Return the buckets among `times` in which a path has more held messages than routed ones.

    `held_counts` and `path_counts` then disagree, and have to be counted again.
    """
    buckets = times.rounded(BUCKET)
    held = lake.read_times(HELD_COUNTS.name, buckets)
    if not buckets or is_known_empty(held):
        return NEVER
    remaining = _subtract(lake.read_times(PATH_COUNTS.name, buckets), held)
    with sized_for(lake, [PATH_COUNTS], buckets):
        return _buckets_of(remaining.where(F.col(WEIGHT) < 0))


def _buckets_of(rows: DataFrame) -> TimeRanges:
    """Return a few ranges of whole buckets that cover the put times of some rows."""
    if is_known_empty(rows):
        return NEVER
    starts = rows.select(bucket_start(F.col(c.PUT_TIME), BUCKET)).distinct().collect()
    # The buckets are whole already, but `rounded` also joins the closest ranges until few are left.
    return whole_buckets(start for (start,) in starts).rounded(BUCKET)


def held_counts(lake: Lake) -> DataFrame:
    """Return the `held_counts` of a lake's period.

    A bucket is counted again from `held_messages` if it is outdated, or if the period includes only
    a part of it.
    """
    period = TimeRanges.during(lake.span)
    stored = lake.read_times(HELD_COUNTS.name, period.rounded(BUCKET))
    counts = stored.select(*HELD_COUNTS.names)
    if is_known_empty(stored):
        return counts
    invalid = _invalid_buckets(lake) & period.rounded(BUCKET)
    if not invalid:
        return counts

    # Keep the stored counts of the other buckets, and count the messages of the invalid ones again.
    valid_counts = counts.where((~invalid).condition)
    messages = lake.read_times(HELD_MESSAGES.name, invalid & period)
    times = _buckets_of(messages) & invalid & period
    if not times:
        return valid_counts
    recounted = count_held(_as_recounted(lake, messages, times), lake_zone(lake))
    return valid_counts.unionByName(recounted)


def _invalid_buckets(lake: Lake) -> TimeRanges:
    """Return the buckets in which the stored `held_counts` cannot be used.

    Held counts are subtracted from the counts of all messages, so both must describe the same rows.
    They may not if a table has changed, or if a reader counts that bucket again.
    """
    stored = stored_counts(lake)
    # Without valid `path_counts`, a reader counts all messages again.
    if stored is None:
        return ALWAYS
    mark = read_mark(lake, HELD_MARKS)
    # Changes to the tables of MQ's records are ignored, because the two counts still agree then.
    changed = mark.only([HOPS, PATH_COUNTS, HELD_PATHS, HELD_MESSAGES, HELD_COUNTS]).outdated(lake)
    # `edges` are the buckets that the period cuts, which a reader counts again too.
    times = stored.outdated | stored.edges | changed
    return times.rounded(BUCKET)


def _as_recounted(lake: Lake, held: DataFrame, times: TimeRanges) -> DataFrame:
    """Return the `held` messages with the run and options under which `recount` counts them.

    Their counts can then be subtracted from those of `recount`. A message is dropped if `recount`
    no longer finds it on the same path.
    """
    # Step 1 is the first row of a message's path, so this gives one row for each message.
    routed_puts = message_paths(lake, times).where(F.col(STEP) == 1).withColumn(_KEY, put_key())
    held = held.select(
        put_key().alias(_KEY),
        PATH_ID,
        HELD_PATH_ID,
        PREDICTED_PATH_ID,
        F.col(c.RUN_ID).alias(_OTHER_RUN),
    )
    # Identical puts of different runs have the same key. An old held message names no run, and
    # matches any.
    is_same_run = F.isnull(_OTHER_RUN) | (F.col(_OTHER_RUN) == F.col(c.RUN_ID))
    return checkpoint(held.join(routed_puts, [_KEY, PATH_ID]).where(is_same_run), on_disk=True)


def _held_messages(lake: Lake) -> DataFrame:
    """Return `held_messages`, except those whose hops another program has since deleted."""
    messages = lake.read_or_empty(HELD_MESSAGES.name)
    changed = read_mark(lake, HELD_MARKS).only([HOPS]).outdated(lake)
    if not changed or is_known_empty(messages):
        return messages
    hops = lake.read_times(HOPS.name, changed).where(F.col(HOP) == 1)
    routed = hops.select(put_key().alias(_KEY)).distinct()
    rows = messages.join(routed, put_key() == F.col(_KEY), "left")
    # Keep a message if it still has its first hop, or if the hops of its put time have not changed.
    return rows.where(F.isnotnull(_KEY) | ~changed.condition).drop(_KEY)


def held_steps(
    lake: Lake, condition: Column | None = None, paths: DataFrame | None = None
) -> DataFrame:
    """Return a row for each held message and each row of its path in `held_paths`.

    Args:
        condition: selects some of the messages.
        paths: the rows to use in place of all of `held_paths`.
    """
    messages = _held_messages(lake)
    if condition is not None:
        messages = messages.where(condition)
    # FIRST_NAMES are the object name and object queue manager of the first put. RENAMED lists the
    # columns that can repeat each of them.
    real_names = [F.col(name).alias(f"real_{name}") for name in FIRST_NAMES]
    messages = messages.select(HELD_PATH_ID, *MESSAGE_KEY, *real_names)
    if paths is None:
        paths = lake.read_or_empty(HELD_PATHS.name)

    rows = paths.drop(c.QMGR, FIRST_PLAN_ID).join(messages, HELD_PATH_ID)
    # A path can have the name of a class, such as AMQ.*. Each message gets its real name back.
    for name, class_name in FIRST_NAMES.items():
        rows = substitute(rows, RENAMED[name], old=class_name, new=f"real_{name}")
    # `held_paths` lacks these two columns of `hops`. A message's sequence number is known only at
    # hop 1.
    at_seq = F.when(F.col(HOP) == 1, F.col(c.PUT_SEQ))
    return rows.withColumns({AT_SEQ: at_seq, CLASS_ID: F.lit(None).cast("bigint")})


def without_held(
    lake: Lake,
    hops: DataFrame,
    keys: Sequence[str] = (FIRST_PLAN_ID, c.RUN_ID),
    *,
    only_waits: bool = False,
) -> DataFrame:
    """Remove the hops of held messages, which `held_paths` replaces.

    `keys` are the columns that distinguish identical puts.

    With `only_waits`, MQ's records have no effect: only the messages predicted to wait are removed.
    """
    key = F.xxhash64(put_key(), *keys).alias(_KEY)
    held = lake.read_or_empty(HELD_MESSAGES.name)
    if only_waits:
        # PREDICTED_PATH_ID is the path that a message would take without MQ's records, and is null
        # if they changed nothing. It equals PATH_ID only if the message was not predicted to wait.
        held = held.where(~F.col(PREDICTED_PATH_ID).eqNullSafe(F.col(PATH_ID)))
    rows = held.select(key, HELD_PATH_ID).join(hops.select("*", key), _KEY, "right")
    return rows.where(F.isnull(HELD_PATH_ID)).select(*hops.columns)


def only_held(lake: Lake, hops: DataFrame) -> DataFrame:
    """Keep only the hops of held messages, which `held_paths` replaces."""
    key = F.xxhash64(put_key(), FIRST_PLAN_ID, c.RUN_ID).alias(_KEY)
    return lake.read(HELD_MESSAGES.name).select(key).distinct().join(hops.select("*", key), _KEY)


def without_delay(hops: DataFrame) -> DataFrame:
    """Add null columns for a delay and for `part`, so that hops can be combined with held ones."""
    return hops.withColumns({name: F.lit(None).cast(kind) for name, kind in _ADDED.items()})


def current_hops(lake: Lake) -> DataFrame:
    """Return every message's hops after its waits have ended, with the columns CURRENT."""
    hops = without_delay(lake.read_or_empty(HOPS.name).select(*HOPS.names))
    if not has_held(lake):
        return hops
    # A held path also has a row for each wait, which is not a hop.
    held = held_steps(lake).where(F.col(PART) != Part.WAIT.value)
    return without_held(lake, hops).unionByName(held.select(*CURRENT))


def current_counts(
    lake: Lake, paths: DataFrame, counts: DataFrame, held: DataFrame | None = None
) -> tuple[DataFrame, DataFrame]:
    """Move the held messages in `paths` and `path_counts` to the paths that they really take.

    `held` replaces the lake's `held_counts`.
    """
    if held is None:
        held = held_counts(lake)
    # A negative weight means that more messages are held than were routed. The query then fails,
    # because dropping that row would leave its messages on both of their paths.
    weight = F.col(WEIGHT)
    problem = F.concat(F.lit(OVERDRAWN), F.col(PUT_DATE).cast("string"))
    has_messages = F.when(weight < 0, F.raise_error(problem).cast("boolean")).otherwise(weight > 0)
    remaining = _subtract(counts, held).where(has_messages)
    moved = held.withColumn(PATH_ID, F.col(HELD_PATH_ID)).select(*_COUNTED)

    # Add the held paths to `paths`, without the rows of their waits.
    paths = without_delay(paths.select(PATH_ID, STEP, *STEP_NAMES))
    taken = read_referenced(lake, HELD_PATHS, held, HELD_PATH_ID)
    taken = taken.where(F.col(PART) != Part.WAIT.value)
    taken = taken.withColumnRenamed(HELD_PATH_ID, PATH_ID).select(*paths.columns)
    return paths.union(taken), remaining.union(moved)


def _subtract(counts: DataFrame, held: DataFrame) -> DataFrame:
    """Take the held messages out of rows of `path_counts`. A weight can become negative."""
    # TOTALS says how each column is combined. A minimum or maximum cannot be subtracted.
    negated = {name: -F.col(name) for name, total in TOTALS.items() if total == "sum"}
    signed = counts.select(*_COUNTED).union(held.withColumns(negated).select(*_COUNTED))
    return sum_counts(signed, *COUNT_KEY)
