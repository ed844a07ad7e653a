"""The recorded week has faults, but MQ does nothing that its snapshots do not explain."""

import pytest
from support.estates.week import DAYS
from support.mq_output.recorded_week import recorded_days

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


def test_recorded_days_have_no_difference(spark, tmp_path):
    folder = recorded_days("amqsevt", "all")
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        for day in DAYS:
            lake.ingest(folder / day / "dumps", day, valid_from="captured")
            lake.load(folder / day / "exports")
        lake.route(hops=8)
        found = lake.conform().to_json()
    assert (found["verdict"], found["differences"]) == ("agrees", [])
    assert found["conforming"] == found["compared"] > 0
