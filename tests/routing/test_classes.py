"""A class of names matches what its names match, and dynamic queues are assumed to exist."""

import random
from collections import Counter
from datetime import UTC, datetime

import pytest
from pyspark.sql import functions as F
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.intake.survey import survey_batch
from clwl_spark.routing.intake.user_frame import UserFrame
from clwl_spark.routing.planning.name_classes import _MAX_TOPIC_CLASSES, TopicClasses
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.planning.topic_strings import topic_matches

pytestmark = [pytest.mark.full, pytest.mark.slow]

ESTATE = """
* Queue manager name: TILL
DEFINE CHANNEL(GRAIN.TILL) CHLTYPE(CLUSRCVR) CLUSTER(GRAIN) CONNAME('till.example')
ALTER QMGR DEADQ(DEAD)
DEFINE QLOCAL(DEAD)
DEFINE QLOCAL(RECEIPT)
* Queue manager name: MILL
DEFINE CHANNEL(GRAIN.MILL) CHLTYPE(CLUSRCVR) CLUSTER(GRAIN) CONNAME('mill.example')
ALTER QMGR REPOS(GRAIN)
"""
PUTS = "qmgr string, object_name string, object_qmgr string, put_seq long, put_time timestamp"
NOON = datetime(2026, 9, 14, 12, tzinfo=UTC)


@pytest.fixture
def estate(tmp_path):
    (file := tmp_path / "estate.mqsc").write_text(ESTATE)
    return file


def puts(spark, rows):
    return spark.createDataFrame([(*x, at, NOON) for at, x in enumerate(rows)], PUTS)


def counted(rows, *without):
    return Counter(str(x) for x in rows.drop("run_id", "class_id", *without).toArrow().to_pylist())


@pytest.mark.quick
def test_a_topic_class_matches_what_its_strings_match():
    rng = random.Random(SEED)

    def strings(count, levels):
        return ["/".join(rng.choices(levels, k=rng.randint(1, 4))) for _ in range(count)]

    for _ in range(200):
        topics, patterns = strings(2, ["a", "b", ""]), strings(3, ["a", "b", "*", "+", "#"])
        found = TopicClasses(topics, patterns)
        names = found.names()
        for string in strings(30, ["a", "b", "", "*", "1", "2"]):
            name = found.of(string)
            assert name in names or len(names) == 2_000, SEED
            assert not {"1", "2"} & {*name.split("/")}
            for pattern in [*patterns, *(f"{x}/#" for x in topics)]:
                assert len({topic_matches(pattern, "TOPIC", x) for x in (name, string)}) == 1, SEED


@pytest.mark.quick
def test_character_wildcards_have_an_example_of_every_string():
    rng = random.Random(SEED)

    def strings(count, characters):
        return ["".join(rng.choices(characters, k=rng.randint(1, 6))) for _ in range(count)]

    for _ in range(100):
        found = TopicClasses(strings(2, "ab/"), strings(2, ["a", "b", "/+/", "/#"]))
        patterns = strings(3, "abc/*?")
        examples = found.examples(patterns)
        assert all(found.matches(y, patterns) == x for x, y in examples.items()), SEED
        drawn = {found.matches(x, patterns) for x in strings(50, "abcd/*")}
        # The number of planned strings is limited, and the tree's own classes come first.
        has_room = len(found.names()) < _MAX_TOPIC_CLASSES
        assert drawn <= {*examples} or not has_room, SEED


@pytest.mark.quick
def test_replies_to_dynamic_queues_arrive_and_misspelled_ones_do_not(spark, estate):
    expected = {
        ("MILL", "RECIEPT", "TILL"): "dead_lettered",
        ("MILL", "CSQ.D1C2", "TILL"): "delivered",
        ("MILL", "APP.7", "TILL"): "delivered",
        ("MILL", "AMQ.1", "TILT"): "refused",
        ("TILL", "AMQ.1", "TILL"): "delivered",
        ("NOBODY", "AMQ.1", ""): "unknown",
        **{("MILL", f"AMQ.{x:016X}", "TILL"): "delivered" for x in range(150)},
    }
    topology = cw.topology(estate, spark=spark, settings={"dynamic_queues": ["APP.*"]})
    hops = cw.route(puts(spark, expected), topology, hops=3).where("disposition IS NOT NULL")
    assert [x.disposition for x in hops.orderBy("put_seq").collect()] == [*expected.values()]
    (failure,) = topology.endings().where("disposition = 'dead_lettered'").collect()
    assert failure.cause_object == "RECIEPT"
    assert topology.endings().count() < 20


def test_the_lengths_of_a_class_are_surveyed_by_power_of_two(spark, estate):
    rows = [("MILL", f"AMQ.{x:016X}", "TILL") for x in range(300)]
    messages = puts(spark, rows).withColumn("msg_length", (F.col("put_seq") + 900).cast("int"))
    source = cw.topology(estate, spark=spark)._router().snapshots
    _, found = survey_batch(UserFrame.of(messages), source.refs, source.source, RuleSet(), hops=3)
    ranges = found.rows.select(["object_name", "shortest", "longest", "count"]).sort_by("longest")
    assert list(as_tuples(ranges)) == [("AMQ.*", 900, 1022, 123), ("AMQ.*", 1023, 1199, 177)]
