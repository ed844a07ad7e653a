"""Identify a DataFrame of messages by its content, in any row order and on either engine."""

import hashlib
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.store.lake import Lake
from clwl_spark.tables import LOADS, MESSAGES
from clwl_spark.tables import loading as t
from clwl_spark.tables.routing import ANNOTATIONS, KEPT_VALUES

SOURCE: Final = "DataFrame"
"""Stands for the file name in `snapshots.source` and `loads.file`."""
HASHES: Final = tuple(f"hash_{x}" for x in range(4))
"""Each has 26 bits of a row's hash, so that its sum over 137 billion rows fits in a bigint."""
_BITS: Final = 26
_DIGITS: Final = 32
"""A fingerprint from before release 1.3 has 64."""
_VALUE_DIGITS: Final = 12
_NAME_DIGITS: Final = 4
_HASHED: Final = [x for x in MESSAGES.columns if x.name not in (t.LOAD_ID, *ANNOTATIONS)]
"""Lakes store the fingerprints, so these columns must not change."""


def with_hashes(messages: DataFrame) -> DataFrame:
    """Add the columns HASHES to messages that have the declared types."""
    cells = [F.unix_micros(x.name) if x.type == "timestamp" else F.col(x.name) for x in _HASHED]
    # xxhash64 skips a null, and would not notice a value moving to the next column.
    nulls = " + ".join(f"IF({x.name} IS NULL, {1 << at}, 0)" for at, x in enumerate(_HASHED))
    whole = [F.xxhash64(F.expr(f"CAST(2 * ({nulls}) + {x} AS BIGINT)"), *cells) for x in (0, 1)]
    parts = (F.shiftright(x, y).bitwiseAND(2**_BITS - 1) for x in whole for y in (0, _BITS))
    return messages.withColumns(dict(zip(HASHES, parts, strict=True)))


def fingerprint(lake: Lake, messages: DataFrame, count: int, sums: Sequence[int]) -> str:
    """Return the messages' `loads.content`, given their number and the sums of their HASHES.

    If a release before 1.3 loaded them, they keep that fingerprint. It is much slower to compute.
    """
    earlier: Counter[str] = Counter()
    for load in lake.in_memory(LOADS.name).to_pylist():
        if load[t.FILE] == SOURCE and len(load[t.CONTENT]) > _DIGITS:
            earlier[load[t.CONTENT]] += load[t.ROWS]
    if count in earlier.values() and (content := _earlier_fingerprint(messages, count)) in earlier:
        return content
    return _digest(count, *sums)[:_DIGITS]


def kept_hash() -> Column:
    """Return a hash of a row's kept values together with its put, to be summed like HASHES."""
    return F.xxhash64(HASHES[0], KEPT_VALUES).bitwiseAND(2**_BITS - 1)


def with_kept_values(content: str, keys: Iterable[str], total: int, loaded: Iterable[str]) -> str:
    """Return the fingerprint of messages with kept columns, given the `total` of `kept_hash`.

    Two batches can differ only in the kept columns, such as two orders of one
    second. But a batch that is loaded again with other --keep-columns is still the same. So the
    fingerprint has three parts: the values, the columns' names, and the end of `content`.
    """
    ending = content[_VALUE_DIGITS + _NAME_DIGITS :]
    names = " ".join(sorted(keys))
    if names:
        values = _digest(int(content, 16), total)[:_VALUE_DIGITS]
        content = values + hashlib.sha256(names.encode()).hexdigest()[:_NAME_DIGITS] + ending
    same_puts = sorted(other for other in loaded if other.endswith(ending))
    if content in same_puts:
        return content
    with_other_names = (x for x in same_puts if x[_VALUE_DIGITS:] != content[_VALUE_DIGITS:])
    return next(with_other_names, content)


def fingerprint_closes(closes: DataFrame) -> str:
    """Return `loads.content` for MQI calls without puts, given their rows for `closed_handles`."""
    cells = closes.withColumn(t.CLOSED_AT, F.unix_micros(t.CLOSED_AT))
    # Each handle has one row, so no two hashes cancel each other out.
    (totals,) = cells.agg(F.count(F.lit(1)), F.bit_xor(F.xxhash64(*cells.columns))).collect()
    return _digest(*totals)[:_DIGITS]


def _earlier_fingerprint(messages: DataFrame, count: int) -> str:
    digest = F.sha2(F.to_json(F.struct(*(_as_text(x.name, x.type) for x in _HASHED))), 256)
    parts = (F.conv(F.substring("digest", at, 15), 16, 10).cast("decimal(28,0)") for at in (1, 16))
    (sums,) = messages.select(digest.alias("digest")).agg(*map(F.sum, parts)).collect()
    return _digest(count, *map(int, sums))


def _digest(*numbers: int) -> str:
    return hashlib.sha256(" ".join(map(str, numbers)).encode()).hexdigest()


def _as_text(name: str, dtype: str) -> Column:
    """Return a column as text that is the same on every engine and in every time zone."""
    if dtype in ("binary", "string"):
        return F.hex(F.col(name).cast("binary")).alias(name)
    return (F.unix_micros(name) if dtype == "timestamp" else F.col(name)).cast("string").alias(name)
