"""A receiving channel keeps its queue open, and a topic host forwards its own publications."""

from collections import Counter
from datetime import timedelta

import pytest
from support.estates.small_worlds import NOON

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]

MEMBER = """ALTER QMGR DEADQ(DEAD) REPOS(C)
DEFINE QLOCAL(DEAD)
DEFINE CHANNEL(TO.{0}) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME('{0}.example')
""".format
OUTSIDER = """DEFINE QLOCAL(HUB) USAGE(XMITQ)
DEFINE CHANNEL(FROM.{0}) CHLTYPE(SDR) XMITQ(HUB) CONNAME('HUB.example') DISCINT(600)
DEFINE QREMOTE(JOB) RNAME(WORK) RQMNAME(ANY) XMITQ(HUB)
DEFINE QREMOTE(PING) RNAME(DEAD) RQMNAME(HUB)
""".format
HUB = """DEFINE CHANNEL(FROM.EAST) CHLTYPE(RCVR)
DEFINE CHANNEL(FROM.WEST) CHLTYPE(RCVR)
DEFINE QREMOTE(ANY) RNAME(' ') RQMNAME(' ')
DEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(C) CLROUTE(TOPICHOST)
"""
HOST = """DEFINE QLOCAL(WORK) CLUSTER(C)
DEFINE QLOCAL(FEED)
DEFINE SUB(ALL) TOPICSTR('news/#') DEST(FEED)
"""
STOPPED = """Starting MQSC for queue manager EAST.
     1 : DISPLAY CHSTATUS(*)
AMQ8417I: Display Channel Status details.
   CHANNEL(FROM.EAST)  CHLTYPE(SDR)  STATUS(STOPPED)  XMITQ(HUB)
"""


def estate(folder, **more):
    scripts = {x: OUTSIDER(x) for x in ("EAST", "WEST")} | {x: MEMBER(x) + HOST for x in "AB"}
    folder.mkdir(exist_ok=True)
    for name, text in (scripts | {"HUB": MEMBER("HUB") + HUB}).items():
        (folder / f"{name}.mqsc").write_text(f"{text}{more.get(name, '')}\n")
    return folder


@pytest.fixture(scope="module")
def topology(spark, tmp_path_factory):
    return cw.topology(estate(tmp_path_factory.mktemp("handles")), spark=spark)


def puts(spark, seconds, qmgr="EAST", name="JOB"):
    rows = [(qmgr, x, NOON + timedelta(seconds=x), name) for x in seconds]
    schema = "qmgr string, put_seq long, put_time timestamp, object_name string"
    return spark.createDataFrame(rows, schema)


def hosts(hops):
    rows = hops.where("at_qmgr = 'HUB' AND object_name = 'WORK'").orderBy("put_seq").collect()
    return "".join(x.dest_qmgr for x in rows)


@pytest.mark.core
def test_each_channel_keeps_to_one_host_until_it_is_idle(spark, topology):
    messages = puts(spark, [0, 1, 3, 603, 1204, 1205]).union(puts(spark, [2, 4, 900], "WEST"))
    assert hosts(cw.route(messages, topology, hops=4)) == "AABABAABB"


def test_messages_for_other_queues_keep_a_handle_open_across_batches(spark, topology):
    state, found = None, ""
    for batch in (puts(spark, [0]), puts(spark, [500], name="PING"), puts(spark, [1000, 2000])):
        hops, state = cw.route(batch, topology, hops=4, state=state, return_state=True)
        found += hosts(hops)
    assert found == "AAB"


def test_a_stop_without_any_message_closes_the_handle(spark, topology, tmp_path):
    (estate(tmp_path / "down") / "EAST.txt").write_text(STOPPED)
    for second, name in ((10, "down"), (20, "up")):
        since = NOON + timedelta(seconds=second)
        topology = cw.topology(estate(tmp_path / name), after=topology, valid_from=since)
    assert hosts(cw.route(puts(spark, [0, 1, 30, 31]), topology, hops=4)) == "AABB"


@pytest.mark.parametrize(
    ("change", "end"),
    [("PUT(DISABLED)", ("A", "dead_lettered")), ("CLUSTER(' ')", ("B", "delivered"))],
)
def test_a_handle_leaves_a_host_only_if_its_instance_is_gone(
    spark, topology, tmp_path, change, end
):
    _, state = cw.route(puts(spark, [0]), topology, hops=4, return_state=True)
    later = cw.topology(estate(tmp_path, A=f"ALTER QLOCAL(WORK) {change}"), spark=spark)
    hops = cw.route(puts(spark, [1]), later, hops=4, state=state).dropna(subset="disposition")
    assert [(x.final_qmgr, x.disposition) for x in hops.collect()] == [end]


def test_a_topic_hosts_own_publications_cross_its_channels(spark, topology):
    hops = cw.route(puts(spark, range(3), "HUB", "topic://news/rye"), topology, hops=4)
    assert Counter((x.hop, x.channel, x.disposition) for x in hops.collect()) == {
        (1, None, None): 3,
        (2, "TO.A", "delivered"): 3,
        (2, "TO.B", "delivered"): 3,
    }
