"""Aggregates that every engine has."""

import pytest
from pyspark.sql import functions as F

from clwl_spark.spark.frames import greatest_by

ROWS = [
    (1, 5, None, "z"), (1, 5, "A", "null is least"), (1, 4, "B", "z"),
    (2, 10, "A", "numbers are no texts"), (2, 9, "B", "z"), (2, None, "C", "z"),
    (3, 1, "A", None), (3, 0, "A", "the rest"),
]  # fmt: skip


@pytest.mark.parametrize("rows", [ROWS, ROWS[::-1]])
def test_the_value_is_that_of_the_greatest_row_that_counts(spark, rows):
    frame = spark.createDataFrame(rows, "g int, n int, name string, value string")
    every = greatest_by("value", "n", "name").alias("every")
    some = greatest_by("value", "n", "name", where=F.col("n") < 1).alias("some")
    assert sorted(frame.groupBy("g").agg(every, some).collect()) == [
        (1, "null is least", None),
        (2, "numbers are no texts", None),
        (3, None, "the rest"),
    ]


def test_two_of_one_shape_are_told_apart(spark):
    both = (greatest_by("id", x) for x in (F.col("id"), -F.col("id")))
    assert spark.range(5).agg(*both).collect() == [(4, 0)]


def test_many_groups_take_little_memory(spark):
    name = F.lpad(F.col("id").cast("string"), 200, "0").alias("name")
    rows = spark.range(300_000).select((F.col("id") % 100_000).alias("g"), "id", name)
    found = rows.groupBy("g").agg(greatest_by("id", "g", "name").alias("id"))
    assert found.where(F.col("id") == F.col("g") + 200_000).count() == 100_000
