"""Files that are cut, altered or of other encodings: no crash, only rejects; for every reader.

`tests/support/suite/fuzz.py` goes on from the same samples, guided by coverage.
"""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from zoneinfo import ZoneInfo

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from lakehouse.load.loading_laws import OPTIONS, check_loading, read
from lakehouse.load.reader_samples import CSV, SAMPLES, SERIES, TEXTS
from lakehouse.load.tool_texts import ALL
from support.random_cases.seed import CASES

from clwl_spark.lakehouse.load.loaded.contents import LoadedContents
from clwl_spark.lakehouse.load.records.parts import rows_from_records
from clwl_spark.mq.text.encoding import decode
from clwl_spark.mq.traffic.read import has_mq_records, parse_mq_records
from clwl_spark.tables.puts.cells import ReadOptions

PARTLY = {"activity trace, amqsact"}
"""Its line for an MQPUT1 names no object."""
SIGNS = st.sampled_from(
    [
        *"0123456789.:-'\"{}[](),;=# \n\t\r\0\ud800Ā", "9" * 30, r"\ud800", "null", "-1", "1e400",
        "\N{ARABIC-INDIC DIGIT ZERO}", "MonitoringType: ", "9999-12-31T23:59:59.999999-23:59",
        "=" * 77 + "\n\n",
    ]
)  # fmt: skip


def altered_bytes(data, changes):
    for where, length, put in changes:
        at = int(where * len(data))
        data = data[:at] + put.encode(errors="surrogatepass") + data[at + length :]
    return data


CHANGES = st.lists(
    st.tuples(st.floats(0, 1), st.integers(0, 40), SIGNS | st.text(max_size=5)),
    min_size=1,
    max_size=4,
)


@pytest.mark.parametrize("name", SAMPLES)
def test_a_complete_file_gives_rows_and_no_rejects(name):
    found, tables = read(SAMPLES[name])
    assert any(rows.num_rows for _, rows in tables)
    assert not found.rejects or name in PARTLY


@pytest.mark.parametrize("name", TEXTS)
def test_lines_that_a_terminal_has_padded_give_the_same_rows(name):
    padded, rows = read(TEXTS[name].replace("\n", "   \n").encode())
    plain, expected = read(TEXTS[name].encode())
    assert rows == expected
    assert [x.reason for x in padded.rejects] == [x.reason for x in plain.rejects]


@pytest.mark.full
@pytest.mark.slow
@settings(max_examples=2 * CASES)
@given(st.sampled_from(list(SAMPLES)), st.floats(0, 1), st.floats(0, 1))
def test_a_part_of_a_file_gives_rows_or_rejects(name, begin, end):
    data = SAMPLES[name]
    first, last = sorted((int(begin * len(data)), int(end * len(data))))
    check_loading(data[first:last])
    check_loading(data[:last])


@pytest.mark.full
@pytest.mark.slow
@settings(max_examples=3 * CASES)
@given(st.sampled_from(list(SAMPLES)), CHANGES)
@example("dspmqrtj", [(ALL["dspmqrtj"].index('ORDERS"') / len(ALL["dspmqrtj"]), 0, r"\ud800")])
def test_an_altered_file_gives_rows_or_rejects(name, changes):
    check_loading(altered_bytes(SAMPLES[name], changes))


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("name", ALL)
def test_mq_records_are_parsed_alike_in_each_unicode_encoding(name, encoding):
    data = ALL[name].encode(encoding)
    assert has_mq_records(data)
    assert parse_mq_records(decode(data)) == parse_mq_records(ALL[name])


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
@pytest.mark.parametrize("text", [CSV, ALL["SMF WQ"]], ids=["table", "records"])
def test_a_growing_file_with_a_byte_order_mark_gives_the_same_rows_as_utf_8(text, encoding):
    def grown(codec, mark):
        first, tables = read(f"{mark}{text}cut".encode(codec))
        known = LoadedContents({first.size: frozenset([first.part.content])})
        more = text.splitlines(keepends=True)[1]
        return tables, read(f"{mark}{text}{more}".encode(codec), known)[1]

    assert grown(encoding, "\ufeff") == grown("utf-8", "")


PAGES = {"cp037": "cp037", "cp500": "cp500", "cp1047": "cp037"}


def in_ebcdic(text, page, end="\x85"):
    """As z/OS has it: 1047 is 037 with other brackets and a few more signs."""
    data = text.replace("\n", end).encode(PAGES[page])
    swap = bytes.maketrans(b"\xba\xbb\xb0\x5f\xad\xbd", b"\xad\xbd\x5f\xb0\xba\xbb")
    return data.translate(swap) if page == "cp1047" else data


@pytest.mark.parametrize("page", PAGES)
@pytest.mark.parametrize("name", TEXTS)
def test_an_ebcdic_file_gives_the_same_rows_as_utf_8(name, page):
    text = TEXTS[name]
    options = replace(OPTIONS, reading=replace(OPTIONS.reading, encoding=page))
    for end in ("\x85", "\n"):
        _, tables = read(in_ebcdic(text, page, end), options=options)
        assert tables == read(text.encode())[1]


@pytest.mark.full
def test_a_csv_with_carriage_returns_as_line_ends_is_loaded(load, tmp_path):
    file = tmp_path / "puts.csv"
    file.write_bytes(CSV.replace("\n", "\r").encode())
    assert load("--time-zone", "UTC", file)["rows"] == {"messages": 3}


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        (",3,", ",99999999999999,", "count '99999999999999' is not a number from 1 to 1,000,000"),
        (",2,\n", ",\u0660,\n", "per_open '\u0660' is not a number from 1 to 1,000,000"),
        (
            "2026-09-14T08:00:00Z,2s",
            "9999-12-31T23:59:58Z,2s",
            (
                "this row describes repeated puts, and with interval '2s' the last of them "
                "would be after the year 9999. Reduce its interval or count"
            ),
        ),
    ],
)
def test_an_invalid_series_is_rejected_with_its_line_and_reason(old, new, why):
    found = check_loading(SERIES.replace(old, new, 1).encode())
    assert [(x.line, x.reason) for x in found.rejects] == [(2, why)]


def test_a_missing_time_zone_and_a_missing_queue_manager_have_different_reasons():
    why = {x.reason for x in rows_from_records(TEXTS["amqsmon"], "file", ReadOptions()).refused}
    assert why == {"the timestamps have no time zone: use --time-zone"}
    text = TEXTS["CHSTATUS"].replace("Starting MQSC for queue manager QM1.", "")
    found = rows_from_records(text, "file", ReadOptions(zone=ZoneInfo("UTC")))
    assert [x.reason for x in found.refused] == [
        "the record does not name a queue manager: specify one with --observer"
    ]
    rows = rows_from_records(text, "file", OPTIONS.reading).rows["counter_readings"]
    assert rows["qmgr"].to_pylist() == ["QM9"]


def test_a_count_across_the_repeated_hour_ends_after_it_begins():
    text = TEXTS["amqsmon"].replace("2026-09-14", "2026-10-25")
    text = text.replace("'10.00.00'", "'02.55.00'").replace("'10.15.00'", "'02.05.00'")
    rows = rows_from_records(text, "file", ReadOptions(zone=ZoneInfo("Europe/Paris"))).rows[
        "observed_counts"
    ]
    times = {tuple(f"{row[x]:%H:%M}" for x in ("from_time", "to_time")) for row in rows.to_pylist()}
    assert ("00:55", "01:05") in times
    assert all(begin < end for begin, end in times)


@pytest.mark.parametrize("minutes", [10, 30, 60])
def test_statistics_in_the_repeated_hour_keep_their_distinct_intervals(minutes):
    zone, start = ZoneInfo("Europe/Paris"), datetime(2026, 10, 24, 23, tzinfo=UTC)
    times = [*pairwise(start + timedelta(minutes=x) for x in range(0, 300, minutes))]
    text = ""
    for both in times:
        data = {"queueMgrName": "QM1", "queueStatisticsData": [{"queueName": "A"}]}
        for name, at in zip(("start", "end"), (x.astimezone(zone) for x in both), strict=True):
            data |= {f"{name}Date": f"{at:%Y-%m-%d}", f"{name}Time": f"{at:%H.%M.%S}"}
        created = {"epoch": int(both[1].timestamp()) + 1}
        event = {"eventType": {"value": 165}, "eventCreation": created, "eventData": data}
        text += json.dumps(event)
    rows = (
        rows_from_records(text, "file", ReadOptions(zone=zone)).rows["observed_counts"].to_pylist()
    )
    assert [(x["from_time"], x["to_time"]) for x in rows] == times


def test_a_long_rejected_record_leaves_only_a_hash():
    words = {"eventType": {"name": "N" * 300, "value": 46}, "eventReason": {"value": 2283}}
    event = {"eventSource": {"queueMgr": "QM1"}, **words, "eventCreation": {}, "eventData": {}}
    (reject,) = check_loading(json.dumps(event).encode()).rejects
    assert "NNN" not in str(reject)
    assert len(reject.hash) == 64
