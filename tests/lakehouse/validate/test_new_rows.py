"""Outcome gates read only new and changed days, and check the choices of gateways."""

import shutil

import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake
from support.estates.small_worlds import messages, proxy, rcvr, tables, topic
from support.kills.pipeline_lakes import Pipeline, day
from support.lakes.waiting_worlds import routed_lake

import clwl_spark as cw
from clwl_spark.lakehouse.validate.new_rows import match_new_rows

pytestmark = [pytest.mark.full, pytest.mark.slow]

FIRST_DAY = f"put_time < '{day(1).isoformat()}'"


@pytest.fixture(scope="module")
def two_days(spark, tmp_path_factory):
    """A lake with 14 messages a day, of which only the first day has been validated."""
    pipeline = Pipeline(spark, tmp_path_factory.mktemp("days"), hops=8)
    pipeline.ingest(0)
    pipeline.load(0, 1)
    pipeline.route()
    assert not pipeline.api.validate(outcomes=True).failed
    pipeline.load(1, 1)
    pipeline.route()
    return pipeline.lake.root


@pytest.fixture
def lake(spark, two_days, tmp_path):
    with cw.lake(shutil.copytree(two_days, tmp_path / "lake"), spark=spark) as copy:
        yield copy


def reconcile_new_rows(lake):
    new = match_new_rows(lake)
    new.mark_checked()
    return new.accounts


def failing(lake):
    lake.validate(outcomes=True)
    rows = lake.tables.rows("gate_results")
    last = max(x["judged_at"] for x in rows)
    return {x["gate"] for x in rows if x["judged_at"] == last and x["verdict"] != "PASSED"}


@pytest.mark.core
def test_each_day_is_matched_once(lake):
    assert [reconcile_new_rows(lake.tables).figures["messages"] for _ in range(2)] == [14, 0]


@pytest.mark.core
def test_matching_an_unchanged_lake_writes_nothing(lake):
    reconcile_new_rows(lake.tables)
    version = lake.tables.version("_clwl_ledger")
    reconcile_new_rows(lake.tables)
    assert lake.tables.version("_clwl_ledger") == version


@pytest.mark.core
def test_a_validation_totals_how_the_messages_end(lake):
    arrivals = lake.validate(outcomes=True).to_json()["arrivals"]
    assert (arrivals["messages"], arrivals["not_arrived"], arrivals["unknown"]) == (28, 0, 0)


@pytest.mark.core
def test_a_loss_on_a_validated_day_fails_until_it_is_restored(lake):
    table = DeltaTable(lake.tables.path("outcomes"))
    table.delete(f"put_seq = 3 AND {FIRST_DAY}")
    assert "outcomes.lost" in failing(lake)
    assert reconcile_new_rows(lake.tables).figures["lost"] == 2
    table.restore(table.version() - 1)
    assert reconcile_new_rows(lake.tables).is_clean


@pytest.mark.core
def test_a_copy_of_a_validated_message_is_found_on_another_day(lake):
    messages = lake.table("messages").toArrow()
    first = messages.sort_by("put_time").to_pylist()[0]
    copy = pa.Table.from_pylist([first | {"put_time": day(4)}], messages.schema)
    write_deltalake(lake.tables.path("messages"), copy, mode="append")
    assert [reconcile_new_rows(lake.tables).figures["repeated"] for _ in range(2)] == [1, 1]


def test_a_gateways_choice_of_an_eliminated_host_fails(lake):
    route = {"dest_qmgr": "E", "channel": "TO.E"}
    DeltaTable(lake.tables.path("paths")).update(new_values=route, predicate="at_qmgr = 'G'")
    assert "outcomes.eliminated" in failing(lake)


def test_altered_shares_of_a_gateway_fail_before_and_after_they_are_counted(lake):
    route = {"dest_qmgr": "C", "channel": "TO.C"}
    DeltaTable(lake.tables.path("paths")).update(new_values=route, predicate="at_qmgr = 'G'")
    assert "outcomes.shares" in failing(lake)
    lake.maintain()  # It counts the altered rows.
    assert "outcomes.shares" in failing(lake)


def test_a_forwarded_put_cannot_be_bound_to_a_host_that_was_never_a_route(lake):
    route = {"dest_qmgr": "'E'", "channel": "'TO.E'", "bound": "true"}
    DeltaTable(lake.tables.path("paths")).update(
        route, predicate="at_qmgr = 'G' AND dest_qmgr = 'B'"
    )
    assert "outcomes.binding" in failing(lake)


@pytest.fixture(scope="module")
def published(spark, tmp_path_factory):
    """A validated lake in which a topic host copies publications to A and B."""
    folder = tmp_path_factory.mktemp("published")
    world = tables(
        *map(rcvr, ("PUB", "HOST", "A", "B", "C")),
        topic("HOST", "NEWS", "news", clroute="TOPICHOST"),
        *(proxy("HOST", "news/#", x) for x in "AB"),
    )
    puts = [y for x in ("PUB", "HOST") for y in messages(4, x, "news/1", object_type="TOPIC")]
    lake = cw.lake(routed_lake(spark, folder, world, puts).root, spark=spark)
    assert not lake.validate(outcomes=True).failed
    return lake.tables.root


@pytest.mark.parametrize(
    "values",
    [
        {"dest_qmgr": "C", "channel": "TO.C"},
        {"dest_qmgr": "C", "channel": "TO.C", "bound": True},
        {"dest_qmgr": "HOST", "channel": "", "is_local": True},
    ],
)
def test_a_topic_hosts_altered_copies_fail_in_every_validation(spark, published, tmp_path, values):
    lake = cw.lake(shutil.copytree(published, tmp_path / "lake"), spark=spark)
    copies = "at_qmgr = 'HOST'" if "is_local" in values else "dest_qmgr = 'B'"
    DeltaTable(lake.tables.path("paths")).update(
        new_values=values, predicate=f"hop = 2 AND {copies}"
    )
    assert "outcomes.eliminated" in failing(lake) & failing(lake)


def test_a_topic_host_may_keep_all_copies(spark, tmp_path):
    member = "* Queue manager name: {0}\nDEFINE CHANNEL(TO.{0}) CHLTYPE(CLUSRCVR) CLUSTER(K)\n"
    (estate := tmp_path / "estate.mqsc").write_text(
        member.format("PUB") + member.format("HOST") + "DEFINE QLOCAL(Q)\n"
        "DEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(K) CLROUTE(TOPICHOST)\n"
        "DEFINE SUB(S) TOPICSTR('news/1') DEST(Q)\n"
    )
    rows = "".join(f"PUB,{x},2026-09-02T00:00Z,TOPIC,news/{x}\n" for x in (1, 2))
    (puts := tmp_path / "puts.csv").write_text(
        f"qmgr,put_seq,put_time,object_type,object_name\n{rows}"
    )
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    lake.ingest(estate, "S", valid_from="2026-09-01T00:00Z")
    lake.load(puts)
    lake.route(hops=4)
    assert lake.table("hops").where("hop = 2 AND is_local").count()
    result = lake.validate(outcomes=True)
    assert (len(result.findings), result.value.notes) == (0, ())
