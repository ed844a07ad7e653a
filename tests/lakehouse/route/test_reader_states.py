"""The hop that delivers a message records whether its queue has a reader."""

import pytest
from support.estates.small_worlds import messages, queue, queue_status, rcvr, tables
from support.lakes.waiting_worlds import routed_lake

pytestmark = [pytest.mark.full, pytest.mark.slow]


def test_only_the_delivering_hop_has_a_reader_state(spark, tmp_path):
    world = tables(*map(rcvr, "SABC"), *(queue(x, "Q", "K") for x in "ABC"))
    statuses = (queue_status("A", "Q", ipprocs=1), queue_status("B", "Q", ipprocs=0))
    world["queue_status"] = [{"snapshot_id": "S1", "observer": "*", **x} for _, x in statuses]
    lake = routed_lake(spark, tmp_path, world, messages(3, "S", "Q"))
    for table in ("hops", "paths"):
        found = {(x["at_qmgr"], x["reader_state"]) for x in lake.rows(table) if x["hop"]}
        assert found == {("S", None), ("A", "READ"), ("B", "NO_READER"), ("C", "UNKNOWN")}
