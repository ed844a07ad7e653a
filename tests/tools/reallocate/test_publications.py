"""Publications that wait: their topic is another one at the event (P31); the order of copies."""

from datetime import timedelta

import pytest
from support.estates.small_worlds import (
    NOON,
    alias,
    at,
    message,
    proxy,
    qmgr,
    queue,
    rcvr,
    snapshot,
    tables,
    topic,
)
from support.lakes.waiting_worlds import routed_lake

from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.tools.reallocate.events import ChannelEvent, senders_frame
from clwl_spark.tools.reallocate.reallocate import reallocate
from clwl_spark.tools.reallocate.waiting import outcomes_on_channels, rank_newest_first

pytestmark = pytest.mark.full


@pytest.mark.slow
def test_a_binding_holds_after_its_alias_points_to_a_local_topic(spark, tmp_path):
    """P15: only a plan of kind TOPIC ignores the binding, and its publication is eligible."""
    there = [qmgr("PUB"), rcvr("PUB"), rcvr("HOST"), queue("HOST", "Q", "K")]
    there += [topic("HOST", "NEWS", "/news", clroute="TOPICHOST", pub_scope="QMGR")]
    rows = tables(
        snapshot("S1"),
        snapshot("S2", hours=1),
        *at("S1", *there, alias("PUB", "OUT", "Q")),
        *at("S2", *there, alias("PUB", "OUT", "NEWS", targtype="TOPIC")),
    )
    later = NOON + timedelta(minutes=90)
    options = {"bind": "ON_OPEN", "open_id": 1}
    puts = [message("PUB", "OUT", **options), message("PUB", "OUT", 2, put_time=later, **options)]
    lake = routed_lake(spark, tmp_path, rows, puts)
    stop = ChannelEvent(
        "PUB", "TO.HOST", "STOPPED", to_epoch_micros(NOON + timedelta(hours=2)), backlog=2
    )
    reallocate(lake, [stop], RuleSet())
    bound = {x.put_seq: x.bound for x in lake.read("outcomes").collect()}
    reasons = {x.put_seq: x.ineligible_reason for x in lake.read("reallocations").collect()}
    assert bound == {1: False, 2: True}
    assert reasons == {1: "BIND_ON_OPEN", 2: "BIND_ON_OPEN"}


NAMES = [f"SUB{number}" for number in range(5)]
TIMES = [NOON + timedelta(minutes=x) for x in (1, 2)]
LATER = to_epoch_micros(NOON + timedelta(hours=1))


@pytest.fixture
def lake(spark, tmp_path):
    """Five subscribers share a channel name, and two publications their put_seq and message_id."""
    there = [qmgr("PUB"), rcvr("PUB"), topic("PUB", "NEWS", "/news", clroute="DIRECT")]
    there += [rcvr(x, channel="TO.ANY") for x in NAMES] + [proxy("PUB", "/news", x) for x in NAMES]
    puts = [message("PUB", "/news", object_type="TOPIC", put_time=x) for x in TIMES]
    return routed_lake(spark, tmp_path, tables(snapshot("S1"), *at("S1", *there)), puts)


def test_a_backlog_counts_equal_keys_by_their_put_and_copies_by_where_they_go(spark, lake):
    going = outcomes_on_channels(lake, senders_frame(spark, [("PUB", "TO.ANY")]))
    rows = rank_newest_first(going, LATER).orderBy("rank").collect()
    assert [(x.put_at, x.dest_qmgr) for x in rows] == [
        (to_epoch_micros(time), name) for time in TIMES[::-1] for name in NAMES[::-1]
    ]

    reallocate(lake, [ChannelEvent("PUB", "TO.ANY", "STOPPED", LATER, backlog=3)], RuleSet())
    met = {x.message_key for x in lake.read("reallocations").collect()}
    assert met == {x.message_key for x in rows[:3]}
