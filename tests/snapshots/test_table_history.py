"""A topology table with time columns gives its whole content at each of its times."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark.errors import UsageError
from clwl_spark.snapshots.from_frames import name_columns, snapshot_rows
from clwl_spark.snapshots.table_history import TableHistory, uncertain_period
from clwl_spark.snapshots.table_values import InvalidRowsError

PARIS = ZoneInfo("Europe/Paris")
COLUMNS = ["queue", "put", "dbt_valid_from", "dbt_valid_to"]


def at(hour):
    return datetime(2026, 10, 25, hour, tzinfo=UTC)


def queues(*rows):
    frame = pd.DataFrame(rows, columns=COLUMNS[: len(rows[0])])
    return frame.assign(qmgr="QM1", cluster="", qtype="QLOCAL")


def history(rows, zone=None, as_of="dbt_valid_from:Europe/Paris"):
    (table,) = name_columns({"queues": rows}, {"as_of": as_of}, ())
    return TableHistory(table, zone)


def states(of):
    """Return PUT of each queue, by the hour in UTC."""
    captures = of.read(of.fingerprints().keys())
    assert of.invalid == []
    return {
        time.hour: {row["queue"]: row["put_enabled"] for row in rows.to_pylist()}
        for time, rows in captures.items()
    }


@pytest.mark.parametrize("open_end", [None, "NULL", "9999-12-31 23:59:59", "2200-01-01T00:00Z"])
def test_a_row_that_ends_is_a_deleted_object(open_end):
    rows = queues(
        ("A", "ENABLED", "2026-10-25 06:00", "2026-10-25 08:00"),
        ("A", "DISABLED", "2026-10-25T07:00Z", open_end),
        ("B", "ENABLED", "2026-10-25 06:00", "2026-10-25 10:00"),
    )
    expected = {5: {"A": True, "B": True}, 7: {"A": False, "B": True}, 9: {"A": False}}
    assert states(history(rows)) == expected


def test_the_end_of_a_row_does_not_change_the_earlier_times():
    kept = ("B", "ENABLED", at(5), None)
    before = history(queues(("A", "ENABLED", at(5), None), kept)).fingerprints()
    after = history(queues(("A", "ENABLED", at(5), at(7)), kept)).fingerprints()
    assert after.keys() == {at(5), at(7)}
    assert after[at(5)] == before[at(5)]


@pytest.mark.parametrize(
    ("rows", "column"),
    [
        ([("A", "ENABLED", "2026-10-25 06:00")], "dbt_valid_from"),
        ([("A", "ENABLED", at(5), "2026-10-25 09:00")], "dbt_valid_to"),
        ([("A", "ENABLED", at(5), at(4))], "dbt_valid_to"),
        ([("A", "ENABLED", at(5), at(8)), ("A", "DISABLED", at(7), None)], "queue"),
    ],
)
def test_a_time_without_a_zone_or_an_impossible_interval_is_invalid(rows, column):
    invalid = history(queues(*rows), as_of="dbt_valid_from")
    invalid.read(invalid.fingerprints().keys())
    assert [row.column for row in invalid.invalid] == [column]


@pytest.mark.core
def test_a_history_with_an_end_column_has_its_own_zone_and_exports_have_the_calls():
    versions = queues(("A", "ENABLED", "2026-10-25 06:00", None))
    unstated = history(versions, PARIS, "dbt_valid_from")
    assert unstated.fingerprints() == {}
    assert "dbt_valid_from:UTC" in unstated.invalid[0].reason
    assert list(states(history(versions, PARIS, "dbt_valid_from:UTC"))) == [6]
    assert list(states(history(versions, ZoneInfo("UTC"), "dbt_valid_from"))) == [6]

    exports = versions.drop(columns="dbt_valid_to")
    assert list(states(history(exports, PARIS, "dbt_valid_from"))) == [5]
    assert list(states(history(exports, PARIS, "dbt_valid_from:UTC"))) == [6]
    with pytest.raises(UsageError, match="time zone"):
        history(versions, PARIS, "dbt_valid_from:Paris")


@pytest.mark.parametrize(
    ("prefix", "others"),
    [
        ("DBT_", ["DBT_SCD_ID", "DBT_UPDATED_AT"]),
        ("", ["updated_at"]),
        ("_dlt_", ["_dlt_id", "_dlt_load_id"]),
    ],
)
def test_the_bookkeeping_columns_of_dbt_sqlmesh_and_dlt_need_no_option(prefix, others):
    rows = queues(("A", "ENABLED", at(5), at(7))).assign(**dict.fromkeys(others, "x"))
    rows = rows.rename(columns=lambda name: name.replace("dbt_", prefix))
    assert states(history(rows, as_of=f"{prefix}valid_from")) == {5: {"A": True}, 7: {}}


def test_versions_that_overlap_are_named_once_as_the_user_wrote_them():
    overlapping = history(
        queues(
            ("A", "ENABLED", "2026-10-25 06:00", "2026-10-25 08:00:05"),
            ("A", "DISABLED", "2026-10-25 08:00", None),
            ("B", "ENABLED", "2026-10-25 08:00:02", None),
        )
    )
    overlapping.read(overlapping.fingerprints().keys())
    (fault,) = InvalidRowsError(overlapping.invalid).rows
    assert "put=ENABLED, dbt_valid_from=2026-10-25 06:00, dbt_valid_to=2026-10-25 08" in fault.row
    assert "put=DISABLED, dbt_valid_from=2026-10-25 08:00, dbt_valid_to=" in fault.row


def test_only_an_object_that_has_ended_shows_that_deletions_are_recorded():
    rows = [("A", "ENABLED", at(3), at(7)), ("A", "DISABLED", at(7), None)]
    rows.append(("B", "ENABLED", at(5), None))
    assert history(queues(*rows)).may_lack_deletions()
    assert not history(queues(*rows, ("C", "ENABLED", at(3), at(4)))).may_lack_deletions()
    assert not history(queues(*rows).assign(dbt_is_deleted="False")).may_lack_deletions()
    of_dlt = queues(*rows).rename(columns=lambda name: name.replace("dbt_", "_dlt_"))
    assert not history(of_dlt, as_of="_dlt_valid_from").may_lack_deletions()


@pytest.mark.core
@pytest.mark.parametrize(
    ("repeated", "uncertain"),
    [
        (["ENABLED", "ENABLED"], None),
        (["DISABLED"], (at(0), at(1))),
        (["DISABLED", "ENABLED"], (at(0), None)),
    ],
)
def test_the_repeated_hour_is_uncertain_only_if_something_changes(repeated, uncertain):
    rows = [("A", put, "2026-10-25 02:00") for put in repeated]
    clocks_go_back = history(queues(("A", "ENABLED", "2026-10-25 01:00"), *rows))
    first, last = ({"A": put == "ENABLED"} for put in (repeated[0], repeated[-1]))
    assert states(clocks_go_back) == {23: {"A": True}, 0: first, 1: last}
    fingerprints = clocks_go_back.fingerprints()
    assert len(set(fingerprints.values())) == len(fingerprints)
    assert uncertain_period(fingerprints[at(0)]) == uncertain


def test_a_row_can_end_in_the_second_pass_before_the_local_time_of_its_start():
    rows = queues(
        ("A", "ENABLED", "2026-10-25 01:00", "2026-10-25 02:50"),
        ("A", "DISABLED", "2026-10-25 02:50", "2026-10-25 02:10"),
        ("A", "ENABLED", "2026-10-25 02:10", None),
    )
    changes = history(rows)
    assert all(state == {"A": True} for state in states(changes).values())
    period = uncertain_period(changes.fingerprints()[at(0).replace(minute=50)])
    assert period == (at(0).replace(minute=10), at(1).replace(minute=50))


@pytest.mark.full
@pytest.mark.parametrize(("minute", "verdict"), [(30, "unknown"), (150, "ok")])
def test_only_the_puts_of_an_uncertain_hour_are_in_doubt(spark, tmp_path, minute, verdict):
    exports = [("ENABLED", 1), ("ENABLED", 2), ("DISABLED", 2), ("ENABLED", 3), ("ENABLED", 4)]
    rows = queues(*(("A", put, f"2026-10-25 0{hour}:00") for put, hour in exports))
    tables = {"queue_managers": pd.DataFrame({"qmgr": ["QM1"]}), "queues": rows}
    put = {"qmgr": "QM1", "object_name": "A", "put_time": at(0) + timedelta(minutes=minute)}
    with cw.lake(tmp_path, spark=spark, create=True) as lake:
        job = lake.daily(
            tables, pd.DataFrame([put]), as_of="dbt_valid_from", time_zone="Europe/Paris"
        )
    assert job.verdict == verdict


@pytest.mark.core
@pytest.mark.parametrize("is_spark", [False, True])
def test_intervals_give_the_same_snapshots_as_whole_exports(spark, tmp_path, is_spark):
    far = datetime(9999, 12, 31, tzinfo=UTC)
    rows = [("A", "ENABLED", at(5), at(7)), ("A", "DISABLED", at(7), far)]
    rows += [("B", "ENABLED", at(5), at(9)), ("C", "ENABLED", at(9), None)]
    intervals = queues(*([cell and str(cell) for cell in row] for row in rows))
    if is_spark:
        intervals = spark.createDataFrame(rows, COLUMNS)
        intervals = intervals.selectExpr("*", "'QM1' AS qmgr", "'' AS cluster", "'local' AS type")
    exports = [
        (queue, put, at(hour))
        for hour in (5, 7, 9)
        for queue, put, start, end in rows
        if start <= at(hour) < (end or far)
    ]

    def stored(name, table):
        tables = {"queue_managers": pd.DataFrame({"qmgr": ["QM1"]}), "queues": table}
        with cw.lake(tmp_path / name, spark=spark, create=True) as lake:
            lake.ingest(tables, as_of="dbt_valid_from")
            return sorted(lake.tables.in_memory("queues").to_pylist(), key=str)

    expected = stored("exports", queues(*exports))
    assert len(expected) == len(exports)
    assert stored("intervals", intervals) == expected


@pytest.mark.parametrize("end", ["2026-10-25 07:59:59", "2026-10-25 07:59:59.999"])
def test_an_inclusive_end_deletes_nothing(end):
    rows = queues(("A", "ENABLED", at(5), end), ("A", "DISABLED", "2026-10-25 08:00", None))
    assert states(history(rows)) == {5: {"A": True}, 7: {"A": False}}


@pytest.mark.parametrize(
    ("column", "is_enabled"), [(None, None), ("put_enabled", True), ("put_inhibited", False)]
)
def test_a_number_in_a_field_called_put_needs_a_mapping(column, is_enabled):
    fields = {"as_of": "dbt_valid_from"} | ({column: "put"} if column else {})
    (table,) = name_columns({"queues": queues(("A", 1, at(5)))}, fields, ())
    numbers = TableHistory(table, PARIS)
    rows = numbers.read([at(5)])[at(5)]
    assert [row.column for row in numbers.invalid] == ([] if column else ["put"])
    assert column is None or rows["put_enabled"].to_pylist() == [is_enabled]


def test_a_status_without_a_partner_applies_to_each_owner_that_has_none():
    channels = pd.DataFrame({"qmgr": ["H1", "H2", "H3"], "channel": "TO.H", "cluster": "C"})
    status = pd.DataFrame({"remote_qmgr": ["H1", ""], "status": ["RUNNING", "RETRYING"]})
    status = status.assign(qmgr="APP", channel="TO.H", chltype="CLUSSDR")
    tables = name_columns({"cluster_channels": channels, "channel_status": status}, {}, ())
    rows = snapshot_rows(tables, "now")["channel_status"].to_pylist()
    statuses = {row["remote_qmgr"]: row["status"] for row in rows}
    assert statuses == {"H1": "RUNNING", "H2": "RETRYING", "H3": "RETRYING"}
