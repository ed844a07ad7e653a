"""A rejected row leaves its place, reason and hash, and none of the user's own values."""

import json

import pyarrow as pa
import pyarrow.csv
import pyarrow.parquet as pq
import pytest
from deltalake import DeltaTable, write_deltalake
from lakehouse.load.tables_of_puts import AT, rejected, table

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.errors import IngestError, UsageError
from clwl_spark.snapshots.from_tables import read_table_files

CARD = "4111-0000-0000-0002"
HEADER = "qmgr,object_name,put_time,card,payload\n"
GOOD = f"QM1,ORDERS,{AT},4111-0000-0000-0001,first order\n"


def assert_no_secret(found):
    assert CARD not in str(found)
    assert "hush" not in str(found)


@pytest.mark.parametrize(
    "row",
    [
        f"QM1,ORDERS,noon,{CARD},hush hush\n",
        f"QM1,ORDERS,{CARD},hush, hush\n",
        f"QM1,ORDERS,{CARD},{AT},hush hush\n",
        f"QM1,ORDERS,hush: it's \\ 5,{CARD},\n",
        f"QM1,hush hush,{AT},{CARD},new order\n",
        f"QM1,ORDERS,{AT},{CARD},hush,hush\n",
        f'QM1,"ORDERS,{AT},{CARD},hush\n',
        f'QM1,"ORDERS,{AT},{CARD},hush",{AT},,\n',
        f'QM1,"ORDERS,{CARD},hush",{AT},4111-0000-0000-0003,new order\n',
        f"QM1,ORDERS,{AT},{CARD}",
    ],
)
def test_a_malformed_row_is_rejected_without_its_own_values(row):
    file = table(HEADER + GOOD + row)
    assert rejected(file) == [3]
    assert_no_secret([file.rejects, file.warnings])


def test_the_value_at_fault_is_quoted_if_its_row_is_in_order():
    first, second = table(HEADER + GOOD + f"QM1,ORDERS,noon,{CARD},hush hush\n" * 2).rejects
    assert "put_time 'noon'" in first.reason
    assert first.hash == second.hash != table(HEADER + GOOD + "QM1\n").rejects[0].hash


def test_a_warning_does_not_quote_a_shifted_value():
    header = "qmgr,object_name,put_time,persistent,card\n"
    file = table(f"{header}QM1,A,{AT},1,4111-0000-0000-0001\nQM1,A,{AT},{CARD},\n")
    assert file.warnings
    assert_no_secret(file.warnings)


def test_the_first_row_of_a_file_without_a_header_is_not_shown():
    text = f"QM1,QUEUE,{AT},{CARD},hush\n" * 2
    file = table(text)
    assert rejected(file) == [0]
    assert_no_secret(file.rejects)
    with pytest.raises(UsageError) as caught:
        table(text, fields={"put_time": "when"})
    assert_no_secret(caught.value)


@pytest.mark.parametrize(
    "line", [f'{{"card": "{CARD}", "payload": hush}}\n', f'"{CARD}"\n', f'{{"card": "{CARD}", "pay']
)
def test_broken_json_is_rejected_without_its_text(line):
    good = json.dumps({"qmgr": "QM1", "object_name": "ORDERS", "put_time": AT})
    file = table(f"{good}\n{line}")
    assert rejected(file) == [2]
    assert_no_secret(file.rejects)


def test_a_broken_event_of_mq_is_rejected_without_its_text():
    file = table(f'{{"eventSource": {{"objectName": "{CARD}"}}, "eventType": {{"name": "hush')
    assert file.rejects
    assert_no_secret(file.rejects)


@pytest.mark.core
@pytest.mark.usefixtures("spark")
@pytest.mark.parametrize("feed", [[], ["--feed=orders", "--period=2026-09-14"]])
def test_no_table_or_output_has_a_rejects_values_and_expiry_deletes_it(tmp_path, capsys, feed):
    lake = tmp_path / "lake"
    text = f"{HEADER}{GOOD}QM1,ORDERS,{CARD},hush, hush\n"
    (tmp_path / "puts.csv").write_text(text)
    rows = pyarrow.csv.read_csv(pa.BufferReader(text.replace("QM1", "QM2").encode()))
    pq.write_table(rows, tmp_path / "puts.parquet")
    inputs = [tmp_path / "puts.csv", tmp_path / "puts.parquet"]
    if not feed:
        write_deltalake(tmp_path / "delta", rows.set_column(0, "qmgr", pa.array(["QM3"] * 2)))
        inputs.append(tmp_path / "delta")
    main(["load", *map(str, inputs), *feed, f"--lake={lake}", "--json"])

    def stored(name):
        return DeltaTable(lake / name).to_pyarrow_table(engine="datafusion").to_pylist()

    assert len(stored("load_rejects")) == len(inputs)
    assert_no_secret([stored(log.parent.name) for log in lake.glob("*/_delta_log")])
    assert_no_secret(capsys.readouterr())

    (tmp_path / "QM1.mqsc").write_text("ALTER QMGR DESCR('x')\nDEFINE QLOCAL(ORDERS)\n")
    with cw.lake(lake) as opened:
        opened.ingest(tmp_path / "QM1.mqsc", "first", observer="QM1", valid_from=AT)
        opened.route()
        opened.maintain(expire_before="2026-09-14")
        assert len(stored("load_rejects")) == len(inputs)
        opened.maintain(expire_before="2026-09-15")
    assert stored("load_rejects") == []


@pytest.mark.quick
@pytest.mark.parametrize("row", ["QM1,B,hush,more", 'QM1,"B,hush'])
def test_the_error_about_a_malformed_topology_row_names_it_without_its_values(tmp_path, row):
    file = tmp_path / "queues.csv"
    file.write_text(f"qmgr,queue,owner\nQM1,A,somebody\n{row}\n")
    with pytest.raises(IngestError, match="line 3") as caught:
        read_table_files([file], None, {})
    assert "hush" not in str(caught.value)
