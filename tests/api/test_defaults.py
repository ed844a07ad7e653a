"""Without options, `cw.route` and `cw.check` give the answer of the daily job."""

import pytest
from api.test_transformation import puts, write_scripts
from pyspark.sql import functions as F

import clwl_spark as cw

pytestmark = pytest.mark.full

BROKEN_ALIAS = "ALTER QMGR DEADQ(DLQ)\nDEFINE QLOCAL(DLQ)\nALTER QALIAS(FAR) TARGET(WROK)"
SHARED_CHANNEL_NAME = "DEFINE CHANNEL(TO.ONE) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME('SPARE')"


@pytest.fixture(scope="module")
def topology(spark, tmp_path_factory):
    return cw.topology(write_scripts(tmp_path_factory.mktemp("defaults") / "in"), spark=spark)


def endings(hops):
    ends = hops.dropna(subset="disposition").collect()
    return sorted((row.put_seq, row.error or row.disposition) for row in ends)


@pytest.mark.core
def test_dead_letters_behind_a_gateway_are_harm(spark, tmp_path):
    topology = cw.topology(write_scripts(tmp_path / "in", GATE=BROKEN_ALIAS), spark=spark)
    hops = cw.route(puts(spark, 2, "FAR"), topology)
    assert endings(hops) == [(1, "dead_lettered"), (2, "dead_lettered")]

    result = cw.check(hops, topology, fail_on="never")
    assert (result.verdict, result.to_json()["verdict"], result.failed) == ("harm", "harm", False)
    assert str(result).startswith("HARM")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "options", "verdict"),
    [
        ("'FAR'", {}, "ok"),
        ("'FAR'", {"hops": 0}, "unknown"),
        ("'FAR'", {"hops": 1}, "unknown"),
        ("IF(put_seq = 2, '', 'FAR')", {}, "unknown"),
        ("IF(put_seq = 2, 'NONE', 'FAR')", {"hops": 0}, "harm"),
    ],
)
def test_only_messages_that_are_followed_to_their_queue_are_ok(topology, name, options, verdict):
    messages = puts(topology.spark, 4).withColumn("object_name", F.expr(name))
    rows = cw.route(messages, topology, **options)
    result = cw.check(rows, topology, messages=messages, state=None, fail_on="never")
    assert (result.verdict, result.failed) == (verdict, False), str(result)


def test_a_doubt_about_a_path_leaves_the_verdict_unknown(spark, tmp_path):
    channel_exit = "ALTER CHANNEL(TO.ONE) CHLTYPE(CLUSRCVR) MSGEXIT('filter(run)')"
    topology = cw.topology(write_scripts(tmp_path / "in", ONE=channel_exit), spark=spark)
    hops = cw.route(puts(spark, 2), topology)
    assert endings(hops) == [(1, "delivered"), (2, "delivered")]
    result = cw.check(hops, topology, fail_on="never")
    assert (result.verdict, list(result.findings["gate"])) == ("unknown", ["batch.followed"])


def test_a_lost_row_leaves_the_verdict_unknown(spark, topology):
    messages = puts(spark, 4)
    rows = cw.route(messages, topology).where("put_seq < 4")
    assert cw.check(rows, topology, messages=messages).verdict == "unknown"


@pytest.mark.core
def test_a_topology_that_would_be_quarantined_is_rejected(spark, tmp_path):
    scripts = write_scripts(tmp_path / "in", SPARE=SHARED_CHANNEL_NAME)
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    lake.ingest(scripts, snapshot="S", valid_from="2026-01-01T00:00:00Z")
    for topology in (cw.topology(scripts, spark=spark), lake.topology()):
        with pytest.raises(cw.GateError, match="channel-of-two"):
            cw.route(puts(spark, 1), topology)


@pytest.mark.slow
def test_a_validation_with_the_users_severities_lets_routing_use_the_topology(spark, tmp_path):
    topology = cw.topology(write_scripts(tmp_path / "in", SPARE=SHARED_CHANNEL_NAME), spark=spark)
    assert topology.validate().failed
    with pytest.raises(cw.GateError):
        cw.route(puts(spark, 1), topology)

    (tmp_path / "ours.yml").write_text("suite: ours\nseverities:\n  channel-of-two: warn\n")
    topology.validate(gates=tmp_path / "ours.yml").raise_if_failed()
    assert cw.route(puts(spark, 1), topology).count()


def with_ids(messages):
    return messages.withColumn("message_id", F.expr("IF(put_seq = 2, NULL, X'01')"))


@pytest.mark.core
def test_a_repeated_put_with_a_message_id_is_rejected(spark, topology):
    again = puts(spark, 2).withColumn("put_time", F.expr("put_time + INTERVAL 1 SECOND"))
    messages = with_ids(puts(spark, 2).union(again).union(puts(spark, 1, "FAR")))
    hops = cw.route(messages, topology)
    expected = [(1, "DUPLICATE"), *[(1, "delivered")] * 2, *[(2, "delivered")] * 2]
    assert endings(hops) == expected
    result = cw.check(hops, topology, messages=messages, state=None, fail_on="never")
    assert (result.verdict, result.failed) == ("ok", False), str(result)


@pytest.mark.slow
def test_a_put_of_an_earlier_batch_is_rejected_if_its_results_are_given(spark, topology):
    first, state = cw.route(with_ids(puts(spark, 1, "FAR")), topology, return_state=True)
    messages = with_ids(puts(spark, 1, "FAR").union(puts(spark, 1, first=3)))
    hops = cw.route(messages, topology, state=state, earlier=first)
    assert endings(hops) == [(1, "DUPLICATE"), (3, "delivered")]
    assert not cw.check(hops, topology, messages=messages, state=state, fail_on="never").failed

    # The gateway forwarded the first put to WORK, but the application never put it there.
    other_queue = cw.route(with_ids(puts(spark, 1)), topology, state=state, earlier=first)
    assert endings(other_queue) == [(1, "delivered")]


def test_the_check_by_id_needs_neither_put_seq_nor_earlier_results(spark, topology):
    messages = with_ids(puts(spark, 1)).drop("put_seq")
    _, state = cw.route(messages, topology, return_state=True)
    assert endings(cw.route(messages, topology, state=state)) == [(2, "delivered")]
