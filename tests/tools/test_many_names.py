"""Analyses follow a class of names once, and still count every message."""

import shutil

import pytest

import clwl_spark as cw
from clwl_spark.lakehouse.validate import views

pytestmark = [pytest.mark.full, pytest.mark.slow]

NAMES = 150
MQSC = """
ALTER QMGR REPOS(C) DEADQ(DLQ)
DEFINE QLOCAL(DLQ)
DEFINE QLOCAL(EVENTS) {put}
DEFINE CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CONNAME('{qmgr}(1414)') CLUSTER(C)
DEFINE CHANNEL(TO.{other}) CHLTYPE(CLUSSDR) CONNAME('{other}(1414)') CLUSTER(C)
DEFINE SUB(ALL) TOPICSTR('orders/#') DEST(EVENTS)
"""


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    """A's replies and publications arrive. B's publications fail, and one of its puts."""
    folder = tmp_path_factory.mktemp("names")
    for qmgr, other, put in (("A", "B", ""), ("B", "A", "PUT(DISABLED)")):
        (folder / f"{qmgr}.mqsc").write_text(MQSC.format(qmgr=qmgr, other=other, put=put))
    lines = ["put_time,qmgr,object_type,object_name,object_qmgr"]
    for n in range(NAMES):
        puts = (f"A,QUEUE,AMQ.{n:016X},B", f"A,TOPIC,orders/{n},", f"B,TOPIC,orders/{n},")
        lines += (f"2026-03-02T10:{n // 60:02}:{n % 60:02}Z,{x}" for x in puts)
    (folder / "puts.csv").write_text("\n".join([*lines, "2026-03-02T11:00:00Z,B,QUEUE,EVENT,\n"]))
    with cw.lake(folder / "lake", create=True, spark=spark) as opened:
        opened.ingest(sorted(folder.glob("*.mqsc")), "s", valid_from="2026-03-01T00:00:00Z")
        opened.load(folder / "puts.csv")
        opened.route(hops=3)
        yield opened


@pytest.mark.parametrize(
    ("change", "lost"),
    [
        ("STOP CHANNEL(TO.B) ON A", NAMES),
        ("DEFINE TOPIC(ONE) TOPICSTR('orders/7') PUB(DISABLED) ON A", 1),
    ],
)
def test_a_review_finds_harm_to_a_class_and_to_one_of_its_names(lake, tmp_path, change, lost):
    command, qmgr = change.split(" ON ")
    (tmp_path / f"{qmgr}.mqsc").write_text(command)
    review = lake.review(script=tmp_path).to_json()
    assert review["verdict"] == "harm"
    assert review["findings"][0]["messages"] == lost


def test_a_what_if_lists_a_class_once_and_the_name_that_it_defines_apart(lake):
    defined = f"AMQ.{7:016X}"
    result = lake.what_if(f"DEFINE QLOCAL({defined}) PUT(DISABLED) ON B").to_json()
    sent = {
        row["object_name"]: (row["before"], row["after"])
        for row in result["by_object"]
        if row["qmgr"] == "A" and row["object_type"] == "QUEUE"
    }
    assert sent == {"AMQ.*": (NAMES - 1, NAMES - 1), defined: (1, 1)}
    assert result["verdict"] == "harm"
    assert result["failed"]["after"] - result["failed"]["before"] == 1


def test_a_what_if_to_another_snapshot_keeps_the_routes_of_unaffected_puts(spark, lake, tmp_path):
    root = shutil.copytree(lake.tables.root, tmp_path / "lake")
    for qmgr, other, put in (("A", "B", "MAXDEPTH(9999)"), ("B", "A", "PUT(DISABLED)")):
        (tmp_path / f"{qmgr}.mqsc").write_text(MQSC.format(qmgr=qmgr, other=other, put=put))
    with cw.lake(root, spark=spark) as copy:
        copy.ingest(sorted(tmp_path.glob("*.mqsc")), "t", valid_from="2026-03-05T00:00:00Z")
        result = copy.what_if(snapshot="s", to="t").to_json()
    assert result["moved"] == 0
    assert result["failed"]["after"] == result["failed"]["before"]


def test_the_gates_of_a_period_collect_no_row_for_each_name(lake, monkeypatch):
    sizes = {}

    def collect(frames, max_rows):
        tables = views.collect_if_small(frames, max_rows)
        sizes.update({name: len(rows) for name, rows in tables.items()})
        return tables

    monkeypatch.setattr("clwl_spark.lakehouse.validate.validate.collect_if_small", collect)
    assert not lake.validate(outcomes=True, since="2026-03-02T10:00:30Z").failed
    assert all(0 < sizes[name] < 10 for name in ("outcome_counts", "plans", "candidates"))


def test_unread_queues_are_not_ruled_out_without_queue_status(lake):
    assert str(2 * NAMES) in lake.ask("unread-queues").attrs["note"]


@pytest.mark.parametrize(("captured", "has_note"), [("DLQ", True)])
def test_the_status_of_one_queue_does_not_cover_another(spark, tmp_path, captured, has_note):
    (tmp_path / "A.mqsc").write_text(MQSC.format(qmgr="A", other="B", put=""))
    (tmp_path / "A.txt").write_text(
        "AMQ8450I: Display queue status details.\n"
        f"   QUEUE({captured})   TYPE(QUEUE)\n   CURDEPTH(0)   IPPROCS(1)\n"
    )
    (tmp_path / "puts.csv").write_text("put_time,qmgr,object_name\n2026-03-02T10:00:00Z,A,EVENTS\n")
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as opened:
        files = sorted(tmp_path.glob("A.*"))
        opened.ingest(files, "s", observer="A", valid_from="2026-03-01T00:00:00Z")
        opened.load(tmp_path / "puts.csv")
        opened.route(hops=3)
        assert bool(opened.ask("unread-queues").attrs.get("note")) == has_note
