"""A file that is still written, cut at every byte: whole records are taken, half ones wait."""

import json
from itertools import accumulate

import pytest
from lakehouse.load.loading_laws import read
from lakehouse.load.tool_texts import AMQSMON, SMF_WQ, chstatus

from clwl_spark.lakehouse.load.loaded.contents import LoadedContents
from clwl_spark.mq.read.records import UnreadableText
from clwl_spark.mq.traffic.read import (
    complete_records_size,
    decode_records,
    is_truncated_document,
    parse_mq_records,
    record_start_pattern,
    split_json_documents,
)

SAMPLE = 'ibmmq_queue_mqput_mqput1_count{qmgr="QM1",queue="A"}'
TYPE = "# TYPE ibmmq_queue_mqput_mqput1_count counter\n"
AWKWARD = 'a "}]" \\ {[ \u00e4'


def scrape(minute, value):
    return f"# 2026-09-14T08:0{minute}:00Z\n{TYPE}{SAMPLE} {value}\n"


def activity(number):
    return f"MonitoringType: MQI Activity Trace\nSeqNumber: {number}\n{'=' * 30}\n\n"


def test_a_json_line_is_incomplete_until_its_last_brace():
    lines = [json.dumps({"n": [x, AWKWARD]}, ensure_ascii=False).encode() + b"\n" for x in range(3)]
    data, start = b"".join(lines), 0
    for end in accumulate(map(len, lines)):
        assert {complete_records_size(data[:x]) for x in range(start, end - 1)} == {start}
        assert (complete_records_size(data[: end - 1]), complete_records_size(data[:end])) == (
            end - 1,
            end,
        )
        start = end


def test_a_json_document_that_is_cut_between_lines_is_incomplete():
    one = json.dumps({"eventSource": {"queueMgr": AWKWARD}, "eventData": {}}, indent=0).encode()
    known = one.index(b":") + 1
    sizes = {complete_records_size(one + b"\n" + one[:x]) for x in range(known, len(one))}
    assert sizes == {len(one) + 1}


def test_the_start_of_a_cut_record_of_megabytes_is_found():
    first = b'{"n": 1}\n'
    assert complete_records_size(first + b'{"n":' + b" " * (2 << 20)) == len(first)


def test_an_invalid_last_document_counts_as_complete():
    data = b'{"n": 1}\n{"n": oops}\n'
    assert complete_records_size(data) == len(data)


def test_an_amqsact_record_is_incomplete_until_its_closing_blank_line():
    first, second = activity(0).encode(), activity(1).encode()
    known = second.index(b"\n")
    assert {complete_records_size(first + second[:x]) for x in range(known, len(second))} == {
        len(first)
    }
    assert complete_records_size(first + second) == len(first + second)
    assert [x.start() for x in record_start_pattern(first).finditer(first + second)] == [
        0,
        len(first),
    ]


def test_an_amqsmon_record_is_incomplete_until_its_closing_blank_line():
    first, second, *_ = (f"{x}\n\n".encode() for x in AMQSMON.split("\n\n"))
    known = second.index(b"\n")
    assert {complete_records_size(first + second[:x]) for x in range(known, len(second))} == {
        len(first)
    }
    for whole in (first + second, first[:-1] + b"1 Records Processed.\n"):
        assert complete_records_size(whole) == len(whole)


@pytest.mark.parametrize("blank", [b"", b"\n \r\n"])
def test_an_smf_line_is_incomplete_until_it_has_all_fields(blank):
    head, row, *_ = SMF_WQ.encode().splitlines(keepends=True)
    head = blank + head
    assert {complete_records_size(head + row[:x]) for x in range(len(row) - 1)} == {len(head)}
    assert complete_records_size(head + row[:-1]) == len(head + row) - 1


@pytest.mark.parametrize(
    ("whole", "cut"),
    [
        (scrape(0, 10), scrape(1, 25)[:-2]),
        (f"{TYPE}{SAMPLE} 1 9\n", f"# HELP it\n{TYPE}{SAMPLE} 2"),
        (f"{SAMPLE} 10 1789372800000\n", f"{SAMPLE} 25 17893"),
        ("MonitoringType: A\nPutCount: 10\n", "MonitoringType: B\nQueueName: 'Q'\nPutCount: 2"),
    ],
    ids=["moment", "type", "nothing", "report"],
)
def test_a_cut_metric_is_incomplete_together_with_its_header_lines(whole, cut):
    data = (whole + cut).encode()
    assert record_start_pattern(data) is None
    assert complete_records_size(data) == len(whole)
    assert complete_records_size(data + b"\n") == len(data) + 1


@pytest.mark.parametrize("data", [b"", b"AMQ8417I: Display Channel Status details.\n  MSGS(1"])
def test_a_file_without_a_sign_of_a_cut_counts_as_complete(data):
    assert complete_records_size(data) == len(data)


def test_appended_records_get_the_header_only_if_their_format_has_one():
    head, first, second, _ = SMF_WQ.split("\n")
    assert decode_records(SMF_WQ.encode()) == SMF_WQ
    assert decode_records(SMF_WQ.encode(), len(head + first) + 2) == f"{head}\n{second}\n"
    assert decode_records((activity(0) + activity(1)).encode(), len(activity(0))) == activity(1)


@pytest.mark.parametrize("zone", ["Z", "+02:00", ""])
def test_appended_metrics_take_their_type_and_time_from_earlier_lines(zone):
    typeless, gauge = scrape(1, 25).replace(TYPE, ""), scrape(2, 3).replace("counter", "gauge")
    text = scrape(0, 10) + typeless + gauge + scrape(3, 4).replace(TYPE, "")
    data = text.replace("Z", zone).encode()
    whole = parse_mq_records(data.decode()).records
    for line, start in enumerate(accumulate(map(len, data.splitlines(keepends=True))), 1):
        rest = parse_mq_records(decode_records(data, start))
        assert [x for _, x in rest.records] == [x for at, x in whole if at > line]
    assert [x.values["since_last"] for _, x in whole] == [False, False, True, True]


@pytest.mark.parametrize(
    ("text", "expected"),
    [("[", True), ('{"a": "}\\', True), ('{"a": "\\\\"}', False), ("{}}", False), ("x {", False)],
)
def test_brackets_in_json_strings_do_not_affect_the_detection_of_a_cut(text, expected):
    assert is_truncated_document(text) is expected


def items(text):
    return [
        (x.offset, "broken" if isinstance(x.item, UnreadableText) else x.item)
        for x in split_json_documents(text)
    ]


def test_json_documents_in_an_array_or_without_separators_are_split():
    assert items('\ufeff[{"n": 1},\n {}]{"n": "\t"}') == [
        (2, {"n": 1}),
        (13, {}),
        (16, {"n": "\t"}),
    ]
    assert items(" \n[]\n") == []


@pytest.mark.parametrize(
    "broken", ['{"n": [1,', "prose", pytest.param('{"n":' * 5_000, id="too deep")]
)
def test_the_documents_around_an_invalid_one_are_still_read(broken):
    text = f'{{}}\n{broken}\n{{"n": 2}}\n'
    assert items(text) == [(0, {}), (3, "broken"), (4 + len(broken), {"n": 2})]


def test_operations_of_a_broken_trace_are_not_taken_for_documents():
    broken = '{"eventData": {"activityTrace": [\n{"hobj": 1},\n{"hobj": ?}]}}\n'
    assert items(broken + '{"eventType": 1}') == [(0, "broken"), (len(broken), {"eventType": 1})]


@pytest.mark.parametrize(
    ("text", "taken", "refused"),
    [("\n{oops\n", [], [102]), (f"{SAMPLE} 1\n{scrape(0, 1)}", [104], [101])],
    ids=["JSON", "metrics"],
)
def test_line_numbers_in_a_part_count_from_its_first_line(text, taken, refused):
    found = parse_mq_records(text, 101)
    assert ([x for x, _ in found.records], [x.line for x in found.refused]) == (taken, refused)


@pytest.mark.full
@pytest.mark.parametrize(
    ("text", "more", "line"),
    [
        (scrape(0, 1), scrape(1, "many") + scrape(2, 3), 6),
        (SMF_WQ, "too,few\n" + SMF_WQ.split("\n", 1)[1], 4),
    ],
    ids=["metrics", "SMF"],
)
def test_a_reject_in_a_file_that_grew_has_its_line_in_the_file(load, tmp_path, text, more, line):
    file = tmp_path / "grows.txt"
    file.write_text(text)
    load(file, "--time-zone", "UTC")
    file.write_text(text + more)
    assert [x["line"] for x in load(file, "--time-zone", "UTC")["rejects"]] == [line]


@pytest.mark.parametrize(
    ("text", "more"),
    [
        (activity(0).replace("Seq", "QueueManager: 'QM1'\nSeq"), "0 Records Processed.\n"),
        (AMQSMON, "\n4 Records Processed.\n"),
        (chstatus(), "* 2026-09-14T09:00:00Z\nAMQ8420I: Channel Status not found.\n"),
    ],
    ids=["amqsact", "amqsmon", "CHSTATUS"],
)
def test_appended_tool_output_without_records_gives_no_rows_or_rejects(text, more):
    before, _ = read(text.encode())
    found, rows = read((text + more).encode(), LoadedContents({len(text): {before.part.content}}))
    assert (found.part.start, found.rejects, rows, found.has_valid_content) == (
        len(text),
        [],
        [],
        True,
    )


@pytest.mark.full
def test_an_appended_counter_reading_without_its_type_line_gives_a_difference(lake, load, tmp_path):
    file = tmp_path / "grows.txt"
    file.write_text(scrape(0, 70))
    load(file)
    file.write_text(scrape(0, 70) + scrape(5, 100).replace(TYPE, ""))
    load(file)
    assert lake.in_memory("observed_counts")["messages"].to_pylist() == [30]


def test_blank_lines_before_an_smf_header_are_skipped():
    text = "\n \r\n" + SMF_WQ
    assert parse_mq_records(text) == parse_mq_records(SMF_WQ, 3)
    head, _, second, _ = SMF_WQ.split("\n")
    assert decode_records(text.encode(), text.index(second)) == f"{head}\n{second}\n"
