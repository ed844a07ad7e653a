"""A cause counts as repaired only if the latest snapshot proves it."""

import json
import shutil

import pytest
from support.lakes.served_lakes import run

pytestmark = [pytest.mark.full, pytest.mark.slow]


def dump(put="ENABLED", target="FAR", status="RUNNING", depth=0):
    """QM1 and QM2 host JOBS. A `status` or `depth` of None was not captured."""
    common = """Starting MQSC for queue manager {0}.
ALTER QMGR REPOS(K)
DEFINE CHANNEL(TO.{0}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{0}')
DEFINE CHANNEL(TO.{1}) CHLTYPE(CLUSSDR) CLUSTER(K) CONNAME('{1}')
DEFINE QLOCAL(JOBS) CLUSTER(K) PUT({2})
"""
    first = common.format("QM1", "QM2", put)
    first += f"DEFINE QALIAS(ALIAS) TARGET({target})\nDEFINE QLOCAL(SMALL) MAXDEPTH(5)\n"
    if status:
        first += "AMQ8417I: Display Channel Status details.\n   CHANNEL(TO.QM2) CHLTYPE(CLUSSDR)\n"
        first += f"   RQMNAME(QM2) STATUS({status})\n"
    if depth is not None:
        first += "AMQ8450I: Display queue status details.\n   QUEUE(SMALL) TYPE(QUEUE)\n"
        first += f"   CURDEPTH({depth}) IPPROCS(1)\n"
    second = common.format("QM2", "QM1", "ENABLED") + "DEFINE QLOCAL(FAR) CLUSTER(K)\n"
    return {"QM1": first, "QM2": second}


FAULTS = {"put": "DISABLED", "target": "FRA", "status": "STOPPED", "depth": 5}
OBJECTS = ("JOBS", "ALIAS", "TO.QM2", "SMALL")


def ingest(lake, hour, **state):
    (folder := lake.with_name(f"h{hour}")).mkdir()
    for name, text in dump(**state).items():
        (folder / f"{name}.mqsc").write_text(text)
    run(
        lake,
        "ingest",
        folder,
        "--snapshot",
        folder.name,
        "--valid-from",
        f"2026-01-05T{hour}:00:00Z",
    )


@pytest.fixture(scope="module")
def broken(spark, tmp_path_factory):  # noqa: ARG001
    """A handle binds to JOBS at 10:30. An hour later, its next put and three others fail."""
    lake = tmp_path_factory.mktemp("repairs") / "lake"
    ingest(lake, 10)
    ingest(lake, 11, **FAULTS)
    puts = [(10, "JOBS"), *((11, x) for x in ("JOBS", "ALIAS", "FAR", "SMALL"))]
    rows = (f"QM1,{n},2026-01-05T{x}:30:00Z,{y},1\n" for n, (x, y) in enumerate(puts, 1))
    (file := lake.with_name("puts.csv")).write_text(
        "qmgr,put_seq,put_time,object_name,open_id\n" + "".join(rows)
    )
    run(lake, "load", file)
    run(lake, "route", "--hops", 3)
    return lake


def report(lake, capsys, *period):
    capsys.readouterr()
    run(lake, "report", "--out", lake.parent, "--json", *period)
    document = json.loads(capsys.readouterr().out)
    causes = document["history"]["causes"]
    return document, {x["object"]: x["status"] for x in causes if x["impact"] == "harm"}


def test_a_repair_needs_proof(broken, tmp_path, capsys):
    lake = shutil.copytree(broken, tmp_path / "lake")
    ingest(lake, 12, status=None, depth=None)
    document, statuses = report(lake, capsys)
    # The corrected alias leads over the channel whose last known status is STOPPED.
    assert statuses == dict.fromkeys(OBJECTS, "unproven") | {"JOBS": "repaired"}
    assert document["history"]["not_arrived"] == 4

    # The new snapshot may have released the waiting message, which only the next job determines.
    assert [doubt["kind"] for doubt in document["doubts"]] == ["STALE"]
    assert document["now"]["verdict"] != "ok"
    run(lake, "restate")
    document, _ = report(lake, capsys)
    assert not document["doubts"]
    assert (document["verdict"], document["now"]["verdict"]) == ("harm", "unknown")


def test_a_healthy_period_does_not_hide_what_is_broken_now(broken, capsys):
    document, statuses = report(broken, capsys, "--until", "2026-01-05T11:00:00Z")
    assert statuses == dict.fromkeys(OBJECTS, "broken")
    assert (document["history"]["not_arrived"], document["now"]["verdict"]) == (0, "harm")
    assert "puts" not in document["history"]  # Scripts take any name in the JSON for a problem.


def test_causes_are_ranked_by_the_periods_messages_and_not_by_queue_depth(tmp_path, capsys):
    lake = tmp_path / "lake"
    ingest(lake, 10, target="FRA", depth=5)
    names = ["SMALL", "ALIAS", "ALIAS", "ALIAS"]
    rows = (f"QM1,{seq},2026-01-05T10:30:00Z,{name}\n" for seq, name in enumerate(names, 1))
    puts = tmp_path / "puts.csv"
    puts.write_text("qmgr,put_seq,put_time,object_name\n" + "".join(rows))
    run(lake, "load", puts)
    run(lake, "route", "--hops", 3)
    _, statuses = report(lake, capsys)
    assert list(statuses) == ["ALIAS", "SMALL"]
