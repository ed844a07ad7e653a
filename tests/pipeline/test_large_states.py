"""A large routing state stays out of Spark's driver and checkpoint, and gives the same routes."""

import pytest
from routing.test_channel_handles import estate, hosts, puts
from support.estates.small_worlds import NOON

import clwl_spark as cw
from clwl_spark.pipeline import state
from clwl_spark.pipeline.engines import spark as engine
from clwl_spark.pipeline.ledger.runs import newest_run
from clwl_spark.store.lake import Lake

pytestmark = [pytest.mark.full, pytest.mark.spark]

DAY = 86_400


def test_bindings_continue_while_the_state_is_above_the_limit(spark, tmp_path, monkeypatch):
    settings = {"state_partitions": 1, "engine": "spark"}
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True, settings=settings)
    lake.ingest(estate(tmp_path / "in"), "S", valid_from=NOON)

    def load(*seconds):
        lake.load_frame(puts(spark, seconds, "HUB", "WORK").selectExpr("*", "put_seq % 10 open_id"))

    def keeps_state():
        lake.route(hops=2, binding_ttl="7d")
        return "stateOperators.numRowsTotal" in dict(newest_run(lake.tables)["stream"])

    def forbidden(*_):
        raise AssertionError("the driver reads the state")

    load(1, 2)
    assert keeps_state()
    load(DAY + 2, DAY + 3, DAY + 11)
    with monkeypatch.context() as patch:
        patch.setattr(state, "_DRIVER_BYTES", 100)
        patch.setattr(engine, "_BRIEF_BYTES", 0)
        patch.setattr(state, "current_state_rows", forbidden)
        patch.setattr(Lake, "rows_as_of", forbidden)
        assert not keeps_state()
        chains = state.state_chains(lake.tables)
    assert chains == state.state_chains(lake.tables)
    assert [x.put_seq for x in chains["HUB"][1:]] == [2, DAY + 11]
    load(DAY + 13, DAY + 14)
    assert keeps_state()
    assert hosts(lake.tables.read("hops")) == "ABBAAAB"
