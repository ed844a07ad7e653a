"""Which files are read, in which order, with which queue manager's name; without Spark."""

import io
import pickle
import sys
from pathlib import Path

import pytest
from support.estates.readings import read_sources

from clwl_spark.errors import IngestError
from clwl_spark.snapshots import input_files
from clwl_spark.snapshots.input_files import find_sources
from clwl_spark.snapshots.qmgr_update import Neighbours

QUEUE = "DEFINE QLOCAL(APP.Q)\n"
RECEIVERS = """
DEFINE CHANNEL(TO.QM1) CHLTYPE(CLUSRCVR) CONNAME('one') CLUSTER(K)
DEFINE CHANNEL(TO.QM2) CHLTYPE(CLUSSDR) CONNAME('two') CLUSTER(K)
"""


@pytest.fixture
def folder(tmp_path):
    for name in ("b/QM2.mqsc", "a/QM1.mqsc", "a/.hidden", ".git/config"):
        path = tmp_path / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(QUEUE)
    return tmp_path


@pytest.fixture
def told():
    return []


def qmgrs(sources, told):
    found = read_sources(sources, lambda *progress: told.append(progress))
    return [name for file in found for name in file.qmgrs]


def test_files_come_once_and_those_of_a_folder_in_order(folder):
    first = folder / "b" / "QM2.mqsc"
    sources = find_sources([first, folder, folder])
    assert sources.files == (first, folder / "a" / "QM1.mqsc")
    assert sources.named == f"{first}; {folder}; {folder}"
    assert (sources.count, sources.needs_workers) == (2, False)


@pytest.mark.parametrize(
    ("observer", "names"),
    [
        ("{stem}", ["QM1", "QM2"]),
        ("{folder}", ["a", "b"]),
        ("{folder}.{stem}", ["a.QM1", "b.QM2"]),
        ("GATE", ["GATE", "GATE"]),
    ],
)
def test_an_observer_may_be_made_of_the_file_s_path(folder, told, observer, names):
    assert qmgrs(find_sources([folder], observer), told) == names
    assert told == [("reading", 0, 2), ("reading", 2, 2)]


def test_standard_input_comes_last_and_has_no_name_to_make_an_observer_of(
    folder, told, monkeypatch
):
    def type_in(text):
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(text.encode())))

    type_in("Starting MQSC for queue manager QM9.\n" + QUEUE)
    sources = find_sources([Path("-"), folder, Path("-")], "{stem}")
    assert (sources.count, sources.named) == (3, f"standard input; {folder}; standard input")
    assert qmgrs(sources, told) == ["QM1", "QM2", "QM9"]
    type_in(QUEUE)
    with pytest.raises(IngestError, match="standard input: the file does not name"):
        qmgrs(find_sources([Path("-")], "{stem}"), told)
    type_in(QUEUE)
    assert qmgrs(find_sources([Path("-")], "QM1"), told) == ["QM1"]


def test_files_in_ebcdic_are_read_by_their_name_for_it(tmp_path, told):
    path = tmp_path / "CSQ1.txt"
    path.write_bytes(QUEUE.replace("\n", "\x85").encode("cp037"))
    assert qmgrs(find_sources([path], "{stem}", "cp037"), told) == ["CSQ1"]
    for none_of_texts in ("klingon", "hex", "undefined"):
        with pytest.raises(IngestError, match=f"unknown encoding '{none_of_texts}'"):
            find_sources([path], encoding=none_of_texts)


def test_what_is_not_there_is_refused(tmp_path):
    with pytest.raises(IngestError, match=r"no such file or folder: .*gone"):
        find_sources([tmp_path / "gone"])
    with pytest.raises(IngestError, match="no files in"):
        find_sources([tmp_path])


@pytest.mark.skipif(sys.platform == "win32", reason="permissions")
def test_a_file_that_cannot_be_read_is_named(tmp_path, told):
    loop = tmp_path / "loop"
    loop.symlink_to(loop)
    sources = input_files.Sources((loop,), "loop", "QM1")
    with pytest.raises(IngestError, match="loop cannot be read"):
        qmgrs(sources, told)


def test_many_files_or_large_ones_are_for_the_workers(folder, monkeypatch):
    sources = find_sources([folder])
    monkeypatch.setattr(input_files, "FEW_BYTES", 2 * len(QUEUE) - 1)
    assert sources.needs_workers
    monkeypatch.undo()
    monkeypatch.setattr(input_files, "FEW_FILES", 1)
    assert sources.needs_workers
    # One file cannot be shared out, and standard input is here alone.
    assert not find_sources([folder / "a"]).needs_workers


def test_only_receivers_tell_whose_a_channel_is():
    (state,) = input_files.parse_file(RECEIVERS, "x", "QM1").states
    assert [*Neighbours.of({}, [state]).receivers] == ["TO.QM1"]
    assert len(pickle.dumps(state)) < 2000


@pytest.mark.skipif(sys.platform != "linux", reason="other systems have no such names")
def test_a_file_whose_name_is_no_utf_8_is_passed_over_and_the_others_are_read(tmp_path):
    good, bad = tmp_path / "gr\u00fcn.mqsc", tmp_path / "gr\udcfcn.mqsc"
    for file in (good, bad):
        file.write_text(QUEUE)
    found = find_sources([good, bad])
    (passed,) = found.passed
    assert found.files == (good,)
    assert passed.file == str(tmp_path / "gr\ufffdn.mqsc")
    assert "rename it" in passed.why
    assert found.named == f"{good}; {passed.file}"
