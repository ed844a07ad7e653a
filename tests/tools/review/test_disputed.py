"""A value that only a full repository shows does not make a change look harmless."""

import pytest
from support.estates.small_estates import member, shown, write

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]

WORK = "DEFINE QLOCAL(WORK) CLUSTER(K)"
DISABLE = "ALTER QLOCAL(WORK) PUT(DISABLED)"


def estate(folder, *commands):
    record = "QUEUE(WORK) TYPE(QCLUSTER) CLUSTER(K) CLUSQMGR(QC) PUT(DISABLED)"
    others = member("QA"), member("QB", "ALTER QMGR REPOS(K)"), shown("QB", "QCLUSTER", record)
    return write(folder, *others, member("QC", *commands))


@pytest.mark.parametrize(
    ("definition", "command", "verdict"),
    [
        pytest.param(WORK, DISABLE, "unknown", marks=pytest.mark.core),
        (WORK, "ALTER QLOCAL(WORK) CLUSTER(' ')", "unknown"),
    ],
)
def test_every_form_of_a_change_has_the_same_verdict(spark, tmp_path, definition, command, verdict):
    old, new = estate(tmp_path / "old", definition), estate(tmp_path / "new", definition, command)
    (script := tmp_path / "QC.mqsc").write_text(f"{command}\n")
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        lake.ingest(new, "new")
        lake.ingest(old, "old")
        verdicts = {
            "script": cw.review(old, script=script).verdict,
            "folders": cw.review(old, new).verdict,
            "snapshots": lake.review("old", "new").verdict,
            "what-if": lake.what_if(f"{command} ON QC", snapshot="old").verdict,
        }
    assert verdicts == dict.fromkeys(verdicts, verdict)
