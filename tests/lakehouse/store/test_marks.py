"""A mark finds the put times of appended rows, also where the data files cannot be read."""

from datetime import UTC, datetime

import pyarrow as pa
import pytest
from support.platforms.spark_jobs import audited, counting_jobs, temporary_schema

from clwl_spark.lakehouse.store.history import is_committed_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import Mark, current_versions, note_append
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.spark.conf import with_settings
from clwl_spark.tables import MESSAGES, RUNS
from clwl_spark.tables.timestamps import SECOND, to_epoch_micros

pytestmark = [pytest.mark.full, pytest.mark.spark]

MAPPED = {"spark.databricks.delta.properties.defaults.columnMapping.mode": "name"}


def noon(day):
    return datetime(2026, 9, day, 12, tzinfo=UTC)


def period(first_day, last_day):
    start = to_epoch_micros(noon(first_day))
    return TimeRanges.of([(start, to_epoch_micros(noon(last_day)) + SECOND)])


def append(lake, table, **row):
    lake.append(table.name, pa.Table.from_pylist([row], lake.arrow_schema(table.name)))


def test_appends_to_a_mapped_table_outdate_only_their_times(spark, tmp_path):
    with temporary_schema(spark, "mapped", tmp_path) as schema, with_settings(spark, MAPPED):
        lake = Lake(spark, schema, in_catalog=True)
        lake.create([MESSAGES, RUNS])
        append(lake, MESSAGES, qmgr="A", put_seq=1, put_time=noon(1))
        mark = Mark(current_versions(lake, [MESSAGES]), NEVER)

        append(lake, RUNS, run_id="run", batch_id=0, oldest_put_time=noon(5))
        append(lake, MESSAGES, qmgr="A", put_seq=2, put_time=noon(5))
        assert mark.outdated(lake) == period(5, 5)

        # No run knows of this row, as if another program had written it.
        append(lake, MESSAGES, qmgr="A", put_seq=3, put_time=noon(3))
        assert mark.outdated(lake) == period(3, 5)


def test_a_noted_append_is_not_searched_for_but_a_later_one_is(spark, tmp_path):
    with temporary_schema(spark, "noted", tmp_path) as schema, audited(spark):
        lake = Lake(spark, schema, in_catalog=True)
        lake.create([MESSAGES, RUNS])
        mark = Mark(current_versions(lake, [MESSAGES]), NEVER)
        append(lake, MESSAGES, qmgr="A", put_seq=1, put_time=noon(5))
        (new,) = current_versions(lake, [MESSAGES]).values()
        note_append(lake, "messages", mark.versions["messages"], new, period(5, 5))

        with counting_jobs(spark) as jobs:
            assert mark.outdated(lake) == period(5, 5)
            assert not is_committed_after(lake, "messages", new.number, datetime.now(UTC))
        assert not jobs
        assert is_committed_after(lake, "messages", new.number, datetime(2020, 1, 1, tzinfo=UTC))

        append(lake, MESSAGES, qmgr="A", put_seq=2, put_time=noon(3))
        assert mark.outdated(lake) == period(3, 5)
