"""A cluster configuration is read from a user's tables: CSV, Parquet, Delta or DataFrames."""

import gzip
import shlex
from pathlib import Path

import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from deltalake import DeltaTable, write_deltalake

import clwl_spark as cw
from clwl_spark import cli
from clwl_spark.errors import InputError, TopologyError, UsageError
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.from_files import Files, parse_files
from clwl_spark.snapshots.from_frames import name_columns, read_whole, snapshot_rows
from clwl_spark.snapshots.from_tables import find_table_files, read_table_files
from clwl_spark.snapshots.table_columns import UnmatchedColumnsError
from clwl_spark.snapshots.table_history import content_digest
from clwl_spark.snapshots.table_values import InvalidRowsError

SAMPLES = Path(__file__).parents[2] / "data" / "samples"
QUEUES = "qmgr,queue,cluster,qtype,clwlrank\nQM1,007,,QLOCAL,\nQM2,NA,SALES,QLOCAL,5\n"
ROWS = [
    {"qmgr": "QM1", "queue": "007", "cluster": "", "qtype": "QLOCAL", "clwlrank": None},
    {"qmgr": "QM2", "queue": "NA", "cluster": "SALES", "qtype": "QLOCAL", "clwlrank": 5},
]
STATUS = """Starting MQSC for queue manager QM1.
AMQ8417I: Display Channel Status details.
   CHANNEL(TO.QM2) CHLTYPE(CLUSSDR) RQMNAME(QM2) STATUS(RETRYING)
"""
CHANNEL = "qmgr,channel,chltype,remote_qmgr"


def read(folder, files, fields=None):
    for name, content in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if isinstance(content, pa.Table):
            pq.write_table(content, path)
        else:
            path.write_bytes(content if isinstance(content, bytes) else content.encode())
    found = find_table_files([folder], Files([folder]).sources())
    tables = {name: read_table_files(parts, None, fields or {}) for name, parts in found.items()}
    return cleaned(tables, fields, ignore=["tags"])


def cleaned(tables, fields=None, ignore=()):
    """Return the columns that each table has, as a lake would store them."""
    stored = {}
    for each in name_columns(tables, fields or {}, ignore):
        rows, invalid = read_whole(each)
        if invalid:
            raise InvalidRowsError(invalid)
        columns = [
            name for name in rows.column_names if name in each.columns or rows[name].drop_null()
        ]
        stored[each.table.name] = rows.select(
            [name for name in columns if name != "observer"]
        ).to_pylist()
    return stored


@pytest.mark.parametrize(
    "files",
    [
        {"queues.csv": QUEUES, "README.md": "Exported every night."},
        {"QUEUES.CSV": QUEUES.upper().replace(",", ";").encode("utf-16")},
        {"queues.csv.gz": gzip.compress(f"{QUEUES},,,,\n".encode())},
        {
            "queues.csv": ',qmgr,queue,cluster,type,clwlrank\n0,QM1,007,"",local,""\n'
            "1,QM2,NA,SALES,local,5.0\n"
        },
        {"queues.csv": f"sep=,\r\nOur queues\r\n\r\n{QUEUES}   \n"},
        {"queues.csv": QUEUES + QUEUES.replace("QLOCAL", "qlocal ")},
        {"queues.parquet": pa.Table.from_pylist(ROWS)},
        {"queues.parquet": pa.Table.from_pylist([row | {"tags": ["a"]} for row in ROWS])},
        {"day=1/queues.csv": QUEUES.replace("QM1,", "QM1\0\0 ,"), "day=1/notes.txt": "Hello"},
        {"queues/part-0.csv": QUEUES, "queues/part-1.csv": "", "queues/_SUCCESS": ""},
        {
            "queues/qmgr=QM1/part-0.parquet": pa.Table.from_pylist(ROWS[:1]).drop_columns("qmgr"),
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
        ({"channel_status.csv": f"{CHANNEL}\nQM1,TO.QM2,CLUSSDR,QM2\n"}, "no column 'status'"),
        ({"channel_status.csv": f"{CHANNEL},status\nQM1,TO.QM2,CLUSSDR,QM2,\n"}, "no status"),
        ({"channel_status.csv": f"{CHANNEL},status\nQM1,TO.QM2,CLUSSDR,QM2,n/a\n"}, "no status"),
        ({"channel_status.csv": f"{CHANNEL},status\nQM1,NaN,CLUSSDR,QM2,STOPPED\n"}, "for null"),
        ({"cluster_channels.csv": "qmgr,channel,cluster,usedlq\nQM1,A,C,0\n"}, "1 = NO"),
        ({"queues.csv": f"{QUEUES}QM3,CUT"}, "line 4"),
        ({"queues.csv": QUEUES.replace("NA", '"NA')}, "line 3"),
        ({"queues.csv": QUEUES.replace("NA", "MY QUEUE")}, "MY QUEUE"),
        ({"queues.csv": QUEUES + "QM2,NA,SALES,QLOCAL,6"}, "more than once"),
        ({"queues.csv": "qmgr,queue,cluster,target\nQM1,A,,\n"}, "qtype"),
        ({"queues.csv": "qmgr,queue,cluster,type,clusnl\nQM1,A,,QLOCAL,BOTH\n"}, "namelist"),
        ({"cluster_channels.csv": "qmgr,channel,cluster,chltype\nQM1,A,C,CLUSSDR\n"}, "CLUSRCVR"),
        ({"queues.csv": "snapshot_id,qmgr,queue,cluster\n1,QM1,A,\n2,QM1,A,\n"}, "snapshots"),
        ({"queues.csv": QUEUES, "channel_status.txt": "qmgr,channel\n"}, "channel_status.txt"),
        ({"queues.csv": QUEUES, "topics.xlsx": b"PK\x05\x06" + bytes(18)}, "topics.xlsx"),
        ({"queues.csv": QUEUES, "topics/part-0.json": "{}"}, "part-0.json"),
        ({"queues.csv": QUEUES, "topics.parquet": b"PAR1"}, "topics.parquet"),
        ({"queues.csv": QUEUES, "QM1.txt": STATUS}, "QM1.txt"),
        (
            {
                "channel_status.csv": f"{CHANNEL},status\nQM1,TO.QM2,CLUSSDR,QM2,RETRYING\n",
                "QM1.mqsc": "* Queue manager name: QM1\nDEFINE QLOCAL(A)\n",
            },
            "channel_status.csv",
        ),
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


QUEUE = {"qmgr": "QM1", "queue": "A", "cluster": "C", "qtype": "QLOCAL"}


def queue(**columns):
    return {"queues": pd.DataFrame([QUEUE | columns])}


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
        ({"clwluseq": "MQCLWL_USEQ_AS_Q_MGR", "CLUSNL": " "}, {"clwluseq": "QMGR"}),
        (
            {"qtype": "MQCQT_Q_MGR_ALIAS", "trigger": "MQTC_ON"},
            {"qtype": "QREMOTE", "triggered": True},
        ),
        ({"qtype": None, "target": "B"}, {"qtype": "QALIAS", "target": "B"}),
        ({"qtype": "", "rqmname": "QM2"}, {"qtype": "QREMOTE", "rqmname": "QM2"}),
        ({"qtype": None, "usage": "XMITQ"}, {"usage": "XMITQ"}),
    ],
)
def test_values_are_cleaned_and_completed(given, stored):
    assert cleaned(queue(**given))["queues"] == [QUEUE | stored]


@pytest.mark.core
@pytest.mark.parametrize(
    ("column", "field", "value", "is_enabled"),
    [
        ("put_enabled", "put_inhibited", "Yes", False),
        ("put_enabled", "InhibitPut", 0, True),
        ("put_enabled", "put_inhibited", "Allowed", True),
        ("put_enabled", "not_disabled", True, True),
        ("put_enabled", "accepts", "N", False),
        ("put_inhibited", "locked", 1, False),
        ("put_inhibited", "locked", "MQQA_PUT_INHIBITED", False),
    ],
)
def test_a_negative_flag_is_read_rightly(column, field, value, is_enabled):
    (row,) = cleaned(queue(**{field: value}), {column: field})["queues"]
    assert row["put_enabled"] is is_enabled


@pytest.mark.core
def test_one_error_has_all_unused_columns_and_the_options_that_ignore_them():
    tables = queue(**{"inhibit_put": 1, "Cost [EUR]": 2})
    tables["queue_managers"] = pd.DataFrame({"qmgr": ["QM1"], "etl_run": 7})
    with pytest.raises(UnmatchedColumnsError) as raised:
        cleaned(tables)
    (line,) = (line for line in str(raised.value).splitlines() if line.startswith("--"))
    patterns = shlex.split(line)[1::2]
    assert len(patterns) == 3
    assert cleaned(tables, ignore=patterns)["queues"] == [QUEUE]
    assert cleaned(tables, ignore=["queues.*", "ETL_*"])["queues"] == [QUEUE]
    with pytest.raises(UnmatchedColumnsError, match="etl_run"):
        cleaned(tables, ignore=["queues.*"])


def test_a_quoted_blank_is_not_null_and_a_mapped_header_is_found_below_a_title(tmp_path):
    files = {"queue_managers.csv": 'Estate\nHOST,DEADQ\nQM1,""\n\nQM2,\n'}
    rows = read(tmp_path, files, {"qmgr": "HOST"})["queue_managers"]
    assert [row["deadq"] for row in rows] == ["", None]


def test_a_status_whose_channel_has_become_a_number_is_invalid():
    status = {"qmgr": ["QM1"], "channel": 7, "chltype": "CLUSSDR", "status": "RETRYING"}
    rows = pd.DataFrame(status).assign(remote_qmgr=float("nan"))
    for table in (rows, pa.Table.from_pandas(rows)):
        with pytest.raises(InvalidRowsError) as raised:
            cleaned({"channel_status": table})
        assert [row.column for row in raised.value.rows] == ["channel"]


@pytest.mark.parametrize("partner", [" ", None, "n/a"])
def test_a_status_without_a_partner_gets_the_owners_of_its_channel(partner):
    channels = {"qmgr": ["QM2", "QM3", "QM4"], "channel": ["TO.QM2", "ALL", "ALL"], "cluster": "C"}
    status = {"qmgr": "QM1", "channel": ["TO.QM2", "ALL"], "chltype": "MQCHT_CLUSSDR"}
    status |= {"RQMNAME": partner, "status": "RETRYING"}
    tables = {"cluster_channels": pd.DataFrame(channels), "channel_status": pd.DataFrame(status)}
    rows = snapshot_rows(name_columns(tables, {}, ()), "S")["channel_status"].to_pylist()
    partners = {(row["channel"], row["remote_qmgr"]) for row in rows}
    assert partners == {("TO.QM2", "QM2"), ("ALL", "QM3"), ("ALL", "QM4")}


@pytest.mark.parametrize("sample", ["topology", "tutorial/tuesday/dumps"])
def test_the_tables_of_a_snapshot_read_back_without_options(sample):
    parsed = parse_files(Files([SAMPLES / sample]), "S").tables
    tables = {name: rows for name, rows in parsed.items() if name in CONTENT}
    for name, rows in snapshot_rows(name_columns(tables, {}, ()), "S").items():
        assert content_digest(rows) == content_digest(tables[name]), name


def test_columns_are_mapped_for_one_table_or_for_all():
    tables = {
        "queue_managers": pd.DataFrame({"Host": ["QM1"], "name": ["first"]}),
        "queues": pd.DataFrame(
            [{"host": "QM1", "name": "A", "cluster": "", "usage": "high", "type": "QLOCAL"}]
        ),
    }
    assert cleaned(
        tables, {"qmgr": "HOST", "queues.queue": "name", "queues.usage": ""}, ["name"]
    ) == {
        "queue_managers": [{"qmgr": "QM1"}],
        "queues": [{"qmgr": "QM1", "queue": "A", "cluster": "", "qtype": "QLOCAL"}],
    }
    assert cleaned(queue(), {"queues.cluster": ""})["queues"] == [QUEUE | {"cluster": ""}]


@pytest.mark.parametrize(
    "fields", [{"queues.qeue": "queue"}, {"qeues.queue": "queue"}, {"usage": "qeue"}]
)
def test_a_misspelled_mapping_is_rejected(fields):
    with pytest.raises((InputError, UsageError), match="qeue"):
        cleaned(queue(), fields)


@pytest.mark.core
def test_all_invalid_rows_are_reported_at_once(spark):
    queues = [("QM1", "A", "C", "10"), ("QM1", "B", "C", "high"), ("QM1", " ", "C", "1")]
    tables = {
        "queue_managers": pd.DataFrame({"qmgr": ["QM1", "QM1 "], "clwluseq": ["ANY", "LOCAL"]}),
        "queues": spark.createDataFrame(
            queues, ["qmgr", "queue", "cluster", "clwlrank"]
        ).selectExpr("*", "'QLOCAL' AS qtype"),
    }
    with pytest.raises(TopologyError, match=r"(?s)more than once.*'high'") as raised:
        cw.topology(tables)
    faults = {(row.column, row.value) for row in raised.value.rows}
    assert faults == {("qmgr", "QM1"), ("clwlrank", "10"), ("clwlrank", "high"), ("queue", " ")}


def test_an_error_has_the_users_names_and_finds_a_row_without_a_key():
    rows = {"Host": "QM1", "Name": ["A", None], "cluster": "C", "TYPE": "QLOCAL", "Rank": [11, 7]}
    fields = {"qmgr": "host", "queue": "name", "clwlrank": "rank"}
    with pytest.raises(InvalidRowsError) as raised:
        cleaned({"queues": pd.DataFrame(rows)}, fields)
    assert {row.column: row.row for row in raised.value.rows} == {
        "Name": "Host=QM1, Name=, cluster=C, TYPE=QLOCAL, Rank=7",
        "Rank": "Host=QM1, Name=A, cluster=C",
    }
    assert "None" not in str(raised.value)


@pytest.mark.parametrize(
    ("table", "column", "words"),
    [
        ("cluster_channels", "usedlq", {1: "NO", 2: "YES"}),
        ("cluster_channels", "suspended", {0: "NO", 1: "YES"}),
        ("topics", "usedlq", {0: "ASPARENT", 1: "NO", 2.0: "YES"}),
        ("topics", "mcast", {0: "ASPARENT", 1: "ENABLED", 2: "DISABLED", 3: "ONLY"}),
        ("topics", "clstate", {0: "ACTIVE", 1: "PENDING", 2: "INVALID", 3: "ERROR"}),
        ("topics", "pub_inhibited", {0: "ASPARENT", 1: "DISABLED", 2: "ENABLED"}),
        ("topics", "sub_inhibited", {0: "ASPARENT", 1: "DISABLED", 2: "ENABLED"}),
        ("queue_managers", "psmode", {0: "DISABLED", 1: "COMPAT", 2: "ENABLED"}),
        ("queue_managers", "psclus", {0: "DISABLED", 1: "ENABLED"}),
        ("queues", "qscope", {1: "QMGR", 2: "CELL"}),
        ("queues", "qsgdisp", {0: "QMGR", 1: "COPY", 2: "SHARED", 3: "GROUP"}),
        ("subscriptions", "reqonly", {1: "YES", 2: "NO"}),
        ("subscriptions", "wschema", {1: "CHAR", 2: "TOPIC"}),
        ("subscriptions", "sublevel", {1.0: "1", 5.0: "5"}),
    ],
)
def test_a_pcf_number_means_what_mqs_constant_does(table, column, words):
    names = {"channel": "A", "topic": "A", "sub_name": "A", **QUEUE}

    def stored(value):
        tables = {table: pd.DataFrame([names | {column: value}])}
        (opened,) = name_columns(tables, {column: column}, ["*"])
        rows, invalid = read_whole(opened)
        assert invalid == []
        return rows.to_pylist()

    for number, word in words.items():
        assert stored(number) == stored(word), number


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


def test_a_command_without_a_lake_reads_tables(tmp_path, capsys):
    (tmp_path / "queue_managers.csv").write_text("host,owner\nQM1,us\n")
    (tmp_path / "queues.csv").write_text("host,queue,cluster,type,put\nQM1,A,,QLOCAL,DISABLED\n")
    options = "--from QM1 --object A --topology-map qmgr=host --ignore-columns owner"
    cli.main(["trace", "--files", str(tmp_path), *options.split()])
    assert "2051" in capsys.readouterr().out
