"""A message put ON_OPEN that names no open is one of its own, and the run says how many are."""

import pytest
from support.estates.small_worlds import at, message, qmgr, queue, rcvr, snapshot, tables
from support.lakes.checked import mark_checked
from support.lakes.templates import lake_with
from support.random_cases.worlds import put_rows

from clwl_spark.cli import main
from clwl_spark.lakehouse.route.run import RouteOptions, route

pytestmark = [pytest.mark.full, pytest.mark.slow]


def lake_of_opens(spark, folder):
    there = [qmgr("GATE"), *(rcvr(x) for x in ("GATE", "QM1", "QM2"))]
    hosts = [queue(x, "Q", "K", defbind="OPEN") for x in ("QM1", "QM2")]
    hosts.append(queue("QM1", "SOLE", "K", defbind="OPEN"))
    lake = lake_with(spark, folder)
    for name, rows in tables(snapshot("S1"), *at("S1", *there, *hosts)).items():
        put_rows(lake, name, rows)
    return lake


def test_messages_without_an_open_id_are_counted_and_reported(spark, tmp_path, capsys):
    lake = lake_of_opens(spark, tmp_path / "lake")

    def put(first, **more):
        put_rows(lake, "messages", [message("GATE", "Q", first + n, **more) for n in range(4)])

    put(1, bind="ON_OPEN", open_id=7)
    put(5, bind="ON_OPEN")
    put(9, bind="AS_Q_DEF")
    put(13)
    puts = [message("GATE", x, 30 + at, bind="ON_OPEN") for at, x in enumerate(("SOLE", "NONE"))]
    put_rows(lake, "messages", puts)
    summary = route(lake, RouteOptions(state_partitions=2))
    assert (summary.own_opens, summary.to_json()["own_opens"]) == (8, 8)
    assert lake.read("outcomes").where("bound").count() == 3
    put(37)
    assert route(lake, RouteOptions(state_partitions=2)).own_opens == 0
    put(41, bind="ON_OPEN")
    capsys.readouterr()
    assert main(["route", "--lake", mark_checked(lake).root]) == 0
    shown = " ".join(capsys.readouterr().out.split())
    assert "ON_OPEN messages without an open_id: 4. Each was treated as a separate open" in shown
    put(45, bind="ON_OPEN")
    assert main(["route", "--lake", lake.root, "--set", "null_open_id=own"]) == 0
    assert "without an open_id" not in " ".join(capsys.readouterr().out.split())
