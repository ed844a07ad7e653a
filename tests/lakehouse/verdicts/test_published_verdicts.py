"""The job, its alert, the pages and plain SQL give one verdict, and a stored OK is never false."""

import json
import shutil
from contextlib import chdir
from datetime import timedelta
from pathlib import Path
from typing import NamedTuple

import pandas as pd
import pytest
from deltalake import DeltaTable
from support.estates.london_orders import (
    FRIDAY,
    INTENT,
    MONDAY,
    NO_AUDITS,
    SATURDAY,
    THURSDAY,
    TUESDAY,
    WEDNESDAY,
    job,
    puts,
    stored,
    topology,
    verdicts,
)
from support.lakes.served_lakes import serving

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.verdicts.reading import read_verdict
from clwl_spark.tables.findings import FindingKind
from clwl_spark.time_options import TimeSpan

pytestmark = pytest.mark.full


def read(lake, since, until, feed=None):
    period = lake.tables.during(TimeSpan.parse(str(since), str(until)))
    return read_verdict(Context(period, lake.settings), feed)


class Night(NamedTuple):
    document: dict
    text: str
    alert: dict | None


@pytest.fixture(scope="module")
def week(spark, tmp_path_factory):
    """A healthy night, an outage with an overload, refused puts, a failed gate and a doubt."""
    folder = tmp_path_factory.mktemp("week")
    nights = {}
    with chdir(folder), cw.lake(folder / "lake", spark=spark, create=True) as lake:
        Path("intent.yml").write_text(INTENT)
        Path("ours.yml").write_text(NO_AUDITS)

        def run(day, *others, gates=("intent.yml",), **options):
            alert = Path(f"{day}.json")
            command = f"sh -c 'cat > {alert}'"
            result = job(lake, day, puts(day), *others, gates=gates, on_failure=command, **options)
            sent = json.loads(alert.read_text()) if alert.exists() else None
            nights[day] = Night(result.to_json(), str(result), sent)

        run(MONDAY)
        run(TUESDAY, puts(TUESDAY, "AUDIT", 7, hour=9), down=(9, 11))
        run(WEDNESDAY, puts(WEDNESDAY, "TYPO", 5, hour=10))
        run(THURSDAY, puts(THURSDAY, "AUDIT", 3), gates=("intent.yml", "ours.yml"))
        run(FRIDAY, puts(FRIDAY, count=2).assign(bind="sometimes"))
        yield lake, nights


@pytest.fixture
def pages(spark, tmp_path, capsys, monkeypatch):
    """Return a function that gives the documents of the report and the explorer for a day."""
    monkeypatch.setattr("clwl_spark.tools.explorer.server._warm_up", lambda _: None)

    def of_day(lake, day):
        root = lake.tables.root
        until = day + timedelta(days=1)
        capsys.readouterr()
        period = (f"--since={day}", f"--until={until}")
        main(["report", f"--lake={root}", f"--out={tmp_path}", *period, "--json"])
        report = json.loads(capsys.readouterr().out)
        with serving(spark, root) as explorer:
            return report, explorer.get("traffic", since=str(day), until=str(until))

    return of_day


@pytest.fixture
def lake(week, spark, tmp_path):
    folder = Path(week[0].tables.root).parent
    shutil.copytree(folder, tmp_path / "copy")
    with chdir(tmp_path / "copy"), cw.lake(tmp_path / "copy/lake", spark=spark) as copy:
        yield copy


@pytest.mark.core
@pytest.mark.parametrize(
    ("day", "verdict", "kind", "figure", "messages"),
    [
        (MONDAY, "ok", None, None, 240),
        (TUESDAY, "harm", "assertion", 60, 247),
        (WEDNESDAY, "harm", "undelivered", 5, 245),
        (THURSDAY, "unknown", "gate", 3, 243),
        (FRIDAY, "unknown", "doubt", 2, 240),
    ],
    ids=str,
)
def test_every_reader_has_the_jobs_verdict_and_figures(  # noqa: PLR0913, PLR0917
    week, pages, day, verdict, kind, figure, messages
):
    lake, nights = week
    document, text, alert = nights[day]
    (row,) = stored(lake, "verdicts", day)
    report, explorer = pages(lake, day)

    assert (row["feed"], row["verdict"], row["messages"]) == ("orders", verdict, messages)
    assert " ".join(text.split()).partition(": ")[2].startswith(document["headline"])
    for reader in (document, report, explorer):
        assert (reader["verdict"], reader["progress"]["arrived"]) == (verdict, row["arrived"])
    assert report["verdict_text"] == f"{row['headline']} {row['detail']}".strip()
    assert explorer["verdict_text"] == report["verdict_text"]
    if kind is None:
        assert alert is None
        return

    worst = document["findings"][0]
    assert (worst["kind"], worst["severity"], worst["actual"]) == (kind, verdict, figure)
    assert (alert["verdict"], alert["verdict_text"]) == (verdict, document["verdict_text"])
    if kind == "doubt":
        assert alert["doubts"][0]["size"] == figure
    else:
        assert alert["findings"][0].items() <= worst.items()
    of_pages = [page["episodes"][0]["findings"] for page in (report, explorer)]
    for findings in (stored(lake, "findings", day), *of_pages):
        (same,) = (each for each in findings if each["key"] == worst["key"])
        for column in ("severity", "actual", "upper_limit", "host", "cause", "text"):
            assert same[column] == worst[column], column


@pytest.mark.slow
def test_all_readers_have_the_same_findings_of_every_kind(spark, tmp_path, monkeypatch, pages):
    monkeypatch.chdir(tmp_path)
    Path("intent.yml").write_text(INTENT + "  - standby(PAY on LON1)\n")
    Path("ours.yml").write_text(NO_AUDITS)
    tables = topology(MONDAY, down=(9, 11))
    others = pd.DataFrame(
        {"qmgr": ["LON1", "LON2", "SHOP"], "queue": ["PAY", "PAY", "BANK"], "clwlprty": [0, 5, 0]}
    )
    others = others.assign(cluster=["UK", "UK", ""], usage=["NORMAL", "NORMAL", "XMITQ"])
    others = others.assign(qtype="QLOCAL", defbind="NOTFIXED", at=f"{MONDAY}T00:00Z")
    tables["queues"] = pd.concat([tables["queues"].assign(clwlprty=0, usage="NORMAL"), others])
    rows = [
        puts(MONDAY),
        *(puts(MONDAY, name, 4, hour=9) for name in ("AUDIT", "PAY", "TYPO")),
        puts(MONDAY, "LOANS", 3).assign(object_qmgr="BANK"),
        puts(MONDAY, count=2).assign(bind="sometimes"),
    ]
    options = {"gates": ["intent.yml", "ours.yml"], "on_failure": "sh -c 'cat > alert.json'"}
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        result = lake.daily(
            tables, pd.concat(rows), feed="orders", period=MONDAY, as_of="at", **options
        )
        report, explorer = pages(lake, MONDAY)
        (row,) = stored(lake, "verdicts")
        in_table = stored(lake, "findings")
    document = result.to_json()
    alert = json.loads(Path("alert.json").read_text())

    def figures(findings):
        columns = ("kind", "key", "severity", "actual", "upper_limit", "host", "cause", "text")
        return {tuple(finding[column] for column in columns) for finding in findings}

    assert {finding["kind"] for finding in in_table} == set(FindingKind)
    # The job and the pages have other places for the warnings about snapshots.
    left_out = figures(x for x in in_table if (x["kind"], x["severity"]) == ("gate", "warn"))
    assert figures(document["findings"]) | left_out == figures(in_table)
    for page in (report, explorer):
        shown = [finding for episode in page["episodes"] for finding in episode["findings"]]
        assert figures(shown) | left_out == figures(in_table)
    failing = [x for x in in_table if x["severity"] in ("harm", "unknown") and x["kind"] != "doubt"]
    assert figures(alert["findings"]) == figures(failing)
    for reader in (document, alert, report, explorer):
        assert reader["verdict"] == row["verdict"] == "harm"
        assert reader["verdict_text"] == f"{row['headline']} {row['detail']}"
        assert reader["progress"]["failed"] == row["failed"] == 4


@pytest.mark.core
def test_an_outage_is_one_episode_with_all_that_it_did(week):
    lake, nights = week
    rows = [row for row in stored(lake, "findings", TUESDAY) if row["kind"] != "gate"]
    assert {row["episode"] for row in rows} == {"unreachable:LON2 since 2026-03-03T09:00:00Z"}
    assert sorted(row["kind"] for row in rows) == [*["assertion"] * 3, "change", "late"]
    assert [row["actual"] for row in rows if row["kind"] == "late"] == [7]

    document, text, alert = nights[TUESDAY]
    for fact in ("LON1", "60", "09:00", "40", "LON2 was unreachable from 09:00 to 11:00"):
        assert fact in document["headline"]
        assert fact in alert["verdict_text"]
    # It is named in the headline, and above its effects.
    assert " ".join(text.split()).count("LON2 was unreachable") == 2


@pytest.mark.core
@pytest.mark.parametrize(
    ("since", "until", "verdict", "messages"),
    [
        (MONDAY, SATURDAY, "harm", 1215),
        (f"{TUESDAY}T08:00Z", f"{TUESDAY}T09:00Z", "ok", 60),
        (f"{TUESDAY}T10:15Z", f"{TUESDAY}T10:20Z", "harm", 5),
        (f"{TUESDAY}T11:00Z", f"{WEDNESDAY}T10:00Z", "ok", 180),
        (f"{WEDNESDAY}T10:03Z", THURSDAY, "harm", 119),
        ("2026-02-01", MONDAY, "unknown", 0),
    ],
    ids=str,
)
def test_a_period_need_not_be_a_day(week, since, until, verdict, messages):
    found = read(week[0], since, until)
    assert (found.verdict, found.counts.messages) == (verdict, messages)


@pytest.mark.slow
def test_a_gates_finding_stays_until_that_gate_runs_again(lake):
    records = (puts(THURSDAY), puts(THURSDAY, "AUDIT", 3))
    assert job(lake, THURSDAY, *records).verdict == verdicts(lake)[THURSDAY] == "unknown"

    assert job(lake, THURSDAY, gates="ours.yml", replace=True).verdict == "ok"
    assert verdicts(lake)[THURSDAY] == "ok"


@pytest.mark.slow
def test_a_day_is_unknown_until_its_new_puts_are_routed_and_checked(lake):
    before = verdicts(lake)
    lake.ingest(topology(SATURDAY), as_of="at")
    lake.load_frame(puts(SATURDAY, count=400, minutes=0.5), feed="orders", period=SATURDAY)
    assert verdicts(lake) == {**before, SATURDAY: "unknown"}
    lake.route()
    assert verdicts(lake) == {**before, SATURDAY: "unknown"}
    lake.validate(outcomes=True, since=str(SATURDAY))
    assert verdicts(lake) == {**before, SATURDAY: "harm"}


@pytest.mark.slow
def test_correcting_one_day_leaves_the_verdicts_of_the_others(lake):
    before = verdicts(lake)
    assert job(lake, MONDAY, puts(MONDAY, count=241)).verdict == "ok"
    assert verdicts(lake) == before


@pytest.mark.slow
def test_each_feed_has_its_own_verdict_and_keeps_what_it_has_accepted(lake):
    typos = (puts(WEDNESDAY), puts(WEDNESDAY, "TYPO", 5, hour=10))
    assert job(lake, WEDNESDAY, *typos, accept="TYPO").verdict == "ok"
    other = job(lake, WEDNESDAY, puts(WEDNESDAY, "GONE", 2, hour=9), feed="other")
    assert other.verdict == "harm"

    rows = {row["feed"]: row for row in stored(lake, "verdicts", WEDNESDAY)}
    counts = {feed: (row["verdict"], row["failed"], row["accepted"]) for feed, row in rows.items()}
    assert counts == {"orders": ("ok", 5, 5), "other": ("harm", 2, 0)}
    assert read(lake, WEDNESDAY, THURSDAY, "orders").verdict == "ok"
    assert read(lake, WEDNESDAY, THURSDAY).verdict == "harm"

    assert job(lake, WEDNESDAY, *typos).verdict == verdicts(lake)[WEDNESDAY] == "harm"


@pytest.mark.slow
def test_a_day_that_a_feed_has_skipped_is_unknown_until_it_is_delivered(lake):
    skipped = SATURDAY + timedelta(days=2)
    for day in (SATURDAY, SATURDAY + timedelta(days=1), skipped + timedelta(days=1)):
        job(lake, day)
    assert verdicts(lake)[skipped] == "unknown"
    job(lake, skipped)
    assert verdicts(lake)[skipped] == "ok"


@pytest.mark.slow
def test_the_next_writer_repairs_a_kill_and_another_programs_change(lake, monkeypatch):
    expected = {**verdicts(lake), MONDAY: "harm"}
    write = Lake.replace_days

    def killed_before_findings(self, table, *arguments):
        if table == "findings":
            raise KeyboardInterrupt
        write(self, table, *arguments)

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):  # noqa: PT012
        patch.setattr(Lake, "replace_days", killed_before_findings)
        job(lake, MONDAY, puts(MONDAY), puts(MONDAY, "TYPO", 1))
    assert read(lake, MONDAY, TUESDAY).verdict == "harm"

    DeltaTable(Path(lake.tables.root, "findings")).delete("kind = 'assertion'")
    assert read(lake, TUESDAY, WEDNESDAY).verdict == "harm"
    lake.route()
    assert verdicts(lake) == expected
    assert "assertion" in {row["kind"] for row in stored(lake, "findings", TUESDAY)}


def outage_across_midnight(day):
    """LON2 is out from Monday 22:00 to Tuesday 02:00. ORDERS binds on open."""
    tables = topology(day, down=(22,) if day == MONDAY else (0, 2))
    return tables | {"queues": tables["queues"].assign(defbind="OPEN")}


@pytest.mark.slow
@pytest.mark.parametrize("has_separate_steps", [False, True])
def test_the_end_of_an_outage_settles_the_day_before(spark, tmp_path, has_separate_steps):
    def hourly(day):
        # The simulation binds ORDERS to LON1, so only the messages for AUDIT wait in it.
        orders = puts(day, count=24, hour=0, minutes=60).assign(open_id=1)
        audits = puts(day, "AUDIT", count=24, hour=0, minutes=60).assign(open_id=2)
        return {"orders": orders, "audits": audits}

    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        for day in (MONDAY, TUESDAY):
            for feed, rows in hourly(day).items():
                tables = outage_across_midnight(day)
                if has_separate_steps and day == TUESDAY:
                    lake.ingest(tables, as_of="at")
                    lake.load_frame(rows, feed=feed, period=day)
                    lake.route()
                    lake.daily()
                else:
                    lake.daily(tables, rows, feed=feed, period=day, as_of="at", time_zone="UTC")
            if day == MONDAY:
                assert (verdicts(lake), verdicts(lake, "audits")) == (
                    {day: "unknown"},
                    {day: "harm"},
                )

        assert verdicts(lake) == verdicts(lake, "audits") == {MONDAY: "ok", TUESDAY: "ok"}
        assert lake.sql("SELECT * FROM doubts").count() == 0
        episodes = read(lake, MONDAY, WEDNESDAY, "audits").episodes
        (late,) = (each for episode in episodes for each in episode.findings if each.kind == "late")
        assert (late.actual, late.longest_delay_seconds) == (4, 4 * 3600 - 30)
