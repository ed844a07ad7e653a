"""`route` gives its verdict on the puts that it has just routed, and on no others."""

import json

import pytest
from support.lakes.served_lakes import serving

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.lakehouse.job.route import RouteTotals
from clwl_spark.lakehouse.route import commit

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture
def lake(spark, tmp_path):
    (tmp_path / "QM.mqsc").write_text("DEFINE QLOCAL(Q)")
    with cw.lake(tmp_path / "lake", spark=spark, settings={"state_partitions": 1}) as opened:
        opened.ingest(tmp_path / "QM.mqsc", "s", observer="QM", valid_from="2026-03-02T00:00:00Z")
        yield opened


@pytest.fixture
def put(lake, tmp_path):
    def load(queue, *days):
        lines = "".join(f"QM,2026-03-0{x}T12:00:00Z,{queue}\n" for x in days)
        file = tmp_path / f"{queue}{days[0]}.csv"
        file.write_text(f"qmgr,put_time,object_name\n{lines}")
        lake.load(file, keep_repeated=True)  # Each file has another queue.

    return load


def counts(document):
    return document["verdict"], {x["disposition"]: x["messages"] for x in document["dispositions"]}


def test_a_run_has_the_verdict_of_the_puts_that_it_routes_or_restates(lake, put, capsys):
    put("TYPO", 1, 3, 5)
    first = lake.route(hops=2)
    assert (first.engine, first.verdict) == ("embedded", "harm")
    assert first.to_json()["run"]["rejections"] == {"NO_SNAPSHOT": 1}
    put("Q", 6, 7, 8, 9)
    capsys.readouterr()
    assert main(["route", "--lake", lake.tables.root, "--hops=2", "--json"]) == 0
    routed = json.loads(capsys.readouterr().out)
    assert counts(routed) == ("harm", {"delivered": 4, "refused": 2})
    assert counts(routed["run"]) == ("ok", {"delivered": 4})
    period = routed["run"]["period"]
    assert (period["first_put"][:10], period["last_put"][:10]) == ("2026-03-06", "2026-03-09")
    assert counts(lake.route(hops=2).run.to_json()) == ("unknown", {})
    put("Q", 4)  # A late put restates those after it.
    assert counts(lake.route(hops=2).run.to_json()) == ("harm", {"delivered": 5, "refused": 1})


def test_a_run_has_a_verdict_without_hops_and_when_they_are_added(lake, put, capsys):
    put("TYPO", 3)
    assert repr(lake.route(hops=0)).startswith("HARM: 1 of 1 ")
    put("Q", 4, 5)
    capsys.readouterr()
    assert main(["route", "--lake", lake.tables.root]) == 0
    assert capsys.readouterr().out.startswith("UNKNOWN: ")
    put("Q", 6)
    assert counts(lake.route(hops=2).run.to_json()) == ("harm", {"delivered": 3, "refused": 1})
    assert lake.route(hops=2).verdict == "unknown"
    put("Q", 7, 8)
    assert main(["route", "--lake", lake.tables.root, "--hops=2"]) == 0
    assert "QUEUE 2" in capsys.readouterr().out


def test_a_resumed_run_counts_with_the_next(lake, put, monkeypatch):
    put("TYPO", 1, 3)
    with monkeypatch.context() as patch:
        patch.setattr(commit, "finish", lambda *_: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            lake.route(hops=2)
    put("Q", 4)
    run = lake.route(hops=2).run.to_json()
    assert counts(run) == ("harm", {"delivered": 1, "refused": 1})
    assert run["rejections"] == {"NO_SNAPSHOT": 1}


def test_following_gives_a_verdict_on_each_batch_and_on_all(lake, put):
    runs, totals = lake.follow(hops=2, poll="10ms"), RouteTotals()
    for day, queue, verdict in ((3, "TYPO", "harm"), (4, "Q", "ok"), (5, "Q", "ok")):
        put(queue, day)
        totals.add(run := next(runs))
        assert run.verdict == verdict
    runs.close()
    assert counts(totals.to_json()["run"]) == ("harm", {"delivered": 2, "refused": 1})


@pytest.mark.core
def test_no_reader_of_a_lake_of_first_hops_says_that_messages_arrive(lake, put, capsys, tmp_path):
    put("Q", 3, 4)
    lake.route(hops=0)

    def printed(*words):
        capsys.readouterr()
        main([*words, "--lake", lake.tables.root])
        return capsys.readouterr().out

    report = ("report", "--out", str(tmp_path / "report.html"))
    incident = ("incident", "--object", "Q", "--since", "2026-03-03")
    for words in (report, incident):
        document = json.loads(printed(*words, "--json"))
        assert counts(document) == ("unknown", {"unknown": 2})
        assert "--hops 8" in document["problems"][0]["fix"]
    assert "--hops 8" in printed("where", "QM:1")
    assert 'clwl_messages_arrived{basis="routed"} 0' in printed("metrics")
    assert lake.ask("arrivals")["arrived"].sum() == 0

    with serving(lake.tables.spark, lake.tables.root) as client:
        selection = client.get("traffic/flows", kind="queue", name="Q")["selection"]
    assert [(row["disposition"], row["messages"]) for row in selection["totals"]] == [
        ("unknown", 2)
    ]
