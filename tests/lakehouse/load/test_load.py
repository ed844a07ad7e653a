"""Puts in many forms become messages, each content once; what cannot be read is told."""

import io
import json
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pyarrow as pa
import pyarrow.feather
import pyarrow.parquet as pq
import pytest
from lakehouse.load.loading_laws import read

from clwl_spark.lakehouse.load.load import load as load_files
from clwl_spark.lakehouse.load.loaded.contents import LoadedContents
from clwl_spark.lakehouse.load.model import FileOptions
from clwl_spark.lakehouse.store.backends import SparkBackend
from clwl_spark.logs import ignore_progress
from clwl_spark.tables import MESSAGES
from clwl_spark.tables.puts.cells import ReadOptions, convert_to_messages

pytestmark = pytest.mark.full

PUTS = """qmgr,put_time,object_name,bind,open_id,message_id,persistent,msg_length
QM1,2026-09-14T08:00:00Z,ORDERS,NOT_FIXED,,0A0B,true,100
QM1,2026-09-14T08:00:02.5+00:00,ORDERS,ON_OPEN,7,,no,
QM2,2026-09-14T10:00:01+02:00,STOCK,,,,,
QM1,2026-09-14T08:00:01Z,STOCK,as_q_def,,,,5
"""
EXPECTED = [
    ("QM1", 1, "08:00:00", "ORDERS", "NOT_FIXED", None),
    ("QM1", 2, "08:00:01", "STOCK", "AS_Q_DEF", None),
    ("QM1", 3, "08:00:02", "ORDERS", "ON_OPEN", 7),
    ("QM2", 1, "08:00:01", "STOCK", None, None),
]


def messages(lake):
    rows = lake.read("messages").orderBy("qmgr", "put_seq").collect()
    return [
        (
            x.qmgr, x.put_seq, x.put_time.astimezone(UTC).strftime("%H:%M:%S"), x.object_name,
            x.bind, x.open_id,
        )
        for x in rows
    ]  # fmt: skip


def rows_of(text):
    head, *lines = text.splitlines()
    return [dict(zip(head.split(","), x.split(","), strict=True)) for x in lines]


def as_json_lines(path):
    docs = [{k: v for k, v in x.items() if v} for x in rows_of(PUTS)]
    path.write_text("".join(json.dumps(x) + "\n" for x in docs))


def as_typed(path, write):
    rows = rows_of(PUTS)
    when = [datetime.fromisoformat(x["put_time"]) for x in rows]
    table = pa.table(
        {
            "Queue Manager": [x["qmgr"] for x in rows],
            "When": pa.array(when, pa.timestamp("us", "UTC")),
            "Queue": [x["object_name"] for x in rows],
            "bind": [x["bind"] or None for x in rows],
            "open_id": pa.array([int(x["open_id"]) if x["open_id"] else None for x in rows]),
        }
    )
    write(table, path)


WRITERS = {
    "tab and BOM": lambda path: path.write_bytes(
        b"\xef\xbb\xbf" + PUTS.replace(",", "\t").replace("\n", "\r\n").encode()
    ),
    "JSON lines": as_json_lines,
    "Parquet": lambda path: as_typed(path, pq.write_table),
    "Arrow": lambda path: as_typed(path, lambda x, y: pa.feather.write_feather(x, str(y))),
}


@pytest.mark.slow
@pytest.mark.parametrize("form", WRITERS)
def test_every_file_format_gives_the_same_messages_and_is_loaded_once(lake, load, tmp_path, form):
    file = tmp_path / "puts.any"
    WRITERS[form](file)
    document = load(file)
    assert (document["files"], document["rows"], document["rejects"]) == (1, {"messages": 4}, [])
    assert (document["from"], document["to"]) == (
        "2026-09-14T08:00:00Z", "2026-09-14T08:00:02.500000Z"
    )  # fmt: skip
    assert messages(lake) == EXPECTED
    again = tmp_path / "other name"
    again.write_bytes(file.read_bytes())
    document = load(file, again)
    assert (document["files"], document["known"], document["written"]) == (0, 2, False)
    assert messages(lake) == EXPECTED


def test_loaded_messages_have_the_declared_columns_and_types(lake, load, tmp_path):
    (tmp_path / "puts.csv").write_text(PUTS)
    load(tmp_path / "puts.csv")
    first, _, last, _ = lake.read("messages").orderBy("qmgr", "put_seq").collect()
    assert (bytes(first.message_id), first.persistent, first.msg_length) == (b"\n\x0b", True, 100)
    assert (last.message_id, last.persistent, last.msg_length) == (None, False, None)
    assert lake.read("messages").columns == MESSAGES.names


def test_a_grown_file_loads_only_its_new_lines_and_put_seq_continues(lake, load, tmp_path):
    file = tmp_path / "puts.csv"
    file.write_text(PUTS)
    load(file)
    file.write_text(PUTS + "QM2,2026-09-14T09:00:00Z,STOCK,,,,,\nQM1,noon,ORDERS,,,,,\n")
    document = load(file)
    assert document["rows"] == {"messages": 1}
    assert [(x["line"], "'noon'" in x["reason"]) for x in document["rejects"]] == [(7, True)]
    assert messages(lake) == [*EXPECTED, ("QM2", 2, "09:00:00", "STOCK", None, None)]
    earlier = tmp_path / "late.csv"
    earlier.write_text("qmgr,put_time,queue\nQM2,2026-09-14T07:00:00Z,STOCK\n")
    document = load(earlier)
    assert document["late"] == 1
    assert messages(lake)[-1] == ("QM2", 3, "07:00:00", "STOCK", None, None)
    earlier.write_text(f"{earlier.read_text()}\n\n")
    assert load(earlier)["rows"] == {"messages": 0}
    assert load(earlier)["known"] == 1


@pytest.mark.slow
def test_standard_input_is_loaded_with_the_given_time_format(load, monkeypatch):
    data = io.BytesIO(b"qmgr,put_time,queue\nQM1,01/02/2026 08:00Z,A\n")
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(data))
    assert load("-", "--time-format", "%d/%m/%Y")["from"] == "2026-02-01T08:00:00Z"


def test_a_cut_last_line_is_rejected_and_then_loaded_once_it_is_complete(lake, load, tmp_path):
    file = tmp_path / "puts.csv"
    file.write_text(PUTS + "QM1,2026-09-14T09:00:00Z,OR")
    document = load(file)
    assert document["rows"] == {"messages": 4}
    assert [x["line"] for x in document["rejects"]] == [6]
    assert document["rejects"][0]["reason"].endswith("; it is taken when it is whole")
    document = load(file)
    assert (document["written"], len(document["passed_over"])) == (False, 1)
    assert lake.read("load_rejects").count() == 1
    file.write_text(
        PUTS + "QM1,2026-09-14T09:00:00Z,ORDERS,,,,,\nQM2,2026-09-14T09:00:00Z,B,,,,,\n"
    )
    document = load(file)
    assert (document["rows"], document["rejects"]) == ({"messages": 2}, [])
    assert messages(lake)[-1] == ("QM2", 2, "09:00:00", "B", None, None)
    assert load(file)["set_aside"] == 0


def test_invalid_rows_are_rejected_with_their_line_numbers(lake, load, tmp_path):
    lines = [
        "qmgr,put_time,object_name,bind,open_id,message_id,persistent",
        "QM1,2026-09-14T08:00:00Z,ORDERS,NOT_FIXED,1.0,0A,1",
        ",2026-09-14T08:00:00Z,ORDERS,,,,",
        "QM1,2026-09-14T08:00:00,ORDERS,,,,",
        "QM1,2026-09-14T08:00:00Z,,,,,",
        "QM1,2026-09-14T08:00:00Z,ORDERS,SOMEHOW,,,",
        "QM1,2026-09-14T08:00:00Z,ORDERS,,many,,",
        "QM1,2026-09-14T08:00:00Z,ORDERS,,,XYZ,",
        "QM1,2026-09-14T08:00:00Z,ORDERS,,,,perhaps",
        "QM1,2026-09-14T08:00:00Z",
        "QM1,2026-09-14T08:00:00Z,ORDERS,,,,0.0",
    ]
    file = tmp_path / "puts.csv"
    file.write_text("\n".join(lines) + "\n")
    document = load(file)
    assert document["rows"] == {"messages": 4}
    rows = lake.read("messages").orderBy("put_seq").collect()
    assert [x.persistent for x in rows] == [True, None, None, False]
    assert rows[1].message_id == b"XYZ"
    assert [x["line"] for x in document["warnings"]] == [9]
    reasons = {x["line"]: x["reason"] for x in document["rejects"]}
    assert reasons[3] == "qmgr is empty"
    assert "has no time zone: use --time-zone" in reasons[4]
    assert reasons[5] == "object_name is empty"
    assert reasons[6].startswith("bind 'SOMEHOW' is not one of")
    assert reasons[7] == "open_id 'many' is not a whole number in range"
    assert reasons[10] == "the row has 2 fields, but the header has 7"
    assert lake.read("load_rejects").count() == 6
    other = tmp_path / "other.csv"
    other.write_text(f"{lines[0]}\n{lines[8]}\n")
    assert "other.csv:2: persistent 'perhaps'" in load("--strict", other, code=2)
    other.write_text("\n".join([lines[0], lines[1].replace("ORDERS", "B"), lines[3]]) + "\n")
    assert "1 record(s) were rejected" in load("--strict", other, code=2)
    assert load("--time-zone=Europe/Paris", "--keep-repeated", other)["rows"] == {"messages": 2}
    assert [x[2] for x in messages(lake)] == [*["08:00:00"] * 4, "06:00:00", "08:00:00"]


PUT = "QM1,2026-09-14T08:00:00Z,ORDERS\n"
PUT_IN_JSON = '{"qmgr": "QM1", "put_time": "2026-09-14T08:00:00Z", "queue": "ORDERS"}\n'


@pytest.mark.quick
@pytest.mark.parametrize(
    ("head", "put", "before"),
    [
        ("qmgr,put_time,queue\n", PUT, "\n\r\n"),
        ("qmgr,put_time,queue\n", PUT, '"QM\n\n1",2026-09-14T08:00:00Z,ORDERS\n'),
        ("qmgr,put_time,queue\n", PUT, "QM1,2026-09-14T08:00:00Z\n"),
        ("", PUT_IN_JSON, " \n\n"),
        ("\n", PUT_IN_JSON, ""),
    ],
)
def test_rejects_have_physical_line_numbers_and_a_cut_line_is_loaded_later(head, put, before):
    """Behind blank lines, lines of more fields or fewer, and cells of several lines."""
    whole = head + put + before + put
    late = whole.count("\n") + 1
    found, _ = read((whole + put.replace("2026", "soon") + put).encode())
    assert [x.line for x in found.rejects if "soon" in x.reason] == [late]
    found, _ = read((whole + put[:12]).encode())
    assert found.size == len(whole)
    known = LoadedContents({found.size: frozenset([found.part.content])})
    found, ((_, rows),) = read((whole + put).encode(), known)
    assert (rows.num_rows, found.rejects) == (1, [])


@pytest.mark.slow
def test_whole_seconds_in_json_lines_keep_their_time_zone(lake, load, tmp_path):
    """Names that read like a date are texts as well."""
    moments = ["2026-09-14T08:00:00Z", "2026-09-14T10:00:01+02:00", "2026-09-14T08:00:02"]
    puts = [{"qmgr": "QM1", "topic": "2026-09-14", "put_time": x} for x in moments]
    file = tmp_path / "puts.jsonl"
    file.write_text("".join(json.dumps(x) + "\n" for x in puts))
    load(file, "--time-zone", "America/New_York")
    assert [x[2:4] for x in messages(lake)] == [
        (x, "2026-09-14") for x in ("08:00:00", "08:00:01", "12:00:02")
    ]


@pytest.mark.quick
@pytest.mark.parametrize(
    ("zone", "text", "moment"),
    [
        (None, "2026-09-14", None),
        ("Europe/Paris", "2026-09-14", "2026-09-13 22:00:00"),
        ("Europe/Paris", "2026-03-29 02:15:00", "2026-03-29 01:15:00"),
        ("Europe/Paris", "2026-03-29 02:30:00", "2026-03-29 01:30:00"),
        ("Europe/Paris", "2026-10-25 02:30:00", "2026-10-25 00:30:00"),
        ("America/New_York", "9999-12-31 23:59:59", None),
        (None, "9999-12-31T23:59:59-05:00", None),
        ("UTC", 20260914, None),
        ("UTC", "20260914", None),
        ("UTC", 80000120.0, None),
        (None, 1789369201, "2026-09-14 07:00:01"),
        (None, "1789369201", "2026-09-14 07:00:01"),
    ],
)
def test_ambiguous_timestamps_are_read_in_the_given_zone_or_rejected(zone, text, moment):
    """A day alone ends like an offset; an hour that a zone leaves out keeps its minutes."""
    puts = pa.table({"put_time": [text], "qmgr": ["QM1"], "object_name": ["ORDERS"]})
    how = ReadOptions(zone=ZoneInfo(zone) if zone else None)
    cells = convert_to_messages(puts, {x: x for x in puts.column_names}, how)
    found = cells.rows["put_time"][0]
    assert (moment and f"{moment}.000000Z") == found.cast(pa.string()).as_py()
    assert (moment is None) == bool(cells.reasons)


@pytest.mark.quick
def test_large_json_integers_stay_exact_next_to_floats():
    put = {"qmgr": "QM1", "queue": "ORDERS", "put_time": "2026-09-14T08:00:00Z"}
    numbers = [2**53 + 1, 1.0, 2**63, float("nan"), -(2**53) - 1]
    data = "".join(json.dumps({**put, "open_id": x}) + "\n" for x in numbers)
    for lines in (data.replace("NaN", "null"), data):
        found, ((_, rows),) = read(lines.encode())
        assert rows["open_id"].to_pylist() == [2**53 + 1, 1, None, -(2**53) - 1]
        assert [(x.line, x.reason) for x in found.rejects] == [
            (3, "open_id '9223372036854775808' is not a whole number in range")
        ]


@pytest.mark.quick
@pytest.mark.parametrize("kind", [pa.binary(24), pa.binary_view(), pa.large_binary()])
def test_binary_columns_of_any_width_are_read_as_ids_and_names(kind):
    """MsgId and MQ's names have a width of their own, which Parquet and Arrow can tell."""
    name = b"ORDERS.OF.EUROPE.PART.24"
    puts = pa.table(
        {
            "qmgr": ["QM1"] * 2,
            "put_time": [1789369201.0] * 2,
            "put_seq": [float("nan"), 2.0],
            "object_name": pa.array([name, name], kind),
            "message_id": pa.array([b"AMQ " * 6, None], kind),
        }
    )
    cells = convert_to_messages(puts, {x: x for x in puts.column_names}, ReadOptions())
    assert not cells.reasons
    assert cells.rows["object_name"].to_pylist() == [name.decode()] * 2
    assert cells.rows["message_id"].to_pylist() == [b"AMQ " * 6, None]
    assert cells.rows["put_seq"].to_pylist() == [None, 2]


@pytest.mark.slow
def test_unrecognized_fields_need_map_and_a_dry_run_shows_the_mapping(lake, load, tmp_path):
    file = tmp_path / "puts.csv"
    file.write_text("When;Ziel\n2026-09-14 08:00:00,25;ORDERS\n")
    told = load(file, code=2)
    assert "column qmgr or object_name (the file's fields are When, Ziel)" in told
    assert "--map object_name=FIELD and --observer QM" in told
    words = ["--map", "object_name=Ziel", "--observer", "QM1", "--time-zone", "UTC"]
    dry = load(file, *words, "--dry-run")
    assert dry["mappings"] == {str(file): {"put_time": "When", "object_name": "Ziel"}}
    assert (dry["rows"], dry["written"]) == ({"messages": 1}, False)
    assert not lake.exists("messages")
    load(file, *words)
    assert messages(lake) == [("QM1", 1, "08:00:00", "ORDERS", None, None)]
    file.write_text("When;Ziel\n2026-09-14 09:00:00;ORDERS\n")
    assert "no field 'Zeil'; did you mean 'Ziel'?" in load(
        file, "--map", "object_name=Zeil", code=2
    )
    assert "has no column target" in load(file, "--map", "target=Ziel", code=2)
    assert "unknown --time-zone Mars" in load(file, "--time-zone", "Mars", code=2)


class _Far:
    """A lake that is taken for a catalog's; a run ends before, or behind, its append."""

    backend = property(SparkBackend)

    def __init__(self, lake, appends=None):
        self.lake, self.appends = lake, appends

    def __getattr__(self, name):
        return getattr(self.lake, name)

    def append(self, table, *given):
        if table != "messages" or self.appends is not False:
            self.lake.append(table, *given)
        if table == "messages" and self.appends is not None:
            raise SystemExit(9)


@pytest.mark.slow
@pytest.mark.parametrize("appends", [False, True])
def test_a_killed_load_resumes_on_a_lake_that_only_spark_can_read(
    lake, tmp_path, monkeypatch, appends
):
    asked = []

    def has_transaction_by_spark(_lake, table, transaction):
        asked.append(table.name)
        return lake.has_transaction(table.name, transaction)

    monkeypatch.setattr(
        "clwl_spark.lakehouse.store.backends.has_transaction_by_spark", has_transaction_by_spark
    )
    file = tmp_path / "puts.csv"
    file.write_text(PUTS)
    given = ([file], FileOptions(), ignore_progress)
    with pytest.raises(SystemExit):
        load_files(_Far(lake, appends), *given)
    assert [load_files(_Far(lake), *given).known for _ in range(2)] == [appends, 1]
    assert len(lake.rows("messages")) == len(EXPECTED)
    assert asked == ["messages"] * (1 + appends)


@pytest.mark.parametrize("text", ["", "prose of no table\nand more", "a\tb\n\x00\x01"])
def test_a_file_that_is_not_a_table_fails_the_load(load, tmp_path, text):
    file = tmp_path / "puts.csv"
    file.write_text(text)
    assert "no usable records in 1 file(s)" in load(file, code=2)
