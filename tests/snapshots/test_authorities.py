"""Authorities in a lake: ingested, explained, and checked by lint."""

from datetime import UTC, datetime

import pytest
from mq.read.mqsc_texts import HEADER

from clwl_spark.lakehouse.ingest.ingest import IngestSettings, ingest
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.lint import lint_snapshot
from clwl_spark.lakehouse.validate.results import GateScope
from clwl_spark.lakehouse.validate.suites import load_gates
from clwl_spark.tools.explain.explain import ExplainRequest, PlanCache, explain, explain_cached

pytestmark = [pytest.mark.full, pytest.mark.slow]

NOON = datetime(2024, 5, 6, 12, tzinfo=UTC)
PUTTER = HEADER.format(qmgr="QM1") + (
    "DEFINE CHANNEL(TO.QM1) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('one')\n"
    "DEFINE QALIAS(ALIAS.Q) TARGET(APP.Q)\n"
    "DEFINE QREMOTE(QM2.ALIAS) RNAME(' ') RQMNAME(QM2)\n"
    "DEFINE QLOCAL(OWN.Q)\n"
    "DEFINE QLOCAL(QM9) USAGE(XMITQ)\n"
)
HOST = HEADER.format(qmgr="QM2") + (
    "DEFINE CHANNEL(TO.QM2) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('two')\n"
    "DEFINE QLOCAL(APP.Q) CLUSTER(K)\n"
)


def record(profile, group, words):
    return f"SET AUTHREC PROFILE('{profile}') GROUP('{group}') OBJTYPE(QUEUE) AUTHADD({words})\n"


RECORDS = (
    record("SYSTEM.CLUSTER.**", "ops", "PUT")
    + record("**", "app", "BROWSE")
    + record("ALIAS.*", "app", "PUT")
    + record("APP.Q", "app", "PUT")
    + record("OWN.Q", "app", "PUT")
    + record("QM9", "far", "PUT")
)
SCTQ = "SYSTEM.CLUSTER.TRANSMIT.QUEUE"
ON_SCTQ = (
    "profile ** does not allow group app to put; profile SYSTEM.CLUSTER.** allows group ops to put"
)

ON_XMITQ = "profile ** does not allow group app to put; profile QM9 allows group far to put"
LETS_PUT = "profile SYSTEM.CLUSTER.** allows puts"
ANYWHERE = f"{LETS_PUT} to 1 cluster queues, and to 1 other queue managers by name"


def written(tmp_path, name, *texts):
    folder = tmp_path / name
    folder.mkdir()
    for number, text in enumerate(texts):
        (folder / f"{number}.mqsc").write_text(text)
    return [folder]


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    top = tmp_path_factory.mktemp("authorities")
    lake = Lake(spark, str(top / "lake"))
    ingest(lake, written(top, "with", PUTTER + RECORDS, HOST), "S1", IngestSettings(NOON))
    return lake


def authority(lake, object_name, object_qmgr="", **more):
    request = ExplainRequest("QM1", object_name, object_qmgr, snapshot_id="S1", **more)
    notes = [x for x in explain(lake, request).notes if x.startswith("put authority")]
    assert [x for x in explain_cached(PlanCache(), lake, request).notes if x in notes] == notes
    return notes


@pytest.mark.parametrize(
    ("object_name", "object_qmgr", "said"),
    [
        ("APP.Q", "", f"{SCTQ}, because QM1 has no local definition of the queue: {ON_SCTQ}"),
        ("ALIAS.Q", "", "ALIAS.Q, which QM1 defines: profile ALIAS.* allows group app to put"),
        ("ANY.Q", "QM9", f"QM9, the transmission queue to QM9: {ON_XMITQ}"),
    ],
)  # fmt: skip
def test_explain_says_which_profile_decides(lake, object_name, object_qmgr, said):
    assert authority(lake, object_name, object_qmgr) == [f"put authority is checked on {said}"]


def test_lint_says_who_may_put_anywhere_and_which_record_has_no_effect(lake):
    gates = load_gates(GateScope.TOPOLOGY).only_lint()
    found = {x.gate: x.found.rows for x in lint_snapshot(lake, "S1", gates).results}
    (everywhere,) = found["put-to-every-cluster-object"]
    assert (everywhere["entity"], everywhere["detail"]) == (
        "ops",
        ANYWHERE,
    )
    (useless,) = found["profile-without-effect"]
    assert (useless["profile"], useless["detail"]) == (
        "APP.Q",
        f"a put to APP.Q is checked on {SCTQ}, by profile **",
    )
