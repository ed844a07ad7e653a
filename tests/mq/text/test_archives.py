"""Archives give their members, and damaged or excessive ones give a clear error."""

import bz2
import gzip
import io
import lzma
import tarfile
import zipfile

import pytest

from clwl_spark.mq.text import limits
from clwl_spark.mq.text.archives import ArchiveError, read_members
from clwl_spark.mq.text.limits import LimitError

FILES = {"a/QM1.mqsc": b"DEFINE QLOCAL(A)\n" * 90, "QM2.mqsc": b"DEFINE QLOCAL(B)\n", "empty": b""}


def zipped(files):
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, data in files.items():
            archive.writestr(name, data)
    return buffer.getvalue()


def tarred(files):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            if data is None:
                entry.type, entry.linkname = tarfile.SYMTYPE, "elsewhere"
            entry.size = len(data or b"")
            archive.addfile(entry, io.BytesIO(data or b""))
    return buffer.getvalue()


def tar_gz(files):
    return gzip.compress(tarred(files))


def contents(data, name="x"):
    return {x.name: x.stream and x.stream.read() for x in read_members(io.BytesIO(data), name)}


@pytest.mark.parametrize("pack", [zipped, tarred, tar_gz, lambda x: gzip.compress(zipped(x))])
def test_an_archive_gives_its_visible_files(pack):
    hidden = {".DS_Store": b"\0", "__MACOSX/a/._QM1.mqsc": b"\0"}
    assert contents(pack(FILES | hidden)) == {f"x/{name}": data for name, data in FILES.items()}


@pytest.mark.parametrize(
    ("suffix", "pack"),
    [("", bytes), (".gz", gzip.compress), (".bz2", bz2.compress), (".xz", lzma.compress)],
)
def test_a_compressed_file_has_its_original_name(suffix, pack):
    assert contents(pack(b"END\n"), f"QM1.mqsc{suffix}") == {"QM1.mqsc": b"END\n"}


def test_links_are_not_followed_and_names_stay_inside_the_archive():
    assert contents(tarred({"link": None, "../../up": b"1"})) == {"x/link": None, "x/up": b"1"}


def test_a_workbook_is_one_file():
    workbook = zipped({"[Content_Types].xml": b"<a/>", "xl/workbook.xml": b"<b/>"})
    assert contents(zipped({"puts.xlsx": workbook})) == {"x/puts.xlsx": workbook}


@pytest.mark.parametrize(
    "data",
    [zipped(FILES)[:-30], tar_gz(FILES)[:-9], tarred(FILES)[:900], tarred(FILES)[:2048]],
    ids=["zip", "tar.gz", "tar within a member", "tar between members"],
)
def test_a_truncated_archive_is_an_error(data):
    with pytest.raises(ArchiveError, match=r"^x"):
        contents(data)


@pytest.mark.parametrize("pack", [zipped, tar_gz])
@pytest.mark.parametrize(
    "lowered",
    [
        {"ARCHIVE_MEMBERS": 2},
        {"EXPANDED_BYTES": 1_000},
        {"EXPANSION_FREE_BYTES": 1_000, "EXPANSION_RATIO": 2},
    ],
)
def test_an_archive_past_a_limit_is_rejected(monkeypatch, pack, lowered):
    for name, value in lowered.items():
        monkeypatch.setattr(limits, name, value)
    with pytest.raises(LimitError):
        contents(pack(FILES))


def test_containers_may_be_nested_up_to_the_limit():
    data = b"END\n"
    for _ in range(limits.ARCHIVE_NESTING):
        data = gzip.compress(data)
    assert contents(data) == {"x": b"END\n"}
    with pytest.raises(LimitError):
        contents(gzip.compress(data))


def test_a_zip_member_without_a_name_is_read():
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w") as archive:
        archive.writestr("NAME", b"text")
    damaged = io.BytesIO(out.getvalue().replace(b"NAME", b"\0AME"))
    assert [x.stream.read() for x in read_members(damaged, "a.zip")] == [b"text"]
