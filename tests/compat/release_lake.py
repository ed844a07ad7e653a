"""A lake stored by a release, and where that release sent the messages that came next.

To record a release, run this file with that release and `tests` on the path, in an empty folder:

    python release_lake.py tests/compat/releases/VERSION.tar.xz

With an engine as second argument, it records a run of that engine that is killed after its
outcomes are written. Those archives go into `releases/killed`.
"""

import json
import shutil
import sys
import tarfile
from contextlib import suppress
from pathlib import Path
from unittest.mock import patch

import pyarrow.compute as pc
from deltalake import DeltaTable, write_deltalake
from support.lakes.lake_rows import stored_rows, tables_of

from clwl_spark.cli import main
from clwl_spark.lakehouse.route import commit

CLUSTER = ("--qmgrs", "6", "--instances", "3", "--on-open", "0.4", "--messages", "203")


def rows(table):
    return DeltaTable(table).to_pyarrow_dataset().to_table()


def row_counts(lake):
    return {table: stored_rows(lake, table).num_rows for table in sorted(tables_of(lake))}


def append_the_same_puts(lake):
    puts = rows(lake / "messages")
    later = pc.add(puts["put_seq"], 1_000)
    at = puts.column_names.index("put_seq")
    write_deltalake(lake / "messages", puts.set_column(at, puts.field(at), later), mode="append")


def route_the_same_puts_again(lake):
    """Their destinations depend on the channel counters and bindings that the lake has stored."""
    append_the_same_puts(lake)
    assert main(["route", "--lake", str(lake), "--quiet"]) == 0
    return destinations(lake)


def destinations(lake):
    outcomes = rows(lake / "outcomes").select(["qmgr", "put_seq", "reason", "channel", "bound"])
    return sorted(" ".join(map(str, x.values())) for x in outcomes.to_pylist())


def record_killed_run(target, engine):
    route = ["route", "--lake", "lake", "--engine", engine, "--set", "state_partitions=1"]
    assert main(route) == 0
    shutil.copytree("lake", "whole")
    expected = {"outcomes": route_the_same_puts_again(Path("whole"))}
    append_the_same_puts(Path("lake"))
    with patch.object(commit, "_write_state", side_effect=OSError), suppress(Exception):
        main(route)
    assert "RUNNING" in stored_rows("lake", "runs")["status"].to_pylist()
    Path("expected.json").write_text(json.dumps(expected))
    with tarfile.open(target, "w:xz") as archive:
        archive.add("lake")
        archive.add("expected.json")


def record(target):
    assert main(["route", "--lake", "lake"]) == 0
    with tarfile.open(target, "w:xz") as archive:
        archive.add("lake")
        expected = {"rows": row_counts(Path("lake"))}
        expected["outcomes"] = route_the_same_puts_again(Path("lake"))
        Path("expected.json").write_text(json.dumps(expected))
        archive.add("expected.json")


if __name__ == "__main__":
    assert main(["generate", "--lake", "lake", *CLUSTER]) == 0
    (record_killed_run if sys.argv[2:] else record)(*sys.argv[1:])
