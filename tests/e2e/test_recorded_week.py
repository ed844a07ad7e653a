"""The daily job finds the week's planted counts in MQ's own records."""

from collections import Counter

import pytest
from e2e.test_daily_job import DUMPS, RECORDS, reported_puts, run_job
from support.estates.week import DAYS, LATE, Week, expected
from support.mq_output.recorded_week import CASES, recorded_days

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]

WHOLE_WEEK = ("amqsevt", "all")
"""The daily job runs on these records. The other CASES must load the same puts."""


@pytest.fixture(scope="module")
def week():
    return Week()


def test_the_daily_job_reports_each_days_planted_faults(spark, week, tmp_path, capsys):
    folder = recorded_days(*WHOLE_WEEK)
    loaded = []
    for day in DAYS:
        files = {DUMPS: folder / day / "dumps", RECORDS: folder / day / "exports"}
        done = run_job(capsys, files | {"lake": tmp_path / "lake"})
        new = [put for puts in week.arriving(day).values() for put in puts]
        loaded += new
        known = loaded
        if day in ("thursday", "friday"):
            # The hosts' records stand in for the late file.
            known = [put for name in DAYS[: DAYS.index(day) + 1] for put in week.days[name].puts]
        covered = reported_puts(week, day, known, new)
        right = expected(covered)
        counts = {row["disposition"]: row["messages"] for row in done["dispositions"]}
        assert (done["verdict"], counts) == (right["verdict"], right["dispositions"]), day
        assert bool(done["restate"]["messages"]) == (day in LATE.values()), day
        harmed = {put.habit for put in covered if put.end.is_harm}
        assert {cause["applications"] for cause in done["causes"]} == harmed, day

    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        found = Counter()
        for row in lake.view("traffic").collect():
            found[row.qmgr, row.application, row.disposition] += row.messages
        assert found == Counter(
            (put.qmgr, put.habit, put.end.disposition) for put in loaded for _ in range(put.copies)
        )
        # Tuesday's faults have no ALTDATE, so they may have hit Monday's unrecorded messages.
        doubts = {(doubt.kind, doubt.subject) for doubt in lake.view("doubts").collect()}
        undated = (week.faults[name].object for name in ("alias_mistyped", "wrong_conname"))
        assert doubts <= {("INCOMPLETE_CHANGE", name) for name in undated}
        assert lake.table("sightings").where("ambiguous").isEmpty()


@pytest.mark.parametrize("case", [case for case in CASES if case != WHOLE_WEEK], ids="-".join)
def test_other_records_load_the_weeks_puts(spark, week, tmp_path, case):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.load(sorted(recorded_days(*case).glob("*/exports/*")))
        messages = lake.table("messages").collect()
        if case[1] != "senders":
            assert lake.table("sightings").where("ambiguous").isEmpty()
    found = Counter((row.qmgr, row.application, row.object_name) for row in messages)
    assert found == Counter((put.qmgr, put.habit, put.name) for put in week.puts)
