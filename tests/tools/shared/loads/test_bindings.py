"""A limit or a share of a proposed topology must hold wherever the bound messages go.

In each estate, APP puts to Q, which A, B and C share and which binds on open.
"""

# ruff: noqa: PT009  (`assert_` is our method)

import random
from datetime import timedelta

import pandas as pd
import pytest
from tools.shared.loads.estates import START, route, tables_of

import clwl_spark as cw
from clwl_spark.cli import main

pytestmark = pytest.mark.full

CHANCE = random.Random(1)
SIZES = {
    "ONE": [90],
    "TURNS": [9, 1] * 300,
    "GROUP": [90],
    "NOID": [1] * 90,
    "SHORT": [3] * 1200,
    "VARIED": [CHANCE.randint(1, 5) for _ in range(2000)],
    "CYCLE": [1, 2, 3, 4, 5] * 300,
    "GATE": [1] * 90,
    "TWIN": [90],
    "RIVAL": [2] * 1500,
}
"""The messages of each handle, in one hour."""
TOTALS = {name: sum(sizes) for name, sizes in SIZES.items()} | {"POOL": 120}
UNSAFE = {
    "ONE": "each handle",
    "TURNS": "each handle",
    "POOL": "each handle",
    "GROUP": "message group",
    "NOID": "null_open_id",
    "GATE": "GATE.GW1 binds",
}
SAFE = ["SHORT", "VARIED", "CYCLE", "TWIN", "RIVAL"]


def estates():
    channels, queues = [], []
    for name in TOTALS:
        gateways = {"GATE": ["GW1"], "TWIN": ["GW1", "GW2"]}.get(name, [])
        channels += [(f"{name}.{qmgr}", name, {}) for qmgr in ("A", "B", "C", *gateways)]
        channels += [(f"{name}.{qmgr}", f"{name}F", {}) for qmgr in gateways]
        channels.append((f"{name}.APP", f"{name}F" if gateways else name, {}))
        defbind = {"defbind": "NOTFIXED" if name == "TWIN" else "OPEN"}
        queues += [(f"{name}.{host}", f"{name}.Q", name, defbind) for host in "ABC"]
        alias = {"qtype": "QREMOTE", "defbind": "OPEN"}
        queues += [(f"{name}.{qmgr}", f"{name}.ANY", f"{name}F", alias) for qmgr in gateways]
    queues += [(f"RIVAL.{host}", "RIVAL.LOG", "RIVAL", {}) for host in "AB"]
    return tables_of(channels, queues)


def puts():
    rows = []
    for name, sizes in SIZES.items():
        handles = [handle for handle, size in enumerate(sizes) for _ in range(size)]
        for position, handle in enumerate(handles):
            row = {"qmgr": f"{name}.APP", "object_name": f"{name}.Q", "open_id": handle}
            row["put_time"] = START + timedelta(hours=position / len(handles))
            if name == "GROUP":
                row |= {"bind": "ON_GROUP", "group_id": bytes([handle + 1]) * 24, "open_id": None}
            if name == "NOID":
                row["open_id"] = None
            if name in ("GATE", "TWIN"):
                row["object_qmgr"] = f"{name}.ANY"
            rows.append(row)
            if name == "RIVAL" and CHANCE.random() < 0.2:
                rows.append(row | {"object_name": "RIVAL.LOG", "bind": "NOT_FIXED"})
    for position in range(240):
        time = START + timedelta(seconds=30 * position)
        row = {"qmgr": "POOL.APP", "object_name": "POOL.Q", "open_id": position % 6}
        rows.append(row | {"put_time": time})
    return pd.DataFrame(rows).astype({"open_id": "Int64"})


def limit_of(name, part=0.55):
    return f"load({name}.Q on {name}.A) <= {int(TOTALS[name] * part)} per hour when {name}.C down"


def share_of(name):
    return f"share({name}.Q to {name}.A) between 45% and 55% when {name}.C down"


def declare(folder, facts):
    file = folder / "intent.yml"
    file.write_text("assertions:\n" + "".join(f"  - {fact}\n" for fact in facts))
    return file


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    with cw.lake(tmp_path_factory.mktemp("bindings") / "lake", create=True, spark=spark) as opened:
        route(opened, estates(), puts())
        yield opened


@pytest.fixture(scope="module")
def results(lake, tmp_path_factory):
    facts = [fact(name) for name in TOTALS for fact in (limit_of, share_of)]
    facts += [limit_of(name, 1) for name in UNSAFE]
    file = declare(tmp_path_factory.mktemp("facts"), facts)
    return dict(zip(facts, lake.assert_(file).to_json()["results"], strict=True))


@pytest.mark.core
@pytest.mark.parametrize("fact", [limit_of, share_of])
@pytest.mark.parametrize(("name", "reason"), UNSAFE.items())
def test_an_assertion_that_bindings_can_break_fails_and_names_them(results, fact, name, reason):
    result = results[fact(name)]
    # All messages of one handle are too many or too few for an even share, wherever they go.
    is_certain = fact is share_of and name in ("ONE", "GROUP", "GATE")
    assert result["verdict"] == ("FAILED" if is_certain else "UNKNOWN")
    assert reason in str(result)


@pytest.mark.core
@pytest.mark.parametrize("fact", [limit_of, share_of])
@pytest.mark.parametrize("name", SAFE)
def test_bindings_that_even_out_pass(results, fact, name):
    assert results[fact(name)]["verdict"] == "PASSED", results[fact(name)]


@pytest.mark.parametrize("name", UNSAFE)
def test_a_limit_that_the_worst_case_meets_passes(results, name):
    assert results[limit_of(name, 1)]["verdict"] == "PASSED"


def test_the_sweep_is_not_ok_if_only_the_estimate_is_within_a_limit(lake, tmp_path):
    limits = ["load(ONE.Q on ONE.A) <= 50 per hour", "load(SHORT.Q on SHORT.A) <= 1900 per hour"]
    chart = lake.load_grid(assertions=declare(tmp_path, limits))
    at_risk = chart.cells.dropna(subset="at_worst")
    assert set(zip(at_risk["host"], at_risk["at_worst"], strict=True)) == {("ONE.A", 90)}
    assert "up to 90" in chart.svg

    options = {"assertions": declare(tmp_path, ["load(ONE.A) <= 50 per hour"])}
    cases = lake.sweep("channels", puts={("ONE.APP", "ONE.Q"): 90}, **options)
    assert cases.attrs["verdict"] != "ok"
    assert set(cases.query("verdict == 'unknown'")["name"]) == {"ONE.ONE.B", "ONE.ONE.C"}


@pytest.mark.parametrize("stated", [None, {("NOID.APP", "NOID.Q"): 90}])
@pytest.mark.parametrize(("setting", "failed"), [("own", 0), ("shared", 2), ("", 2)])
def test_puts_without_an_open_id_follow_the_setting(spark, lake, tmp_path, stated, setting, failed):
    file = declare(tmp_path, [limit_of("NOID"), share_of("NOID")])
    with cw.lake(lake.tables.root, spark=spark, settings={"null_open_id": setting}) as opened:
        assert opened.assert_(file, puts=stated).to_json()["failed"] == failed


def test_a_review_sees_a_higher_load_although_the_worst_case_failed_before(lake, tmp_path):
    file = declare(tmp_path, ["load(ONE.Q on ONE.A) <= 35 per hour"])
    script = tmp_path / "ONE.A.mqsc"
    script.write_text("ALTER CHANNEL(ONE.ONE.A) CHLTYPE(CLUSRCVR) CLWLWGHT(99)\n")
    assert lake.review(script=script, assertions=file).verdict == "unknown"


@pytest.mark.slow
@pytest.mark.spark
def test_handles_are_counted_on_spark(lake, tmp_path):
    facts = [limit_of(name) for name in ("TURNS", "GROUP", "SHORT")] + [share_of("VARIED")]
    results = lake.assert_(declare(tmp_path, facts)).to_json()["results"]
    assert [result["verdict"] for result in results] == ["UNKNOWN", "UNKNOWN", "PASSED", "PASSED"]


@pytest.mark.parametrize(("setting", "code"), [([], 1), (["--set", "null_open_id=own"], 0)])
def test_a_review_without_a_lake_fails_if_a_queue_starts_to_bind(tmp_path, setting, code):
    for folder, defbind in (("old", "NOTFIXED"), ("new", "OPEN")):
        (tmp_path / folder).mkdir()
        for name in ("APP", "A", "B"):
            lines = [f"DEFINE CHANNEL(K.{name}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{name}')"]
            if name != "APP":
                lines += ["ALTER QMGR REPOS(K)", f"DEFINE QLOCAL(Q) CLUSTER(K) DEFBIND({defbind})"]
            (tmp_path / folder / f"{name}.mqsc").write_text("\n".join(lines) + "\n")
    file = declare(tmp_path, ["load(Q on A) <= 50 per hour"])
    folders = [str(tmp_path / "old"), str(tmp_path / "new"), "--observer", "{stem}"]
    assert (
        main(["review", *folders, "--assertions", str(file), "--put", "APP:Q=90", *setting]) == code
    )
