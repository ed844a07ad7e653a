"""A file that is not Unicode needs --encoding, and no file is loaded twice because of it."""

import json

import pytest

import clwl_spark as cw
from clwl_spark.errors import IngestError

pytestmark = pytest.mark.core

HEADER = "qmgr,object_type,object_name,put_time\n"
ROW = "QM1,TOPIC,Gr\u00f6\u00dfe,2026-09-14T08:00:0{}Z\n"


@pytest.mark.parametrize(("codec", "named"), [("cp1252", "cp1252"), ("cp037", "cp1047")])
def test_a_rejected_file_is_loaded_once_with_the_encoding_that_the_message_names(
    lake, load, tmp_path, codec, named
):
    folder = tmp_path / "puts"
    folder.mkdir()
    (folder / "plain.csv").write_text(HEADER + ROW.format(0).replace("QM1", "QM2"), "utf-8")
    (folder / "other.csv").write_text(HEADER + ROW.format(1), codec)
    assert f"--encoding {named}" in json.dumps(load(folder)["rejects"])
    assert lake.count("messages") == 1
    load(folder, "--encoding", named)
    assert lake.count("messages") == 2

    (folder / "other.csv").write_text(HEADER + ROW.format(1) + ROW.format(2), codec)
    for _ in range(2):
        load(folder, "--encoding", named)
    assert [put["object_name"] for put in lake.rows("messages")] == ["Gr\u00f6\u00dfe"] * 3


def test_the_daily_job_reads_the_files_of_z_os_and_of_other_platforms(spark, tmp_path):
    dumps = tmp_path / "dumps"
    dumps.mkdir()
    for qmgr, codec in (("QM1", "cp037"), ("QM2", "utf-8")):
        (dumps / f"{qmgr}.mqsc").write_text("ALTER QMGR REPOS(K)\nDEFINE QLOCAL(ORDERS)\n", codec)
    puts = tmp_path / "puts.csv"
    puts.write_text("qmgr,object_name,put_time\nQM1,ORDERS,2026-09-14T08:00:00Z\n", "cp037")
    job = {"observer": "{stem}", "time_zone": "UTC"}
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        with pytest.raises(IngestError, match=r"QM1\.mqsc.*encoding='cp1047'"):
            lake.daily(dumps, puts, **job)
        lake.daily(dumps, puts, encoding="cp1047", **job)
        assert {queue.qmgr for queue in lake.table("queues").collect()} == {"QM1", "QM2"}
        assert lake.table("messages").count() == 1
