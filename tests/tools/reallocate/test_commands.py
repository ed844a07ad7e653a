"""`clwl reallocate` and `clwl explain-reallocation`, from words to tables and back to words."""

import json
from datetime import timedelta

import pytest
from support.estates.small_worlds import NOON

from clwl_spark.cli import main
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.tools.reallocate import reallocate as run_module
from clwl_spark.tools.reallocate.events import ChannelEvent
from clwl_spark.tools.reallocate.reallocate import reallocate

pytestmark = pytest.mark.full

AT = "2024-05-06T12:01:00Z"
EVENT = ["--qmgr", "GATE", "--channel", "TO.QM1", "--status", "stopped", "--at", AT]


def message_id(put_seq):
    return (b"%8d" % put_seq).hex()


def story(capsys, lake, put_seq, *more):
    capsys.readouterr()
    words = ["explain-reallocation", message_id(put_seq), "--lake", lake.root, *more]
    assert main([*words, "--json"]) == 0
    (found,) = json.loads(capsys.readouterr().out)
    return found


class Killed(BaseException):
    """Stands for the end of the process."""


@pytest.mark.slow
def test_a_killed_run_leaves_nothing_and_the_next_one_does_it_all(capsys, lake, monkeypatch):
    def die(*_):
        raise Killed

    stopped_at = to_epoch_micros(NOON + timedelta(minutes=1))
    event = ChannelEvent("GATE", "TO.QM1", "STOPPED", stopped_at, backlog=6)
    with monkeypatch.context() as patch:
        patch.setattr(Lake, "merge", die)
        with pytest.raises(Killed):
            reallocate(lake, [event], RuleSet())
    left = lake.read("reallocations").count()
    assert left > 0
    assert story(capsys, lake, 1)["events"] == []

    assert main(["reallocate", "--lake", lake.root, *EVENT, "--backlog", "6", "--json"]) == 0
    document = json.loads(capsys.readouterr().out)
    counts = {"waiting": left, "moved": 3, "still_favoured": 2, "failed": 0, "not_eligible": 1}
    assert {name: document[name] for name in counts} == counts
    (event_row,) = document["events"]
    assert event_row["not_eligible_by_reason"] == {"BIND_ON_OPEN": 1}
    assert event_row["still_favoured_by_rule"] == {"4": 2}
    rows = lake.read("reallocations").collect()
    assert {row.event_id for row in rows} == {event_row["event_id"]}
    assert len(rows) == left
    assert lake.read("reallocation_events").count() == 1


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--qmgr", "GATE"], "specify all of --qmgr, --channel, --status and --at"),
        ([*EVENT, "--events", "t"], "--events cannot be combined"),
        (["--events", "nowhere"], "check --lake"),
        (["--events", "s3://key:word@bucket/events"], "--events has credentials in its URI"),
        (["--events", "outcomes"], "table 'outcomes'"),
        ([*EVENT[:-1], "soon"], "--at 'soon' is not a valid timestamp"),
        (["--qmgr", "QM2", *EVENT[2:-1], "2020-01-01T00:00:00Z"], "no snapshot is in force at"),
        (["--qmgr", "NOBODY", *EVENT[2:]], "no queue manager 'NOBODY' in snapshot S1"),
        (["--qmgr", "QM2", "--channel", "NOPE", *EVENT[4:]], "QM2 has no cluster-sender channel"),
        (["--qmgr", "QM2", *EVENT[2:5], "BROKEN", *EVENT[6:]], "invalid channel status 'BROKEN'"),
    ],
)
def test_wrong_events_are_one_sentence(capsys, lake, words, said):
    reallocate_words = ["reallocate", "--lake", lake.root, *words]
    capsys.readouterr()
    assert main(reallocate_words) == 2
    shown = capsys.readouterr().err
    assert said in shown
    assert len(shown.strip().splitlines()) == 1


def test_messages_that_are_not_there_are_refused(capsys, lake):
    assert main(["explain-reallocation", "ff00", "--lake", lake.root]) == 2
    assert "no message FF00 has been routed" in capsys.readouterr().err
    assert main(["explain-reallocation", "xyz", "--lake", lake.root]) == 2
    assert "is not a valid message ID" in capsys.readouterr().err


@pytest.mark.usefixtures("spark")
def test_a_lake_that_was_not_routed_is_refused(capsys, tmp_path):
    assert main(["reallocate", "--lake", str(tmp_path), *EVENT]) == 2
    said = capsys.readouterr().err
    assert "no table 'outcomes'" in said
    assert "create the table with `clwl route`" in said


def test_no_event_is_no_work(lake):
    assert run_module.reallocate(lake, [], RuleSet()).to_json()["waiting"] == 0
