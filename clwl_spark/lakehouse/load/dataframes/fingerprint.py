"""Identify a DataFrame of messages by its content, in any row order and on either engine.

Each row is hashed, and the hashes are summed, so the order of the rows does not matter. The
"fingerprint" is a digest of those sums and the row count. It is stored as `loads.content`.
"""

import hashlib
from collections.abc import Iterable, Sequence
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.tables import MESSAGES, loading
from clwl_spark.tables.routing import ANNOTATIONS, KEPT_VALUES

SOURCE: Final = "DataFrame"
"""Stands for the file name in `snapshots.source` and `loads.file`."""
HASHES: Final = tuple(f"hash_{index}" for index in range(4))
"""Each has 26 bits of a row's hash, so that its sum over 137 billion rows fits in a bigint."""
_BITS: Final = 26
_DIGITS: Final = 32
_VALUE_DIGITS: Final = 12
_NAME_DIGITS: Final = 4
_HASHED: Final = [
    column for column in MESSAGES.columns if column.name not in (loading.LOAD_ID, *ANNOTATIONS)
]
"""Lakes store the fingerprints, so these columns must not change."""


def with_hashes(messages: DataFrame) -> DataFrame:
    """Add a hash of each message, split into the four columns HASHES.

    The messages must have the column types of the table `messages`.
    """
    cells = []
    null_bits = []
    for position, column in enumerate(_HASHED):
        is_time = column.type == "timestamp"
        cells.append(F.unix_micros(column.name) if is_time else F.col(column.name))
        null_bits.append(f"IF({column.name} IS NULL, {1 << position}, 0)")
    # xxhash64 skips a null, and would not notice a value moving to the next column.
    null_mask = " + ".join(null_bits)

    # Two hashes with different seeds give two parts each.
    parts = []
    for seed in (0, 1):
        row_hash = F.xxhash64(F.expr(f"CAST(2 * ({null_mask}) + {seed} AS BIGINT)"), *cells)
        parts += [F.shiftright(row_hash, shift).bitwiseAND(2**_BITS - 1) for shift in (0, _BITS)]
    return messages.withColumns(dict(zip(HASHES, parts, strict=True)))


def fingerprint(count: int, sums: Sequence[int]) -> str:
    """Return the fingerprint of some messages, given their count and the sums of HASHES."""
    return _digest(count, *sums)[:_DIGITS]


def kept_hash() -> Column:
    """Return a hash of a row's kept values, to be summed over all rows like HASHES.

    It includes the put's own hash, so that the sum changes if two puts exchange their values.
    """
    return F.xxhash64(HASHES[0], KEPT_VALUES).bitwiseAND(2**_BITS - 1)


def with_kept_values(content: str, keys: Iterable[str], total: int, loaded: Iterable[str]) -> str:
    """Return the fingerprint of some puts including their kept columns.

    Two batches that differ only in their kept values, such as two orders in the same second, get
    different fingerprints. But if the same puts were loaded before with other --keep-columns, they
    are the same batch, and that load's fingerprint is returned.

    `content` is the fingerprint without kept columns, `keys` names these columns, and `total` is
    the sum of `kept_hash`. `loaded` has the fingerprints of the earlier loads.
    """
    # The result has three parts: a hash of the kept values, a hash of the columns' names, and the
    # end of `content`, which identifies the puts.
    puts_hash = content[_VALUE_DIGITS + _NAME_DIGITS :]
    names = " ".join(sorted(keys))
    if names:
        values_hash = _digest(int(content, 16), total)[:_VALUE_DIGITS]
        names_hash = hashlib.sha256(names.encode()).hexdigest()[:_NAME_DIGITS]
        content = values_hash + names_hash + puts_hash
    with_same_puts = sorted(other for other in loaded if other.endswith(puts_hash))
    if content in with_same_puts:
        return content
    # If the same puts were loaded with other kept columns, this is the same batch.
    names_and_puts = content[_VALUE_DIGITS:]
    with_other_names = (
        other for other in with_same_puts if other[_VALUE_DIGITS:] != names_and_puts
    )
    return next(with_other_names, content)


def fingerprint_closes(closes: DataFrame) -> str:
    """Return `loads.content` for MQI calls without puts, given their rows for `closed_handles`."""
    cells = closes.withColumn(loading.CLOSED_AT, F.unix_micros(loading.CLOSED_AT))
    # Each handle has one row, so no two hashes cancel each other out.
    (totals,) = cells.agg(F.count(F.lit(1)), F.bit_xor(F.xxhash64(*cells.columns))).collect()
    return _digest(*totals)[:_DIGITS]


def _digest(*numbers: int) -> str:
    return hashlib.sha256(" ".join(map(str, numbers)).encode()).hexdigest()
