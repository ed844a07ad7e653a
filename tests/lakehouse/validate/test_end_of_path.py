"""Each way to require "at most 10% ends on SMALL", which is behind a gateway."""

import json
import shutil

import pandas as pd
import pytest
from support.lakes.templates import template

import clwl_spark as cw
from clwl_spark.errors import SettingsError
from clwl_spark.lakehouse.validate import views
from clwl_spark.lakehouse.validate.conditions import comparisons, required_values
from clwl_spark.lakehouse.validate.results import GateScope
from clwl_spark.lakehouse.validate.scopes import LAKE_VIEWS
from clwl_spark.lakehouse.validate.suites import load_gates

pytestmark = [pytest.mark.full, pytest.mark.slow]

MESSAGES = pd.DataFrame(
    {"qmgr": "APP3", "put_seq": range(1, 41), "put_time": "2026-09-14T08:00Z", "object_name": "IN"}
)
ENDS = "SELECT qmgr FROM {} GROUP BY qmgr HAVING avg(IF(final_qmgr = 'SMALL', 1.0, 0.0)) > 0.1"
FLOWS = "SELECT qmgr FROM flows WHERE qmgr = 'APP3' AND end_qmgr = 'SMALL' AND share > 0.1"
SHARE = "SELECT share FROM {} WHERE dest_qmgr = 'SMALL' AND hop = 2 AND share > 0.1"


def mostly(table, name="SMALL", **more):
    arguments = {"column": "final_qmgr", "value_set": [name], "mostly": 0.9, **more}
    return {"table": table, "expect": "expect_column_values_to_not_be_in_set", "with": arguments}


def flow_share(condition, parser):
    arguments = {"column": "share", "max_value": 0.1, "row_condition": condition}
    expect = {"table": "flows", "expect": "expect_column_values_to_be_between"}
    return expect | {"with": arguments | {"condition_parser": parser}}


ON_TRAFFIC = {
    **{x: ENDS.format(x) for x in ("puts", "final_dispositions")},
    **{x: SHARE.format(x) for x in ("share_per_snapshot", "queue_manager_balance")},
    **{f"gx.{x}": mostly(x) for x in ("puts", "final_dispositions", "hops")},
    "hops": ENDS.format("hops WHERE disposition IS NOT NULL"),
}
ON_DELAYS = {
    "outages": "SELECT * FROM outages",
    "late": "SELECT qmgr FROM puts WHERE progress = 'arrived_late'",
    "delay": "SELECT qmgr FROM puts WHERE delay_seconds > 60",
}
ON_FLOWS = {
    "spark": FLOWS,
    "sqlite": {"sql": FLOWS.replace("APP3", "APP2"), "runs_on": "any"},
    "gx": flow_share("qmgr == 'APP3' and end_qmgr == 'SMALL'", "pandas"),
}


def write_gates(folder, gates):
    folder.mkdir()
    for name, given in gates.items():
        gate = {"id": name, "title": "t", **({"sql": given} if isinstance(given, str) else given)}
        suite = {"suite": "ours", "table": gate.pop("table", "")}
        suite["rules" if "sql" in gate else "expectations"] = [gate]
        (folder / f"{name}.json").write_text(json.dumps(suite))
    return folder


def verdicts(result, gates):
    found = {x.gate: x.verdict.value for x in result.value.results}
    found |= dict.fromkeys(result.value.skipped, "SKIPPED")
    return {x: found[x] for x in gates}


def estate(spark, folder, weight=95, target="WORK", hops=None):
    """Copy the scripts and their lake to a folder. The puts are routed if `hops` is given."""
    key = ("behind a gateway", weight, target, hops)
    built = template(key, lambda empty: build_estate(spark, empty, weight, target, hops))
    shutil.copytree(built, folder, dirs_exist_ok=True)
    return cw.lake(folder / "lake", spark=spark)


def build_estate(spark, folder, weight, target, hops):
    def member(name, cluster, weight=50):
        kind = f"CHLTYPE(CLUSRCVR) CLUSTER({cluster}) CONNAME('{name}') CLWLWGHT({weight})"
        return f"DEFINE CHANNEL(TO.{name}.{cluster}) {kind}\n"

    work = "ALTER QMGR REPOS(B)\nDEFINE QLOCAL(WORK) CLUSTER(B) DEFBIND(NOTFIXED)"
    scripts = {x: member(x, "A") for x in ("APP1", "APP2", "APP3", "GATE")}
    scripts |= {"SMALL": member("SMALL", "B", weight) + work, "BIG": member("BIG", "B", 95) + work}
    scripts["GATE"] += member("GATE", "B") + (
        "ALTER QMGR REPOS(A) DEADQ(DEAD)\nDEFINE QLOCAL(DEAD)\n"
        f"DEFINE QALIAS(IN) TARGET({target}) CLUSTER(A) DEFBIND(NOTFIXED)"
    )
    (folder / "in").mkdir()
    for name, text in scripts.items():
        (folder / "in" / f"{name}.mqsc").write_text(text)
    MESSAGES.to_csv(folder / "puts.csv", index=False)
    lake = cw.lake(folder / "lake", spark=spark, create=True)
    lake.ingest(folder / "in", "S", observer="{stem}", valid_from="2026-09-01T00:00Z")
    lake.load(folder / "puts.csv")
    if hops:
        lake.route(hops=hops)


def check(lake, hops, **options):
    rows = cw.route(MESSAGES, lake.topology(), hops=hops)
    return cw.check(rows, lake.topology(), fail_on="never", **options)


def test_every_gate_fails_at_50_percent(spark, tmp_path):
    lake = estate(spark, tmp_path, hops=4)
    gates = ON_TRAFFIC | ON_FLOWS
    folder = write_gates(tmp_path / "gates", gates)
    result = lake.validate(outcomes=True, gates=folder)
    expected = dict.fromkeys(ON_TRAFFIC, "FAILED") | dict.fromkeys(ON_FLOWS, "SKIPPED")
    assert verdicts(result, gates) == expected, str(result)
    assert {*result.findings["gate"]} <= {*gates}
    assert verdicts(lake.validate(gates=folder), ON_FLOWS) == dict.fromkeys(ON_FLOWS, "FAILED")


def test_a_gate_on_paths_that_were_not_followed_is_an_error(spark, tmp_path):
    lake = estate(spark, tmp_path)
    lake.route(hops=0)
    gates = ON_TRAFFIC | ON_DELAYS | {"first": "SELECT qmgr FROM puts WHERE dest_qmgr <> 'GATE'"}
    result = lake.validate(outcomes=True, gates=write_gates(tmp_path / "gates", gates))
    assert verdicts(result, gates) == dict.fromkeys(gates, "ERROR") | {"first": "PASSED"}
    assert result.failed

    gates = {name: gates[name] for name in ("puts", "gx.hops", "first")}
    result = check(lake, 0, gates=write_gates(tmp_path / "few", gates))
    assert verdicts(result, gates) == {"puts": "ERROR", "gx.hops": "ERROR", "first": "PASSED"}
    assert result.failed


def test_a_gate_that_can_match_nothing_does_not_pass(spark, tmp_path, monkeypatch):
    lake = estate(spark, tmp_path, hops=4)
    typo = ENDS.format("puts").replace("SMALL", "SMAL")
    nothing = {"row_condition": 'col("put_seq") > 99', "condition_parser": "great_expectations"}
    cases = {
        "qmgr": ({"sql": typo}, "ERROR"),
        "upper": (
            {"sql": typo.replace("final_qmgr", "upper(final_qmgr)")},
            "ERROR",
        ),
        "lower": (
            {"sql": "SELECT 1 FROM hops WHERE lower(qmgr) = 'big'"},
            "PASSED",
        ),
        "case": ({"sql": "SELECT 1 FROM hops WHERE lower(qmgr) = 'APP3'"}, "ERROR"),
        "forbidden": ("SELECT qmgr FROM hops WHERE final_qmgr LIKE 'TEST%'", "ERROR"),
        "outcomes": ("SELECT qmgr FROM outcomes WHERE object_name = 'INN'", "ERROR"),
        "queue": (
            {"sql": ENDS.format("puts WHERE object_name LIKE 'INN%'")},
            "ERROR",
        ),
        "word": (
            {"sql": "SELECT qmgr FROM hops WHERE disposition = 'dead-lettered'"},
            "ERROR",
        ),
        "gx": (mostly("hops", "small"), "ERROR"),
        "warning": ({"sql": typo, "severity": "warn"}, "SKIPPED"),
        "idle": (ENDS.format("puts WHERE qmgr = 'APP1'"), "SKIPPED"),
        "condition": (mostly("hops", **nothing), "SKIPPED"),
        "first-hop": ("SELECT qmgr FROM outcomes WHERE dest_qmgr = 'SMALL'", "ERROR"),
        "meant": ({"sql": typo, "strict": False}, "PASSED"),
        "none-there": ("SELECT qmgr FROM hops WHERE final_qmgr = 'APP1'", "PASSED"),
        "no-rejects": ("SELECT qmgr FROM rejected_messages", "PASSED"),
        **{x: (f"SELECT * FROM {x} LIMIT 0", "PASSED") for x in LAKE_VIEWS},  # noqa: S608
        **{name: (sql, "PASSED") for name, sql in ON_DELAYS.items()},
        "quarantined_periods": ("SELECT * FROM quarantined_periods", "SKIPPED"),
    }
    folder = write_gates(tmp_path / "gates", {x: y for x, (y, _) in cases.items()})
    result = lake.validate(outcomes=True, gates=folder)
    assert verdicts(result, cases) == {x: y for x, (_, y) in cases.items()}, str(result)

    empty = lake.validate(outcomes=True, gates=folder / "none-there.json", since="2026-09-15")
    assert (empty.failed, {*empty.value.skipped}) == (False, {"none-there", "outcomes.arrived"})
    with pytest.raises(SettingsError, match="--outcomes"):
        lake.validate(gates=folder / "qmgr.json")

    gates = {
        "typo": flow_share("end_qmgr = 'SMAL'", "spark"),
        "too-many": FLOWS,
        "retired": "SELECT qmgr FROM queues WHERE queue = 'OLD'",
        "hosts": "SELECT queue FROM queues WHERE queue = 'OLD' GROUP BY 1 HAVING count(*) < 2",
        "enabled": "SELECT qmgr FROM queues WHERE queue = 'OLD' AND NOT put_enabled",
        "keyword": "SELECT qmgr FROM queues WHERE defbind = 'OPENED'",
    }
    monkeypatch.setattr(views, "_MAX_PUTS", 1)
    result = lake.validate(gates=write_gates(tmp_path / "more", gates))
    assert [*verdicts(result, gates).values()] == ["ERROR", "ERROR", "PASSED", *["ERROR"] * 3]
    assert "'OLD'" in str(result)


@pytest.mark.quick
@pytest.mark.parametrize(
    ("rest", "names", "required"),
    [
        ("f WHERE f.qmgr IN ('A', 'B') AND share > 0 GROUP BY 1", "AB", "AB"),
        ("WHERE 'A' = qmgr -- AND qmgr = 'B'", "A", "A"),
        ("WHERE qmgr = 'A' AND is_harm OR share > 0", "A", ""),
        ("WHERE NOT (is_harm AND qmgr = 'A' AND share > 0)", "A", ""),
        ("WHERE NOT qmgr = 'A' AND qmgr <> 'B' AND qmgr LIKE 'C'", "ABC", ""),
        ("WHERE qmgr = 'A' AND share > (SELECT avg(share) FROM flows)", "A", ""),
        ("a, flows b WHERE a.qmgr = 'A'", "A", ""),
        ("WHERE upper(trim(qmgr)) = 'A' AND end_qmgr = upper('b')", "AB", ""),
        ("WHERE coalesce(qmgr, 'X') IN ('A', 'X')", "A", ""),
        ("WHERE qmgr IN ('A', owner)", "A", ""),
        ("WHERE CASE qmgr WHEN 'A' THEN true WHEN 'B' THEN false END", "AB", ""),
        ("WHERE (qmgr = 'A') AND (is_harm OR share > 0)", "A", "A"),
        ("WHERE qmgr = 'A' UNION SELECT 1 FROM flows", "A", ""),
        ("WHERE qmgr = 'A' || owner", "", ""),
    ],
)
def test_senders_are_left_out_only_if_a_gate_cannot_see_them(tmp_path, rest, names, required):
    folder = write_gates(tmp_path / "gates", {"x": f"SELECT 1 FROM flows {rest}"})  # noqa: S608
    (gate,) = load_gates(GateScope.TOPOLOGY, [folder]).user_gates
    assert [y for _, values, *_ in comparisons(gate) for y in values] == [*names]
    assert required_values(gate).get("qmgr", ()) == (*required,)
