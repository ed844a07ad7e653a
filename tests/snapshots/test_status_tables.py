"""A table of channel status among MQ's own output is rejected, and never skipped."""

import zipfile

import pandas as pd
import pytest

from clwl_spark.errors import IngestError
from clwl_spark.snapshots.archive.documents import describe_file
from clwl_spark.snapshots.from_files import Files, parse_files

DUMP = "* Queue manager name: QM1\nDEFINE QLOCAL(A) CLUSTER(C)\n"
CSV = "polled_at,qmgr,channel,status\n2026-06-01T08:00Z,QM1,TO.QM2,RETRYING\n"


def parse(folder, name, text):
    (folder / "QM1.mqsc").write_text(DUMP)
    (folder / name).write_text(text)
    return parse_files(Files([folder]), "day")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("polls.csv", CSV),
        ("polls.txt", 'QM;"Channel name";State\r\nQM1;TO.QM2;Retrying\r\n'),
        ("polls.jsonl", '{"qmgr": "QM1", "channel": "TO.QM2", "status": "RETRYING"}\n'),
        ("chstatus.parquet", "PAR1"),
    ],
)
def test_it_is_rejected_under_any_name(tmp_path, name, text):
    with pytest.raises(IngestError, match=f"{name} is a table"):
        parse(tmp_path, name, text)


def test_parquet_is_recognized_by_its_content(tmp_path):
    poll = {"qmgr": ["QM1"], "channel": ["TO.QM2"], "state": ["RETRYING"]}
    pd.DataFrame(poll).to_parquet(tmp_path / "polls.parquet")
    with pytest.raises(IngestError, match=r"polls\.parquet is a table"):
        parse(tmp_path, "notes.txt", "")


def test_it_is_rejected_in_an_archive_of_captures(tmp_path):
    with zipfile.ZipFile(tmp_path / "night.zip", "w") as archive:
        archive.writestr("QM1.mqsc", DUMP)
        archive.writestr("polls.csv", CSV)
    with pytest.raises(IngestError, match=r"polls\.csv"):
        describe_file(tmp_path / "night.zip", None)


@pytest.mark.parametrize(
    "text",
    [
        "order,channel,status\n1,web,paid\n",
        "* channel, status, and more\n* one is, RUNNING\n",
        "AMQ8417I: Display Channel Status details.\n CHANNEL(A) CHLTYPE(SDR) STATUS(RUNNING)\n",
    ],
)
def test_other_files_are_not_taken_for_one(tmp_path, text):
    assert parse(tmp_path, "QM1.txt", text).tables["queues"].num_rows == 1
