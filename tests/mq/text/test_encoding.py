"""Unicode is read without an option. Any other text gets a message that names its encoding."""

import bz2
import codecs
import gzip
import io
import lzma

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clwl_spark.mq.text.encoding import (
    decode,
    decode_blocks,
    detect_compression,
    encoding_problem,
    is_binary,
    to_utf8,
)

SCRIPT = "DEFINE QLOCAL(ORDERS) +\n  DESCR('[new] orders')\n"
OPEN_SYSTEMS = SCRIPT.encode("cp037").translate(bytes.maketrans(b"\xba\xbb\x25", b"\xad\xbd\x15"))
"""Code page 1047, with the line ends of z/OS UNIX."""


@pytest.mark.parametrize(
    ("data", "page"),
    [
        (SCRIPT.encode("cp037"), "cp037"),
        (SCRIPT.encode("cp500"), "cp500"),
        (OPEN_SYSTEMS, "cp1047"),
    ],
)
def test_the_message_names_the_encoding_that_reads_the_file(data, page):
    assert encoding_problem(data).endswith(f"--encoding {page}")
    assert (encoding_problem(data, page), decode(data, page)) == ("", SCRIPT)


def test_without_a_pair_of_brackets_the_page_is_1047():
    assert encoding_problem("DEFINE QLOCAL(ORDERS)".encode("cp037")).endswith("cp1047")


def test_the_message_names_the_first_line_that_is_not_utf_8():
    data = "END\n* Gr\u00f6\u00dfe\n".encode("cp1252")
    assert encoding_problem(data).startswith("line 2 ")
    assert encoding_problem(data).endswith("--encoding cp1252")
    assert decode(data, "cp1252") == "END\n* Gr\u00f6\u00dfe\n"


@pytest.mark.parametrize(
    "data", [b"", b"@" * 80, ("\u00e9\u00e8" * 20).encode(), bytes(range(256)), gzip.compress(b"A")]
)
def test_utf_8_and_binary_data_have_no_encoding_problem(data):
    assert encoding_problem(data) == ""


@pytest.mark.parametrize("length", [80, 121, 133])
def test_a_data_set_is_cut_into_records_that_keep_their_indentation(length):
    lines = ["DEFINE QLOCAL(A) -", "", "  DESCR('" + "x" * (length - 11) + "')"]
    data = "".join(x.ljust(length) for x in lines).encode("cp037")
    assert decode(data, "ebcdic").split("\n") == lines


@pytest.mark.parametrize(
    ("length", "records"), [(121, 80), (133, 80), (133, 121), (80, 121), (80, 133), (121, 133)]
)
def test_of_record_lengths_that_fit_the_size_the_one_counts_that_puts_blanks_in_columns(
    length, records
):
    lines = [
        ("", f"DEFINE QLOCAL(Q{x}) +", f"  DESCR('{'x' * (x % 60)}')")[x % 3]
        for x in range(records)
    ]
    data = "".join(x.ljust(length) for x in lines).encode("cp037")
    assert decode(data, "ebcdic").split("\n") == lines


@pytest.mark.parametrize("text", ["A" * 161, "A" * 100 + "\n" + "B" * 59])
def test_ebcdic_that_has_line_ends_or_no_whole_records_is_not_cut(text):
    assert decode(text.encode("cp037"), "ebcdic") == text


def test_ascii_is_never_cut_into_records():
    assert decode(b"A" * 160, "ascii") == "A" * 160


@pytest.mark.parametrize("name", ["cp1047", "CP-1047", "ibm_1047", "IBM1047"])
def test_a_page_may_be_spelt_as_ibm_and_as_python_do(name):
    assert decode(OPEN_SYSTEMS, name) == SCRIPT


@pytest.mark.parametrize("named", ["cp1252", "cp1047"])
@pytest.mark.parametrize("codec", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be"])
def test_a_named_encoding_leaves_unicode_files_as_they_are(codec, named):
    assert decode("DESCR('\u00e4')".encode(codec), named) == "DESCR('\u00e4')"


@pytest.mark.parametrize(("codec", "named"), [("cp1252", "cp037"), ("cp037", "cp1252")])
def test_a_file_of_the_other_family_still_gets_its_message(codec, named):
    data = "DEFINE QLOCAL(A) DESCR('[\u00e4]')".encode(codec)
    assert encoding_problem(data, named).endswith(f"--encoding {codec}")


def test_naming_utf_8_reads_a_file_with_a_damaged_byte():
    assert (encoding_problem(b"A\xe4B", "utf-8"), decode(b"A\xe4B", "utf-8")) == ("", "A\ufffdB")


@given(
    st.lists(st.text("AZ (')\u00e4\u20ac\U0001f600", min_size=1), min_size=1),
    st.sampled_from(["\n", "\r\n", "\r"]),
    st.sampled_from(["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"]),
)
def test_a_text_with_a_byte_order_mark_comes_back_with_line_feeds(lines, end, encoding):
    data = ("\ufeff" + end.join(lines)).encode(encoding)
    assert decode(data) == decode(data, encoding) == "\n".join(lines)


def test_the_mark_of_utf_8_counts_though_a_byte_behind_it_means_nothing():
    data = codecs.BOM_UTF8 + b"DEFINE QLOCAL(A) DESCR('\xe4')"
    assert decode(data) == "DEFINE QLOCAL(A) DESCR('\ufffd')"


def test_utf_16_that_is_cut_within_a_character_loses_that_one():
    assert decode(SCRIPT.encode("utf-16-le")[:13]) == "DEFINE\ufffd"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", False),
        ("\x1b[0m\tA\f\r\n" * 9, False),
        ("\0" * 5 + "A" * 95, False),
        ("\0" * 6 + "A" * 94, True),
        ("A" * 400 + "\0" * 400, False),
        ("a@b c@d", False),
        ("\u00c4\u00c5\u00c6@\u00d8\u00d3", True),
    ],
    ids=["empty", "terminal", "a twentieth", "more", "far behind", "addresses", "EBCDIC"],
)
def test_many_control_characters_or_blanks_of_ebcdic_make_a_file_binary(text, expected):
    assert is_binary(text) is expected


@pytest.mark.parametrize(
    ("pack", "by"),
    [(gzip.compress, "gzip"), (bz2.compress, "bzip2"), (lzma.compress, "xz"), (bytes, "")],
)
def test_a_packed_file_tells_what_packed_it(pack, by):
    assert detect_compression(decode(pack(SCRIPT.encode()))) == by


@pytest.mark.parametrize("named", [None, "cp1252"])
@pytest.mark.parametrize("wide", ["utf-16", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("narrow", ["utf-8", "utf-8-sig"])
def test_a_file_that_is_partly_utf_16_is_reported(narrow, wide, named):
    parts = (SCRIPT.encode(narrow), SCRIPT.encode(wide))
    for data in (b"".join(parts), b"".join(reversed(parts))):
        assert "partly UTF-16" in encoding_problem(data, named)


@pytest.mark.parametrize("codec", ["utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("line", ["\u4e0a\u6d77\u5e02\u4e2d\u592e", "\u4e2d\u6587\u4e2d\u6587"])
def test_utf_16_without_zero_bytes_in_a_line_stays_utf_16(codec, line):
    text = f"QM1\n{line}\n{line},QM2\r\n{line}\r\n"
    data = ("\ufeff" + text).encode(codec)
    assert (encoding_problem(data), to_utf8(data).decode()) == ("", text)


@pytest.mark.parametrize("codec", ["utf-8", "utf-8-sig", "cp1252", "utf-16", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
def test_a_file_that_is_read_in_blocks_has_the_same_whole_lines(codec, line_end):
    text = "".join(f"AMQ9202E: Host 'k\u00f6ln{x}' is not available.\n" for x in range(40))
    data = text.replace("\n", line_end).encode(codec) * 2
    for size in range(400, 600, 4):
        blocks = [*decode_blocks(data[:size], io.BytesIO(data[size:]), "cp1252")]
        assert "".join(blocks) == text * 2
        assert all(x.endswith("\n") for x in blocks)
