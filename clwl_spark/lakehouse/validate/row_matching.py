"""Compare the rows of two DataFrames, treating nulls as equal, and describe the differences."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.validate.reconcile import KEPT_OFFENCES
from clwl_spark.tables.hops import HOP

DETAIL: Final = "detail"
"""The column that says what is wrong with a row."""


class Example(NamedTuple):
    """A message that fails a gate, and what is wrong with it."""

    qmgr: str | None
    put_seq: int | None
    detail: str | None


def hash_columns(columns: Sequence[str]) -> Column:
    # xxhash64 skips nulls, so a value could otherwise be mistaken for one in the next column.
    return F.xxhash64(*columns, *(F.col(name).isNull() for name in columns))


def rows_in(rows: DataFrame, others: DataFrame, columns: Sequence[str]) -> DataFrame:
    """Keep the rows whose values in these columns also occur in `others`."""
    return _join_by_hash(rows, others, columns, "left_semi")


def rows_not_in(rows: DataFrame, others: DataFrame, columns: Sequence[str]) -> DataFrame:
    """Keep the rows whose values in these columns do not occur in `others`."""
    return _join_by_hash(rows, others, columns, "left_anti")


def _join_by_hash(
    rows: DataFrame, others: DataFrame, columns: Sequence[str], how: str
) -> DataFrame:
    hashes = others.select(hash_columns(columns).alias("other_digest"))
    return rows.join(hashes, hash_columns(columns) == F.col("other_digest"), how)


def mismatches(
    found: DataFrame,
    expected: DataFrame,
    key: Sequence[str],
    columns: Sequence[str],
    *,
    counts_repeats: bool = False,
) -> DataFrame:
    """Return the first unexpected rows, each with a `detail` on how it differs.

    With `counts_repeats`, a row is also unexpected if it occurs too often.
    """
    names = [*key, *columns]
    found = found.select(*names)
    expected = expected.select(*names)
    if counts_repeats:
        signed = found.withColumn("sign", F.lit(1)).union(expected.withColumn("sign", F.lit(-1)))
        unexpected = (
            signed.groupBy(*names).agg(F.sum("sign").alias("extra")).where(F.col("extra") > 0)
        )
    else:
        unexpected = rows_not_in(found, expected, names)
    return _with_closest_difference(
        unexpected.orderBy(*key).limit(KEPT_OFFENCES), expected, key, columns
    )


def _with_closest_difference(
    unexpected: DataFrame, expected: DataFrame, key: Sequence[str], columns: Sequence[str]
) -> DataFrame:
    candidates = expected.select(
        hash_columns(key).alias("key"), *(F.col(name).alias(f"_{name}") for name in columns)
    )
    pairs = unexpected.join(candidates, hash_columns(key) == F.col("key"), "left")
    differences = F.concat_ws(", ", *(_difference(name, f"_{name}") for name in columns))
    pairs = pairs.withColumn(DETAIL, F.when(F.col("key").isNotNull(), differences))

    # The most similar row is the one with the shortest list of differences.
    closest = pairs.groupBy(*key, *columns).agg(F.min_by(DETAIL, F.length(DETAIL)).alias(DETAIL))
    detail = F.when(F.col(DETAIL) != "", F.col(DETAIL)).otherwise("an extra row")
    if HOP in key:
        detail = F.concat(F.lit("hop "), F.col(HOP).cast("string"), F.lit(": "), detail)
    return closest.withColumn(DETAIL, detail)


def _difference(name: str, expected_name: str) -> Column:
    """Return a text such as "reason is 2085 instead of 0"; null if the two columns are equal."""
    found = F.coalesce(F.col(name).cast("string"), F.lit("null"))
    expected = F.coalesce(F.col(expected_name).cast("string"), F.lit("null"))
    text = F.concat(F.lit(f"{name} is "), found, F.lit(" instead of "), expected)
    return F.when(found != expected, text)


def first_examples(rows: DataFrame) -> list[Example]:
    first = rows.select(*Example._fields).orderBy(*Example._fields).take(KEPT_OFFENCES)
    return [Example(*row) for row in first]
