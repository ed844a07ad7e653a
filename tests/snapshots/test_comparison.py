"""`diff`, `what-if --to` and ingest agree on what changed."""

from datetime import UTC, datetime
from random import Random

import pytest
from support.random_cases.seed import SEED

from clwl_spark.mq.attributes import ATTRIBUTES, Role
from clwl_spark.routing.paths.changes.rows import changed_rows
from clwl_spark.snapshots.comparison import CONFIGURATION_TABLES, effective_values, stored_values
from clwl_spark.snapshots.diff import compare_snapshots
from clwl_spark.snapshots.reading import as_table
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tables import TABLES


def random_value(rng, attribute):
    values = attribute.values
    others = values[:2] if isinstance(values, range) else attribute.words.values() or ["X"]
    return rng.choice([None, attribute.null_equals, *others])


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.parametrize("in_memory", [pytest.param(True, marks=pytest.mark.core), False])
def test_diff_and_what_if_agree_on_random_changes(spark, monkeypatch, in_memory):
    rng, tables, expected = Random(SEED), {}, set()
    for table in (x for x in CONFIGURATION_TABLES if x in ATTRIBUTES):
        rows = []
        for at, attribute in enumerate([*ATTRIBUTES[table].values()] * 8):
            row = dict.fromkeys(TABLES[table].keys, str(at))
            row |= {x: random_value(rng, y) for x, y in ATTRIBUTES[table].items()}
            sides = {x: random_value(rng, attribute) for x in rng.choice(["ab"] * 6 + ["a", "b"])}
            for side, value in sides.items():
                rows.append(row | {"snapshot_id": side, "altered": side, attribute.column: value})
            if len(sides) == 1:
                expected.add((table, str(at), "ADDED" if "b" in sides else "REMOVED"))
            elif (
                len({*map(attribute.effective, sides.values())}) > 1
                and attribute.role is not Role.COUNT
            ):
                expected.add((table, str(at), attribute.column))
        tables[table] = as_table(table, rows)
    head = {"valid_from": datetime(2026, 1, 1, tzinfo=UTC), "status": "VALID"}
    tables["snapshots"] = as_table("snapshots", [head | {"snapshot_id": x} for x in "ab"])
    lake = MemoryTables(spark, tables=tables)
    if not in_memory:
        monkeypatch.setattr(Snapshot, "held", lambda *_: None)
    by_diff = {
        (
            x["table"],
            frozenset(x["key"].values()),
            x["attribute"] if x["change"] == "CHANGED" else x["change"],
        )
        for x in compare_snapshots(lake, "a", "b").changes
    }
    by_what_if = {
        (x.table, frozenset(x.to_json()["key"].values()), what)
        for x in changed_rows(*(Snapshot.of(lake, side) for side in "ab"), CONFIGURATION_TABLES)
        for what in (x.columns if x.before and x.after else ["ADDED" if x.after else "REMOVED"])
    }
    assert by_diff == by_what_if, f"CLWL_SEED={SEED}"
    # A key with two numbers is another member's copy of a queue-sharing group's queue.
    assert {x[0] for x in by_diff if len(x[1]) > 1} <= {"queues", "queue_status"}
    assert {(x, *y, z) for x, y, z in by_diff if len(y) == 1} == expected, f"CLWL_SEED={SEED}"


@pytest.mark.parametrize(
    ("table", "column", "value", "is_change"),
    [
        ("queues", "strmqos", "BESTEF", False),
        ("queues", "clwluseq", "LOCAL", True),
        ("queue_managers", "clwluseq", "LOCAL", False),
        ("topics", "pub_enabled", True, True),
        ("channel_status", "backlog", 7, False),
    ],
)
def test_spelling_out_a_value_is_stored_but_is_a_change_only_if_it_matters(
    table, column, value, is_change
):
    assert stored_values(table).differing({}, {column: value}) == [column]
    assert bool(effective_values(table).differing({}, {column: value})) == is_change
