"""The daily job finds the week's planted counts in MQ's own records."""

from collections import Counter

import pytest
from e2e.test_daily_job import DUMPS, RECORDS, reported_puts, run_job
from support.estates.week import DAYS, LATE, Week, expected
from support.mq_output.recorded_week import CASES, recorded_days

import clwl_spark as cw

pytestmark = pytest.mark.full


def run_days(capsys, case, place, options=(), days=DAYS):
    folder = recorded_days(*case)
    week, loaded = Week(), []
    for day in days:
        files = {
            DUMPS: folder / day / "dumps",
            RECORDS: folder / day / "exports",
        }
        done = run_job(capsys, files | place, options)
        new = [x for puts in week.arriving(day).values() for x in puts]
        loaded += new
        known = loaded
        if case[1] != "senders" and day in ("thursday", "friday"):
            # The hosts' records stand in for the late file.
            known = [put for name in DAYS[: DAYS.index(day) + 1] for put in week.days[name].puts]
        covered = reported_puts(week, day, known, new)
        counts, right = (
            {x["disposition"]: x["messages"] for x in done["dispositions"]},
            expected(covered),
        )
        assert (done["verdict"], counts) == (right["verdict"], right["dispositions"]), day
        assert bool(done["restate"]["messages"]) == (day in LATE.values()), day
        assert {x["applications"] for x in done["causes"]} == {
            x.habit for x in covered if x.end.is_harm
        }
    return loaded


@pytest.mark.parametrize("case", CASES, ids="-".join)
def test_the_week(spark, tmp_path, capsys, case):
    puts = run_days(capsys, case, {"lake": tmp_path / "lake"})
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        found = Counter()
        for x in lake.view("traffic").collect():
            found[x.qmgr, x.application, x.disposition] += x.messages
        assert found == Counter(
            (x.qmgr, x.habit, x.end.disposition) for x in puts for _ in range(x.copies)
        )
        # Tuesday's faults have no ALTDATE, so they may have hit Monday's unrecorded messages.
        doubts = {(doubt.kind, doubt.subject) for doubt in lake.view("doubts").collect()}
        undated = (Week().faults[name].object for name in ("alias_mistyped", "wrong_conname"))
        assert doubts <= {("INCOMPLETE_CHANGE", name) for name in undated}
        if case[1] != "senders":
            assert lake.table("sightings").where("ambiguous").isEmpty()


@pytest.mark.spark
@pytest.mark.timeout(3600)
@pytest.mark.parametrize(("layout", "days"), [("amqsevt", 2), ("spans", 1)])
def test_the_first_days_in_a_catalog(spark, tmp_path, capsys, layout, days):
    catalog = f"spark_catalog.recorded_{layout}"
    spark.sql(f"CREATE SCHEMA {catalog} LOCATION '{tmp_path}/schema'")
    options = [f"--set=checkpoints={tmp_path}/checkpoints", "--set=state_partitions=2"]
    assert run_days(
        capsys, (layout, "all"), {"--lake": "--catalog", "lake": catalog}, options, DAYS[:days]
    )
