"""DataFrames and appended rows give the same outcomes in any spelling or order."""

import random
from datetime import UTC, datetime, timedelta

import pandas as pd
import pyarrow as pa
import pytest
from deltalake import write_deltalake
from pyspark.sql import functions as F
from support.random_cases.seed import SEED

import clwl_spark as cw

pytestmark = pytest.mark.full

HOST = """DEFINE QLOCAL(OPENED) CLUSTER(C) DEFBIND(OPEN)
DEFINE QLOCAL(GROUPED) CLUSTER(C) DEFBIND(GROUP)
DEFINE SUB(S) TOPICSTR('news/#') DEST(OPENED)"""
SCRIPTS = {
    "APP": "",
    "GATE": "DEFINE QALIAS(FAR) TARGET(GROUPED) CLUSTER(C) DEFBIND(NOTFIXED)",
    "ONE": f"{HOST}\nALTER QMGR REPOS(C)\nDEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(C)",
    "TWO": f"{HOST}\nALTER QMGR REPOS(C)",
}
NOON = datetime(2026, 3, 2, 12, tzinfo=UTC)
SPELLINGS = {
    None: [None, "", "  "],
    "QUEUE": ["QUEUE", "MQOT_Q", "1", "qlocal ", None],
    "TOPIC": ["TOPIC", "MQOT_TOPIC", "8", "Topic"],
    "AS_Q_DEF": ["MQOO_BIND_AS_Q_DEF", "0", "", None],
    "ON_OPEN": ["ON_OPEN", "MQOO_BIND_ON_OPEN", "open", "16384", "0x00004000"],
    "NOT_FIXED": ["NOTFIXED", "MQBND_BIND_NOT_FIXED", " not fixed", "32768", "32784", "0x0000A010"],
    "ON_GROUP": ["GROUP", "MQOO_BIND_ON_GROUP", "4194304"],
    "QMGR": ["QMGR", "MQSCOPE_QMGR", "MQPMO_SCOPE_QMGR"],
}
COMPARED = (
    "qmgr", "put_seq", "message_id", "object_type", "object_name", "object_qmgr", "reason",
    "dest_qmgr", "channel", "bound", "out_of_order",
)  # fmt: skip


@pytest.fixture(scope="module")
def scripts(tmp_path_factory):
    folder = tmp_path_factory.mktemp("scripts")
    for name, script in SCRIPTS.items():
        channels = (
            f"DEFINE CHANNEL(TO.{x}) CHLTYPE({kind}) CLUSTER(C) CONNAME('{x}')\n"
            for x, kind in ((name, "CLUSRCVR"), ("TWO" if name == "ONE" else "ONE", "CLUSSDR"))
        )
        (folder / f"{name}.mqsc").write_text(f"{''.join(channels)}{script}\n")
    return folder


@pytest.fixture(scope="module")
def topology(spark, scripts):
    return cw.topology(scripts, spark=spark)


def clean_put(rng, number):
    is_topic = rng.random() < 0.15
    return {
        "qmgr": rng.choice(["APP", "GATE"]),
        "put_seq": number // 4,
        "put_time": NOON + timedelta(seconds=number // 4),
        "message_id": rng.randbytes(24),
        "object_type": "TOPIC" if is_topic else "QUEUE",
        "object_name": "news" if is_topic else rng.choice(["OPENED", "GROUPED"]),
        "object_qmgr": None if is_topic else rng.choice([None, None, None, "TWO"]),
        "bind": rng.choice(["AS_Q_DEF", "ON_OPEN", "NOT_FIXED", "ON_GROUP"]),
        "open_id": rng.choice([None, 1, 2]),
        "group_id": rng.choice([None, None, b"G" * 24, bytes(23) + b"\1"]),
        "scope": rng.choice([None, "QMGR"]) if is_topic else None,
    }


def respelled(rng, put):
    row = put | {x: rng.choice(SPELLINGS[put[x]]) for x in ("object_type", "bind", "scope")}
    if rng.random() < 0.3:
        start = (
            "topic://" if put["object_type"] == "TOPIC" else f"queue://{put['object_qmgr'] or ''}/"
        )
        row["object_name"] = start + put["object_name"] + rng.choice(["", "?persistence=1"])
        row |= {x: rng.choice([None, row[x]]) for x in ("object_type", "object_qmgr")}
    for name in ("qmgr", "object_name", "object_qmgr"):
        row[name] = (row[name] or "").ljust(rng.choice([0, 48]), rng.choice(" \0"))
    for name in ("message_id", "group_id"):
        digits = (put[name] or bytes(24)).hex()
        row[name] = rng.choice([digits, f"ID:{digits}", f"0x{digits.upper()} ", f"X'{digits}'"])
    if put["group_id"] is None:
        row["group_id"] = rng.choice([row["group_id"], "MQGI_NONE", " ", None])
    row["operation"] = "MQPUT"
    if put["bind"] == "NOT_FIXED" and rng.random() < 0.5:
        row |= {"operation": rng.choice(["MQPUT1", "MQXF_PUT1", "put1"]), "bind": None}
    return row


def compared(outcomes):
    return sorted(map(repr, outcomes.select(*COMPARED).collect()))


@pytest.fixture(scope="module")
def case(topology):
    """Return respelled and shuffled puts, and the outcomes of the clean ones."""
    rng = random.Random(SEED)
    puts = [clean_put(rng, x) for x in range(400)]
    outcomes = cw.route(pd.DataFrame(puts), topology, hops=0)
    assert outcomes.where("error IS NOT NULL OR reason <> 0 OR out_of_order").isEmpty()
    rows = pa.Table.from_pylist([respelled(rng, x) for x in rng.sample(puts, len(puts))])
    names = [rng.choice([x, x.upper(), x.title()]) for x in rows.column_names]
    return rows.rename_columns(names), compared(outcomes)


@pytest.mark.core
def test_spark_and_pandas_dataframes(spark, topology, case):
    rows, expected = case
    for messages in (spark.createDataFrame(rows), rows.to_pandas()):
        assert compared(cw.route(messages, topology, hops=0)) == expected


@pytest.mark.core
def test_rows_appended_to_a_lake(spark, scripts, case, tmp_path):
    rows, expected = case
    write_deltalake(tmp_path / "lake" / "messages", rows)
    lake = cw.lake(tmp_path / "lake", spark=spark)
    lake.ingest(scripts, snapshot="S", valid_from="2026-01-01T00:00:00Z")
    assert compared(lake.outcomes(lake.route())) == expected


FIELDS = {"qmgr": "sender", "object_name": "channel", "message_id": "Order No."}
IDS = {"o1-0": b"o1-0", "o1-1 ": b"o1-1", "123": b"\x01\x23", "4142": b"AB", "unknown": None}


def orders(start=NOON):
    """Return puts with the user's names and IDs, and without numbers. The first two tie."""
    times = [start + timedelta(seconds=second) for second in (0, 0, 1, 2, 3)]
    return pd.DataFrame(
        {"Order No.": list(IDS), "sender": "APP", "put_time": times, "channel": "GROUPED"}
    )


def numbers_and_ids(rows):
    return [(row.put_seq, row.message_id) for row in rows.orderBy("put_seq").collect()]


@pytest.mark.core
def test_each_way_in_maps_names_numbers_puts_and_keeps_own_ids(spark, topology, tmp_path):
    expected = list(enumerate(IDS.values(), 1))
    routed = cw.route(orders()[::-1], topology, fields=FIELDS, hops=0)
    assert numbers_and_ids(routed.where("error IS NULL AND `Order No.` IS NOT NULL")) == expected

    orders().to_csv(tmp_path / "orders.csv", index=False)
    of_file = cw.lake(tmp_path / "file", spark=spark, create=True)
    of_file.load(tmp_path / "orders.csv", fields=FIELDS)
    assert numbers_and_ids(of_file.table("messages")) == expected

    of_frame = cw.lake(tmp_path / "frame", spark=spark, create=True)
    of_frame.load_frame(orders()[::-1], fields=FIELDS)
    assert of_frame.load_frame(orders(), fields=FIELDS).already_loaded
    assert numbers_and_ids(of_frame.table("messages")) == expected

    overlapping = pd.concat([orders()[:2], orders(NOON + timedelta(hours=1))[:1]])
    assert of_frame.load_frame(overlapping, fields=FIELDS).repeated == 2
    assert numbers_and_ids(of_frame.table("messages")) == [*expected, (6, b"o1-0")]


def test_numbers_continue_from_the_state_and_pass_the_gates(topology):
    _, state = cw.route(orders(), topology, fields=FIELDS, return_state=True)
    later = orders(NOON + timedelta(hours=1))
    routed = cw.route(later, topology, fields=FIELDS, state=state, hops=0)
    assert numbers_and_ids(routed.where("NOT out_of_order")) == list(enumerate(IDS.values(), 6))
    for known in ({"state": state}, {}):
        assert not cw.check(
            routed, topology, messages=later, fields=FIELDS, fail_on="never", **known
        ).failed
    assert cw.check(
        routed.where("put_seq > 6"), topology, messages=later, fields=FIELDS, fail_on="never"
    ).failed


def puts(changes):
    put = {"qmgr": "APP", "put_time": NOON, "object_name": "GROUPED", "operation": "MQPUT"}
    return pd.DataFrame([{**put, "put_seq": at, **x} for at, x in enumerate(changes)])


def test_an_unusable_value_gets_an_error_and_no_reason_code(topology):
    cases = [
        ({"qmgr": "   "}, "NO_QMGR"),
        ({"qmgr": "A P P"}, "BAD_QMGR"),
        ({"object_name": " " * 48}, "NO_OBJECT"),
        ({"object_name": "Q" * 49}, "BAD_OBJECT_NAME"),
        ({"object_name": "queue://OPENED"}, "BAD_OBJECT_NAME"),
        ({"object_name": "queue://ONE/OPENED", "object_qmgr": "TWO"}, "BAD_OBJECT_NAME"),
        ({"object_name": "queue:///OPENED", "object_type": "TOPIC"}, "BAD_OBJECT_NAME"),
        ({"object_qmgr": "*TWO"}, "BAD_OBJECT_QMGR"),
        ({"bind": "MQOO_OUTPUT"}, "UNKNOWN_BIND"),
        ({"object_name": "topic://news", "scope": "CELL"}, "UNKNOWN_SCOPE"),
        ({"message_id": "unknown"}, None),
        ({"group_id": "4.14D+47"}, None),
        ({"group_id": "NULL"}, None),
        ({"group_id": "4.14E+47"}, "BAD_GROUP_ID"),
        ({"operation": "MQGET"}, "NOT_A_PUT"),
        ({"operation": "GET"}, "NOT_A_PUT"),
        ({"operation": None}, "NOT_A_PUT"),
        ({"scope": "retail"}, None),
    ]
    rows = cw.route(puts(x for x, _ in cases), topology, hops=0).orderBy("put_seq").collect()
    assert [(x.error, x.reason) for x in rows] == [(x, None if x else 0) for _, x in cases]


@pytest.mark.slow
def test_ties_without_ids_go_the_same_way_in_any_row_order(spark, topology):
    changes = (
        {"put_seq": x // 4, "object_name": ("FAR", "GROUPED")[x // 8], "number": x}
        for x in range(16)
    )
    messages = puts(changes)

    def routed(rows):
        frame = spark.createDataFrame(rows).withColumn("own", F.create_map(F.lit("n"), "number"))
        outcomes = cw.route(frame.drop("number"), topology, hops=3)
        return {(x.own["n"], x.dest_qmgr) for x in outcomes.collect()}

    assert routed(messages) == routed(messages[::-1])
