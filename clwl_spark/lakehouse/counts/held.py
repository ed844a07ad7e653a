"""Read the held messages: their counts, and their hops after waits have ended.

A message is *held* if it takes another path than it had at its put, because it waited or because
MQ's records correct it. `put_key` hashes the columns that identify a message.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, tzinfo
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.counts.stored import stored_counts
from clwl_spark.lakehouse.counts.sums import (
    put_key,
    single_counts,
    substitute,
    sum_counts,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import Version, read_mark
from clwl_spark.lakehouse.store.uncounted import uncounted_times
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.spark.frames import frame_from_rows, has_row, is_known_empty
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import HOPS, OUTCOMES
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
    PART,
    PREDICTED_PATH_ID,
    Part,
)
from clwl_spark.tables.counts import (
    PATH_ID,
    ROUTED_PATH_ID,
)
from clwl_spark.tables.hops import AT_SEQ, CLASS_ID, FIRST_PLAN_ID, HOP, RENAMED
from clwl_spark.time_options import ALL_TIME

_KEY: Final = "held_key"
_COUNTED: Final = HELD_COUNTS.names
_ADDED: Final = {
    column.name: column.type for column in HELD_PATHS.columns if column.name in (PART, *DELAY)
}
CURRENT: Final = (*HOPS.names, *_ADDED)
"""The columns of current hops. `part` is null unless the message was held."""


def has_held(lake: Lake) -> bool:
    """Return whether a lake's period has held messages.

    Raises:
        LakeStateError: the lake has a table of them, but this reader cannot see it.
    """
    if not lake.exists(HELD_MESSAGES.name):
        # A table that a reader may not use can look missing. Late messages would seem to wait.
        if read_mark(lake, HELD_MARKS).versions.get(HELD_MESSAGES.name, Version()).table_id:
            raise LakeStateError(
                f"table '{HELD_MESSAGES.name}' of lake {lake.root} cannot be read, so it is "
                "unknown which messages still wait. Get read access to all of the lake's tables. "
                "If the table was deleted, run `clwl maintain` to rebuild it"
            )
        return False
    if not lake.span:
        return bool(lake.count(HELD_MESSAGES.name))
    return has_held(_whole(lake)) and has_row(lake.read(HELD_MESSAGES.name))


def _whole(lake: Lake) -> Lake:
    return replace(lake, span=ALL_TIME)


def count_held(messages: DataFrame, zone: tzinfo = UTC) -> DataFrame:
    """Turn rows of `held_messages` into counts with the columns of HELD_COUNTS."""
    # Each message becomes a row with the weight 1. PREDICTED_PATH_ID is the path that it would take
    # without MQ's records, and COUNT_KEY has its bucket, run and options.
    singles = single_counts(messages, HELD_COUNTS.names, zone)
    return sum_counts(singles, HELD_PATH_ID, PREDICTED_PATH_ID, *COUNT_KEY)


def held_counts(lake: Lake) -> DataFrame:
    """Return the counts of a period's held messages, with the columns of HELD_COUNTS.

    PATH_ID is their path as of the put, and HELD_PATH_ID the one that they really take.
    """
    if not _whole(lake).count(HELD_MESSAGES.name):
        return frame_from_rows(lake.spark, [], HELD_COUNTS.schema)
    stored, missing = stored_counts(lake, uncounted_times(lake))
    ids = {HELD_PATH_ID: F.col(PATH_ID), PATH_ID: F.col(ROUTED_PATH_ID)}
    published = stored.where(F.col(PATH_ID) != F.col(ROUTED_PATH_ID))
    published = published.select(*(ids.get(name, F.col(name)).alias(name) for name in _COUNTED))
    messages = lake.read_times(HELD_MESSAGES.name, missing)
    if is_known_empty(messages):  # Sail fails on some unions with no rows.
        return published
    counted = count_held(messages, lake_zone(lake)).select(*_COUNTED)
    return counted if is_known_empty(stored) else checkpoint(published.union(counted))


def all_held_counts(lake: Lake) -> DataFrame:
    """Return the `held_counts` of all puts, whatever the lake's period is."""
    return held_counts(_whole(lake))


def _held_messages(lake: Lake) -> DataFrame:
    """Return `held_messages`, except those whose outcomes another program has since deleted."""
    messages = lake.read_or_empty(HELD_MESSAGES.name)
    changed = read_mark(lake, HELD_MARKS).only([OUTCOMES]).outdated(lake)
    if not changed or is_known_empty(messages):
        return messages
    routed = lake.read_times(OUTCOMES.name, changed).select(put_key().alias(_KEY)).distinct()
    rows = messages.join(routed, put_key() == F.col(_KEY), "left")
    # Keep a message if it still has its outcome, or if those of its put time have not changed.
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
