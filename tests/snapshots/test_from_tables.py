"""A cluster configuration is read from a user's tables: CSV, Parquet, Delta or DataFrames."""

import gzip

import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from deltalake import DeltaTable, write_deltalake

import clwl_spark as cw
from clwl_spark.errors import InputError, TopologyError, UsageError
from clwl_spark.snapshots import from_frames
from clwl_spark.snapshots.from_files import Files
from clwl_spark.snapshots.from_frames import open_tables
from clwl_spark.snapshots.from_tables import find_table_files, read_table_files
from clwl_spark.snapshots.table_history import read_whole
from clwl_spark.snapshots.table_values import InvalidRowsError

QUEUES = "qmgr,queue,cluster,clwlrank\nQM1,007,,\nQM2,NA,SALES,5\n"
ROWS = [
    {"qmgr": "QM1", "queue": "007", "cluster": "", "clwlrank": None},
    {"qmgr": "QM2", "queue": "NA", "cluster": "SALES", "clwlrank": 5},
]
STATUS = """Starting MQSC for queue manager QM1.
AMQ8417I: Display Channel Status details.
   CHANNEL(TO.QM2) CHLTYPE(CLUSSDR) RQMNAME(QM2) STATUS(RETRYING)
"""


def read(folder, files):
    for name, content in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if isinstance(content, pa.Table):
            pq.write_table(content, path)
        else:
            path.write_bytes(content if isinstance(content, bytes) else content.encode())
    found = find_table_files([folder], Files([folder]).sources())
    tables = {name: read_table_files(parts, None) for name, parts in found.items()}
    return cleaned(tables)


def cleaned(tables, fields=None):
    """Return the columns that each table has, as a lake would store them."""
    stored = {}
    for each in open_tables(None, tables, fields or {}):
        rows, invalid = read_whole(each)
        if invalid:
            raise InvalidRowsError(invalid)
        stored[each.table.name] = rows.select(each.columns).to_pylist()
    return stored


@pytest.mark.parametrize(
    "files",
    [
        {"queues.csv": QUEUES, "README.md": "Exported every night."},
        {"QUEUES.CSV": QUEUES.upper().replace(",", ";").encode("utf-16")},
        {"queues.csv.gz": gzip.compress(f"{QUEUES},,,\n".encode())},
        {"queues.csv": ',qmgr,queue,cluster,clwlrank\n0,QM1,007,"",""\n1,QM2,NA,SALES,5.0\n'},
        {"queues.parquet": pa.Table.from_pylist(ROWS)},
        {"queues.parquet": pa.Table.from_pylist([row | {"tags": ["a"]} for row in ROWS])},
        {"day=1/queues.csv": QUEUES.replace("QM1,", "QM1\0\0 ,"), "day=1/notes.txt": "Hello"},
        {"queues/part-0.csv": QUEUES, "queues/part-1.csv": "", "queues/_SUCCESS": ""},
        {
            "queues/qmgr=QM1/part-0.parquet": pa.table({"queue": ["007"], "cluster": [None]}),
            "queues/qmgr=QM2/part-0.parquet": pa.Table.from_pylist(ROWS[1:]).drop_columns("qmgr"),
        },
    ],
)
def test_every_layout_gives_the_same_rows(tmp_path, files):
    assert read(tmp_path, files) == {"queues": ROWS}


@pytest.mark.parametrize(
    ("files", "named"),
    [
        ({"queues.csv": QUEUES, "chanel_status.csv": "qmgr\n"}, "channel_status"),
        ({"queues.csv": QUEUES.replace("clwlrank", "clwlrang")}, "clwlrang"),
        ({"queues.csv": QUEUES.replace("5", "5.5")}, "clwlrank"),
        ({"queues.csv": "qmgr;queue;cluster;maxdepth\nQM1;A;;5.000\n"}, "5000"),
        ({"channel_status.csv": "qmgr,channel,chltype,remote_qmgr,health\n"}, "health"),
        ({"queues.csv": f"{QUEUES}QM3,CUT"}, "Row #4"),
        ({"queues.csv": QUEUES, "channel_status.txt": "qmgr,channel\n"}, "channel_status.txt"),
        ({"queues.csv": QUEUES, "topics.xlsx": b"PK\x05\x06" + bytes(18)}, "topics.xlsx"),
        ({"queues.csv": QUEUES, "topics/part-0.json": "{}"}, "part-0.json"),
        ({"queues.csv": QUEUES, "topics.parquet": b"PAR1"}, "topics.parquet"),
        ({"queues.csv": QUEUES, "QM1.txt": STATUS}, "QM1.txt"),
        ({"queues/0.parquet": pa.Table.from_pylist(ROWS), "queues/_delta_log/0.json": ""}, "Delta"),
    ],
)
def test_a_table_that_would_be_misread_is_rejected(tmp_path, files, named):
    with pytest.raises(InputError, match=named):
        read(tmp_path, files)


def test_a_delta_table_is_read_without_its_deleted_rows(tmp_path):
    deleted = ROWS[1] | {"qmgr": "QM3"}
    write_deltalake(
        tmp_path / "queues", pa.Table.from_pylist([*ROWS, deleted]), partition_by="qmgr"
    )
    DeltaTable(tmp_path / "queues").delete("qmgr = 'QM3'")
    assert sorted(read(tmp_path, {})["queues"], key=str) == ROWS


def queue(**columns):
    return {"queues": pd.DataFrame([{"qmgr": "QM1", "queue": "A", "cluster": "C"} | columns])}


@pytest.mark.parametrize(
    ("given", "stored"),
    [
        ({"queue": "AUTH".ljust(48), "cluster": None}, {"queue": "AUTH", "cluster": ""}),
        ({"qmgr": b"QM1\0\0", "target": "lower.case "}, {"qmgr": "QM1", "target": "lower.case"}),
        ({"qtype": " qlocal ", "defbind": "NotFixed"}, {"qtype": "QLOCAL", "defbind": "NOTFIXED"}),
        ({"defbind": "MQBND_BIND_ON_OPEN"}, {"defbind": "OPEN"}),
        ({"qtype": "MQQT_ALIAS", "usage": "NULL"}, {"qtype": "QALIAS", "usage": None}),
        ({"put_enabled": "ENABLED", "qget": "enabled"}, {"put_enabled": True, "qget": ""}),
        ({"put_enabled": "N", "triggered": 1}, {"put_enabled": False, "triggered": True}),
        ({"PUT": "MQQA_PUT_INHIBITED", "TARGQ": "B"}, {"put_enabled": False, "target": "B"}),
        ({"CLWL_RANK": " 5 ", "maxdepth": 5000.0}, {"clwlrank": 5, "maxdepth": 5000}),
        ({"owner": "ops", "queue_id": 7, "usage_pct": 0.5, "scope": "prod", "DEFPRTY": 1}, {}),
    ],
)
def test_values_are_cleaned_and_other_columns_are_ignored(given, stored):
    (row,) = cleaned(queue(**given))["queues"]
    assert row == {"qmgr": "QM1", "queue": "A", "cluster": "C"} | stored


def test_columns_are_mapped_for_one_table_or_for_all():
    tables = {
        "queue_managers": pd.DataFrame({"Host": ["QM1"], "name": ["first"]}),
        "queues": pd.DataFrame([{"host": "QM1", "name": "A", "cluster": "", "usage": "high"}]),
    }
    assert cleaned(tables, {"qmgr": "HOST", "queues.queue": "name", "queues.usage": ""}) == {
        "queue_managers": [{"qmgr": "QM1"}],
        "queues": [{"qmgr": "QM1", "queue": "A", "cluster": ""}],
    }
    assert cleaned(queue(clwlrang=1), {"clwlrank": ""}) == cleaned(queue())


@pytest.mark.parametrize(
    "fields", [{"queues.qeue": "queue"}, {"qeues.queue": "queue"}, {"usage": "qeue"}]
)
def test_a_misspelled_mapping_is_rejected(fields):
    with pytest.raises((InputError, UsageError), match="qeue"):
        cleaned(queue(), fields)


@pytest.mark.core
@pytest.mark.parametrize("rows_in_memory", [100, 1])
def test_all_invalid_rows_are_reported_at_once(spark, monkeypatch, rows_in_memory):
    monkeypatch.setattr(from_frames, "MAX_ROWS_IN_MEMORY", rows_in_memory)
    queues = [("QM1", "A", "C", "10"), ("QM1", "B", "C", "high"), ("QM1", " ", "C", "1")]
    tables = {
        "queue_managers": pd.DataFrame({"qmgr": ["QM1", "QM1 "]}),
        "queues": spark.createDataFrame(queues, ["qmgr", "queue", "cluster", "clwlrank"]),
    }
    with pytest.raises(TopologyError, match=r"(?s)more than once.*'high'") as raised:
        cw.topology(tables)
    faults = {(row.column, row.value) for row in raised.value.rows}
    assert faults == {("qmgr", "QM1"), ("clwlrank", "10"), ("clwlrank", "high"), ("queue", " ")}


@pytest.mark.core
def test_a_table_that_is_too_large_for_the_driver_is_cleaned_too(spark, monkeypatch):
    monkeypatch.setattr(from_frames, "MAX_ROWS_IN_MEMORY", 1)
    queues = [("QM1", "A  ", "", "qlocal", "disabled"), ("QM1", "B", "", "qlocal", "enabled")]
    tables = {
        "queue_managers": pd.DataFrame({"qmgr": ["QM1"]}),
        "queues": spark.createDataFrame(queues, ["qmgr", "queue", "cluster", "qtype", "put"]),
    }
    puts = pd.DataFrame({"qmgr": "QM1", "object_name": ["A", "B"], "put_time": "2026-09-14T09:00Z"})
    with cw.topology(tables) as topology:
        outcomes = cw.route(puts, topology, hops=0).collect()
    assert {row.object_name: row.reason for row in outcomes} == {"A": 2051, "B": 0}


def test_a_table_next_to_mqsc_is_not_the_configuration(tmp_path):
    script = "* Queue manager name: QM1\nDEFINE QLOCAL(A)\n"
    assert read(tmp_path, {"queues.csv": QUEUES, "QM1.mqsc": script}) == {}


@pytest.mark.core
def test_messages_are_routed_under_a_folder_of_tables(tmp_path):
    (tmp_path / "channel_status.csv").write_text("")
    (tmp_path / "queue_managers.csv").write_text("qmgr\nGATE\nHOST\n")
    (tmp_path / "cluster_channels.csv").write_text(
        "qmgr,channel,cluster\nGATE,TO.GATE,SALES\nHOST,TO.HOST,SALES\n"
    )
    queues = {"qmgr": ["HOST"], "queue": ["ORDERS  "], "cluster": ["SALES"], "qtype": ["QLOCAL"]}
    pq.write_table(pa.table(queues), tmp_path / "queues.parquet")
    put = {"qmgr": "GATE", "put_seq": 1, "put_time": "2026-09-14T09:00Z", "object_name": "ORDERS"}
    with cw.topology(tmp_path) as topology:
        (outcome,) = cw.route(pd.DataFrame([put]), topology, hops=0).collect()
    assert outcome.dest_qmgr == "HOST"
