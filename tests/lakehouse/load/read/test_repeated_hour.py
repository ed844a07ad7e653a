"""A local time in the hour that repeats in autumn is a doubt if its two readings differ."""

from datetime import UTC, datetime

import pandas as pd
import pytest
from lakehouse.load.tables_of_puts import table

import clwl_spark as cw
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.summary.doubt import DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.reading import find_doubts
from clwl_spark.settings import read_settings
from clwl_spark.tables.timestamps import MINUTE


def export(*times):
    return "qmgr,put_time,object_name\n" + "".join(f"A,{time},Q\n" for time in times)


@pytest.mark.parametrize(
    ("zone", "times", "expected"),
    [
        ("Europe/Paris", ["2026-10-25 02:00:00", "2026-10-25 02:59:00"], [(2, 119)]),
        ("Europe/Paris", ["2026-10-25 01:59:59", "2026-10-25 03:00:00", "2026-03-29 02:30"], []),
        ("Europe/Paris", ["2026-10-25T02:30:00+02:00", "2026-10-25T00:30:00Z"], []),
        ("Europe/Paris", ["2026-10-25T02:30:00+02:00", "25.10.2026 02:30", "never"], [(1, 60)]),
        ("Europe/Paris", ["2025-10-26 02:30:00", "2026-10-25 02:30:00"], [(1, 60), (1, 60)]),
        ("Australia/Lord_Howe", ["2026-04-05 01:45:00"], [(1, 30)]),
        ("America/New_York", ["0001-01-02 00:00:00", "9999-12-30 23:00:00"], []),
        ("UTC", ["2026-10-25 02:30:00"], []),
    ],
)
def test_puts_in_the_repeated_hour_are_counted_as_ambiguous(zone, times, expected):
    doubts = table(export(*times), zone=zone).doubts
    assert [(doubt.puts, (doubt.last - doubt.first) // MINUTE) for doubt in doubts] == expected


@pytest.mark.full
def test_an_ambiguous_time_is_a_doubt_only_if_the_cluster_changes_between_its_readings(
    spark, tmp_path
):
    def ingest(hour, minute, put):
        queues = pd.DataFrame(
            [{"qmgr": "A", "queue": "Q", "qtype": "QLOCAL", "cluster": "", "put": put}]
        )
        start = datetime(2026, 10, 25, hour, minute, tzinfo=UTC)
        lake.ingest_frames({"queues": queues}, f"at{hour}{minute}", valid_from=start)

    def doubts():
        inquiry = Inquiry(Context(lake.tables, read_settings()))
        return find_doubts(inquiry, [DoubtKind.REPEATED_HOUR, DoubtKind.REJECTED_RECORDS])

    (tmp_path / "puts.csv").write_text(export("2026-10-25 02:30:00"))
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        assert not lake.load(tmp_path / "puts.csv", time_zone="Europe/Paris").warnings
        ingest(0, 0, "ENABLED")
        ingest(0, 45, "ENABLED")
        ingest(1, 45, "DISABLED")
        assert not doubts()
        ingest(1, 15, "DISABLED")
        assert [(doubt.kind, doubt.size) for doubt in doubts()] == [(DoubtKind.REPEATED_HOUR, 1)]

        (problem,) = lake.tables.rows("load_problems")
        lake.unload(problem["problem_id"])
        assert (doubts(), lake.tables.count("messages")) == ([], 1)
