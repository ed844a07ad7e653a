"""Views and queries count the hops behind a gateway, and report where those are missing."""

from datetime import UTC, datetime

import pytest

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.lakehouse.questions.sql import all_questions, reads_hops

pytestmark = [pytest.mark.full, pytest.mark.slow]

ESTATE = """\
* Queue manager name: TILL
DEFINE CHANNEL(TOWN.TILL) CHLTYPE(CLUSRCVR) CLUSTER(TOWN) CONNAME('till')
* Queue manager name: GATE
DEFINE NAMELIST(BOTH) NAMES(TOWN,GRAIN)
ALTER QMGR REPOSNL(BOTH)
DEFINE CHANNEL(TOWN.GATE) CHLTYPE(CLUSRCVR) CLUSTER(TOWN) CONNAME('gate')
DEFINE CHANNEL(GRAIN.GATE) CHLTYPE(CLUSRCVR) CLUSTER(GRAIN) CONNAME('gate')
DEFINE QALIAS(FLOUR) TARGET(FLOUR.IN) CLUSTER(TOWN) DEFBIND(NOTFIXED)
DEFINE QALIAS(BRAN) TARGET(BRAN.IN) CLUSTER(TOWN) DEFBIND(NOTFIXED)
DEFINE QALIAS(LOST) TARGET(NOWHERE) CLUSTER(TOWN) DEFBIND(NOTFIXED)
* Queue manager name: MILL1
DEFINE CHANNEL(GRAIN.MILL1) CHLTYPE(CLUSRCVR) CLUSTER(GRAIN) CONNAME('mill1')
DEFINE QLOCAL(FLOUR.IN) CLUSTER(GRAIN) DEFBIND(NOTFIXED) CLWLPRTY(5)
DEFINE QLOCAL(BRAN.IN) CLUSTER(GRAIN) DEFBIND(NOTFIXED)
* Queue manager name: MILL2
DEFINE CHANNEL(GRAIN.MILL2) CHLTYPE(CLUSRCVR) CLUSTER(GRAIN) CONNAME('mill2')
DEFINE QLOCAL(FLOUR.IN) CLUSTER(GRAIN) DEFBIND(NOTFIXED)
DEFINE QLOCAL(BRAN.IN) CLUSTER(GRAIN) DEFBIND(NOTFIXED)
"""
DAY = ["BRAN"] * 4 + ["FLOUR"] * 3 + ["LOST"]
SECOND_DAY = datetime(2026, 9, 16, tzinfo=UTC)


def load_day(lake, folder, day):
    lines = (f"TILL,2026-09-{day}T09:00:0{at}Z,{x},10\n" for at, x in enumerate(DAY))
    (file := folder / f"{day}.csv").write_text(
        "qmgr,put_time,object_name,msg_length\n" + "".join(lines)
    )
    lake.load(file)


def opened(spark, folder):
    (folder / "estate.mqsc").write_text(ESTATE)
    lake = cw.lake(folder / "lake", spark=spark, create=True)
    lake.ingest(folder / "estate.mqsc", "one", valid_from="2026-09-14T00:00:00Z")
    load_day(lake, folder, 15)
    return lake


@pytest.fixture(scope="module")
def mixed(spark, tmp_path_factory):
    """A lake in which only the first of two days has hops."""
    folder = tmp_path_factory.mktemp("mixed")
    with opened(spark, folder) as lake:
        lake.route(hops=3)
        load_day(lake, folder, 16)
        lake.route(hops=0)
        yield lake


def cells(frame, *names):
    return sorted(frame[[*names]].fillna("").itertuples(index=False, name=None))


def test_answers_report_the_day_without_hops(mixed, capsys):
    note = mixed.ask("unbalanced").attrs["note"]
    assert "8 of 16" in note
    assert "2026-09-16" in note
    assert "2026-09-15" not in note
    assert mixed.ask("shares-per-hour", until=SECOND_DAY).attrs["note"] is None
    assert mixed.ask("runs").attrs["note"] is None
    assert main(["ask", "waiting-channels", "--lake", mixed.tables.root]) == 0
    assert "--hops" in capsys.readouterr().out


@pytest.mark.quick
def test_every_query_on_traffic_reads_the_hops():
    others = {name for name, x in all_questions().items() if not reads_hops(x.sql)}
    assert others == {"changes-per-day", "out-of-order", "runs", "set-aside"}


def test_failures_include_every_message_that_the_verdict_counts(spark, tmp_path):
    (change := tmp_path / "MILL1.mqsc").write_text("ALTER QLOCAL(FLOUR.IN) GET(DISABLED)\n")
    with opened(spark, tmp_path) as lake:
        lake.ingest(change, "two", base="one", observer="MILL1", valid_from="2026-09-15T00:00:00Z")
        lake.route(hops=3)
        failures = cells(lake.ask("failures"), "object_name", "disposition", "failed")
    assert [x[::2] for x in failures] == [("FLOUR", 3), ("LOST", 1)]
