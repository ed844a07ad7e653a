"""Caveats of a snapshot, and what `clwl ingest` reports about input that it cannot fully use."""

from dataclasses import replace

import pytest
from mq.read.mqsc_texts import session

from clwl_spark.errors import IngestError
from clwl_spark.lakehouse.ingest.ingest import IngestSettings, ingest
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.attributes import ATTRIBUTES, Role, columns_with_role
from clwl_spark.snapshots import caveats as module
from clwl_spark.snapshots.caveats import caveats_for, read_caveats
from clwl_spark.tables import QUEUE_MANAGERS, QUEUES

pytestmark = pytest.mark.full

SCRIPT = """\
ALTER QMGR CLWLEXIT('pick(Entry)') CHADEXIT('auto(Entry)') PSMODE(COMPAT) PSCLUS(DISABLED) +
  PARENT(TOP) NOVEL(1)
DEFINE QLOCAL(STUCK) GET(DISABLED) SCOPE(CELL)
DEFINE QLOCAL(PLAIN) GET(ENABLED) SCOPE(QMGR)
DEFINE TOPIC(T) TOPICSTR('t') MCAST(ONLY)
DEFINE SUB(S) TOPICSTR('t') DEST(PLAIN) SELECTOR('a = 1') SUBLEVEL(9) REQONLY(YES)
DEFINE SUB(USUAL) TOPICSTR('t') DEST(PLAIN) SELECTOR(' ') SUBLEVEL(1) REQONLY(NO)
DEFINE CHANNEL(TO.QM1) CHLTYPE(CLUSRCVR) CLUSTER(K) USEDLQ(NO)
DEFINE CHANNEL(IN) CHLTYPE(RCVR) MSGEXIT('a(A)','b(B)') USEDLQ(YES)
"""
REFUSED = session("QM1", "     1 : DISPLAY CHSTATUS(*)", "AMQ8135E: Not authorized.")
PENDING = session(
    "QM1",
    "AMQ8633I: Display topic details.",
    "   TOPIC(U) TYPE(CLUSTER) CLUSQMGR(QM2) CLUSTER(K) TOPICSTR(u) CLSTATE(PENDING)",
)
OPTIONS = IngestSettings(observer="QM1")


def files(folder, *texts):
    paths = [folder / f"{at}.txt" for at in range(len(texts))]
    for path, text in zip(paths, texts, strict=True):
        path.write_text(text)
    return paths


@pytest.fixture
def lake(spark, tmp_path):
    return Lake(spark, str(tmp_path / "lake"))


@pytest.mark.core
def test_every_attribute_that_is_not_modelled_yields_a_caveat(lake, tmp_path, monkeypatch):
    summary = ingest(lake, files(tmp_path, SCRIPT, REFUSED, PENDING), "S", OPTIONS).to_json()
    assert [(x["line"], x["text"]) for x in summary["warnings"]] == [(1, "NOVEL")]
    assert (len(summary["rejects"]), summary["not_carried_out"]) == (1, [])
    caveats = read_caveats(lake, "S")
    assert (
        len({x.attribute for x in caveats})
        == len(caveats)
        == len({y for x in ATTRIBUTES for y in columns_with_role(x, Role.CAVEAT)}) + 1
    )

    def chosen(kind, name, object_type="QUEUE"):
        texts = caveats_for(caveats, {("QM1", kind, name)}, object_type)
        return {x.attribute for x in caveats if x.text in texts}

    assert chosen("QMGR", "QM1") == {"CLWLEXIT", "CHADEXIT", "DISPLAY"}
    assert chosen("QMGR", "QM1", "TOPIC") >= {"PSMODE", "PSCLUS", "PARENT"}
    assert chosen("QUEUE", "STUCK") == {"GET", "SCOPE"}
    assert chosen("QUEUE", "PLAIN") == chosen("SUB", "USUAL", "TOPIC") == set()
    monkeypatch.setattr(module, "_MAX_CAVEAT_ROWS", 1)
    assert read_caveats(lake, "S") == caveats


def test_a_refusal_fails_strict_and_an_unknown_attribute_does_not(lake, tmp_path):
    script, refused = files(tmp_path, SCRIPT, REFUSED)
    strict = replace(OPTIONS, strict=True)
    for paths, options in (([script, refused], strict), ([refused], OPTIONS)):
        with pytest.raises(IngestError, match="refused"):
            ingest(lake, paths, "S", options)
    assert ingest(lake, [script], "S", strict).written


@pytest.mark.parametrize(
    "capture",
    [
        (
            "CSQM412I QM1 CHANNEL(SYSTEM.DEF.CLUSRCVR) CHLTYPE(CLUSRCVR) QSGDISP(QMGR)\n"
            "CSQM413I QM1 CHANNEL(SYSTEM.DEF.CLUSSDR) CHLTYPE(CLUSSDR) QSGDISP(QMGR)\n"
        ),
        "CSQM412I QM1 CHANNEL(TO.QM1) CHLTYPE(CLUSRCVR) QSGDISP(QMGR)\n",
        session("QM1", "     1 : DISPLAY CHSTATUS(*)", "AMQ8420I: Channel Status not found."),
    ],
)
def test_a_capture_without_anything_for_routing_is_accepted_with_a_note(lake, tmp_path, capture):
    summary = ingest(lake, files(tmp_path, capture), "S")
    assert (summary.written, summary.rejects, len(summary.passed)) == (False, (), 1)


def test_tables_of_an_earlier_release_accept_model_queues(lake, tmp_path):
    def earlier(table):
        required = (x for x in table.columns if not x.optional)
        columns = (
            replace(x, check=x.check and x.check.replace(", 'QMODEL'", "")) for x in required
        )
        return replace(table, columns=tuple(columns))

    lake.create([earlier(QUEUE_MANAGERS), earlier(QUEUES)])
    assert read_caveats(lake, "S") == []
    ingest(lake, files(tmp_path, "ALTER QMGR DEADQ(DLQ)\nDEFINE QMODEL(M)\n"), "S", OPTIONS)
    assert [x["qtype"] for x in lake.rows("queues")] == ["QMODEL"]
    assert [x["deadq"] for x in lake.rows("queue_managers")] == ["DLQ"]
