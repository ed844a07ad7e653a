"""Dates, maintenance windows and warnings, in the first night of a lake that is not in UTC.

One lake has several estates, each with its own prefix. In each, APP puts a message a minute to IN
from 08:00 to 14:00. LIVE1 and LIVE2 share it, and DR is their standby.
"""

# ruff: noqa: PT009  (`assert_` is our method)

import shutil

import pandas as pd
import pytest
import yaml

import clwl_spark as cw
from clwl_spark.errors import UsageError

pytestmark = [pytest.mark.full, pytest.mark.slow]

DAY = "2026-11-02"
ZONE = "Europe/Berlin"
SUSPENDED = {
    "PLAN": ("09:00", "11:00"),
    "FORGOT": ("09:00", "23:59"),
    "CUT": ("09:25", "10:35"),
    "LATE": ("09:00", "11:00"),
    "EARLY": ("09:00", "11:00"),
    "W.ONE": ("09:00", "11:00"),
    "W.TWO": ("09:00", "11:00"),
    "BOTH": ("09:00", "11:00"),
}
"""When LIVE2 is suspended. In BOTH, so is LIVE1."""
WINDOWS = {
    "PLAN": ("09:00", "11:00"),
    "FORGOT": ("09:00", "11:00"),
    "CUT": ("09:25", "10:35"),
    "LATE": ("09:00", "10:25"),
    "EARLY": ("09:25", "11:00"),
    "W.ONE": ("09:00", "11:00"),
    "LOST": ("09:00", "11:00"),
}
ESTATES = [*SUSPENDED, "LOST", "NEW"]
"""From 09:00 to 11:00, LOST.IN is put-disabled. From 11:30, NEW.LIVE1 has thrice the weight."""


def even(name):
    return f"share({name}.IN to {name}.LIVE1) between 45% and 55%"


UNEVEN = "share(NEW.IN to NEW.LIVE1) between 70% and 80%"
TWO_HOSTS = "destinations(PLAN.IN from PLAN.APP) >= 2"
WITHOUT_DR = "share({0}.IN from {0}.APP to {0}.LIVE1) <= 55% when {0}.DR down"
CASES = {
    "planned": (even("PLAN"), None, None, []),
    "overload in a window": ("load(PLAN.LIVE1) <= 40 per hour", None, None, ["09:00-11:00"]),
    "forgotten resume": (even("FORGOT"), None, None, ["11:00-14:00"]),
    "window that cuts hours": (even("CUT"), None, None, []),
    "resumed too late": (even("LATE"), None, None, ["10:25-11:00"]),
    "suspended too early": (even("EARLY"), None, None, ["09:00-09:25"]),
    "wildcard": ("share(W.*.IN to W.*.LIVE1) <= 55%", None, None, ["09:00-11:00"]),
    "old target": (even("NEW"), None, "11:30", []),
    "new target": (UNEVEN, "11:30", None, []),
    "old target too long": (even("NEW"), None, "12:00", ["11:00-12:00"]),
    "new target too soon": (UNEVEN, "10:30", None, ["10:30-12:00"]),
    "limit in a part of an hour": ("load(BOTH.DR) < 60 per hour", "10:45", None, ["10:00-11:00"]),
    "limit that has ended": ("load(BOTH.DR) <= 0 per hour", None, "09:00", []),
    "limit in a failure": ("load(NEW.DR) <= 9 per hour when NEW.LIVE1 down", None, "11:00", []),
    "takeover": ("standby(BOTH.IN on BOTH.DR)", None, None, []),
    "topology before": (TWO_HOSTS, None, "09:00", []),
    "topology during": (TWO_HOSTS, "10:00", "12:00", ["10:00-11:00"]),
    "topology in a window": (WITHOUT_DR.format("PLAN"), None, None, []),
    "topology after a window": (WITHOUT_DR.format("FORGOT"), None, None, ["11:00-23:59"]),
}
"""A fact, its since and until, and the times in which it fails."""
WEAKNESS = "load(NEW.LIVE2) <= 40 per hour when any queue manager down"


def at(time):
    return pd.Timestamp(f"{DAY} {time}", tz=ZONE)


def tables():
    channels, queues = [], []
    times = {"00:00", "11:30", *(time for period in SUSPENDED.values() for time in period)}
    for time in sorted(times):
        for name in ESTATES:
            start, end = SUSPENDED.get(name, ("", ""))
            for member in ("APP", "LIVE1", "LIVE2", "DR"):
                qmgr = f"{name}.{member}"
                is_away = member == "LIVE2" or qmgr == "BOTH.LIVE1"
                weight = 75 if qmgr == "NEW.LIVE1" and time >= "11:30" else 25
                row = {"qmgr": qmgr, "cluster": name, "at": at(time)}
                channels.append(
                    row
                    | {"channel": qmgr, "suspended": is_away and start <= time < end}
                    | {"clwlprty": 0 if member == "DR" else 5, "clwlwght": weight}
                )
                is_enabled = name != "LOST" or not "09:00" <= time < "11:00"
                if member != "APP":
                    queues.append(row | {"queue": f"{name}.IN", "put_enabled": is_enabled})
    names = sorted({row["qmgr"] for row in channels})
    return {
        "queue_managers": pd.DataFrame({"qmgr": names, "at": at("00:00")}),
        "cluster_channels": pd.DataFrame(channels),
        "queues": pd.DataFrame(queues).assign(qtype="QLOCAL", defbind="NOTFIXED"),
    }


def intent():
    assertions = [
        {"name": name, "fact": fact}
        | ({"since": f"{DAY} {since}"} if since else {})
        | ({"until": f"{DAY} {until}"} if until else {})
        for name, (fact, since, until, _) in CASES.items()
    ]
    assertions += [
        {"name": "weakness", "fact": WEAKNESS, "severity": "warn", "why": "new disks in March"},
        {"name": "next year", "fact": "load(NOT.YET) <= 1 per hour", "since": "2099-01-01"},
    ]
    windows = [
        {"qmgr": f"{name}.LIVE2", "since": f"{DAY} {since}", "until": f"{DAY} {until}"}
        for name, (since, until) in WINDOWS.items()
    ]
    windows.append({"qmgr": "PLAN.LIEV2", "since": "2099-01-01", "until": "2099-01-02"})
    return yaml.safe_dump({"assertions": assertions, "maintenance": windows})


@pytest.fixture(scope="module")
def night(tmp_path_factory):
    """The lake's path, and the job's result."""
    folder = tmp_path_factory.mktemp("windows")
    (folder / "intent.yml").write_text(intent())
    times = pd.date_range(at("08:00:01"), periods=360, freq="min")
    puts = pd.concat(
        pd.DataFrame({"qmgr": f"{name}.APP", "object_name": f"{name}.IN", "put_time": times})
        for name in ESTATES
    )
    options = {"as_of": "at", "time_zone": ZONE, "feed": "pay", "period": DAY}
    with cw.lake(folder / "lake", create=True) as lake:
        result = lake.daily(tables(), puts, gates=folder / "intent.yml", **options)
    return folder / "lake", result.value


def gates_of(night, name):
    reports = [each for report in night[1].validations for each in (report, *report.others)]
    return [gate for report in reports for gate in report.results if gate.gate == name]


def findings_of(night, name, severity):
    findings = [finding for gate in gates_of(night, name) for finding in gate.found.findings]
    return [finding for finding in findings if finding.severity == severity]


def times_of(finding):
    since, until = (pd.Timestamp(x).tz_convert(ZONE) for x in (finding.since, finding.until))
    return f"{since:%H:%M}-{until:%H:%M}"


@pytest.mark.parametrize("name", CASES)
def test_each_time_is_judged_by_its_own_assertions_and_windows(night, name):
    expected = CASES[name][-1]
    harm = [finding for finding in findings_of(night, name, "harm") if finding.since]
    assert [times_of(finding) for finding in harm] == expected
    assert any(gate.found.failing for gate in gates_of(night, name)) == bool(expected)
    assert gates_of(night, name)


def test_a_window_excuses_only_the_queues_of_its_host(night):
    (finding,) = findings_of(night, "wildcard", "harm")
    assert finding.queue == "W.TWO.IN"


def test_a_window_excuses_no_message_that_does_not_arrive(night):
    assert sum(failure.messages for failure in night[1].failures) == 120


def test_an_overload_has_its_figures_its_cause_and_the_command_that_fixes_it(night):
    (finding,) = findings_of(night, "overload in a window", "harm")
    assert (finding.host, finding.actual, finding.upper_limit) == ("PLAN.LIVE1", 60, 40)
    assert (finding.feed, finding.change.qmgr) == ("pay", "PLAN.LIVE2")
    assert "clwl advise --object PLAN.IN" in finding.fix


def test_a_standby_that_takes_over_is_a_finding(night):
    (finding,) = findings_of(night, "takeover", "info")
    assert (finding.host, finding.actual, times_of(finding)) == ("BOTH.DR", 120, "09:00-11:00")


def test_a_warning_has_its_reason_and_the_queue_to_weigh(night):
    (finding,) = findings_of(night, "weakness", "warn")
    assert "new disks in March" in finding.text
    assert "clwl advise --object NEW.IN" in finding.fix
    assert finding.actual == 60


def test_an_assertion_of_a_later_time_is_not_evaluated(night):
    assert not gates_of(night, "next year")


def test_a_window_of_a_misspelled_host_is_reported_before_its_night(night):
    gate, *_ = gates_of(night, "maintenance-of-unknown-host")
    assert [row["qmgr"] for row in gate.found.rows] == ["PLAN.LIEV2"]


@pytest.mark.slow
def test_assert_follows_the_dates_and_windows_of_its_time(night, tmp_path):
    def verdicts(**options):
        results = lake.assert_(**options).to_json()["results"]
        return {result["name"]: result["verdict"] for result in results}

    with cw.lake(shutil.copytree(night[0], tmp_path / "lake")) as lake:
        during = verdicts(at=at("10:15").isoformat())
        afterwards = verdicts(at=at("12:15").isoformat())
        # The same local times are an hour later in UTC, so this is before the window now.
        lake.init(time_zone="UTC")
        assert verdicts(at=at("09:30").isoformat())["planned"] == "FAILED"
        (tmp_path / "old.yml").write_text(f"assertions: [{{fact: {TWO_HOSTS}, until: {DAY}}}]")
        with pytest.raises(UsageError, match="no assertion applies"):
            lake.assert_(tmp_path / "old.yml")
    assert during.keys().isdisjoint({"planned", "forgotten resume", "new target"})
    assert (during["overload in a window"], during["old target"]) == ("FAILED", "PASSED")
    assert (afterwards["forgotten resume"], afterwards["new target"]) == ("FAILED", "PASSED")
    assert "old target" not in afterwards
