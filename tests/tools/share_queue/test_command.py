"""`clwl share-queue`: files, options, lakes, and what it says about wrong ones."""

import json
from pathlib import Path

import pytest
from support.estates.small_worlds import qmgr, queue, snapshot
from tools.share_queue.lakes import lake_of

import clwl_spark as cw
from clwl_spark import cli

pytestmark = pytest.mark.full

OPTIONS = ["--get", "A=1", "--get", "B=2", "--put", "A=100", "--runs", "20", "--messages", "50"]
SCENARIO = Path(__file__).parent / "scenarios" / "local_getter_first" / "group.toml"


def document(capsys, words):
    assert cli.main(["share-queue", *words, "--json"]) == 0
    return json.loads(capsys.readouterr().out)


def complaint(capsys, words):
    assert cli.main(["share-queue", *words]) == 2
    shown = capsys.readouterr()
    assert shown.out == ""
    assert shown.err.startswith("clwl: ")
    assert shown.err.count("\n") == 1
    return shown.err


def test_options_alone_tell_a_group(capsys):
    answer = document(capsys, [*OPTIONS, "--group", "G", "--queue", "Q", "--persistent", "1"])
    assert (answer["group"], answer["queue"], answer["runs"]) == ("G", "Q", 20)
    assert [(x["qmgr"], x["getters"]) for x in answer["queue_managers"]] == [("A", 1), ("B", 2)]
    assert answer["how"]["direct"]["mean"] == 0


def test_the_same_words_give_the_same_answer_and_the_seed_another(capsys):
    first = document(capsys, OPTIONS)
    assert document(capsys, OPTIONS) == first
    assert document(capsys, [*OPTIONS, "--seed", "2"])["how"] != first["how"]


def test_options_change_what_a_file_tells(capsys):
    changed = ["--runs", "10", "--messages", "30", "--get", "MQP1=0", "--syncpoint", "0"]
    answer = document(capsys, ["--scenario", str(SCENARIO), *changed])
    assert (answer["messages"], answer["runs"]) == (30, 10)
    members = {x["qmgr"]: x for x in answer["queue_managers"]}
    assert members["MQP2"]["share"]["mean"] == 1
    busy = document(capsys, ["--scenario", str(SCENARIO), "--busy", "MQP1=0.9", "--runs", "50"])
    assert busy["queue_managers"][0]["share"]["mean"] < 0.9
    put = document(capsys, ["--scenario", str(SCENARIO), "--put", "MQP2=5", "--service-ms", "0.1"])
    assert put["queue_managers"][1]["how"]["direct"]["mean"] == 1


def test_a_reader_is_told_shares_and_ways(capsys):
    assert cli.main(["share-queue", *OPTIONS]) == 0
    shown = capsys.readouterr().out
    assert "SHARED.QUEUE in QSG1: A gets the largest share" in shown
    assert "straight to a waiting getter on the putting queue manager" in shown
    assert "20 runs of 50 messages, seed 1" in shown


def test_wrong_words_are_one_sentence(capsys, tmp_path):
    assert "--scenario FILE, or both --get QM=N" in complaint(capsys, ["--get", "A=1"])
    assert "no application gets from" in complaint(capsys, ["--get", "A=0", "--put", "A=1"])
    assert "--get A=x: expected a queue manager and a whole number" in complaint(
        capsys, ["--get", "A=x", "--put", "A=1"]
    )
    assert "--put 3: expected a queue manager and a number" in complaint(
        capsys, ["--get", "A=1", "--put", "3"]
    )
    assert "no application gets or puts on C" in complaint(capsys, [*OPTIONS, "--busy", "C=0.5"])
    assert "--snapshot requires a lake" in complaint(capsys, [*OPTIONS, "--snapshot", "S1"])
    assert "putters.0.persistent" in complaint(capsys, [*OPTIONS, "--persistent", "7"])
    assert "No such file" in complaint(capsys, ["--scenario", str(tmp_path / "none.toml")])
    wrong = tmp_path / "wrong.toml"
    wrong.write_text("queue_managers = 3\n")
    assert "write each entry under [[queue_managers]]" in complaint(
        capsys, ["--scenario", str(wrong)]
    )
    wrong.write_text('[[queue_managers]]\nname="A"\n[[queue_managers]]\nname="A"\ngetters=1\n')
    said = complaint(capsys, ["--scenario", str(wrong), "--put", "A=1"])
    assert "queue manager A is listed twice" in said


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    return lake_of(
        spark,
        tmp_path_factory.mktemp("sharing") / "lake",
        snapshot("S1"),
        *(qmgr(name, qsgname="QSGP") for name in ("MQP2", "MQP1", "MQP3")),
        qmgr("QM1"),
        queue("MQP1", "ORDERS", qsgdisp="SHARED"),
        queue("MQP1", "PRIVATE", qsgdisp="QMGR"),
    )


def test_a_lake_of_the_settings_is_not_needed_where_nothing_is_looked_up(capsys):
    assert document(capsys, [*OPTIONS, "--set", "lake=nowhere"]) == document(capsys, OPTIONS)


@pytest.mark.parametrize("option", ["--lake=", "--set=lake="])
def test_members_come_from_the_lake(capsys, lake, option):
    words = [f"{option}{lake.root}", "--group", "QSGP", "--queue", "ORDERS", "--runs", "10"]
    answer = document(capsys, [*words, "--get", "MQP2=1", "--put", "MQP3=10"])
    members = [(x["qmgr"], x["getters"]) for x in answer["queue_managers"]]
    assert members == [("MQP1", 0), ("MQP2", 1), ("MQP3", 0)]
    assert answer["queue_managers"][1]["share"]["mean"] == 1


def test_python_takes_the_members_from_the_lake_too(capsys, lake):
    words = ["--lake", lake.root, "--group", "QSGP", "--queue", "ORDERS", "--runs", "10"]
    expected = document(capsys, [*words, "--get", "MQP2=1", "--put", "MQP3=10"])
    result = cw.lake(lake.root, spark=lake.spark).share_queue(
        group="QSGP", queue="ORDERS", runs=10, get={"MQP2": 1}, put={"MQP3": 10}
    )
    assert result.to_json() | {"engine": expected["engine"]} == expected


def test_what_the_lake_does_not_have_is_bad_input(capsys, lake):
    def asked(group, name, *more, getter="MQP2"):
        words = ["--lake", lake.root, "--group", group, "--queue", name, *more]
        return complaint(capsys, [*words, "--get", f"{getter}=1", "--put", "MQP1=1"])

    assert "belongs to queue-sharing group X in snapshot S1" in asked("X", "ORDERS")
    assert "(QSGP)" in asked("X", "ORDERS")
    assert "queue PRIVATE has QSGDISP QMGR on MQP1, MQP2, MQP3" in asked("QSGP", "PRIVATE")
    assert "queue NONE does not exist on" in asked("QSGP", "NONE")
    assert "QM1 is not a member of queue-sharing group QSGP" in asked(
        "QSGP", "ORDERS", getter="QM1"
    )
    assert "no snapshot 'S9'" in asked("QSGP", "ORDERS", "--snapshot", "S9")
    said = complaint(capsys, ["--lake", lake.root, *OPTIONS])
    assert "specify both --group QSG and --queue Q" in said
