"""Rows that plans hold, on the embedded engine."""

from functools import reduce

import pyarrow as pa
import pytest

from clwl_spark.spark.frames import INLINE_BYTES, frame_from_arrow
from clwl_spark.spark.materialize import checkpoint, constant_columns, inline

pytestmark = pytest.mark.full

COPIES = 20
MOST_OF_A_PLAN = 128 * 2**20


def test_many_rows_reach_the_engine_however_often_a_plan_reads_them(spark):
    rows = MOST_OF_A_PLAN // COPIES // 8
    table = pa.table({"id": pa.array(range(rows), pa.int64())})
    assert INLINE_BYTES < table.nbytes < MOST_OF_A_PLAN < COPIES * table.nbytes + table.nbytes
    kept = inline(frame_from_arrow(spark, table))
    assert reduce(type(kept).unionAll, [kept] * COPIES).count() == COPIES * rows


def test_few_rows_are_in_the_plan(spark, monkeypatch):
    monkeypatch.setattr("clwl_spark.spark.frames._frame_from_scratch_file", None)
    assert inline(spark.range(3)).count() == 3


def test_columns_are_alike_in_rows_that_are_kept(spark):
    rows = {"a": [1, 1], "b": [1, 2], "c": ["x", None], "d": [None, None], "e": [True, True]}
    table = pa.table(rows | {"d": pa.nulls(2, pa.int64())})
    frame = frame_from_arrow(spark, table)
    assert constant_columns(inline(frame), [*rows]) == {"a", "d", "e"}
    assert {"a", "e"} <= constant_columns(checkpoint(frame), [*rows]) <= {"a", "d", "e"}
    assert constant_columns(spark.range(1), ["id"]) == frozenset()


@pytest.mark.parametrize("keep", [inline, checkpoint])
def test_columns_are_alike_within_groups(spark, keep):
    rows = {"of": [1, 1, 2], "a": [5, 5, 6], "b": [5, 6, 6], "c": ["x", None, "x"]}
    kept = keep(frame_from_arrow(spark, pa.table(rows)))
    assert constant_columns(kept, ["a", "b", "c"], ["of"]) == {"a"}
    assert not constant_columns(kept, ["a", "b", "c"])


@pytest.mark.parametrize("rows", [0, 2])
def test_held_rows_are_of_the_types_that_the_engine_makes(spark, rows):
    made = spark.range(rows).selectExpr(
        "array(id) AS many",
        "map('a', array(id)) AS by_name",
        "struct(id, array(struct(id)) AS parts) AS whole",
        "timestamp_micros(id) AS at",
    )
    held = inline(made)
    assert held.select("*").dtypes == made.dtypes
    assert held.union(made).orderBy("at").collect() == made.union(made).orderBy("at").collect()
    assert held.join(made, ["many", "at"]).count() == rows


def test_nothing_is_worked_out_of_no_rows(spark):
    assert inline(spark.range(0)).selectExpr("id / nullif(id, 0e0)").collect() == []


def test_a_plan_has_no_types_for_the_engine_to_parse(spark):
    relation = inline(spark.range(2))._plan.plan(spark.client).local_relation
    assert relation.data
    assert not relation.schema
