"""The tutorial's three days in a catalog, compared with the embedded engine."""

import json
import subprocess
import sys
from collections import Counter

import pytest
from cli.readme_commands import ROOT
from deltalake import DeltaTable
from support.platforms.spark_jobs import counting_jobs, temporary_schema

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.spark.conf import with_settings
from clwl_spark.tables import SNAPSHOT_CONTENT

pytestmark = [pytest.mark.full, pytest.mark.spark, pytest.mark.timeout(3600)]

SAMPLES = ROOT / "data/samples/tutorial"
DAYS = {"monday": "ok", "tuesday": "harm", "wednesday": "ok"}
SAME_KEYS = ("verdict", "dispositions", "progress", "causes", "outages", "doubts")
SAME_TABLES = (
    *(table.name for table in SNAPSHOT_CONTENT),
    *("messages", "outcomes", "rejected_messages", "hops", "hop_endings", "balance_history"),
    *("route_plans", "route_candidates", "paths", "path_counts"),
    *("held_messages", "held_paths", "held_counts"),
)


def embedded_day(folder, day):
    """A process has one engine, so this one gets its own."""
    command = [sys.executable, "-m", "clwl_spark", "daily", "--json", "--set=engine=embedded"]
    command += [f"--lake={folder}", f"--snapshot={day}"]
    command += [f"--topology={SAMPLES / day}/dumps", f"--records={SAMPLES / day}/records"]
    return json.loads(subprocess.check_output(command))


def stored_rows(folder):
    if not folder.exists():
        return Counter()
    rows = DeltaTable(folder).to_pyarrow_dataset().to_table()
    return Counter(map(repr, rows.select(sorted({*rows.column_names} - {"run_id"})).to_pylist()))


def test_both_engines_give_the_same_answers_and_rows(spark, tmp_path):
    settings = {"checkpoints": str(tmp_path / "checkpoints"), "state_partitions": 2}
    with (
        temporary_schema(spark, "parcels", tmp_path / "spark") as schema,
        with_settings(spark, {"spark.sql.adaptive.enabled": "true"}),
        cw.lake(catalog=schema, spark=spark, settings=settings) as lake,
    ):
        for day, verdict in DAYS.items():
            expected = embedded_day(tmp_path / "embedded", day)
            with counting_jobs(spark) as jobs:
                result = lake.daily(
                    SAMPLES / day / "dumps", SAMPLES / day / "records", snapshot=day
                )
            answer = json.loads(json.dumps(result.to_json()))
            assert (answer["verdict"], result.failed) == (verdict, False)
            assert [answer[key] for key in SAME_KEYS] == [expected[key] for key in SAME_KEYS]
            assert 0 < jobs["clwl daily: summary"] <= 15, jobs
        for table in SAME_TABLES:
            on_spark = stored_rows(tmp_path / "spark" / table)
            assert on_spark == stored_rows(tmp_path / "embedded" / table), table

        # A put from before the first snapshot is rejected, which analysts must see in SQL.
        early = tmp_path / "early.csv"
        early.write_text("qmgr,put_time,object_name\nOLD,2026-01-01T09:00:00Z,LABEL.IN\n")
        assert lake.daily(records=early).to_json()["verdict"] == "unknown"
        assert main(["ask", "--create-views", f"--catalog={schema}"]) == 0
        doubts = spark.table(f"{schema}.doubts").collect()
        assert ("REJECTED_PUTS", 1) in [(doubt.kind, doubt.size) for doubt in doubts]
