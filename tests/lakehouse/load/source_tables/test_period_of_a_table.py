"""A feed takes only its period from a table that has more."""

from datetime import UTC, datetime, timedelta

import pytest

from clwl_spark.lakehouse.load.loaded.contents import NewPart, TimeBounds
from clwl_spark.lakehouse.load.model import FileOptions, LoadFile
from clwl_spark.lakehouse.load.source_tables import catalog_tables

pytestmark = pytest.mark.full

START = datetime(2026, 3, 1, tzinfo=UTC)
DAY = timedelta(days=1)


@pytest.mark.parametrize("qmgr", ["A", "A  "], ids=["tidy", "padded"])
@pytest.mark.parametrize(("day", "expected"), [(1, 4), (7, 0)])
def test_only_the_rows_of_the_period_are_read(spark, monkeypatch, qmgr, day, expected):
    rows = [(qmgr, "Q", START + quarter * DAY / 4) for quarter in range(12)]
    table = spark.createDataFrame(rows, "qmgr string, object_name string, put_time timestamp")
    monkeypatch.setattr(catalog_tables, "SAMPLE_ROWS", 3)
    bounds = TimeBounds(START + day * DAY, START + (day + 1) * DAY)
    file = LoadFile("table", NewPart(0, "table"), 0)

    catalog_tables.add_frame_puts(file, table, FileOptions(bounds=bounds, needs_no_others=True))

    puts = file.frames.get("messages")
    assert (puts.frame.count() if puts else 0) == expected
    assert not file.rejects
