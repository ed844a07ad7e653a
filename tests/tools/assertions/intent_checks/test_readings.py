"""A share or a limit is OK if it holds however the open choices fell, and harm if it never does.

One lake has several estates. In each, APP puts to Q, which A and B share. Most assertions are made
of both hosts, and must get the same verdict, because the stored draw favours one of them.
"""

# ruff: noqa: PT009  (`assert_` is our method)

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import cycle, islice

import pandas as pd
import pytest
from tools.shared.loads.estates import tables_of

import clwl_spark as cw
from clwl_spark.errors import GateError
from clwl_spark.routing.paths.verdicts import Verdict

pytestmark = pytest.mark.full

DAY = datetime(2026, 12, 8, tzinfo=UTC)
HOURS = range(8, 14)
JOB = {"as_of": "at", "time_zone": "UTC", "feed": "pay", "period": "2026-12-08"}
HANDLES = {
    "FREE": None,
    "NOID": None,
    "ONE": [1],
    "THREE": [1, 2, 3],
    "UNEQUAL": [1, 1, 1, 1, 2],
    "APART": [1, 2, 1, 1],
    "JOINED": [1, 2, 3, 1],
    "SEEN": [1, 2],
    "STAYS": [1],
    "GATE": None,
    "TWICE": [1],
    "FLOOR": [1],
    "CHAIN": [1, 2, 1],
    "SPARE": [1],
}
"""The handles that take each estate's 60 puts an hour in turn. Only FREE does not bind on open."""
GATEWAYS = {"GATE": ["GW"], "TWICE": ["GW", "B"], "FLOOR": ["GW", "A"], "CHAIN": ["GW", "B"]}
"""The gateways by which APP reaches Q. One that is a host too keeps what it gets."""
OTHERS = (
    "ODD",
    "TURN",
    "RANK",
    "SMALL",
    "RESUME",
    "ENABLE",
    "SLOW",
    "RIVAL",
    "HOME",
    "WAIT",
    "MANY",
)
WEIGHTS = {
    "RANK": (95, 5),
    "SMALL": (95, 2),
    **dict.fromkeys(("RESUME", "ENABLE", "SLOW"), (40, 40)),
}
EVEN = "between 45% and 55%"
MISSPELLED = "load(ONE.QQ on ONE.A) <= 40 per hour"


def share(name, bounds=EVEN):
    return [f"share({name}.Q to {name}.{host}) {bounds}" for host in "AB"]


def limit(name, most):
    return [f"load({name}.Q on {name}.{host}) <= {most} per hour" for host in "AB"]


def any_host(name, most):
    return [f"load({name}.Q on *) <= {most} per hour"]


def expecting(verdict, *facts, saying=""):
    return {fact: (verdict, saying) for of_estate in facts for fact in of_estate}


IN_BOTH = {
    **expecting("ok", share("FREE"), limit("FREE", 30), limit("NOID", 60), limit("ODD", 31)),
    **expecting("unknown", share("NOID"), limit("NOID", 40), saying="null_open_id=own"),
    **expecting("unknown", any_host("NOID", 40), saying="null_open_id=own"),
    **expecting("harm", any_host("NOID", 29), any_host("ONE", 59), any_host("GATE", 59)),
    **expecting("harm", share("ONE"), share("THREE"), share("UNEQUAL"), share("TURN")),
    **expecting("unknown", limit("ONE", 40), share("ONE", ">= 45%"), saying="each handle"),
    **expecting("unknown", limit("UNEQUAL", 40), saying="each handle"),
    **expecting("harm", share("GATE"), saying="GATE.GW binds"),
    **expecting("unknown", limit("GATE", 40), saying="GATE.GW binds"),
    **expecting("unknown", ["load(channel GATE.GATE.A) <= 40 per hour"], saying="GATE.GW binds"),
    # The handle chooses a gateway, whose channel binds again. All 60 can reach A, or none.
    **expecting("unknown", limit("TWICE", 59), share("TWICE", "<= 99%"), limit("FLOOR", 0)),
    **expecting("unknown", share("FLOOR", ">= 1%")),
    **expecting("ok", limit("TWICE", 60)),
    **expecting("harm", share("TWICE")),
    **expecting("unknown", share("CHAIN", "between 30% and 36%")[:1]),
    **expecting("harm", share("CHAIN", "between 45% and 55%")),
    # Two handles that are opened in turn get different hosts. The third joins the first.
    **expecting("ok", limit("APART", 45), limit("JOINED", 45)),
    **expecting("unknown", limit("APART", 44), limit("JOINED", 44), saying="each handle"),
    **expecting("unknown", ["standby(TURN.R on TURN.A)"], saying="rotation"),
    **expecting("unknown", limit("ODD", 30), saying="rotation"),
    **expecting("harm", any_host("ODD", 30)),
    # Each of four senders gives a host 7 or 8 of its 15 messages.
    **expecting("unknown", limit("MANY", 28), limit("MANY", 31), saying="rotation"),
    **expecting("ok", limit("MANY", 32)),
    **expecting("harm", limit("MANY", 27)),
    **expecting("unknown", ["standby(SPARE.Q on SPARE.A)"], saying="each handle"),
    **expecting("harm", ["standby(ODD.Q on ODD.A)"]),
    **expecting("unknown", share("TURN", ">= 40%"), limit("TURN", 6), saying="rotation"),
    **expecting("harm", share("RANK", "between 4% and 6%")[1:], share("SMALL", ">= 4%")[1:]),
    **expecting("harm", share("RIVAL")),
    **expecting("ok", share("HOME"), limit("HOME", 31)),
    **expecting("unknown", limit("HOME", 30), saying="rotation"),
    **expecting("ok", limit("RIVAL", 29)[:1]),
    **expecting("ok", share("SEEN"), limit("SEEN", 30)),
    **expecting("harm", limit("SEEN", 29)),
    # The handle may have chosen B before B was suspended.
    **expecting("unknown", ["load(STAYS.Q on STAYS.B) <= 90 per hour"], saying="each handle"),
}
"""The job and `assert` must agree on these."""
IN_THE_JOB = {
    **expecting("unknown", [MISSPELLED], saying="cannot be evaluated"),
    # Messages that wait for both channels count once they have arrived.
    **expecting("ok", share("WAIT"), limit("WAIT", 30)),
    **expecting("harm", limit("WAIT", 29)),
    **expecting("ok", share("RESUME"), share("ENABLE"), share("SLOW")),
    **expecting("unknown", limit("RESUME", 40)[1:], limit("ENABLE", 40)[1:], saying="catches up"),
    **expecting("harm", limit("RESUME", 29)[1:]),
}


def estates():
    channels, queues = [], []
    for name in (*HANDLES, *OTHERS):
        for host, weight in zip("AB", WEIGHTS.get(name, (50, 50)), strict=True):
            channels.append((f"{name}.{host}", name, {"clwlwght": weight}))
            defbind = "OPEN" if name in HANDLES and name != "FREE" else "NOTFIXED"
            queues.append((f"{name}.{host}", f"{name}.Q", name, {"defbind": defbind}))
            if name in ("TURN", "RESUME", "SLOW", "ENABLE") or (name, host) == ("RIVAL", "A"):
                queues.append((f"{name}.{host}", f"{name}.R", name, {}))
        channels.append((f"{name}.APP", f"{name}F" if name in GATEWAYS else name, {}))
    queues = [
        (*row[:3], row[3] | {"clwluseq": "ANY" if row[2] == "HOME" else "LOCAL"}) for row in queues
    ]
    channels += [(f"MANY.APP{number}", "MANY", {}) for number in range(4)]
    for name, gateways in GATEWAYS.items():
        alias = {"qtype": "QREMOTE", "defbind": "OPEN" if gateways[1:] else "NOTFIXED"}
        channels.append((f"{name}.GW", name, {}))
        channels += [(f"{name}.{gateway}", f"{name}F", {}) for gateway in gateways]
        queues += [(f"{name}.{gateway}", f"{name}.ANY", f"{name}F", alias) for gateway in gateways]
    sender = {"qmgr": "WAIT.APP", "chltype": "CLUSSDR"}
    status = [sender | {"channel": f"WAIT.WAIT.{to}", "remote_qmgr": f"WAIT.{to}"} for to in "AB"]
    tables = tables_of(channels, queues, status)

    def history(table, change):
        times = {hour: DAY + timedelta(hours=hour) for hour in (0, 2, 6, 10)}
        return pd.concat(change(tables[table], hour).assign(at=at) for hour, at in times.items())

    def of_channels(rows, hour):
        suspended = {2: ["RESUME.B", "SLOW.B"], 10: ["STAYS.B"]}.get(hour, [])
        rank = (rows["qmgr"] == "RANK.A").astype(int)
        return rows.assign(suspended=rows["qmgr"].isin(suspended), clwlrank=rank)

    def of_queues(rows, hour):
        return rows.assign(put_enabled=(rows["qmgr"] != "ENABLE.B") | (hour != 2))

    def of_status(rows, hour):
        return rows.assign(status="RETRYING" if hour == 2 else "RUNNING")

    return {
        "channel_status": history("channel_status", of_status),
        "queue_managers": tables["queue_managers"].assign(at=DAY),
        "cluster_channels": history("cluster_channels", of_channels),
        "queues": history("queues", of_queues),
    }


def puts():
    rows = []

    def put(name, per_hour, hours=HOURS, queues="Q", handles=(None,), sender="APP"):
        for hour in hours:
            turns = islice(zip(cycle(queues), cycle(handles)), per_hour)
            for position, (queue, handle) in enumerate(turns):
                row = {
                    "qmgr": f"{name}.{sender}",
                    "object_name": f"{name}.{queue}",
                    "open_id": handle,
                }
                row["object_qmgr"] = f"{name}.ANY" if name in GATEWAYS else ""
                row["recorded_route"] = (
                    f"SEEN.APP>SEEN.{'AB'[handle - 1]}" if name == "SEEN" else None
                )
                rows.append(row | {"put_time": DAY + timedelta(hours=hour + position / per_hour)})

    for name, handles in HANDLES.items():
        put(name, 60, handles=handles or [None])
    put("STAYS", 60, hours=[12], handles=[1])
    put("WAIT", 60, range(1, 8))
    put("ODD", 61)
    for number in range(4):
        put("MANY", 15, sender=f"APP{number}")
    put("HOME", 61, sender="A")
    put("TURN", 18, range(24), "QR")
    put("RANK", 20, range(24))
    put("SMALL", 20, range(24))
    put("RIVAL", 120, queues="QR")
    for name in ("RESUME", "ENABLE", "SLOW"):
        put(name, 30, range(2, 6), "R")  # B misses these turns, and Q has no puts meanwhile.
        put(name, 2 if name == "SLOW" else 60, range(8, 24))
    return pd.DataFrame(rows).astype({"open_id": "Int64"})


def declare(folder, facts):
    file = folder / "intent.yml"
    file.write_text(json.dumps({"assertions": [{"name": fact, "fact": fact} for fact in facts]}))
    return file


@pytest.fixture(scope="module")
def night(tmp_path_factory):
    """The job's result, the alert that it sent, and the results of `assert` on its lake."""
    folder = tmp_path_factory.mktemp("readings")
    alert = folder / "alert.json"
    with cw.lake(folder / "lake", create=True) as lake:
        options = {
            "gates": declare(folder, IN_BOTH | IN_THE_JOB),
            "on_failure": f"cp /dev/stdin {alert}",
        }
        job = lake.daily(estates(), puts(), **JOB, **options)
        asserted = lake.assert_(declare(folder, IN_BOTH)).to_json()["results"]
    return job, json.loads(alert.read_text()), {each["name"]: each for each in asserted}


@pytest.mark.core
@pytest.mark.parametrize(("fact", "expected"), (IN_BOTH | IN_THE_JOB).items())
def test_the_job_judges_an_assertion_by_all_readings(night, fact, expected):
    gates = night[0].to_json()["validate_outcomes"]["results"]
    (gate,) = (gate for gate in gates if gate["gate"] == fact)
    found = gate["assessment"] or {"verdict": "ok", "verdict_text": ""}
    assert found["verdict"] == expected[0], gate["rows"]
    assert expected[1] in found["verdict_text"]
    assert (gate["verdict"] == "PASSED") == (expected[0] == "ok")


@pytest.mark.core
@pytest.mark.parametrize(("fact", "expected"), IN_BOTH.items())
def test_assert_reaches_the_same_verdict(night, fact, expected):
    result = night[2][fact]
    assert (
        result["verdict"] == {"ok": "PASSED", "unknown": "UNKNOWN", "harm": "FAILED"}[expected[0]]
    )
    assert expected[1] in result["said"]


@pytest.mark.core
def test_a_broken_assertion_is_harm_and_its_facts_reach_the_alert(night):
    job, alert, _ = night
    assert job.verdict == alert["verdict"] == "harm"
    first = alert["failed_gates"][0]
    assert first["verdict"] == "harm"
    assert first["verdict_text"] in alert["verdict_text"]
    with pytest.raises(GateError, match="HARM: "):
        job.raise_if_failed()


def test_an_unproven_assertion_is_unknown_until_the_fact_is_stated(tmp_path):
    channels = [(name, "PAY", {}) for name in ("APP", "A", "B")]
    tables = tables_of(channels, [(host, "Q", "PAY", {"defbind": "OPEN"}) for host in "AB"])
    times = pd.date_range(DAY, periods=100, freq="72s")
    day = pd.DataFrame({"qmgr": "APP", "object_name": "Q", "put_time": times})
    file = declare(tmp_path, [f"share(Q to *) {EVEN}", "load(Q on *) <= 30 per hour"])
    job = {**JOB, "as_of": None, "valid_from": DAY, "gates": file}

    with cw.lake(tmp_path / "lake", create=True) as lake:
        unproven = lake.daily(tables, day, **job)
        asserted = lake.assert_(file)
        tolerant = lake.daily(tables, day, **job, fail_on="harm")
    assert (tolerant.verdict, tolerant.failed) == ("unknown", False)
    assert (unproven.verdict, unproven.failed, asserted.failed) == ("unknown", True, True)
    assert "null_open_id=own" in unproven.to_json()["verdict_text"]
    assert "clwl advise" not in f"{unproven.to_json()}{asserted}"
    assert (asserted.to_json()["failed"], asserted.to_json()["unknown"]) == (2, 2)

    with cw.lake(tmp_path / "lake", settings={"null_open_id": "own"}) as lake:
        assert lake.daily(tables, day, **job).verdict == "ok"
        assert not lake.assert_(file).failed


@pytest.mark.core
@pytest.mark.parametrize(
    ("fact", "fail_on", "failed"),
    [
        (limit("ONE", 40)[0], "unknown", True),
        (limit("ONE", 40)[0], "harm", False),
        (limit("ONE", 40)[0], None, True),
        (any_host("ONE", 59)[0], "harm", True),
        (MISSPELLED, "harm", True),
    ],
)
def test_only_an_unproven_assertion_passes_with_fail_on_harm(night, fact, fail_on, failed):
    job = night[0].value
    results = tuple(gate for gate in job.validate_outcomes.results if gate.gate == fact)
    outcomes = replace(job.validate_outcomes, results=results)
    result = replace(job, validate_outcomes=outcomes, fail_on=fail_on and Verdict(fail_on))
    assert (outcomes in result.failed_validations) == failed


@pytest.mark.core
def test_a_change_of_choice_moves_no_message_of_an_older_handle(night):
    changes = night[0].to_json()["choice_changes"]
    assert [change["messages"] for change in changes if change["qmgr"] == "STAYS.B"] == [0]
