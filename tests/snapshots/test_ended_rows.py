"""Rows of a history that have ended, mark a deletion, or are later pruned or corrected."""

from datetime import UTC, datetime

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark.snapshots.from_frames import name_columns, snapshot_rows
from clwl_spark.snapshots.table_columns import UnmatchedColumnsError
from clwl_spark.snapshots.table_history import TableHistory
from clwl_spark.snapshots.table_values import InvalidRowsError

STEADY = ("B", "ENABLED", 1, None)
OUTAGE = [("A", "ENABLED", 1, 4), ("A", "DISABLED", 4, 6), ("A", "ENABLED", 6, None)]


def at(hour):
    return hour and datetime(2026, 10, 5, hour, tzinfo=UTC)


def queues(*rows):
    rows = [(queue, put, at(start), at(end)) for queue, put, start, end in rows]
    frame = pd.DataFrame(rows, columns=["queue", "put", "dbt_valid_from", "dbt_valid_to"])
    return frame.assign(qmgr="QM1", cluster="", qtype="QLOCAL")


def current_queues(rows, fields=None):
    tables = name_columns({"queues": rows}, fields or {}, ["dbt_*", "_*"])
    return snapshot_rows(tables, "now")["queues"]["queue"].to_pylist()


@pytest.mark.core
def test_no_wildcard_hides_the_row_with_which_dbt_marks_a_deletion():
    rows = queues(("A", "ENABLED", 1, 4), ("A", "ENABLED", 4, None), STEADY)
    rows["dbt_is_deleted"] = ["False", "True", "False"]
    (table,) = name_columns({"queues": rows}, {"as_of": "dbt_valid_from"}, ["dbt_*"])
    captures = TableHistory(table, UTC).read([at(1), at(4)])
    assert [rows["queue"].to_pylist() for rows in captures.values()] == [["A", "B"], ["B"]]


@pytest.mark.parametrize(
    ("field", "fields", "present"),
    [
        ("_fivetran_deleted", {}, ["B"]),
        ("gone", {"is_deleted": "gone"}, ["B"]),
        ("is_deleted", {"is_deleted": ""}, ["A", "B"]),
    ],
)
def test_a_flagged_row_is_left_out_of_a_table_of_one_time(field, fields, present):
    rows = queues(("A", "ENABLED", 1, None), STEADY).assign(**{field: [True, None]})
    assert current_queues(rows, fields) == present


def test_an_unreadable_deletion_flag_is_invalid():
    with pytest.raises(InvalidRowsError, match="is_deleted"):
        current_queues(queues(STEADY).assign(is_deleted="maybe"))


@pytest.mark.core
def test_an_ended_row_is_not_taken_for_a_current_one():
    rows = queues(("A", "ENABLED", 1, 4), STEADY)
    with pytest.raises(InvalidRowsError, match="valid_to"):
        current_queues(rows)
    assert current_queues(rows, {"valid_to": ""}) == ["A", "B"]
    assert current_queues(rows.assign(dbt_valid_to=["9999-12-31", None])) == ["A", "B"]


def test_no_field_is_offered_for_ignoring_while_a_required_column_is_missing():
    channels = pd.DataFrame({"qmgr": ["QM1"], "name": "TO.QM1", "cluster": "C", "weight": 75})
    with pytest.raises(UnmatchedColumnsError, match="clwlwght") as raised:
        name_columns({"cluster_channels": channels}, {}, ())
    assert "--ignore-columns" not in str(raised.value)


def hours_of_a(lake):
    """Return A's state in the hours from 1 to 8: enabled, disabled or absent."""
    puts = {
        row["snapshot_id"]: "E" if row["put_enabled"] else "D"
        for row in lake.tables.in_memory("queues").to_pylist()
        if row["queue"] == "A"
    }
    # A correction has the name of the snapshot that it replaces, and a suffix.
    heads = lake.tables.in_memory("snapshots").to_pylist()
    starts = sorted({(head["valid_from"], head["snapshot_id"]) for head in heads})
    in_force = [max(start for start in starts if start[0] <= at(hour))[1] for hour in range(1, 9)]
    return "".join(puts.get(name, "-") for name in in_force)


@pytest.mark.core
@pytest.mark.parametrize(
    ("deliveries", "expected"),
    [
        pytest.param([OUTAGE, OUTAGE[1:], OUTAGE[2:]], "EEEDDEEE", id="pruned twice"),
        pytest.param([OUTAGE[:1], []], "EEE-----", id="deleted and pruned"),
        pytest.param(
            [[("A", "ENABLED", 1, None)], [("A", "DISABLED", 4, None)]],
            "EEEDDDDD",
            id="only current rows",
        ),
        pytest.param(
            [OUTAGE, [OUTAGE[0], ("A", "DISABLED", 4, 8), ("A", "ENABLED", 8, None)]],
            "EEEDDDDE",
            id="later end",
        ),
        pytest.param(
            [[("A", "ENABLED", 1, None)], [("A", "ENABLED", 3, None)]], "--EEEEEE", id="later start"
        ),
        pytest.param([OUTAGE[:1], [("C", "ENABLED", 1, 4)]], "--------", id="corrected name"),
        pytest.param([OUTAGE, [("A", "ENABLED", 1, None)]], "EEEDDEEE", id="older export"),
    ],
)
def test_pruning_keeps_the_past_and_a_correction_changes_it(spark, tmp_path, deliveries, expected):
    with cw.lake(tmp_path, spark=spark, create=True) as lake:
        for rows in deliveries:
            tables = {"queue_managers": pd.DataFrame({"qmgr": ["QM1"]})}
            lake.ingest(tables | {"queues": queues(STEADY, *rows)}, as_of="dbt_valid_from")
        assert hours_of_a(lake) == expected
