"""The manual's daily job: on the sample trace, and on every day of the realistic week."""

import json
from collections import Counter, defaultdict
from datetime import datetime, timedelta

import pytest
from cli.readme_commands import ROOT, steps_of, words_of
from support.estates.week import DAYS, LATE, Week, expected
from support.mq_output.recorded_week import Recording, topology_tables

import clwl_spark as cw
from clwl_spark.cli import main

pytestmark = [pytest.mark.full, pytest.mark.slow]
PAGE = ROOT / "docs/how-to/pipeline.md"
DUMPS, RECORDS = (f"data/samples/tutorial/tuesday/{x}" for x in ("dumps", "records"))


def run_job(capsys, replacements):
    """Run the manual's command with some arguments replaced, and return its JSON."""
    section = PAGE.read_text(encoding="utf-8").split("## Use MQ's own files")[1].split("\n## ")[0]
    (step,) = steps_of(section)
    assert {*replacements} <= {*words_of(step.what)}
    words = [str(replacements.get(x, x)) for x in words_of(step.what)]
    code = main([*words, "--json"])
    printed = capsys.readouterr()
    assert code in (0, 1), (words, printed)
    done = json.loads(printed.out)
    assert code == (done["verdict"] != "ok"), (words, printed)
    return done


@pytest.mark.quick
@pytest.mark.usefixtures("spark")
def test_the_job_routes_every_sample_put(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "data").symlink_to(ROOT / "data")
    done = run_job(capsys, {DUMPS: "data/samples/topology", RECORDS: "data/samples/records"})
    assert (done["verdict"], done["route"]["outcomes"], done["route"]["rejected"]) == ("ok", 376, 0)


def test_the_week(spark, tmp_path, capsys):
    week = run_week(tmp_path, capsys)
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        check_each_put(week, lake)


def test_the_recorded_week_counts_each_message_once_where_mq_put_it(spark, tmp_path):
    """Every queue manager is traced, so a message has a record for each of its hops."""
    week = Week()
    recording = Recording(week, topology_tables(week, tmp_path / "reference", spark))
    recording.write(tmp_path, "amqsevt")
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        for day in DAYS:
            lake.daily(tmp_path / day / "dumps", tmp_path / day / "exports", time_zone="UTC")
        ends = lake.view("final_dispositions").collect()

    puts = [put.known_at(week.days[DAYS[-1]].date) for put in week.puts]
    assert Counter(end.disposition for end in ends) == expected(puts)["dispositions"]

    last_calls = {call["number"]: call for call in recording.calls}
    recorded_hosts = Counter(
        last_calls[number]["qmgr"]
        for number, put in enumerate(puts)
        if put.end.disposition == "delivered" and not put.is_publication
    )
    delivered = [end for end in ends if end.disposition == "delivered"]
    hosts = Counter(end.final_qmgr for end in delivered if end.object_type == "QUEUE")
    assert hosts == recorded_hosts


def test_a_late_file_is_still_put_in_order_after_missing_hops_were_added(spark, tmp_path):
    (tmp_path / "QM.mqsc").write_text("DEFINE QLOCAL(Q)")
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        lake.ingest(tmp_path / "QM.mqsc", "s", observer="QM", valid_from="2026-03-01T00:00:00Z")
        for day, hops in ((3, 0), (2, 2)):
            file = tmp_path / f"{day}.csv"
            file.write_text(f"qmgr,put_time,object_name\nQM,2026-03-0{day}T12:00:00Z,Q\n")
            lake.load(file)
            lake.route(hops=hops)
        lake.restate()
        assert [x.put_seq for x in lake.table("hops").orderBy("put_time").collect()] == [1, 2]


def reported_puts(week, day, loaded, new):
    """Return the puts of a job's verdict: those at the times of its new ones, and the changed ones.

    The times between a late file and the day's own files are not among them.

    A change is found by counting the puts of a day that are late or end alike.
    """

    def kind(put):
        return put.time.date(), put.end.disposition, put.end.reason, bool(put.released)

    today = week.days[day].date
    yesterday = today - timedelta(days=1)
    late = [put.time for put in new if put.time.date() < yesterday]
    since = min(put.time for put in new if put.time.date() >= yesterday)

    def is_own(put):
        return put.time >= since or (late and min(late) <= put.time <= max(late))

    earlier = [put for put in loaded if not is_own(put)]
    changed = {
        kind(put.known_at(today))
        for put in earlier
        if put.known_at(yesterday) != put.known_at(today)
    }
    puts = [put.known_at(today) for put in loaded]
    return [put for put in puts if is_own(put) or kind(put) in changed]


def run_week(folder, capsys):
    """Run the job on each day, and compare what it reports with the planted faults."""
    week, loaded = Week(outages=True), []
    week.write(folder)
    for day in DAYS:
        files = {
            "lake": folder / "lake",
            DUMPS: folder / day / "dumps",
            RECORDS: folder / day / "exports",
        }
        done = run_job(capsys, files)
        new = [x for puts in week.arriving(day).values() for x in puts]
        loaded += new
        assert (done["route"]["messages"], done["route"]["rejected"]) == (len(new), 0), day
        assert bool(done["restate"]["messages"]) == (day in LATE.values()), day
        covered = reported_puts(week, day, loaded, new)
        counts, right = (
            {x["disposition"]: x["messages"] for x in done["dispositions"]},
            expected(covered),
        )
        assert (done["verdict"], counts) == (right["verdict"], right["dispositions"]), day
        assert done["progress"]["arrived_late"] == right["arrived_late"], day
        period = [datetime.fromisoformat(done["period"][x]) for x in ("first_put", "last_put")]
        assert period == [pick(x.time for x in covered) for pick in (min, max)], day
        causes = Counter()
        for cause in done["causes"]:
            (fault,) = (x for x, y in week.faults.items() if y.object in cause["detail"])
            causes[fault] += cause["not_arrived"]
        # The outage over midnight is on the channel that later has the wrong CONNAME.
        assert causes == Counter(
            x.end.fault or "wrong_conname" for x in covered if x.end.is_harm
        ), day
        lost = done["validate_outcomes"]["arrivals"]["not_arrived"]
        assert lost == sum(x.end.is_harm for x in covered), day
    return week


def check_each_put(week, lake):
    puts = [y.known_at(week.days[DAYS[-1]].date) for x in DAYS for y in week.days[x].puts]
    ends, together, by_habit = defaultdict(list), defaultdict(set), defaultdict(set)
    for row in lake.view("final_dispositions").collect():
        ends[bytes.fromhex(row.message_id)].append(row)
    assert len(ends) == len(puts)
    for put in puts:
        rows = ends[put.message_id]
        found = [(x.disposition, x.final_reason, x.object_name, x.snapshot_id[:10]) for x in rows]
        # Nothing changes on the weekend, so its dumps get no snapshots.
        snapshot_day = min(put.time.date(), week.days["friday"].date)
        right = (put.end.disposition, put.end.reason, put.name, str(snapshot_day))
        assert found == [right] * put.copies, put
        # Each dump is taken within a few minutes of 06:00.
        delay = put.released and pytest.approx(
            (put.released - put.time).total_seconds(), abs=0 if put.habit == "night" else 600
        )
        assert rows[0].delay_seconds == delay, put
        hosts = {x.final_qmgr for x in rows}
        assert len(hosts.intersection(put.end.qmgrs)) == put.copies, put
        together[put.together] |= hosts
        by_habit[put.habit] |= hosts
    assert {len(hosts) for key, hosts in together.items() if key} == {1}
    assert by_habit["no group"] == by_habit["group"] == {"Z1S1", "Z1S2"}
    outages = lake.view("outages").orderBy("started_at", "outage").collect()
    assert [(x.channels, x.sent, x.moved) for x in outages[:5]] == [
        (1, 4, 0),
        (1, 9, 0),
        (2, 0, 12),
        (2, 12, 0),
        (1, 14, 0),
    ]
