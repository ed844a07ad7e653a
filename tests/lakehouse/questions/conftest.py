"""A small routed lake that the tests of questions share, as Spark and as DuckDB have it."""

from datetime import timedelta

import pytest
from deltalake import DeltaTable
from lakehouse.questions.asking import (
    EVIL,
    LATE,
    MISSPELLED,
    NOBODYS,
    all_rows,
    duck,
    select_all,
    with_views,
)
from support.estates.small_worlds import (
    NOON,
    at,
    message,
    qmgr,
    queue,
    rcvr,
    sender,
    snapshot,
    tables,
)
from support.lakes.lake_rows import stored_rows
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.derived import route_with_hops
from clwl_spark.lakehouse.publish.publishing import publish_traffic
from clwl_spark.lakehouse.questions.running import question_sources
from clwl_spark.lakehouse.questions.sql import Question, all_questions
from clwl_spark.lakehouse.route.run import RouteOptions
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.stored import refresh_doubts
from clwl_spark.lakehouse.views.definitions import all_views
from clwl_spark.logs import ignore_progress
from clwl_spark.settings import read_settings
from clwl_spark.tables import TABLES


def _topology():
    """Four queue managers in K: A puts, B, C and D host; from S2 on C is suspended."""
    for name in ("S1", "S2"):
        parts = [qmgr("A"), *(rcvr(x) for x in "AB"), rcvr("D"), rcvr("E")]
        parts += [rcvr("C", suspended=name == "S2"), rcvr("H", clwlwght=10)]
        parts += [
            *(queue(x, "ORDERS", "K", defbind="NOTFIXED") for x in "BC"),
            queue("D", "ORDERS", "K", defbind="NOTFIXED", put_enabled=name == "S2"),
            *(queue(x, "WEIGHTED", "K", defbind="NOTFIXED") for x in "BH"),
            *(queue(x, "ONCE", "K", defbind="OPEN") for x in "BD"),
            queue("B", "PRIOR", "K", defbind="NOTFIXED", clwlprty=5),
            queue("D", "PRIOR", "K", defbind="NOTFIXED"),
            queue("E", "LONELY", "K", defbind="NOTFIXED"),
            queue("B", NOBODYS, "K", qtype=None),  # null is QLOCAL
            queue("B", "SYSTEM.NOBODYS", "K"),
            sender("A", "E", "RETRYING"),
        ]
        yield from at(name, *parts)


def _batches():
    """What A puts: first all but one message, then the one that comes late."""
    kinds = [
        ("ORDERS", {"msg_length": 100}), ("ORDERS", {}), ("WEIGHTED", {"msg_length": 7}),
        ("PRIOR", {}), ("LONELY", {}), (MISSPELLED, {"application": "billing"}),
    ]  # fmt: skip
    puts = []
    for seq in range(1, 301):
        to, more = kinds[seq % len(kinds)]
        when = NOON + timedelta(minutes=seq)
        puts.append(message("A", to, seq, put_time=when, **more))
    opens = [1] * 40 + [2] * 10 + [3] * 40
    puts += [
        message(
            "A",
            "ONCE",
            300 + n,
            put_time=NOON + timedelta(hours=6),
            bind="ON_OPEN",
            open_id=x,
            application=f"till{x}",
        )
        for n, x in enumerate(opens, 1)
    ]
    puts.append(message("A", EVIL, 400, put_time=NOON, bind="SOMETIMES"))
    # In one hour to one queue manager, by a channel and without one.
    puts.append(message("B", "ORDERS", 1, put_time=NOON + timedelta(minutes=6)))
    # A topic may have a queue's name.
    puts.append(message("A", NOBODYS, 401, put_time=NOON, object_type="TOPIC"))
    return [x for x in puts if x["put_seq"] != LATE], [x for x in puts if x["put_seq"] == LATE]


@pytest.fixture(scope="package")
def lake(spark, tmp_path_factory):
    heads = [snapshot("S1"), snapshot("S2", 2), snapshot("S9", 1, "QUARANTINED")]
    first, late = _batches()
    rows = tables(*heads, *_topology())
    lake = routed_lake(spark, tmp_path_factory.mktemp("asked") / "lake", rows, first, hops=0)
    route_with_hops(lake, RouteOptions(state_partitions=2), 2, ignore_progress)
    put_rows(lake, "messages", late)
    route_with_hops(lake, RouteOptions(state_partitions=2), 2, ignore_progress)
    publish_traffic(lake, "")
    refresh_doubts(Inquiry(Context(lake, read_settings())))
    return lake


@pytest.fixture(scope="package")
def outcomes(lake):
    return DeltaTable(lake.path("outcomes")).to_pyarrow_dataset().to_table().to_pylist()


@pytest.fixture(scope="package")
def sizes(lake):
    rows = DeltaTable(lake.path("messages")).to_pyarrow_dataset().to_table().to_pylist()
    return {(x["qmgr"], x["put_seq"]): x["msg_length"] for x in rows}


@pytest.fixture(scope="package")
def duckdb_lake(lake):
    read = {name: stored_rows(lake.root, name) for name in TABLES}
    return with_views(duck(read))


@pytest.fixture(scope="package")
def named(lake):
    views = [Question(x, "", "", select_all(x)) for x in all_views()]
    with question_sources(lake, [*views, *all_questions().values()]) as named:
        yield named


@pytest.fixture(scope="package")
def answered(named):
    """Each question's rows, from Spark."""
    return {name: all_rows(named, question) for name, question in all_questions().items()}
