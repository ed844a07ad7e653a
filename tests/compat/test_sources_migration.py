"""The migration to format 12 completes what release 2.0 stored about feeds, scrapes and pauses."""

from datetime import timedelta
from types import SimpleNamespace

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.schedules import with_stored_schedule
from clwl_spark.lakehouse.load.write.writing import write_loads
from clwl_spark.lakehouse.migrations.format_12 import sources
from clwl_spark.settings import read_settings

pytestmark = pytest.mark.core

SCHEDULE = (
    '{"max_dump_age":"%s","max_dump_lag":"PT20H","status_lists_only_trouble":false,'
    '"volume_quiet_days":[]}'
)


def test_the_steps_give_what_this_release_stores_and_can_be_repeated(spark, tmp_path):
    times = pd.date_range("2026-03-02T08:00Z", periods=30, freq="47min")[:20]
    puts = pd.DataFrame({"qmgr": ["A", "B"] * 10, "object_name": "Q", "put_time": times})
    (tmp_path / "metrics.txt").write_text(
        '# 2026-03-02T08:00:00Z\nibmmq_channel_status{channel="TO.B",qmgr="A",type="CLUSSDR"} 3\n'
    )
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        opened.load_frame(puts, feed="orders", period="2026-03-02")
        opened.load(tmp_path / "metrics.txt")
        lake = opened.tables
        (load,) = lake.in_memory("loads", "file", ["feed orders"]).to_pylist()
        scrapes = lake.in_memory("status_events")

        write_loads(lake, [load | {"senders": None}])
        lake.append("status_events", scrapes.set_column(2, scrapes.field(2), [[""]]))
        lake.write_property("schedule@", SCHEDULE % "P3D")
        lake.write_property("schedule@orders", SCHEDULE % "P5D")
        upgrade = SimpleNamespace(lake=lake)
        for _ in range(2):
            sources.unstate_default_pauses(upgrade)
            sources.remove_scrapes_without_channel(upgrade)
            sources.count_senders(upgrade)

        assert lake.in_memory("loads", "file", ["feed orders"]).to_pylist() == [load]
        assert lake.in_memory("status_events").to_pylist() == scrapes.to_pylist()
        context = Context(lake, read_settings())
        ages = [with_stored_schedule(context, x).settings.max_dump_age for x in ("", "orders")]
        assert ages == [None, timedelta(days=5)]
