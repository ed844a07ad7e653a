"""The tools that take files read only the newest dumps of an archive."""

import pytest
from support.estates.nightly import at
from support.estates.nightly_dumps import dump_text

import clwl_spark as cw
from clwl_spark.tools.diagnose.files import evidence_files


@pytest.fixture
def archive(tmp_path):
    """EAST has the queue GONE only on the first night."""
    for day, queues in enumerate((["GONE", "KEPT"], ["KEPT"])):
        folder = tmp_path / "archive" / f"{at(day, 6):%F}"
        folder.mkdir(parents=True)
        (folder / "HUB.mqsc").write_text(dump_text("HUB", at(day, 6)))
        (folder / "EAST.mqsc").write_text(dump_text("EAST", at(day, 6), queues))
    return tmp_path / "archive"


def test_diagnose_skips_the_older_dumps(archive):
    older, newest = sorted(archive.iterdir())
    with evidence_files([archive]) as files:
        assert {reading.source for reading in files.readings} == set(map(str, newest.iterdir()))
        assert {each.file for each in files.skipped.listed} == set(map(str, older.iterdir()))


@pytest.mark.full
@pytest.mark.usefixtures("spark")
@pytest.mark.parametrize(("queue", "verdict"), [("KEPT", "ok"), ("GONE", "harm")])
def test_a_reviewed_script_runs_on_the_newest_dumps(archive, tmp_path, queue, verdict):
    script = tmp_path / "EAST.mqsc"
    script.write_text(f"ALTER QLOCAL({queue}) MAXDEPTH(9000)\n")
    assert cw.review(archive, script=script).verdict == verdict
