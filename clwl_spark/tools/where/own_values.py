"""Find puts by the user's own values, and read those values: message IDs and kept columns.

A kept column is a column of the user's own that loading preserved, as JSON in `kept_values`. A
repeat is a loaded row for a message that the lake already had. It is stored in `repeated_puts`.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import UTC
from functools import reduce
from itertools import cycle
from typing import Final, NamedTuple

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.views.kept_columns import read_kept_types
from clwl_spark.rows import Row
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.tables import MESSAGES, REPEATED_PUTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import COPIES
from clwl_spark.tables.normalize.by_arrow import read_column
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import to_epoch_micros

MSGID_BYTES: Final = 24
_TIME: Final = "put_micros"


class PutKey(NamedTuple):
    """Identifies a put. `put_time` is in microseconds."""

    qmgr: str | None
    put_seq: int | None
    message_id: bytes | None
    put_time: int | None

    @classmethod
    def of(cls, row: Row) -> "PutKey":
        message_id = row[c.MESSAGE_ID]
        put_time = row[c.PUT_TIME]
        return cls(
            row[c.QMGR],
            row[c.PUT_SEQ],
            None if message_id is None else bytes(message_id),
            put_time and to_epoch_micros(put_time.astimezone(UTC)),
        )


def stored_message_id(text: str) -> bytes | None:
    """Return the bytes that loading stores for a message ID; None for a placeholder."""
    values, _ = read_column(c.MESSAGE_ID, pa.array([text]), pa.binary())
    message_id: bytes | None = values[0].as_py()
    return message_id or None


def own_message_id(message_id: bytes | None) -> str | None:
    """Return a message ID as readable text, such as ORD-3; None if it does not look like text.

    The text must give the same bytes if it is loaded again.
    """
    with suppress(UnicodeDecodeError):
        text = (message_id or b"").rstrip(b"\0 ").decode()
        # Bytes that were loaded as hexadecimal can spell a word by chance, as 4142 spells AB. So a
        # single character, or only letters, does not count as text.
        if text.isprintable() and len(text) > 1 and not text.isalpha():
            loads_as_itself = stored_message_id(text) == text.encode()
            return text if loads_as_itself else None
    return None


def puts_with_value(lake: Lake, text: str) -> DataFrame:
    """Return the period's rows of `messages` whose message ID or any kept value equals `text`."""
    has_id = _has_message_id(text)
    messages = lake.read_or_empty(MESSAGES.name)
    names = list(read_kept_types(lake))
    if not names:
        return messages.where(has_id)

    has_value = reduce(Column.__or__, (_kept_value(name) == text for name in names))
    # If the lake already had the message, as from MQ's own records, the user's values are only in
    # `repeated_puts`. So the messages whose repeat has the value match too.
    repeats = _sole_repeats(lake.read_or_empty(REPEATED_PUTS.name)).where(has_value)
    message_key = [c.QMGR, c.PUT_TIME, c.MESSAGE_ID]
    marked = repeats.select(*message_key).distinct().withColumn("is_repeated", F.lit(True))
    rows = marked.join(messages, message_key, "right")
    return rows.where(has_id | has_value | F.col("is_repeated")).select(*messages.columns)


def kept_spellings(lake: Lake, text: str, limit: int) -> list[str]:
    """Return the period's kept values that equal `text` in any letter case, as they are stored."""
    names = list(read_kept_types(lake))
    if not names:
        return []
    messages = lake.read_or_empty(MESSAGES.name).select(KEPT_VALUES)
    repeats = _sole_repeats(lake.read_or_empty(REPEATED_PUTS.name)).select(KEPT_VALUES)
    value = F.explode(F.array(*map(_kept_value, names))).alias("value")
    values = messages.union(repeats).select(value).where(F.lower("value") == F.lower(F.lit(text)))
    return [row.value for row in values.distinct().orderBy("value").limit(limit).collect()]


def _has_message_id(text: str) -> Column:
    """Return the condition that a row's message ID is the one that a text is stored as."""
    matches = F.lit(False)
    message_id = stored_message_id(text)
    if message_id:
        # MQ's own records have the ID as it was sent, padded to its full length.
        padded = (message_id.ljust(MSGID_BYTES, b"\0"), message_id.ljust(MSGID_BYTES, b" "))
        for form in (message_id, *padded):
            matches |= F.col(c.MESSAGE_ID) == F.lit(form)
    return matches


def _kept_value(name: str) -> Column:
    return F.get_json_object(KEPT_VALUES, f"$.{name.lower()}")


def _sole_repeats(repeats: DataFrame) -> DataFrame:
    """Keep the rows of `repeated_puts` whose kept values belong to exactly one message.

    A repeat is matched with its message by queue manager, time and message ID. If its load had
    several copies of that put, nothing shows which copy's values belong to which message.
    """
    has_kept_values = F.col(KEPT_VALUES).isNotNull()
    is_only_copy = F.col(COPIES) == 1
    return repeats.where(has_kept_values & is_only_copy)


def read_kept_values(lake: Lake, puts: Sequence[PutKey]) -> list[dict[str, str | None]]:
    """Return the user's kept columns as text, with one dictionary for each put.

    The values come from the put's row of `messages`, or else from a row that loading recorded as a
    repeat of it, as in the view `puts`. If several puts have the same key, they get the matching
    rows in turn, so that no value is lost.
    """
    names = list(read_kept_types(lake))
    period = period_of(puts)
    if not (names and period):
        return [dict.fromkeys(names) for _ in puts]

    distinct = {(put.qmgr, put.put_time) for put in puts}
    wanted = frame_from_rows(lake.spark, distinct, f"{c.QMGR} string, {_TIME} bigint")
    values_by_put = _values_by_put(wanted, lake.read_times(MESSAGES.name, period))
    # A repeat is matched with its message by message ID instead of put_seq.
    repeats = _values_by_put(wanted, _sole_repeats(lake.read_or_empty(REPEATED_PUTS.name)))
    repeated = {put._replace(put_seq=None): x[0] for put, x in repeats.items() if put.message_id}

    kept = []
    for put, own_text in zip(puts, in_turn(puts, values_by_put), strict=True):
        repeat_text = repeated.get(put._replace(put_seq=None), "")
        values = _parse(repeat_text) | _parse(own_text or "")
        kept.append({name: values.get(name.lower()) for name in names})
    return kept


def period_of(puts: Sequence[PutKey]) -> TimeRanges:
    """Return the time from the first put to the last. It is empty if no put has a time."""
    times = [put.put_time for put in puts if put.put_time is not None]
    return TimeRanges.of([(min(times), max(times) + 1)] if times else [])


def in_turn(puts: Sequence[PutKey], texts_by_put: dict[PutKey, list[str]]) -> Iterator[str | None]:
    """Return a text for each put; None if it has none.

    Several messages can have the same key. The first such put then gets the key's first text, the
    second put the second text, and so on, so that all of the values are shown.
    """
    turns = {put: cycle(texts) for put, texts in texts_by_put.items()}
    return (next(turns[put]) if put in turns else None for put in puts)


def _values_by_put(wanted: DataFrame, rows: DataFrame) -> dict[PutKey, list[str]]:
    """Collect the `kept_values` texts of the rows with a wanted queue manager and time, by put.

    A put has several texts if several rows have its key.
    """
    timed = rows.withColumn(_TIME, F.unix_micros(c.PUT_TIME))
    columns = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, _TIME, KEPT_VALUES)
    by_put: dict[PutKey, list[str]] = defaultdict(list)
    for row in to_arrow(wanted.join(timed, [c.QMGR, _TIME]).select(*columns)).to_pylist():
        *key, text = row.values()
        by_put[PutKey(*key)].append(text or "")
    return {put: sorted(texts) for put, texts in by_put.items()}


def _parse(text: str) -> dict[str, str]:
    """Parse the JSON of a `kept_values` cell. The result is empty if it is blank or damaged."""
    with suppress(ValueError):
        values = json.loads(text)
        if isinstance(values, dict):
            return {name: str(value) for name, value in values.items() if value is not None}
    return {}
