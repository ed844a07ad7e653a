"""Workbooks, compressed files and archives load like the plain files in them, and only once."""

import gzip
import hashlib
import io
import tarfile
import zipfile
from datetime import UTC, datetime

import pytest
from lakehouse.load.tables_of_puts import AT, column, rejected, table

from clwl_spark.lakehouse.load.tabular.containers import Unpacker
from clwl_spark.mq.text.limits import LimitError

PUTS = f"qmgr,put_time,queue\nQM1,{AT},A\n"
OFFICE = "http://schemas.openxmlformats.org"


def zipped(files):
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return data.getvalue()


def cell(place, value):
    if isinstance(value, str):
        return f'<c r="{place}" t="inlineStr"><is><t>{value}</t></is></c>'
    if isinstance(value, datetime):
        days = (value - datetime(1899, 12, 30, tzinfo=UTC)).total_seconds() / 86400
        return f'<c r="{place}" s="1"><v>{days!r}</v></c>'
    return f'<c r="{place}"><v>{value}</v></c>'


def workbook(**sheets):
    """An xlsx file; each sheet is {row number: {column letters: value}}."""
    kind = f"{OFFICE}/officeDocument/2006/relationships"
    links = f'<Relationships xmlns="{OFFICE}/package/2006/relationships">{{}}</Relationships>'
    link = f'<Relationship Id="{{0}}" Type="{kind}/{{1}}" Target="{{2}}"/>'
    listed = "".join(f'<sheet name="{x}" r:id="{x}"/>' for x in sheets)
    files = {
        "[Content_Types].xml": "<Types/>",
        "_rels/.rels": links.format(link.format("book", "officeDocument", "xl/workbook.xml")),
        "xl/workbook.xml": f'<workbook xmlns:r="{kind}"><sheets>{listed}</sheets></workbook>',
        "xl/_rels/workbook.xml.rels": links.format(
            "".join(link.format(x, "worksheet", f"worksheets/{x}.xml") for x in sheets)
        ),
        "xl/styles.xml": '<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="22"/></cellXfs>'
        "</styleSheet>",
    }
    for name, rows in sheets.items():
        body = "".join(
            f'<row r="{at}">{"".join(cell(f"{x}{at}", y) for x, y in row.items())}</row>'
            for at, row in rows.items()
        )
        files[f"xl/worksheets/{name}.xml"] = f"<worksheet><sheetData>{body}</sheetData></worksheet>"
    return zipped(files)


def unpacked(folder, data):
    (folder / "file").write_bytes(data)
    unpacking = Unpacker(folder, {})
    return {x: y.read_bytes() for x, y in unpacking.files_in("file", folder / "file")}, unpacking


@pytest.mark.core
def test_the_sheets_with_puts_are_read_with_their_row_numbers(tmp_path):
    at = datetime(2026, 9, 14, 8, 0, 1, tzinfo=UTC)
    rows = {
        2: {"B": "Puts"},
        4: {"B": "QMgr", "C": "Time", "D": "Queue\nName", "E": "open_id"},
        5: {"B": "QM1", "C": at, "D": 800, "E": 7},
        7: {"B": "QM1", "C": at, "D": "A", "E": 2**60 + 1},
    }
    book = workbook(Notes={1: {"A": "Read me"}}, Empty={}, Monday=rows)
    files, unpacking = unpacked(tmp_path, gzip.compress(book))
    assert ([*files], [x.file for x in unpacking.passed]) == (["file[Monday]"], ["file[Notes]"])
    file = table(files["file[Monday]"])
    assert [column(file, x) for x in ("put_time", "object_name", "open_id")] == [[at], ["800"], [7]]
    assert rejected(file) == [7]


def test_a_sheet_with_two_cells_far_apart_ends_the_load(tmp_path):
    with pytest.raises(LimitError):
        unpacked(tmp_path, workbook(Wide={1: {"A": 1}, 1_048_576: {"CP": 1}}))


@pytest.mark.parametrize(
    "data",
    [
        b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + bytes(600),
        gzip.compress(PUTS.encode())[:-9],
        zipped({}),
        zipped({"t/part.parquet": "PAR1", "t/_delta_log/0.json": "{}"}),
    ],
    ids=["xls", "gzip", "empty", "delta"],
)
def test_an_unusable_container_gives_a_reject_and_no_files(tmp_path, data):
    files, unpacking = unpacked(tmp_path, data)
    assert (files, [x.file for x in unpacking.rejects]) == ({}, ["file"])


@pytest.mark.core
def test_a_file_is_loaded_once_however_it_is_packed(lake, load, tmp_path):
    (tmp_path / "puts.csv").write_text(PUTS)
    load(tmp_path / "puts.csv")
    (tmp_path / "a.zip").write_bytes(zipped({"day/puts.csv": PUTS}))
    (tmp_path / "puts.csv.gz").write_bytes(gzip.compress(f"{PUTS}QM1,{AT},B\nQM1,x,C\n".encode()))
    with tarfile.open(tmp_path / "b.tgz", "w:gz") as archive:
        archive.add(tmp_path / "puts.csv.gz", "puts.csv.gz")
    document = load(tmp_path / "a.zip", tmp_path / "b.tgz", tmp_path / "puts.csv.gz")
    assert (document["files"], document["known"]) == (1, 2)
    assert [(x["file"], x["line"]) for x in document["rejects"]] == [
        (f"{tmp_path}/b.tgz/puts.csv", 4)
    ]
    assert sorted(x["object_name"] for x in lake.rows("messages")) == ["A", "B"]


@pytest.mark.parametrize(
    ("encoding", "hashed_as", "line_end"),
    [
        ("utf-8", "utf-8", "\r\n"),
        ("utf-8-sig", "utf-8-sig", "\r\n"),
        ("utf-32", "utf-32", "\r\n"),
        ("utf-16", "utf-8", "\r\n"),
        ("utf-16-le", "utf-8", "\n"),
        ("cp037", "utf-8", "\n"),
    ],
)
def test_a_file_has_the_identity_that_released_versions_stored(encoding, hashed_as, line_end):
    file = table(PUTS.replace("\n", "\r\n").encode(encoding), encoding="cp037")
    hashed = PUTS.replace("\n", line_end).encode(hashed_as)
    assert (file.part.content, file.size) == (hashlib.sha256(hashed).hexdigest(), len(hashed))


@pytest.mark.parametrize("encodings", [("utf-8", "utf-16"), ("utf-16", "utf-8-sig")])
def test_a_file_that_is_partly_utf_16_is_rejected(encodings):
    file = table((PUTS * 9).encode(encodings[0]) + PUTS.replace(",A", ",B").encode(encodings[1]))
    assert (column(file, "object_name"), [reject.line for reject in file.rejects]) == ([], [0])
