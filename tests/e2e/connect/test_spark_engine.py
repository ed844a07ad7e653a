"""Both writers of the spark engine work on serverless compute and write the same outcomes."""

import shutil

import pytest
from deltalake import DeltaTable
from e2e.connect.sides import INGEST, clwl, put, rows, serverless

pytestmark = [pytest.mark.full, pytest.mark.spark, pytest.mark.timeout(1800)]


def test_outcomes_are_the_same_whoever_writes_them(server, tmp_path):
    embedded, by_tasks, by_spark = (tmp_path / x for x in ("embedded", "tasks", "spark"))
    put(embedded, 0, 2000)
    clwl(None)([[*INGEST, "--lake", str(embedded)], ["route", "--lake", str(embedded)]])
    put(embedded, 1500, 2000)
    for lake in (by_tasks, by_spark):
        shutil.copytree(embedded, lake)
    DeltaTable(by_spark / "outcomes").alter.add_constraint({"has_seq": "put_seq IS NOT NULL"})

    clwl(None)([["route", "--lake", str(embedded)]])
    commands = [["route", "--engine", "spark", "--lake", str(x)] for x in (by_tasks, by_spark)]
    results = serverless(server, tmp_path / "requests")(commands)

    assert [(x["engine"], x["messages"]) for x in results] == [("spark", 500)] * 2
    assert rows(by_tasks, "outcomes") == rows(by_spark, "outcomes") == rows(embedded, "outcomes")
