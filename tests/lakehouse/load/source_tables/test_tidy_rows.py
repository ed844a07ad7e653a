"""A typed table skips the conversion only if that would change no row, however rare."""

from collections import Counter
from datetime import UTC, datetime, timedelta

import pyarrow as pa
import pytest

from clwl_spark.lakehouse.load.loaded.contents import NewPart
from clwl_spark.lakehouse.load.model import FileOptions, LoadFile
from clwl_spark.lakehouse.load.read.put_tables import add_table_puts
from clwl_spark.lakehouse.load.source_tables.tidy_rows import tidy_puts
from clwl_spark.lakehouse.load.tabular.file_table import FileTable
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import MESSAGES

pytestmark = pytest.mark.full

NOON = datetime(2026, 3, 2, 12, tzinfo=UTC)
PUTS = [
    {
        "qmgr": "AB"[number % 2],
        "put_seq": number,
        "put_time": NOON + timedelta(seconds=number),
        "message_id": bytes([number]),
        "object_name": "Q",
        "object_qmgr": "FAR",
        "bind": "ON_OPEN",
        "open_id": number - 3,
        "group_id": b"G",
        "persistent": True,
        "msg_length": 10,
    }
    for number in range(1, 10)
]
SCHEMA = MESSAGES.arrow(list(PUTS[0]))
TIDY = {
    "all alike": {},
    "a blank": {"object_qmgr": ""},
    "no group": {"group_id": bytes(24)},
    "nulls": {"message_id": None, "bind": None, "open_id": None, "persistent": None},
}
UNTIDY = {
    "padding": {"qmgr": "A "},
    "no sender": {"qmgr": ""},
    "a URI": {"object_name": "queue:///Q"},
    "an invalid name": {"object_name": "not a name"},
    "a placeholder": {"object_qmgr": "NULL"},
    "another spelling": {"bind": "MQOO_BIND_ON_OPEN"},
    "no time": {"put_time": None},
    "the year 200,000": {"put_time": 2**62},
    "no number": {"put_seq": None},
}


def loaded(spark, change, renamed=None):
    """Return the puts that skip the conversion, if any, and the converter's. One is changed."""
    puts = [*PUTS[:4], PUTS[4] | change, *PUTS[5:]]
    rows = pa.Table.from_pylist(puts, SCHEMA).rename_columns(renamed or {})
    options = FileOptions(fields=dict(zip(SCHEMA.names, rows.column_names, strict=True)))
    file = LoadFile("source", NewPart(0, "content"), 0)
    tidy = tidy_puts(file, frame_from_arrow(spark, rows), rows[:2], options, {})
    add_table_puts(file, FileTable(rows), options)
    return tidy, file.rows[MESSAGES.name]


def counted(rows):
    return Counter(tuple(row.values()) for row in rows.select(MESSAGES.names).to_pylist())


@pytest.mark.parametrize("case", TIDY)
def test_tidy_rows_give_the_same_messages_as_the_converter(spark, case):
    tidy, converted = loaded(spark, TIDY[case], {"object_name": "the.queue"})
    assert tidy.num_rows == len(PUTS)
    assert counted(tidy.frame.toArrow()) == counted(converted)


@pytest.mark.parametrize("case", UNTIDY)
def test_all_rows_are_converted_if_one_outside_the_sample_is_untidy(spark, case):
    assert loaded(spark, UNTIDY[case])[0] is None


def test_tasks_check_a_table_with_many_names(spark, monkeypatch):
    monkeypatch.setattr("clwl_spark.lakehouse.load.source_tables.tidy_rows._DRIVER_ROWS", 2)
    assert loaded(spark, {})[0].num_rows == len(PUTS)
    assert loaded(spark, UNTIDY["padding"])[0] is None


def test_a_table_with_a_handle_field_is_not_tidy(spark):
    tidy, converted = loaded(spark, {}, {"open_id": "hobj"})
    assert tidy is None
    assert converted["open_id"].null_count == 2
