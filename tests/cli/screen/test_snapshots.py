"""How differences and snapshots look on the screen, without Spark."""

import pytest
from support.output.screens import lines_of

from clwl_spark.cli.screen.snapshots import attribute_text, render_diff, snapshots_table
from clwl_spark.lakehouse.stored_snapshots.listing import SnapshotEntry
from clwl_spark.snapshots.comparison import CONFIGURATION_TABLES, WRITABLE, effective_values
from clwl_spark.snapshots.diff import SnapshotDiff


def shown(*parts):
    return "\n".join(lines_of(*parts, width=160))


def change(queue, kind, attribute, old, new, cluster=""):
    key = {"observer": "*", "qmgr": "QM1", "queue": queue, "cluster": cluster}
    values = {"attribute": attribute, "old": old, "new": new}
    return {"table": "queues", "key": key, "change": kind, **values}


FOUND = SnapshotDiff(
    "monday",
    "tuesday",
    (
        change("[red]Q", "CHANGED", "target", "", "T"),
        change("[red]Q", "CHANGED", "clwlrank", None, 7),
        change("B.Q", "ADDED", "put_enabled", None, False),
    ),
)


def entry(name, rows, **more):
    counts = {**dict.fromkeys(WRITABLE, 0), **rows}
    head = {"valid_from": None, "status": "VALID", "being_written": False, "source": None}
    head |= {"base_changed": False}
    return SnapshotEntry(name, **{**head, "base": None, "loaded_at": None, **more}, rows=counts)


def test_counts_are_of_rows_and_not_of_attributes():
    assert FOUND.counts == {"queues": {"added": 1, "removed": 0, "changed": 1}}
    assert "2 objects: 1 added, 1 changed" in shown(*render_diff(FOUND))


def test_differences_have_mqsc_keywords_and_values_and_names_are_no_markup():
    text = shown(*render_diff(FOUND))
    assert "QUEUE([red]Q): TARGET(' ') -> TARGET(T), CLWLRANK(0) -> CLWLRANK(7)" in text
    assert "QUEUE(B.Q) PUT(DISABLED)" in text


def test_a_queue_that_leaves_its_cluster_is_one_change():
    changes = [change("Q", "ADDED", x, None, y) for x, y in (("qtype", "QLOCAL"), ("clwlrank", 0))]
    changes.append(change("Q", "REMOVED", "qtype", "QLOCAL", None, cluster="SALES"))
    text = shown(*render_diff(SnapshotDiff("a", "b", tuple(changes))))
    assert text.endswith("changed: QUEUE(Q): CLUSTER(SALES) -> CLUSTER(' ')")


@pytest.mark.parametrize("table", CONFIGURATION_TABLES)
def test_no_column_name_is_shown(table):
    compared = effective_values(table)
    key = dict.fromkeys(compared.keys, "K")
    head = {"table": table, "key": key, "change": "CHANGED", "old": None, "new": None}
    changes = tuple({**head, "attribute": x} for x in compared.columns)
    text = shown(*render_diff(SnapshotDiff("a", "b", changes)))
    assert "_" not in text
    assert "None" not in text


@pytest.mark.parametrize(
    ("table", "column", "value", "text"),
    [
        ("topics", "pub_enabled", None, "PUB(ASPARENT)"),
        ("queues", "triggered", None, "NOTRIGGER"),
        ("queues", "qget", "", "GET(ENABLED)"),
        ("cluster_channels", "suspended", True, "SUSPEND(YES)"),
        ("authorities", "authorities", "GET,PUT", "AUTHLIST(GET,PUT)"),
    ],
)
def test_a_stored_value_is_written_as_mq_writes_it(table, column, value, text):
    assert attribute_text(table, column, value) == text


def test_of_tables_those_with_rows_are_told():
    listed = [entry("a", {"queues": 1200}), entry("b", {}, being_written=True, base="a")]
    text = shown(snapshots_table(listed))
    assert "2 snapshots" in text
    assert "1,200" in text
    assert "topics" not in text
    assert "being written" in text
