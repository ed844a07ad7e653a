"""The weights that keep the stated shares and limits.

One lake has several estates, each with its own prefix. In each, APP puts to IN on A, B and C.
"""

import json
from datetime import UTC, datetime, timedelta

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.errors import InputError

pytestmark = [pytest.mark.full, pytest.mark.slow]

DAY = datetime(2026, 3, 27, tzinfo=UTC)
HOSTS = ("A", "B", "C")
ESTATES = {
    "PLAIN": "600 messages in the busiest hour",
    "GATE": "the same, through a gateway",
    "BUSY": "300 more go to OTHER, which only A has",
    "OPEN": "IN binds on open, and the puts have no open_id",
    "KEPT": "IN binds on open, and the application keeps one handle",
    "PAIR": "IN binds on open, and the application keeps a handle for each host",
    "FULL": "IN is full on C",
    "WIDE": "D and E have IN too",
}
STORED = [
    "load(PLAIN.IN on PLAIN.A) <= 150 per hour",
    "load(PLAIN.IN on PLAIN.B) <= 300 per hour",
    "load(PLAIN.IN on PLAIN.C) <= 450 per hour",
    "load(PLAIN.IN on PLAIN.A) <= 250 per hour when PLAIN.C down",
]


def estate_tables():
    channels, queues = [], []
    for name in ESTATES:
        hosts = (*HOSTS, "D", "E") if name == "WIDE" else HOSTS
        for member in (*hosts, "GW" if name == "GATE" else "APP"):
            qmgr = f"{name}.{member}"
            channels.append({"qmgr": qmgr, "channel": qmgr, "cluster": name})
        bind = "OPEN" if name in ("OPEN", "KEPT", "PAIR") else "NOTFIXED"
        row = {"queue": f"{name}.IN", "cluster": name, "defbind": bind, "maxdepth": 5000}
        queues += [row | {"qmgr": f"{name}.{host}"} for host in hosts]
    channels += [
        {"qmgr": f"GATE.{member}", "channel": f"OUT.{member}", "cluster": "OUT"}
        for member in ("APP", "GW")
    ]
    alias = {"queue": "GATE.ALIAS", "qtype": "QALIAS", "target": "GATE.IN"}
    queues.append({"qmgr": "GATE.GW", "cluster": "OUT", **alias})
    queues.append({"qmgr": "BUSY.A", "queue": "BUSY.OTHER", "cluster": "BUSY"})
    queues = [{"qtype": "QLOCAL", "defbind": "NOTFIXED", "maxdepth": 5000} | row for row in queues]
    tables = {
        "queue_managers": [{"qmgr": name} for name in sorted({row["qmgr"] for row in channels})],
        "cluster_channels": channels,
        "queues": queues,
        "queue_status": [{"qmgr": "FULL.C", "queue": "FULL.IN", "curdepth": 5000}],
    }
    return {name: pd.DataFrame(rows).assign(at=DAY) for name, rows in tables.items()}


def estate_puts():
    rows = []
    for number, second in enumerate((*range(0, 3600, 60), *range(3600, 7200, 6))):
        time = DAY + timedelta(hours=9, seconds=second)
        for name in ESTATES:
            queue = "GATE.ALIAS" if name == "GATE" else f"{name}.IN"
            handles = {"KEPT": 1, "PAIR": 1 + number % 3}
            rows.append((f"{name}.APP", queue, time, handles.get(name)))
        if second % 12 == 0:
            rows.append(("BUSY.APP", "BUSY.OTHER", time, None))
    columns = ["qmgr", "object_name", "put_time", "open_id"]
    return pd.DataFrame(rows, columns=columns).astype({"open_id": "Int64"})


def write_file(folder, facts):
    path = folder / "intent.yml"
    path.write_text(json.dumps({"assertions": facts}))
    return path


@pytest.fixture(scope="module")
def lake_path(tmp_path_factory):
    folder = tmp_path_factory.mktemp("remedy")
    period = {"feed": "pay", "period": "2026-03-27", "time_zone": "UTC"}
    with cw.lake(folder / "lake", create=True) as lake:
        gates = write_file(folder, STORED)
        lake.daily(estate_tables(), estate_puts(), as_of="at", gates=gates, **period)
    return folder / "lake"


@pytest.fixture(scope="module")
def lake(lake_path):
    with cw.lake(lake_path) as opened:
        yield opened


def limits(estate, *counts, when="", queue="IN on "):
    prefix = f"{estate}.{queue}" if queue else ""
    return [
        f"load({prefix}{estate}.{host}) <= {count} per hour{when}"
        for host, count in zip(HOSTS, counts, strict=False)
    ]


def test_the_stored_limits_get_the_weights_with_the_most_headroom(lake_path, capsys):
    assert main(["advise", "--lake", str(lake_path), "--object", "PLAIN.IN", "--json"]) == 0
    advice = json.loads(capsys.readouterr().out)
    assert advice["verdict"] == "ok"
    # A, B and C get 83, 207 and 310. Without C, A gets 172. Three of the limits are then 69% used.
    assert advice["headroom"][0]["headroom"] == pytest.approx(0.31, abs=0.01)
    assert advice["assertions"]["passed"] == len(STORED)


@pytest.mark.parametrize(
    ("queue", "facts"),
    [
        ("GATE.IN", limits("GATE", 110, 210, 310)),
        ("GATE.ALIAS", limits("GATE", 110, 210, 310)),
        ("PLAIN.IN", limits("PLAIN", 220, 440, 440, when=" when any queue manager down")),
        ("PLAIN.IN", limits("PLAIN", 220, 420, 620, when=" when traffic times 2")),
        ("PLAIN.IN", ["share(PLAIN.IN to PLAIN.A) = 50%", *limits("PLAIN", 400, 110, 210)]),
        ("PLAIN.IN", ["share(PLAIN.IN from PLAIN.APP to PLAIN.A) between 70% and 72%"]),
        ("BUSY.IN", limits("BUSY", 420, 160, 360, queue="")),
        ("BUSY.IN", ["share(BUSY.IN to BUSY.A) between 30% and 36%"]),
    ],
)
def test_the_advised_commands_make_the_assertions_pass(lake, tmp_path, queue, facts):
    file = write_file(tmp_path, facts)
    advice = lake.advise(queue, assertions=file)
    assert advice.verdict == "ok"
    changed = lake.what_if(*advice.commands, assertions=file, method="plans")
    assert changed.to_json()["assertions"]["passed"] == len(facts)


def test_weights_that_cannot_be_improved_are_kept(lake, tmp_path):
    facts = ["share(PLAIN.IN to *) between 30% and 36.6%", "load(PLAIN.IN on *) <= 250 per hour"]
    advice = lake.advise("PLAIN.IN", assertions=write_file(tmp_path, facts))
    assert (advice.verdict, advice.commands) == ("ok", [])


@pytest.mark.parametrize(
    ("facts", "when", "missing"),
    [
        (
            limits("PLAIN", 400, 300, 200, when=" when any queue manager down"),
            "queue manager PLAIN.A down",
            100,
        ),
        (["share(PLAIN.IN to PLAIN.A) >= 50%", *limits("PLAIN", 250)], "no failure", 50),
    ],
)
def test_the_obstacle_has_its_failure_and_the_missing_capacity(
    lake, tmp_path, facts, when, missing
):
    advice = lake.advise("PLAIN.IN", assertions=write_file(tmp_path, facts))
    assert (advice.verdict, advice.commands, bool(advice)) == ("harm", [], False)
    assert (advice.obstacle["when"], advice.obstacle["missing"]) == (when, missing)


def test_a_known_weakness_gives_way_to_the_other_assertions(lake, tmp_path):
    weakness = {"fact": "load(PLAIN.IN on *) <= 150 per hour", "severity": "warn"}
    file = write_file(tmp_path, [weakness, *limits("PLAIN", 100)])
    advice = lake.advise("PLAIN.IN", assertions=file)
    assert (advice.verdict, bool(advice.commands)) == ("ok", True)
    assert advice.obstacle["missing"] == pytest.approx(200, abs=5)


@pytest.mark.parametrize(
    ("estate", "counts", "verdict"),
    [
        ("OPEN", (150, 300, 450), "unknown"),
        ("OPEN", (600, 700, 800), "ok"),
        ("KEPT", (150,), "unknown"),
    ],
)
def test_bound_messages_pass_only_if_they_fit_wherever_they_go(
    lake, tmp_path, estate, counts, verdict
):
    file = write_file(tmp_path, limits(estate, *counts))
    assert lake.advise(f"{estate}.IN", assertions=file).verdict == verdict


def test_weights_that_the_real_handles_prove_are_kept(lake, tmp_path):
    file = write_file(tmp_path, limits("PAIR", 210, 250, 300))
    assert not lake.assert_(file).failed  # noqa: PT009
    advice = lake.advise("PAIR.IN", assertions=file)
    assert (advice.verdict, advice.commands) == ("ok", [])


def test_no_weights_divide_one_handle(lake, tmp_path):
    file = write_file(tmp_path, ["load(KEPT.IN on *) <= 500 per hour"])
    advice = lake.advise("KEPT.IN", assertions=file)
    assert "DEFBIND(NOTFIXED)" in str(advice)
    assert (advice.verdict, advice.commands) == ("harm", [])


@pytest.mark.parametrize(
    ("estate", "facts", "verdict"),
    [
        ("PLAIN", ["share(PLAIN.IN to PLAIN.A) != 50% when PLAIN.C down"], "unknown"),
        (
            "PLAIN",
            [
                "share(PLAIN.IN to PLAIN.A) != 50% when PLAIN.C down",
                "load(PLAIN.IN on *) <= 300 per hour",
            ],
            "unknown",
        ),
        (
            "WIDE",
            [
                f"share(WIDE.IN from WIDE.APP to WIDE.{host}) = {percent}%"
                for host, percent in zip("ABCD", (11.3, 17.9, 23.1, 29.3), strict=True)
            ],
            "unknown",
        ),
        ("WIDE", ["load(WIDE.IN on *) <= 110 per hour"], "harm"),
        ("BUSY", limits("BUSY", 350, 250, 250, queue=""), "harm"),
    ],
    ids=["unequal", "unequal and a limit", "exact", "capacity", "capacity with order"],
)
def test_the_verdict_is_harm_only_if_no_weights_can_exist(lake, tmp_path, estate, facts, verdict):
    advice = lake.advise(f"{estate}.IN", assertions=write_file(tmp_path, facts))
    assert (advice.verdict, advice.commands) == (verdict, [])


def test_a_full_queue_is_not_taken_for_a_host_with_room(lake, tmp_path):
    advice = lake.advise("FULL.IN", assertions=write_file(tmp_path, limits("FULL", 100, 100, 500)))
    assert (advice.verdict, advice.commands) == ("harm", [])


@pytest.mark.parametrize(
    ("queue", "fact", "error"),
    [
        ("PLAIN.INN", STORED[0], "unknown queue"),
        ("GATE.IN", STORED[0], "no stated share or limit"),
        ("PLAIN.IN", "load(PLAIN.IN on PLAIN.D) <= 9 per hour", "cannot evaluate"),
    ],
)
def test_advice_needs_an_intent_that_can_be_checked(lake, tmp_path, queue, fact, error):
    with pytest.raises(InputError, match=error):
        lake.advise(queue, assertions=write_file(tmp_path, [fact]))
