"""A team's gates on `traffic`, in which 10 of 100 messages fail, but 1 of 2 rows."""

import json

import pytest

import clwl_spark as cw
from clwl_spark.lakehouse.validate.sql import with_lower_case_tables

PUTS = """qmgr,object_name,start,interval,count
A,Q,2026-09-14T09:00:00Z,1s,90
A,MISSING,2026-09-14T09:05:00Z,1s,10
"""
DELAY = "longest_delay_seconds"


def expect(kind, **arguments):
    return {"expect": f"expect_column_{kind}", "with": arguments}


def forbid(progress, **arguments):
    return expect("values_to_not_be_in_set", column="progress", value_set=[progress], **arguments)


def limit(aggregate, column=DELAY, **arguments):
    return expect(f"{aggregate}_to_be_between", column=column, max_value=50, **arguments)


def where(condition):
    return {"sql": f"SELECT Traffic.qmgr FROM TRAFFIC WHERE {condition}"}  # noqa: S608


CASES = {
    "few-messages": (forbid("failed", mostly=0.9), "PASSED"),
    "few-rows": (forbid("arrived", mostly=0.5), "FAILED"),
    "no-delay": (limit("max"), "PASSED"),
    "table-case": (where("progress = 'failed'"), "FAILED"),
    "value-case": (where("progress = 'FAILED'"), "ERROR"),
}


@pytest.mark.slow
@pytest.mark.core
def test_gates_on_traffic_check_the_messages(spark, tmp_path):
    suite = {"suite": "ours", "table": "traffic", "rules": [], "expectations": []}
    for name, (gate, _) in CASES.items():
        suite["rules" if "sql" in gate else "expectations"].append(
            {"id": name, "title": "t", **gate}
        )
    (tmp_path / "ours.json").write_text(json.dumps(suite))
    (tmp_path / "A.mqsc").write_text("ALTER QMGR DEADQ(Q)\nDEFINE QLOCAL(Q)")
    (tmp_path / "puts.csv").write_text(PUTS)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.ingest(tmp_path / "A.mqsc", "S", observer="A", valid_from="2026-09-01T00:00Z")
        lake.load(tmp_path / "puts.csv")
        lake.route(hops=2)
        result = lake.validate(outcomes=True, gates=tmp_path / "ours.json")

    report = result.value
    found = {gate.gate: gate.verdict.value for gate in report.results}
    found |= {note.split()[0]: "NOTED" for note in report.notes}
    found |= dict.fromkeys(report.skipped, "SKIPPED")
    expected = {name: verdict for name, (_, verdict) in CASES.items()}
    assert {name: found[name] for name in CASES} == expected, str(result)


def test_only_table_names_change_their_case():
    sql = "SELECT {0}.Qmgr FROM `{0}` WHERE queue = 'QUEUES' -- QUEUES"
    assert with_lower_case_tables(sql.format("QUEUES")) == sql.format("queues")
