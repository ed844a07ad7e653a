"""Ingesting again skips unchanged files, with the same result as reading all of them."""

import pytest

from clwl_spark.lakehouse.ingest.ingest import ingest
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.snapshots import input_files
from clwl_spark.snapshots.diff import compare_snapshots

pytestmark = [pytest.mark.full, pytest.mark.slow]


def test_only_changed_files_are_read_again(spark, tmp_path, monkeypatch):
    lake, folder, read = Lake(spark, str(tmp_path / "lake")), tmp_path / "in", set()
    folder.mkdir()

    def recording(function, paths):
        read.update(x.name for x in paths)
        return map(function, paths)

    def write(name, text, where=folder):
        (where / name).write_text(f"* Queue manager name: {name[0]}\n{text}\n")
        return where / name

    def files_read(path=folder):
        summaries = []
        for snapshot, are_many in (("whole", False), ("quick", True)):
            monkeypatch.setattr(input_files.Sources, "needs_workers", are_many)
            read.clear()
            summaries.append(ingest(lake, [path], snapshot).to_json() | {"snapshot_id": ""})
        assert summaries[0] == summaries[1]
        assert compare_snapshots(lake, "whole", "quick").changes == ()
        return " ".join(sorted(read))

    monkeypatch.setattr(input_files, "map_in_processes", recording)
    write("A", "DEFINE TOPIC(T) TOPICSTR('old') CLUSTER(K)")
    write("B", "DEF CHL(B) CHLTYPE(CLUSRCVR) CLUSTER(K)\nDEF SUB(S) TOPICOBJ(T) DEST(Q)")
    write("C", "DEFINE QLOCAL(Q)")
    assert files_read() == "A B C"
    assert files_read() == ""
    write("C", "DEFINE QLOCAL(Q) CLWLPRTY(1)\nDEFINE QLOCAL(R) CLWLPRTY(99)")
    assert files_read() == files_read() == "C"  # Its reject is reported every time.
    write("A", "DEFINE TOPIC(T) TOPICSTR('new') CLUSTER(K)")
    assert files_read() == "A B C"
    write("B2", "DEFINE QLOCAL(Q)")
    assert files_read() == "A B B2 C"
    monkeypatch.setattr(input_files.Sources, "needs_workers", False)
    for snapshot in ("whole", "quick"):
        ingest(lake, [write("B", "ALTER QLOCAL(Q) PUT(DISABLED)", tmp_path)], snapshot)
    assert files_read() == "A B B2 C"
