"""Topology tables that lose a column's values or all their rows, or that may lack deletions."""

from datetime import UTC, datetime, timedelta

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark.errors import InputError
from clwl_spark.lakehouse.ingest.lost_columns import LastValues, kept_columns
from clwl_spark.lakehouse.ingest.table_states import TableCapture, split_parts
from clwl_spark.snapshots.from_frames import name_columns, read_whole
from clwl_spark.snapshots.qmgr_rows import row_owners
from clwl_spark.snapshots.table_columns import ignored_columns
from clwl_spark.snapshots.table_gaps import stated_columns
from clwl_spark.tables import QUEUES

ABSENT = object()


def at(day):
    return datetime(2026, 7, 13, tzinfo=UTC) + timedelta(days=day)


def queues(names="A", **columns):
    rows = {"qmgr": "QM1", "queue": list(names), "cluster": "C", "qtype": "QLOCAL"} | columns
    return pd.DataFrame({name: cells for name, cells in rows.items() if cells is not ABSENT})


def read(capture, qmgr):
    rows = capture.parts[qmgr].rows
    return rows.filter([owner == qmgr for owner in row_owners(rows).to_pylist()])


def completed(*exports, ignored=()):
    """Return the history of some daily exports, with the last known values."""
    history = {}
    stated = {}
    for day, export in enumerate(exports):
        (table,) = name_columns({"queues": export}, {}, ())
        rows, invalid = read_whole(table)
        assert invalid == []
        history[at(day)] = TableCapture("queues", at(day), "", "", split_parts(rows))
        stated[at(day)] = stated_columns(QUEUES, table.texts)
    return LastValues(QUEUES, stated, ignored, read).keep(history, {})


def by_day(history, column):
    """Return QM1's values of a column on each day, and whether they are those last known."""
    return [
        (read(capture, "QM1")[column].to_pylist(), column in kept_columns(capture.parts["QM1"]))
        for capture in history.values()
    ]


@pytest.mark.parametrize("null", [None, float("nan"), "NaN", "n/a", "NULL", " ", ABSENT])
def test_a_column_keeps_its_last_values_until_it_returns(null):
    lost = queues("AB", put=null)
    history = completed(queues("AB", put=["DISABLED", "ENABLED"]), lost, lost, queues(put="Y"))
    kept = ([False, True], True)
    assert by_day(history, "put_enabled") == [([False, True], False), kept, kept, ([True], False)]


@pytest.mark.parametrize(
    ("column", "value", "stored", "null"),
    [
        ("clwlrank", 5, 5, None),
        ("cluster", "C", "C", None),
        ("qget", "ENABLED", "", None),
        ("streamq", "COPY", "COPY", "n/a"),
        ("triggered", "YES", True, None),
    ],
)
def test_any_kind_of_column_can_be_lost(column, value, stored, null):
    history = completed(queues(**{column: value}), queues(**{column: null}))
    assert by_day(history, column)[1] == ([stored], True)


@pytest.mark.parametrize(
    ("before", "now"),
    [
        pytest.param(queues("AB", clwlrank=[5, None]), queues("AB"), id="rarely set"),
        pytest.param(queues("AB", clwlrank=5), queues("AB", clwlrank=[5, None]), id="one cleared"),
        pytest.param(queues(trigger="YES"), queues(trigger="NO"), id="stored as null"),
        pytest.param(queues(streamq="B"), queues(streamq="", cluster=""), id="stated blank"),
        pytest.param(queues(streamq="n/a"), queues(streamq="n/a", put="N"), id="never set"),
        pytest.param(queues(qtype="QALIAS", target="B"), queues(), id="another type"),
        pytest.param(queues("A", clwlrank=5), queues("B"), id="another object"),
    ],
)
def test_an_ordinary_change_is_no_gap(before, now):
    assert kept_columns(completed(before, now)[at(1)].parts["QM1"]) == []


def test_a_new_object_does_not_end_the_gap_and_another_queue_manager_does_not_hide_it():
    other = queues(put="ENABLED", qmgr="QM2")
    later = pd.concat([queues("AB"), other])
    history = completed(pd.concat([queues(put="DISABLED"), other]), later, later)
    assert by_day(history, "put_enabled")[1:] == [([False, None], True)] * 2
    assert kept_columns(history[at(2)].parts["QM2"]) == []


def test_the_row_of_a_deleted_object_does_not_hide_the_gap():
    later = queues("AB", put=[None, "ENABLED"], is_deleted=[False, True])
    assert by_day(completed(queues(put="DISABLED"), later), "put_enabled")[1] == ([False], True)


def test_an_export_that_comes_late_reveals_the_gap_of_a_stored_one():
    stored = {at(1): completed(queues(), queues())[at(1)]}
    history = completed(queues(put="DISABLED")) | stored
    assert by_day(LastValues(QUEUES, {}, (), read).keep(history, stored), "put_enabled")[1][1]


@pytest.mark.parametrize(
    ("fields", "ignore", "is_ignored"),
    [
        ({}, ["queues.put_enabled"], True),
        ({}, ["PUT"], True),
        ({"put_inhibited": "locked"}, ["locked"], True),
        ({"queues.put_enabled": ""}, [], True),
        ({}, ["*", "queues.p*", "topics.put"], False),
    ],
)
def test_only_its_name_lets_a_column_lose_its_values(fields, ignore, is_ignored):
    assert ignored_columns(QUEUES, fields, ignore) == ({"put_enabled"} if is_ignored else set())


@pytest.fixture
def lake(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


def estate(**columns):
    return {"queue_managers": pd.DataFrame({"qmgr": ["QM1"]}), "queues": queues(**columns)}


def export(day, **columns):
    return {name: rows.assign(at=at(day)) for name, rows in estate(**columns).items()}


def put(day):
    return pd.DataFrame({"qmgr": ["QM1"], "object_name": "A", "put_time": at(day + 0.5)})


def newest_state(lake):
    """Return PUT in the newest snapshot, and the columns that its log has as lost."""
    heads = lake.tables.in_memory("snapshots").to_pylist()
    _, name = max((head["valid_from"], head["snapshot_id"]) for head in heads)
    (queue,) = lake.tables.in_memory("queues", "snapshot_id", [name]).to_pylist()
    (capture,) = lake.tables.in_memory("capture_log", "snapshot_id", [name]).to_pylist()
    return queue["put_enabled"], capture["lost_columns"]


@pytest.mark.core
def test_a_lost_column_is_a_doubt_until_one_job_ignores_it(lake):
    lake.ingest(export(0, put="ENABLED"), as_of="at")
    lake.ingest(export(1), as_of="at")
    job = lake.daily(export(2), put(2), as_of="at")
    assert job.verdict == "unknown"
    assert "--ignore-columns queues.put`" in str(job.to_json())
    assert "ignore_columns='queues.put'" in str(job)
    assert newest_state(lake) == (True, "queues.put_enabled")

    assert lake.daily(export(2), as_of="at", ignore_columns="queues.put").verdict == "ok"
    lake.ingest(export(3), as_of="at")
    assert newest_state(lake) == (None, None)


@pytest.mark.core
@pytest.mark.parametrize("method", ["ingest", "ingest_frames"])
def test_tables_without_times_keep_a_lost_column_too(lake, method):
    def ingest(day, ignore=(), **columns):
        store = getattr(lake, method)
        store(estate(**columns), f"day-{day}", valid_from=at(day), ignore_columns=ignore)
        return newest_state(lake)

    ingest(0, put="DISABLED")
    assert ingest(1) == ingest(2, put=None) == (False, "queues.put_enabled")
    assert ingest(2, ignore=["put"]) == ingest(3) == (None, None)


@pytest.mark.core
def test_an_empty_table_does_not_count_as_left_out(lake, tmp_path):
    lake.ingest(export(0), as_of="at")
    folder = tmp_path / "tables"
    folder.mkdir()
    export(1)["queue_managers"].to_csv(folder / "queue_managers.csv", index=False)
    (folder / "topics.csv").touch()
    for content in ("", "qmgr,queue,cluster,qtype,at\n"):
        (folder / "queues.csv").write_text(content)
        with pytest.raises(InputError, match="'queues' is empty"):
            lake.ingest(folder, as_of="at")
    (folder / "queues.csv").unlink()
    assert lake.ingest(folder, as_of="at").to_json()["repeat"]
    assert len(lake.snapshots()) == 1


@pytest.mark.core
def test_a_history_that_has_shown_no_deletion_is_ok_and_gets_one_reminder(lake):
    tables = estate(valid_from=at(0), valid_to=None)
    first, second = (lake.daily(tables, put(10), as_of="valid_from") for _ in range(2))
    assert (first.verdict, second.verdict) == ("ok", "ok")
    assert ["hard_deletes" in str(job.to_json()) for job in (first, second)] == [True, False]
