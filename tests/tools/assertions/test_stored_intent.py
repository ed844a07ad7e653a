"""The lake keeps what a job has stated, for every later job and command.

APP puts to PAY.IN, which LDN1 and LDN2 share, and to STMT.IN on ARCH. LDN2 is suspended from 09:00
to 11:00 of the first day, so that LDN1 gets all 60 payments of those hours.
"""

# ruff: noqa: PT009  (`assert_` is our method)

import json
import re
import shutil

import pandas as pd
import pytest
from cli.readme_commands import ROOT, difference, exit_code_of, steps_of, words_of

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.errors import ClwlError
from clwl_spark.lakehouse import daily
from clwl_spark.lakehouse.intent import (
    IntentRows,
    mark_intent_reported,
    state_intents,
    stored_intents,
    unreported_intent_changes,
    write_intent,
)
from clwl_spark.lakehouse.migrations.format_12.intent import carry_over
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.tools.assertions.intent import rows_of_files

pytestmark = pytest.mark.full

DAY, NEXT = "2026-11-02", "2026-11-03"
LIMIT = "load(queue manager LDN1) <= 40 per hour"
IN_A_FAILURE = "load(queue manager LDN2) <= 50 per hour when any queue manager down"
SETTINGS = """
lake = "lake"
time_zone = "UTC"
[daily]
topology = "topology"
as_of = "at"
records = ["puts/{period}.csv"]
map = { put_time = "when" }
feed = "pay"
gates = ["intent.yml"]
fail-on = "harm"
"""


def puts(day, queue="PAY.IN", per_hour=60):
    times = pd.date_range(f"{day}T08:00:01Z", periods=6 * per_hour, freq=f"{3600 // per_hour}s")
    return pd.DataFrame({"qmgr": "APP", "object_name": queue, "put_time": times})


def write(path, *facts, head=""):
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"{head}\nassertions: [{', '.join(facts)}]\n")
    return path


def write_input(folder):
    names = ["APP", "ARCH", "LDN1", "LDN2"]
    start = f"{DAY}T00:00Z"
    channels = pd.DataFrame({"qmgr": names, "cluster": "PAY", "channel": names})
    queues = pd.DataFrame({"qmgr": names[1:], "queue": ["STMT.IN", "PAY.IN", "PAY.IN"]})
    tables = {
        "queue_managers": pd.DataFrame({"qmgr": names, "at": start}),
        "queues": queues.assign(cluster="PAY", qtype="QLOCAL", defbind="NOTFIXED", at=start),
        "cluster_channels": pd.concat(
            channels.assign(at=f"{DAY}T{hour}:00Z", suspended=[False, False, False, hour == "09"])
            for hour in ("00", "09", "11")
        ),
    }
    for name in ("topology", "puts"):
        (folder / name).mkdir()
    for name, table in tables.items():
        table.to_csv(folder / "topology" / f"{name}.csv", index=False)
    for day in (DAY, NEXT):
        table = puts(day).rename(columns={"put_time": "when"})
        table.to_csv(folder / "puts" / f"{day}.csv", index=False)
    write(folder / "intent.yml", LIMIT, f"{{fact: {IN_A_FAILURE}, severity: warn}}")
    (folder / "pay.toml").write_text(SETTINGS)


@pytest.fixture(scope="module")
def first_night(tmp_path_factory):
    """The folder with the input and the lake, and the exit code of the job."""
    folder = tmp_path_factory.mktemp("stored")
    write_input(folder)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        return folder, main(["daily", "--config", "pay.toml", "--period", DAY, "--quiet"])


@pytest.fixture
def lake(first_night, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(first_night[0], tmp_path, dirs_exist_ok=True))
    with cw.lake("lake") as copy:
        yield copy


def stored(lake):
    return sorted(map(tuple, lake.sql("SELECT intent, fact FROM assertions").collect()))


def verdicts_of(lake, day):
    rows = lake.sql("SELECT put_date, feed, verdict FROM verdicts").collect()
    return {row.feed: row.verdict for row in rows if str(row.put_date) == day}


def harm_of(result):
    gates = result.value.validate_outcomes.results
    return [x for gate in gates for x in gate.found.findings if x.severity == "harm"]


@pytest.mark.core
def test_another_feed_keeps_the_intent_and_fails_only_if_its_puts_take_part(first_night, lake):
    assert first_night[1] == 1
    apart = lake.daily(records=puts(DAY, "STMT.IN", 2), feed="statements", period=DAY)
    assert not apart.failed
    assert [finding.feed for finding in harm_of(apart)] == ["pay"]
    assert stored(lake) == [("intent.yml", LIMIT), ("intent.yml", IN_A_FAILURE)]
    assert verdicts_of(lake, DAY) == {"pay": "harm", "statements": "ok"}
    assert lake.sweep("queue-managers").attrs["verdict"] == "harm"

    refunds = puts(DAY, per_hour=2).assign(put_time=lambda x: x.put_time + pd.Timedelta("5s"))
    along = lake.daily(records=refunds, feed="refunds", period=DAY)
    assert along.verdict == "harm"
    assert [finding.feed for finding in harm_of(along)] == ["pay", "refunds"]


@pytest.mark.slow
def test_an_old_day_stays_red_until_its_key_is_accepted_and_a_warning_fails_nothing(lake):
    with cw.lake(config="pay.toml") as configured:
        healthy = configured.daily(period=NEXT)
    assert not healthy.failed
    assert not healthy.to_json()["intent_changes"]
    assert "LDN2 gets 60 messages" in str(healthy)

    again = lake.daily(records=puts(DAY), feed="pay", period=DAY)
    (finding,) = harm_of(again)
    assert again.failed
    assert re.fullmatch(r"load:[\w.-]+", finding.key)
    assert finding.key in str(again)
    assert not lake.daily(records=puts(DAY), feed="pay", period=DAY, accept=finding.key).failed
    lake.daily(records=puts(DAY, "STMT.IN", 2), feed="statements", period=DAY)
    assert verdicts_of(lake, DAY) == {"pay": "ok", "statements": "ok"}


@pytest.mark.slow
def test_an_assertion_about_the_topology_fails_every_job_until_it_is_withdrawn(lake, tmp_path):
    file = write(tmp_path / "design.yml", "destinations(PAY.IN from APP) >= 3")
    assert lake.daily(gates=file).failed
    statements = {"records": puts(NEXT, "STMT.IN", 2), "feed": "statements", "period": NEXT}
    assert lake.daily(**statements).verdict == "harm"
    withdrawn = lake.daily(**statements, gates=write(file))
    assert not withdrawn.failed
    (change,) = withdrawn.to_json()["intent_changes"]
    assert "destinations" in change


@pytest.mark.slow
def test_a_misspelled_queue_fails_only_the_feed_that_stated_it(lake, tmp_path):
    file = write(tmp_path / "more.yml", "share(PAY.INN to LDN1) <= 60%")
    payments = {"records": puts(NEXT), "feed": "pay", "period": NEXT}
    assert lake.daily(**payments, gates=file).verdict == "unknown"
    assert not lake.daily(records=puts(NEXT, "STMT.IN", 2), feed="statements", period=NEXT).failed
    assert lake.daily(**payments).verdict == "unknown"


@pytest.mark.slow
def test_the_commands_use_the_intent_without_a_file_and_a_trial_leaves_it_alone(lake, tmp_path):
    before = stored(lake)
    lake.validate(gates=write(tmp_path / "trial" / "intent.yml", "load(LDN1) <= 900 per hour"))
    assert stored(lake) == before

    checked = lake.assert_()
    assert (checked.failed, checked.to_json()["warnings"]) == (False, 1)
    assert lake.assert_(puts={("APP", "PAY.IN"): 100}).failed
    change = "ALTER CHANNEL(LDN1) CHLTYPE(CLUSRCVR) CLWLWGHT({})"
    assert lake.what_if(change.format(55) + " ON LDN1").verdict == "ok"
    lighter = "ALTER CHANNEL(LDN2) CHLTYPE(CLUSRCVR) CLWLWGHT(10)"
    assert lake.what_if(lighter + " ON LDN2").verdict == "harm"
    assert lake.what_if_history("ENDMQM LDN2", start="12:00", end="13:00").verdict == "unknown"
    assert lake.what_if_history("ENDMQM ARCH", start="09:00", end="13:00").verdict == "ok"
    script = tmp_path / "LDN2.mqsc"
    script.write_text(lighter)
    review = lake.review(script=script)
    assert review.verdict == "harm"
    (key,) = set(re.findall(r'"(assertion:load-qmgr-LDN1[^"]+)"', json.dumps(review.to_json())))
    assert "%" not in key
    assert lake.review(script=script, accept=key).verdict == "ok"


@pytest.mark.slow
def test_what_if_says_which_assertions_it_leaves_out(lake, tmp_path):
    lake.daily(gates=write(tmp_path / "intent.yml", IN_A_FAILURE))
    assert lake.what_if_history("ENDMQM LDN1", start="12:00", end="13:00").verdict == "unknown"
    apart = lake.what_if_history("ENDMQM ARCH", start="12:00", end="13:00").to_json()
    assert (apart["verdict"], apart["unchecked_assertions"]) == ("ok", [IN_A_FAILURE])
    assert IN_A_FAILURE in apart["verdict_text"]

    warning = write(tmp_path / "warn.yml", f"{{fact: {IN_A_FAILURE}, severity: warn}}")
    sweep = lake.sweep("queue-managers", assertions=warning).attrs
    assert sweep["verdict"] == "ok"
    assert IN_A_FAILURE in sweep["verdict_text"]


@pytest.mark.slow
@pytest.mark.usefixtures("lake")
def test_what_if_fails_for_a_stored_assertion_as_for_its_file(capsys):
    change = "ALTER CHANNEL(LDN2) CHLTYPE(CLUSRCVR) CLWLWGHT(10) ON LDN2"
    command = ["what-if", "--lake", "lake", "--change", change, "--method", "plans", "--json"]
    for options in ([], ["--assertions", "intent.yml"]):
        assert main([*command, *options]) == 1
        assert json.loads(capsys.readouterr().out)["verdict"] == "harm"


@pytest.mark.slow
def test_a_limit_in_a_failure_fails_the_feed_that_only_passes_through_its_host(tmp_path):
    members = [("APP", "OUT"), ("GW", "OUT"), ("GW", "PAY"), ("LDN1", "PAY"), ("LDN2", "PAY")]
    channels = pd.DataFrame(members, columns=["qmgr", "cluster"])
    rows = [
        ("APP", "PAY.OUT", "QREMOTE", "", "PAY.IN", "CORE"),
        ("APP", "AUDIT", "QLOCAL", "", "", ""),
        ("GW", "CORE", "QREMOTE", "OUT", "", ""),
        ("GW", "AUDIT", "QLOCAL", "", "", ""),
        ("LDN1", "PAY.IN", "QLOCAL", "PAY", "", ""),
        ("LDN2", "PAY.IN", "QLOCAL", "PAY", "", ""),
    ]
    queues = pd.DataFrame(rows, columns=["qmgr", "queue", "qtype", "cluster", "rname", "rqmname"])
    tables = {
        "queue_managers": channels[["qmgr"]].drop_duplicates(),
        "cluster_channels": channels.assign(channel=channels.cluster + "." + channels.qmgr),
        "queues": queues.assign(defbind="NOTFIXED"),
    }
    topology = {name: table.assign(at=f"{DAY}T00:00Z") for name, table in tables.items()}
    file = write(tmp_path / "intent.yml", "load(GW) <= 50 per hour when LDN1 down")
    # The puts name a queue that GW does not have, and find their way by its queue manager.
    passing = puts(DAY).assign(object_qmgr="CORE")
    job = {"period": DAY, "time_zone": "UTC"}
    with cw.lake(tmp_path / "lake", create=True) as lake:
        through = lake.daily(topology, passing, as_of="at", feed="pay", gates=file, **job)
        assert through.verdict == "harm"
        remote = puts(DAY, "PAY.OUT", 2)
        assert lake.daily(records=remote, feed="refunds", **job).verdict == "harm"
        local = lake.daily(records=puts(DAY, "AUDIT", 2), feed="audit", **job)
        assert not local.failed
        assert [finding.feed for finding in harm_of(local)] == ["pay", "refunds"]


@pytest.mark.slow
def test_the_first_job_with_puts_fails_on_a_misspelled_assertion(first_night, tmp_path):
    file = write(tmp_path / "intent.yml", "load(PAY.INN on LDN1) <= 900 per hour")
    with cw.lake(tmp_path / "lake", create=True) as lake:
        early = lake.daily(first_night[0] / "topology", as_of="at", time_zone="UTC", gates=file)
        assert early.verdict != "ok"
        first = lake.daily(records=puts(NEXT, "STMT.IN", 2), feed="statements", period=NEXT)
    assert first.failed
    assert "PAY.INN" in first.to_json()["headline"]


def suspend_on_the_next_day():
    path = "topology/cluster_channels.csv"
    channels = pd.read_csv(path)
    later = channels[channels["at"] > f"{DAY}T01"].replace(DAY, NEXT, regex=True)
    pd.concat([channels, later]).to_csv(path, index=False)


@pytest.mark.slow
@pytest.mark.parametrize("feed", ["pay", "statements"])
def test_a_breach_that_a_correction_causes_on_another_day_fails_one_job_of_its_feed(lake, feed):
    def job(feed, day, **options):
        records = puts(day) if feed == "pay" else puts(day, "STMT.IN", 2)
        return lake.daily(records=records, feed=feed, period=day, **options)

    assert not job("pay", NEXT).failed
    suspend_on_the_next_day()
    reporting = job(feed, "2026-11-04", topology="topology", as_of="at")
    if feed != "pay":
        assert not reporting.failed
        reporting = job("pay", "2026-11-04")
    assert reporting.failed
    assert NEXT in reporting.to_json()["headline"]
    assert not job("pay", "2026-11-05").failed
    assert verdicts_of(lake, NEXT) == {"pay": "harm"}


@pytest.mark.slow
def test_a_correction_keeps_what_a_later_day_has_accepted(lake):
    key = "load:qmgr-LDN1-at-most-40-per-hour"
    assert not lake.daily(records=puts(DAY), feed="pay", period=DAY, accept=key).failed
    lake.daily(records=puts("2026-11-01", per_hour=3), feed="pay", period="2026-11-01")
    assert verdicts_of(lake, DAY) == {"pay": "ok"}


@pytest.mark.slow
def test_a_job_that_dies_has_stored_its_intent_and_its_retry_says_so(lake, tmp_path, monkeypatch):
    def die(*_arguments):
        raise KeyboardInterrupt

    payments = {"records": puts(NEXT), "feed": "pay", "period": NEXT}
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):  # noqa: PT012
        patch.setattr(daily, "_update_results", die)
        lake.daily(**payments, gates=write(tmp_path / "more.yml", "load(LDN2) <= 9 per hour"))
    retry = lake.daily(**payments)
    assert retry.verdict == "harm"
    assert "more.yml" in json.dumps(retry.to_json()["intent_changes"])


@pytest.mark.slow
def test_an_upgrade_carries_over_the_assertions_of_the_last_job_once(lake):
    context = lake._context
    context.lake.delete("assertions", "intent", "intent.yml")
    for _ in range(2):
        carry_over(Upgrade(context))
    assert stored(lake) == [("carried-over", LIMIT), ("carried-over", IN_A_FAILURE)]
    assert [each.feed for each in stored_intents(context.lake)] == ["pay"]


@pytest.mark.spark
@pytest.mark.slow
def test_the_guides_month_runs_in_a_spark_catalog(spark, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "130")
    spark.sql(f"CREATE SCHEMA month LOCATION '{tmp_path}/schema'")
    place = f'catalog = "spark_catalog.month"\ncheckpoints = "{tmp_path}/checkpoints"'
    names = {}
    wrong = []
    for step in steps_of((ROOT / "docs/how-to/intent.md").read_text(encoding="utf-8")):
        if step.kind == "file":
            (tmp_path / step.path).write_text(step.what.replace('lake = "build/month-lake"', place))
        elif step.kind == "python":
            exec(step.what, names)  # noqa: S102
        else:
            code = main(words_of(step.what))
            printed = capsys.readouterr()
            if code != exit_code_of(step) or difference(step.shown, printed.out):
                wrong.append(f"{step.what}\n{printed.out}\n{printed.err[-1000:]}")
    assert not wrong, "\n".join(wrong)
    with cw.lake(config="pay.toml", spark=spark) as lake:
        assert lake.sql("SELECT * FROM assertions").count() == 5


@pytest.mark.parametrize(
    "text",
    [None, "assertions:\n", "assertions: [load(LDN1) <= 9 per day]", "suite: x\nrules: 7"],
    ids=["missing", "cut off", "assertion", "suite"],
)
def test_a_wrong_file_stops_the_job_before_its_first_step(first_night, tmp_path, text):
    file = tmp_path / "gates.yml"
    if text:
        file.write_text(text)
    alert = tmp_path / "alert.json"
    options = {"as_of": "at", "gates": file, "on_failure": f"cp /dev/stdin {alert}"}
    with cw.lake(tmp_path / "lake", create=True) as lake:
        with pytest.raises(ClwlError, match=r"gates\.yml"):
            lake.daily(first_night[0] / "topology", **options)
        assert not lake.sql("SELECT * FROM snapshots").count()
    assert "gates.yml" in alert.read_text()


def test_a_wrong_message_exit_stops_the_job_before_its_first_step(first_night, tmp_path):
    with cw.lake(tmp_path / "lake", create=True, settings={"message_exit": "nowhere:f"}) as lake:
        with pytest.raises(ClwlError, match="nowhere"):
            lake.daily(first_night[0] / "topology", as_of="at")
        assert not lake.sql("SELECT * FROM snapshots").count()


A, B, C = (f"load(queue manager {name}) <= 1 per hour" for name in "ABC")
STATEMENTS = {
    "the same name replaces": (
        [("pay", "x/a.yml", "", A), ("pay", "y/a.yml", "", B)],
        {"a.yml": [B]},
    ),
    "another name adds": (
        [("pay", "x/a.yml", "", A), ("pay", "x/b.yml", "", B)],
        {"a.yml": [A], "b.yml": [B]},
    ),
    "the key decides": (
        [("pay", "x/a.yml", "name: n", A), ("other", "y/b.yml", "name: n", B)],
        {"n": [B]},
    ),
    "a key withdraws a file": ([("pay", "x/a.yml", "", A), ("", "y/b.yml", "name: a")], {}),
    "a file that gets a key": (
        [("pay", "x/a.yml", "", A), ("pay", "x/a.yml", "name: n", A, B)],
        {"n": [A, B]},
    ),
    "two feeds share a file": (
        [("pay", "x/a.yml", "", A), ("other", "x/a.yml", "", B)],
        {"a.yml": [B]},
    ),
    "two feeds have files of one name": (
        [("pay", "x/a.yml", "", A), ("other", "y/a.yml", "", B), ("other", "y/a.yml", "", C)],
        {"a.yml": [A], "other/a.yml": [C]},
    ),
    "another feed cannot withdraw a namesake": (
        [("pay", "x/a.yml", "", A), ("other", "y/a.yml", "")],
        {"a.yml": [A]},
    ),
}
"""The feed, path, head and facts of each job's file, and what the lake then keeps."""


@pytest.fixture
def empty(tmp_path):
    with cw.lake(tmp_path / "empty", create=True) as lake:
        yield lake._context.lake


def kept(lake):
    return {each.name: [row["fact"] for row in each.assertions] for each in stored_intents(lake)}


@pytest.mark.parametrize("case", STATEMENTS)
def test_a_file_replaces_the_intent_of_its_name(empty, tmp_path, case):
    jobs, expected = STATEMENTS[case]
    for feed, path, head, *facts in jobs:
        state_intents(empty, rows_of_files([write(tmp_path / path, *facts, head=head)]), feed)
    assert kept(empty) == expected


def test_an_end_date_is_one_change(empty, tmp_path):
    state_intents(empty, rows_of_files([write(tmp_path / "a.yml", A)]), "pay")
    mark_intent_reported(empty)
    ending = write(tmp_path / "a.yml", f"{{fact: {A}, until: {NEXT}}}")
    state_intents(empty, rows_of_files([ending]), "pay")
    (change,) = unreported_intent_changes(empty)
    assert NEXT in change


def test_two_files_of_one_job_share_their_name_and_a_renamed_one_is_not_doubled(empty, tmp_path):
    files = [write(tmp_path / "x" / "a.yml", A), write(tmp_path / "y" / "a.yml", B)]
    state_intents(empty, rows_of_files([*files, write(tmp_path / "b.yml", C)]), "pay")
    state_intents(empty, rows_of_files([(tmp_path / "b.yml").rename(tmp_path / "c.yml")]), "pay")
    assert kept(empty) == {"a.yml": [A, B], "c.yml": [C]}


@pytest.mark.parametrize(("feed", "other"), [("pay", "other"), ("", "other"), ("pay", "")])
def test_what_an_upgrade_has_carried_over_stays_until_its_own_feed_states_a_file(
    empty, tmp_path, feed, other
):
    (file,) = rows_of_files([write(tmp_path / "lost.yml", A, B)])
    rows = [row | {"file": ""} for row in file.assertions]
    write_intent(empty, IntentRows("carried-over", rows, feed=feed))
    state_intents(empty, rows_of_files([write(tmp_path / "b.yml", B)]), other)
    assert kept(empty) == {"b.yml": [B], "carried-over": [A, B]}
    state_intents(empty, rows_of_files([write(tmp_path / "c.yml", C)]), feed)
    assert kept(empty) == {"b.yml": [B], "c.yml": [C]}
