"""The JSON document of a comparison."""

import pytest
from support.estates.orders_worlds import ways, world
from support.estates.small_worlds import messages
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows

from clwl_spark.tools.conform.conform import conform
from clwl_spark.tools.conform.match import RecordFilter

pytestmark = pytest.mark.full


def test_records_without_a_put_seq_are_matched_by_message_id(spark, tmp_path):
    puts = messages(60, "APP1", "ORDERS")
    records = ways(world(weight={"SRV2": 20}), puts)
    for record in records[::2]:
        record["put_seq"] = None
    lake = routed_lake(spark, tmp_path, world(), puts)
    put_rows(lake, "observed_routes", records)

    document = conform(lake, RecordFilter()).to_json()

    (first,) = document["first_disagreements"]
    assert (document["seen"], document["compared"], document["not_compared"]) == (60, 60, [])
    assert (first["put_seq"], first["put_time"]) == (5, "2024-05-06T12:00:05Z")
    assert (first["cause"], first["fits"], first["of"]) == ("UNKNOWN", 60, 60)
    assert document["verdict"] == "too few to tell"
    assert [x["seen"] for x in document["by_channel"]] == [25, 10, 25]
