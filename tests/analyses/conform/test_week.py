"""The recorded week has faults, but MQ does nothing that its snapshots do not explain."""

import pytest
from support.estates.week import DAYS, Week
from support.mq_output.recorded_week import Recording, topology_tables

import clwl_spark as cw

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def recording(spark, tmp_path_factory):
    week = Week()
    return Recording(week, topology_tables(week, tmp_path_factory.mktemp("week"), spark))


@pytest.mark.parametrize("layout", ["amqsevt", "spans"])
def test_recorded_days_have_no_difference(spark, tmp_path, recording, layout):
    recording.write(tmp_path / "in", layout, lambda _: True)
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        for day in DAYS:
            lake.ingest(tmp_path / "in" / day / "dumps", day, valid_from="captured")
            lake.load(tmp_path / "in" / day / "exports")
        lake.route(hops=8)
        found = lake.conform().to_json()
    assert (found["verdict"], found["differences"]) == ("agrees", [])
    assert found["conforming"] == found["compared"] > 0
