"""Snapshots that are stored as changes read as whole ones: each change holds until the next."""

import json
from itertools import permutations

import pyarrow as pa
import pytest
from support.lakes.templates import lake_with

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.stored_changes import StoredChange, timeline_patches

pytestmark = pytest.mark.full

STATUS = "channel_status"
BASES = {"R": None, "R1": "R", "R2": "R1", "R3": "R2", "R4": "R3", "S": None, "S1": "S"}
CHANGES = [
    ("R3", "TO.A", "RETRYING"),
    ("R1", "TO.A", "STOPPED"),
    ("R2", "TO.A", None),
    ("R1", "TO.Ü", "BINDING"),
    ("R4", "TO.Ü", None),
    ("S1", "TO.B", None),
]
"""(snapshot, channel, status), not in the order of the line; None = the row is removed."""
WHOLE = {
    "R": {"TO.A": "RUNNING", "TO.B": "RUNNING"},
    "R1": {"TO.A": "STOPPED", "TO.B": "RUNNING", "TO.Ü": "BINDING"},
    "R2": {"TO.B": "RUNNING", "TO.Ü": "BINDING"},
    "R3": {"TO.A": "RETRYING", "TO.B": "RUNNING", "TO.Ü": "BINDING"},
    "R4": {"TO.A": "RETRYING", "TO.B": "RUNNING"},
    "S": {"TO.A": "PAUSED", "TO.B": "PAUSED"},
    "S1": {"TO.A": "PAUSED"},
}


def snapshot(name: str, base: str | None, *, as_changes: bool = True) -> dict:
    tables = STATUS if base and as_changes else None
    return {"snapshot_id": name, "base": base, "changed_tables": tables}


def status(channel: str, word: str | None) -> dict:
    key = {"qmgr": "QM", "channel": channel, "chltype": "CLUSSDR", "remote_qmgr": "FAR"}
    return {**key, "status": word}


def change(name: str, channel: str, word: str | None) -> dict:
    return {
        "snapshot_id": name,
        "table": STATUS,
        "row_key": json.dumps(["QM", channel, "CLUSSDR", "FAR"]),
        "row_values": word and json.dumps(status(channel, word)),
    }


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory) -> Lake:
    """Two lines, whose roots have the same keys."""
    roots = [{"snapshot_id": x, **status(*y), "backlog": 5} for x in "RS" for y in WHOLE[x].items()]
    tables = {
        "snapshots": [snapshot(*x) for x in BASES.items()],
        "snapshot_changes": [change(*x) for x in CHANGES],
        STATUS: roots,
        "queue_managers": [{"snapshot_id": "R", "observer": "*", "qmgr": "QM", "clwlmruc": 2}],
    }
    lake = lake_with(spark, tmp_path_factory.mktemp("lines"), tables)
    for name, rows in tables.items():
        lake.append(name, pa.Table.from_pylist(rows, lake.arrow_schema(name)))
    return lake


def seen(rows: list[dict]) -> list[tuple]:
    return sorted((x["snapshot_id"], x["channel"], x["status"]) for x in rows)


def expected(*names: str) -> list[tuple]:
    return sorted((x, *y) for x in names for y in WHOLE[x].items())


@pytest.mark.quick
def test_a_step_comes_behind_its_base_in_whatever_order_rows_are():
    rows = [snapshot("Z", None), snapshot("B", "Z"), snapshot("A", "B"), snapshot("C", "A")]
    for order in permutations(rows):
        found = [*timeline_patches(order).items()]
        assert found == [(x, StoredChange(x, "Z", at)) for at, x in enumerate("BAC", 1)]


@pytest.mark.quick
def test_a_whole_snapshot_with_a_base_is_no_step_and_may_be_a_root():
    rows = [snapshot("A", "R"), snapshot("W", "A", as_changes=False), snapshot("B", "W")]
    assert timeline_patches(rows) == {
        "A": StoredChange("A", "R", 1),
        "B": StoredChange("B", "W", 1),
    }


@pytest.mark.quick
def test_bases_that_go_round_in_a_circle_are_no_line():
    assert timeline_patches([snapshot("A", "B"), snapshot("B", "A"), snapshot("C", "C")]) == {}


def test_every_snapshot_is_whole_and_a_change_replaces_all_of_a_row(lake):
    rows = lake.rows(STATUS)
    assert seen(rows) == expected(*WHOLE)
    kept = {(x["snapshot_id"], x["channel"]) for x in rows if x["backlog"] == 5}
    of_line = {(x, "TO.B") for x in WHOLE if x.startswith("R")}
    assert kept == {*of_line, ("R", "TO.A"), ("S", "TO.A"), ("S", "TO.B"), ("S1", "TO.A")}


@pytest.mark.parametrize("names", [["R4"], ["R2", "R2", "S"], ["R3", "S1", "R1"], ["R"]])
def test_some_are_read_with_the_changes_before_them_and_none_that_came_later(lake, names):
    without_query = lake.few_in_memory(STATUS, "snapshot_id", names).to_pylist()
    by_query = lake.read(STATUS, "snapshot_id", names).toArrow().to_pylist()
    assert seen(without_query) == expected(*set(names))
    assert sorted(without_query, key=repr) == sorted(by_query, key=repr)


def test_a_value_is_looked_for_in_the_rows_as_they_are_after_the_changes(lake):
    found = seen(lake.rows(STATUS, "status", ["RUNNING", "RETRYING"]))
    assert found == [x for x in expected(*WHOLE) if x[2] in ("RUNNING", "RETRYING")]


def test_a_table_that_never_changes_is_that_of_the_root(lake):
    found = sorted((x["snapshot_id"], x["clwlmruc"]) for x in lake.rows("queue_managers"))
    assert found == [(x, 2) for x in ("R", "R1", "R2", "R3", "R4")]


def test_the_files_alone_are_given_only_to_who_asks_for_no_step_or_for_what_is_stored(lake):
    assert lake.dataset(STATUS, "snapshot_id", ["R", "R1"]) is None
    assert lake.dataset(STATUS, "snapshot_id", ["R"]).count_rows() == 4
    assert seen(lake.stored(STATUS).toArrow().to_pylist()) == expected("R", "S")
