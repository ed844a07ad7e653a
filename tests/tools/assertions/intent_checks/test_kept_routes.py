"""A handle from an earlier day counts on every host that its open could have chosen.

In each estate, APP puts to Q, which A and B share and which binds on open. Overnight, new opens
lose a host. Each estate exists twice, once for each host, so that the draw is lucky in one.
"""

# ruff: noqa: PT009  (`assert_` is our method)

import json
from datetime import UTC, datetime, timedelta
from itertools import product

import pandas as pd
import pytest
from tools.shared.loads.estates import tables_of

import clwl_spark as cw
from clwl_spark.tools.assertions.intent_checks import kept_routes

pytestmark = pytest.mark.full

FIRST_DAY = datetime(2026, 12, 7, tzinfo=UTC)
KINDS = {
    "SUSP": "the host is suspended",
    "RANK": "it is outranked",
    "DOWN": "its channel is down",
    "GONE": "its queue leaves the cluster",
    "GATE": "it is suspended, and the handle is that of a gateway's channel",
    "SEEN": "it is suspended, and MQ has recorded that the handle is on the other host",
    "NEW": "it is suspended, and the handle is opened afterwards",
    "OWN": "it is suspended, and the puts have no open_id",
    "SPARE": "it is suspended, and a standby",
    "ALONE": "it is suspended, and a standby that had the higher priority",
    "NEEDED": "it is suspended, and a standby that took over while the other host was",
}
STANDBYS = {"SPARE": "unknown", "ALONE": "harm", "NEEDED": "ok"}
ESTATES = [(f"{kind}{lost}", kind, lost, other) for kind in KINDS for lost, other in ("AB", "BA")]


def verdicts(name, kind, lost, other):
    is_open = kind in ("SUSP", "RANK", "DOWN", "GONE", "GATE")
    if kind in STANDBYS:
        return {f"standby({name}.Q on {name}.{lost})": STANDBYS[kind]}
    facts = {
        f"load({name}.Q on {name}.{lost}) <= 40 per hour": "unknown" if is_open else "ok",
        f"load({name}.Q on {name}.{other}) <= 40 per hour": "unknown" if is_open else "harm",
        f"load({name}.Q on *) <= 40 per hour": "harm",
        f"load({name}.Q on *) <= 60 per hour": "ok",
    }
    if kind not in ("DOWN", "GONE"):
        facts[f"share({name}.Q to {name}.{lost}) <= 10%"] = "unknown" if is_open else "ok"
        facts[f"share({name}.Q to {name}.{other}) >= 90%"] = "unknown" if is_open else "ok"
        facts[f"share({name}.Q to {name}.{other}) between 45% and 55%"] = "harm"
    return facts


EXPECTED = {fact: verdict for each in ESTATES for fact, verdict in verdicts(*each).items()}


def site(day):
    channels, queues, status = [], [], []
    for name, kind, lost, _ in ESTATES:
        for host in "AB":
            loss = kind if day and host == lost else ""
            state = {"suspended": loss not in ("", "RANK", "DOWN", "GONE")}
            state["suspended"] |= kind == "NEEDED" and not day and host != lost
            state["clwlprty"] = int(kind == "ALONE" and host == lost)
            channels.append((f"{name}.{host}", name, state | {"clwlrank": int(loss != "RANK")}))
            cluster = "" if loss == "GONE" else name
            queues.append((f"{name}.{host}", f"{name}.Q", cluster, {"defbind": "OPEN"}))
            if kind == "DOWN":
                row = {"qmgr": f"{name}.APP", "channel": f"{name}.{name}.{host}"}
                row |= {"chltype": "CLUSSDR", "remote_qmgr": f"{name}.{host}"}
                status.append(row | {"status": "RETRYING" if loss else "RUNNING"})
        plain = {"suspended": False, "clwlrank": 1, "clwlprty": 0}
        channels.append((f"{name}.APP", f"{name}F" if kind == "GATE" else name, plain))
        if kind == "GATE":
            channels += [(f"{name}.GW", cluster, plain) for cluster in (f"{name}F", name)]
            queues.append((f"{name}.GW", f"{name}.ANY", f"{name}F", {"qtype": "QREMOTE"}))
    return tables_of(channels, queues, status)


def puts(day):
    """Put 60 messages in the last hour of the first day, or in the first hour of the second."""
    rows = [
        {
            "qmgr": f"{name}.APP",
            "object_name": f"{name}.Q",
            "object_qmgr": f"{name}.ANY" if kind == "GATE" else "",
            "open_id": {"NEW": 1 + day, "OWN": None, "GATE": None}.get(kind, 1),
            "recorded_route": f"{name}.APP>{name}.{other}" if kind == "SEEN" else None,
            "put_time": FIRST_DAY + timedelta(hours=23 + day, minutes=minute),
        }
        for name, kind, _, other in ESTATES
        for minute in range(60)
    ]
    return pd.DataFrame(rows).astype({"open_id": "Int64"})


def run_job(lake, day, messages, **options):
    start = FIRST_DAY + timedelta(days=day)
    period = {"feed": "pay", "period": f"{start:%Y-%m-%d}", "time_zone": "UTC"}
    return lake.daily(site(day), messages, valid_from=start, **period, **options)


def verdicts_of(lake, folder, facts, messages):
    file = folder / "intent.yml"
    file.write_text(json.dumps({"assertions": [{"name": fact, "fact": fact} for fact in facts]}))
    gates = run_job(lake, 1, messages, gates=file).to_json()["validate_outcomes"]["results"]
    found = {gate["gate"]: gate["assessment"] or {"verdict": "ok"} for gate in gates}
    return {fact: found[fact] for fact in facts}


@pytest.fixture(scope="module")
def second_night(tmp_path_factory):
    folder = tmp_path_factory.mktemp("kept")
    with cw.lake(folder / "lake", create=True, settings={"null_open_id": "own"}) as lake:
        run_job(lake, 0, puts(0))
        return verdicts_of(lake, folder, EXPECTED, puts(1))


@pytest.mark.core
@pytest.mark.parametrize(("fact", "verdict"), EXPECTED.items())
def test_an_older_handle_counts_wherever_its_open_could_have_gone(second_night, fact, verdict):
    assert second_night[fact]["verdict"] == verdict, second_night[fact]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("setting", "verdict"), [("", "unknown"), ("shared", "unknown"), ("own", "ok")]
)
def test_only_a_handle_of_unknown_age_can_be_on_a_host_that_was_lost_before_its_puts(
    tmp_path, monkeypatch, setting, verdict
):
    if setting == "own":
        monkeypatch.delattr(kept_routes, "History")  # No earlier snapshot may be read.
    fact = "load(OWNB.Q on OWNB.B) <= 40 per hour"
    with cw.lake(tmp_path / "lake", create=True, settings={"null_open_id": setting}) as lake:
        lake.daily(site(0), valid_from=FIRST_DAY, time_zone="UTC")
        found = verdicts_of(lake, tmp_path, [fact], puts(1).query("qmgr == 'OWNB.APP'"))[fact]
    assert found["verdict"] == verdict
    assert ("null_open_id=own" in found.get("verdict_text", "")) == (not setting)


@pytest.mark.slow
def test_a_handle_of_unknown_age_counts_for_the_earlier_target_of_its_alias(tmp_path):
    def tables(target, hour):
        channels = [(name, "PAY", {}) for name in ("APP", "A", "B")]
        names = ("OLD", "NEW", "OTHER")
        queues = [(host, name, "PAY", {"defbind": "OPEN"}) for host in "AB" for name in names]
        queues.append(("APP", "IN", "", {"qtype": "QALIAS", "target": target, "defbind": "OPEN"}))
        at = FIRST_DAY + timedelta(hours=hour)
        return {name: rows.assign(at=at) for name, rows in tables_of(channels, queues).items()}

    expected = {
        "load(OLD on A) <= 10 per hour": "unknown",
        "share(OLD to B) between 45% and 55%": "unknown",
        "standby(OLD on A)": "unknown",
        "load(OTHER on A) <= 10 per hour": "ok",
    }
    file = tmp_path / "intent.yml"
    file.write_text(json.dumps({"assertions": [{"name": each, "fact": each} for each in expected]}))
    before, after = tables("OLD", 0), tables("NEW", 8)
    history = {name: pd.concat([before[name], after[name]]) for name in before}
    times = pd.date_range(FIRST_DAY + timedelta(hours=7, minutes=59), periods=61, freq="1min")
    messages = pd.DataFrame({"qmgr": "APP", "object_name": "IN", "put_time": times})
    job = {"as_of": "at", "time_zone": "UTC", "feed": "pay", "period": "2026-12-07"}
    with cw.lake(tmp_path / "lake", create=True) as lake:
        night = lake.daily(history, messages, gates=file, **job).to_json()
    gates = {gate["gate"]: gate for gate in night["validate_outcomes"]["results"]}
    for fact, verdict in expected.items():
        assert (gates[fact]["assessment"] or {"verdict": "ok"})["verdict"] == verdict, gates[fact]
        assert any("09:00" in row["until"] for row in gates[fact]["rows"]) == (verdict != "ok")


@pytest.mark.slow
def test_a_put_counts_for_the_queue_that_an_unused_gateway_leads_to(tmp_path):
    """G1 and G2 give each name another target. Only FREE uses both of them."""
    channels = [(name, "PAY", {}) for name in ("A", "B", "G1", "G2")]
    channels += [(name, "EDGE", {}) for name in ("SHOP", "G1", "G2")]
    free = {"defbind": "NOTFIXED"}
    queues, expected = [], {}
    for gateway in ("G1", "G2"):
        for name in ("KEPT", "SPARE", "FREE", "ODD", "EVEN"):
            target = f"{name}.{gateway}"
            queues += [(host, target, "PAY", free) for host in "AB"]
            remote = {"qtype": "QREMOTE", "rname": target, "rqmname": "ANY"}
            queues.append((gateway, name, "EDGE", remote))
        remote = {"qtype": "QREMOTE", "rname": f"NEXT.{gateway}", "rqmname": "A"}
        queues += [
            (gateway, "ANY", "", {"qtype": "QREMOTE"}),
            (gateway, "CHAIN", "EDGE", remote),
            ("A", f"NEXT.{gateway}", "", {"qtype": "QALIAS", "target": f"END.{gateway}"}),
            ("A", f"END.{gateway}", "", {}),
        ]
        expected |= {
            f"load(KEPT.{gateway} on A) <= 10 per hour": False,
            f"load(KEPT.{gateway} on A) <= 60 per hour": True,
            f"load(END.{gateway} on A) <= 10 per hour": False,
            f"share(KEPT.{gateway} to A) >= 90%": False,
            f"share(ODD.{gateway} to A) >= 90%": False,
            f"standby(SPARE.{gateway} on A)": False,
            f"load(FREE.{gateway} on A) <= 20 per hour": True,
            f"share(FREE.{gateway} to A) between 45% and 55%": True,
        }
    file = tmp_path / "intent.yml"
    file.write_text(json.dumps({"assertions": [{"name": each, "fact": each} for each in expected]}))
    times = pd.date_range(FIRST_DAY, periods=61, freq="1min")
    binds = dict.fromkeys(("KEPT", "SPARE", "CHAIN"), "ON_OPEN") | {"FREE": "NOT_FIXED"}
    rows = [("SHOP", name, bind, 1, time) for name, bind in binds.items() for time in times]
    # Two names that are put in turn each keep to one gateway, without any handle.
    in_turn = product(times[:60] + timedelta(hours=5), ("ODD", "EVEN"))
    rows += [("SHOP", name, "NOT_FIXED", 1, time) for time, name in in_turn]
    messages = pd.DataFrame(rows, columns=["qmgr", "object_name", "bind", "open_id", "put_time"])
    # At the same time as the others, FREE would always get the same turn of a gateway's rotation.
    messages.loc[messages["object_name"] == "FREE", "put_time"] += timedelta(hours=2)
    job = {"valid_from": FIRST_DAY, "time_zone": "UTC", "feed": "pay", "period": "2026-12-07"}
    with cw.lake(tmp_path / "lake", create=True, settings={"null_open_id": "own"}) as lake:
        night = lake.daily(tables_of(channels, queues), messages, gates=file, **job).to_json()
    gates = {gate["gate"]: gate for gate in night["validate_outcomes"]["results"]}
    assert not night["failures"]
    assert {fact: gates[fact]["verdict"] == "PASSED" for fact in expected} == expected


@pytest.mark.slow
def test_assert_counts_the_handles_that_can_stay_before_anything_is_put(tmp_path):
    def expected(name, kind, lost, other):
        if kind in STANDBYS:
            return {f"standby({name}.Q on {name}.{lost})": kind == "NEEDED"}
        # The puts of NEW have handles of five messages each.
        is_safe = kind in ("OWN", "SEEN", "NEW")
        facts = {
            f"load({name}.Q on {name}.{lost}) <= 40 per hour": is_safe,
            f"load({name}.Q on *) <= 60 per hour": True,
        }
        if kind not in ("DOWN", "GONE"):
            facts[f"share({name}.Q to {name}.{other}) >= 90%"] = is_safe
        return facts

    passes = {fact: holds for each in ESTATES for fact, holds in expected(*each).items()}
    file = tmp_path / "intent.yml"
    file.write_text(json.dumps({"assertions": [{"name": fact, "fact": fact} for fact in passes]}))
    messages = puts(0)
    is_short = messages["qmgr"].str.startswith("NEW")
    messages.loc[is_short, "open_id"] = messages.index[is_short] // 5
    with cw.lake(tmp_path / "lake", create=True, settings={"null_open_id": "own"}) as lake:
        run_job(lake, 0, messages)
        lake.ingest(site(1), valid_from=FIRST_DAY + timedelta(days=1), time_zone="UTC")
        results = lake.assert_(file).to_json()["results"]
    assert {result["name"]: result["verdict"] for result in results} == {
        fact: "PASSED" if holds else "UNKNOWN" for fact, holds in passes.items()
    }


@pytest.mark.slow
def test_a_handle_of_unknown_age_can_be_a_month_older_than_its_first_put(tmp_path):
    """The first puts come a month after B was suspended. The draw avoids one of two gateways."""
    names = ("KEPT", "CUT", "SHUT", "LATE")

    def tables(day):
        channels = [(name, "PAY", {"suspended": False}) for name in ("APP", "A", "G1", "G2")]
        channels += [("B", "PAY", {"suspended": day > 0})]
        channels += [(name, "EDGE", {"suspended": False}) for name in ("SHOP", "G1", "G2")]
        bound = {"defbind": "OPEN", "put_enabled": True}
        queues = [("A", name, "PAY", bound) for name in ("OLD", "NEW")]
        queues.append(
            ("APP", "IN", "", bound | {"qtype": "QALIAS", "target": "NEW" if day else "OLD"})
        )
        for name, prefix in product(names, ("", "G.")):
            queues.append(("A", prefix + name, "PAY", bound))
            if name != ("CUT" if day else "LATE"):
                is_shut = day > 0 and name in ("SHUT", "LATE")
                queues.append(("B", prefix + name, "PAY", bound | {"put_enabled": not is_shut}))
        queues += [(name, "ANY", "EDGE", bound | {"qtype": "QREMOTE"}) for name in ("G1", "G2")]
        at = FIRST_DAY + timedelta(days=day)
        return {name: rows.assign(at=at) for name, rows in tables_of(channels, queues).items()}

    expected = {
        "load(KEPT on B) <= 10 per hour": "unknown",
        "load(OLD on A) <= 10 per hour": "unknown",
        "load(G.KEPT on B) <= 10 per hour": "unknown",
        "load(LATE on B) <= 10 per hour": "ok",
        "load(G.LATE on B) <= 10 per hour": "ok",
        "share(G.CUT to A) >= 90%": "ok",
    }
    file = tmp_path / "intent.yml"
    file.write_text(json.dumps({"assertions": [{"name": each, "fact": each} for each in expected]}))
    history = {name: pd.concat([tables(day)[name] for day in (0, 1, 30)]) for name in tables(0)}
    targets = [("APP", name, "", None) for name in (*names, "IN")]
    targets += [("SHOP", f"G.{name}", "ANY", 1) for name in names]
    times = pd.date_range(FIRST_DAY + timedelta(days=30), periods=60, freq="1min")
    columns = ["qmgr", "object_name", "object_qmgr", "open_id", "put_time"]
    messages = pd.DataFrame([(*each, time) for each in targets for time in times], columns=columns)
    job = {"as_of": "at", "time_zone": "UTC", "feed": "pay", "period": "2027-01-06"}
    with cw.lake(tmp_path / "lake", create=True) as lake:
        night = lake.daily(history, messages.astype({"open_id": "Int64"}), gates=file, **job)
    gates = {gate["gate"]: gate for gate in night.to_json()["validate_outcomes"]["results"]}
    found = {fact: (gates[fact]["assessment"] or {"verdict": "ok"})["verdict"] for fact in expected}
    assert found == expected
    kinds = ("UNKNOWN_CHOICE", "UNSTATED_HANDLES")
    doubts = [doubt for doubt in night.to_json()["doubts"] if doubt["kind"] in kinds]
    # A channel opens the queue again if its instance is gone, and an application does not.
    assert sorted((doubt["qmgr"], doubt["subject"].split("@")[0]) for doubt in doubts) == [
        ("APP", "CUT"),
        ("APP", "SHUT"),
        ("SHOP", "G.SHUT"),
    ]


@pytest.mark.slow
def test_handles_that_reopen_during_a_suspension_break_a_share_only_afterwards(tmp_path):
    def tables(hour):
        channels = [(name, "PAY", {"suspended": (name, hour) == ("B", 9)}) for name in "ABC"]
        queues = [(host, "Q", "PAY", {"defbind": "OPEN"}) for host in "AB"]
        at = FIRST_DAY + timedelta(hours=hour)
        return {name: rows.assign(at=at) for name, rows in tables_of(channels, queues).items()}

    history = {name: pd.concat(tables(hour)[name] for hour in (0, 9, 10)) for name in tables(0)}
    times = pd.date_range(FIRST_DAY + timedelta(hours=8), periods=240, freq="1min")
    handles = [1, 2] * 45 + [3, 4] * 75  # Both are opened again at 09:30.
    messages = pd.DataFrame(
        {"qmgr": "C", "object_name": "Q", "put_time": times, "open_id": handles}
    )
    fact = "share(Q to A) between 45% and 55%"
    window = {"qmgr": "B", "since": "2026-12-07 09:00", "until": "2026-12-07 10:00"}
    file = tmp_path / "intent.yml"
    file.write_text(json.dumps({"assertions": [fact], "maintenance": [window]}))
    job = {"as_of": "at", "time_zone": "UTC", "feed": "pay", "period": "2026-12-07"}
    with cw.lake(tmp_path / "lake", create=True) as lake:
        night = lake.daily(history, messages, gates=file, **job, fail_on="harm")
    gates = {gate["gate"]: gate for gate in night.to_json()["validate_outcomes"]["results"]}
    (breach,) = gates[fact]["rows"]
    assert (night.verdict, night.failed) == ("harm", True)
    assert "10:00" in breach["since"]
    assert "12:00" in breach["until"]
