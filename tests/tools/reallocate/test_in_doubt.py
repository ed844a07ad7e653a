"""A batch that is in doubt stays on its channel, from DISPLAY CHSTATUS to the explanation."""

import json

import pytest
from support.estates.post_office import channel

from clwl_spark.cli import main

pytestmark = [pytest.mark.full, pytest.mark.slow]

CASES = {
    "BATCH": ("RETRYING", "INDOUBT(YES) CURMSGS(7)", 7),
    "NOSIZE": ("STOPPED", "INDOUBT(YES)", 50),
    "BADSIZE": ("STOPPED", "INDOUBT(YES) CURMSGS(x)", 50),
    "SURE": ("RETRYING", "INDOUBT(NO) CURMSGS(7)", 0),
    "BUSY": ("RUNNING", "INDOUBT(YES) CURMSGS(7)", 0),
}


@pytest.mark.usefixtures("spark")
def test_only_an_unconfirmed_batch_is_held(tmp_path, monkeypatch, capsys):
    def run(line):
        assert main([*line.split(), "--lake", str(tmp_path / "lake"), "--json"]) == 0
        return json.loads(capsys.readouterr().out)

    monkeypatch.chdir(tmp_path)
    receiver = "DEFINE CHANNEL(TO.{0}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{0}.example')\n"
    queue = "DEFINE QLOCAL(Q) CLUSTER(K) DEFBIND(NOTFIXED)\n"
    (tmp_path / "all.mqsc").write_text(
        "".join(
            f"* Queue manager name: {x}\n{receiver.format(x)}{queue * (x != 'APP')}"
            for x in ("APP", "SPARE", *CASES)
        )
    )
    shown = "".join(channel(f"TO.{x}", "CLUSSDR", x, *y[:2]) for x, y in CASES.items())
    (tmp_path / "status.txt").write_text(f"Starting MQSC for queue manager APP.\n{shown}")
    puts = "".join(f"APP,{x},Q,2026-03-01T09:00:00Z,{x:048x}\n" for x in range(1, 361))
    (tmp_path / "puts.csv").write_text(f"qmgr,put_seq,object_name,put_time,message_id\n{puts}")
    run("ingest all.mqsc --snapshot up --valid-from 2026-03-01T08:00:00Z")
    run("ingest status.txt --base up --snapshot down --valid-from 2026-03-01T10:00:00Z")
    run("load puts.csv")
    run("route")
    stop = "reallocate --qmgr APP --status STOPPED --at 2026-03-01T11:00:00Z --backlog 60"
    explained = []
    for name, (*_, held) in CASES.items():
        (event,) = run(f"{stop} --channel TO.{name}")["events"]
        assert event["not_eligible_by_reason"].get("IN_DOUBT", 0) == held, name
        assert event["moved"] == 60 - held
        # Each rehearsal replaces the one before it.
        explained.append(run(f"explain-reallocation {1:048x}"))
    assert "IN_DOUBT" in str(explained)
    causes = run("diagnose")["causes"]
    named = {x for x in CASES for y in causes if f"TO.{x}" in str(y) and "in doubt on" in str(y)}
    assert named == {x for x, y in CASES.items() if y[2]}
