"""The queries about handles run in a Spark catalog too."""

import json

import pandas as pd
import pytest
from tools.shared.loads.estates import tables_of

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow, pytest.mark.spark]

EXPECTED = {
    "load(APART on A) <= 45 per hour": "ok",
    "load(APART on A) <= 44 per hour": "unknown",
    "share(APART to A) between 45% and 55%": "harm",
}


def site(at, hosts_of_gone):
    channels = [(name, "PAY", {}) for name in ("APP", "OLD", "A", "B")]
    queues = [(host, "APART", "PAY", {"defbind": "OPEN"}) for host in "AB"]
    queues += [(host, "GONE", "PAY", {"defbind": "OPEN"}) for host in hosts_of_gone]
    return {name: rows.assign(at=at) for name, rows in tables_of(channels, queues).items()}


def test_a_night_with_kept_handles_gets_its_verdicts(spark, tmp_path):
    before, after = site("2026-12-07T00:00Z", "AB"), site("2026-12-07T08:30Z", "B")
    tables = {name: pd.concat([before[name], after[name]]) for name in before}
    times = pd.date_range("2026-12-07T08:00Z", periods=60, freq="1min")
    apart = {"qmgr": "APP", "object_name": "APART", "open_id": [1, 2, 1, 1] * 15}
    streams = (apart, {"qmgr": "OLD", "object_name": "GONE"})
    puts = pd.concat(pd.DataFrame(stream | {"put_time": times}) for stream in streams)
    file = tmp_path / "intent.yml"
    file.write_text(json.dumps({"assertions": [{"name": each, "fact": each} for each in EXPECTED]}))

    spark.sql(f"CREATE SCHEMA choices LOCATION '{tmp_path}/schema'")
    settings = {"checkpoints": str(tmp_path / "checkpoints")}
    job = {"as_of": "at", "time_zone": "UTC", "feed": "pay", "period": "2026-12-07"}
    place = {"catalog": "spark_catalog.choices", "create": True}
    with cw.lake(**place, spark=spark, settings=settings) as lake:
        night = lake.daily(tables, puts.astype({"open_id": "Int64"}), gates=file, **job).to_json()

    gates = {gate["gate"]: gate["assessment"] for gate in night["validate_outcomes"]["results"]}
    assert {fact: gates[fact]["verdict"] if gates[fact] else "ok" for fact in EXPECTED} == EXPECTED
    doubts = [doubt for doubt in night["doubts"] if doubt["kind"] == "UNSTATED_HANDLES"]
    assert [(doubt["qmgr"], doubt["subject"]) for doubt in doubts] == [("OLD", "GONE")]
