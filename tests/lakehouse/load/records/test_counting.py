"""Readings become counts, counts synthetic puts; bounds and mappings of a load."""

import json
import shutil
from datetime import UTC, datetime

import pytest
from lakehouse.load.tool_texts import AMQSMON, SMF_WQ, chstatus, scrape

from clwl_spark.cli import main

pytestmark = pytest.mark.full


@pytest.fixture
def load(lake, tmp_path, capsys):
    """Load texts, each as a file of its own, with words; give the document and standard error."""
    number = iter(range(100))

    def loaded(texts, *words, code=0):
        files = [tmp_path / f"text{next(number)}" for _ in texts]
        for file, text in zip(files, texts, strict=True):
            file.write_text(text)
        capsys.readouterr()
        more = ["--time-zone", "UTC", "--lake", lake.root, "--json"]
        assert main(["load", *map(str, files), *map(str, words), *more]) == code
        shown = capsys.readouterr()
        return (json.loads(shown.out) if code == 0 else {}), shown.err

    return loaded


def clock(moment):
    return moment.astimezone(UTC).strftime("%H:%M")


def counts(lake):
    found = lake.read("observed_counts").orderBy("object_name", "from_time").collect()
    return [(x.object_name, clock(x.from_time), clock(x.to_time), x.messages) for x in found]


def at(hour, minute=0):
    return f"2026-09-14T{hour:02}:{minute:02}:00Z"


def test_one_display_counts_from_the_channel_start_and_two_count_their_difference(lake, load):
    document, _ = load([chstatus(at(10), 100), chstatus(at(11), 130)])
    assert document["rows"] == {"observed_counts": 2, "counter_readings": 2, "messages": 0}
    assert counts(lake) == [("TO.QM2", "09:00", "10:00", 100), ("TO.QM2", "10:00", "11:00", 30)]


def test_a_restarted_channel_counts_from_its_restart_and_is_reported(lake, load):
    texts = [chstatus(at(10), 100), chstatus(at(11), 7, "10.30.00")]
    document, said = load(texts)
    assert document["counters_restarted"] == 1
    assert "1 counter reset(s)" in said
    assert counts(lake) == [("TO.QM2", "09:00", "10:00", 100), ("TO.QM2", "10:30", "11:00", 7)]


@pytest.mark.slow
def test_a_first_scrape_gives_no_count_and_the_next_load_continues_from_it(lake, load):
    document, said = load([scrape(at(8), 7, 100, "counter")])
    assert (document["rows"]["counter_readings"], document["counters_read_once"]) == (2, 2)
    assert "2 counters have only one reading" in said
    document, said = load([scrape(at(8, 5), 10, 140, "counter")])
    assert document["counters_read_once"] == 0
    assert "only one reading" not in said
    expected = [("ORDERS", "08:00", "08:05", 3), ("TO.QM2", "08:00", "08:05", 40)]
    assert counts(lake) == expected
    document, _ = load([scrape(at(8, 5), 10, 140, "counter")])
    assert (document["known"], document["written"]) == (1, False)
    document, _ = load([scrape(at(8, 10), 4, 140, "counter")])
    assert document["counters_restarted"] == 1
    assert counts(lake) == [*expected, ("TO.QM2", "08:05", "08:10", 0)]


@pytest.mark.slow
def test_puts_of_several_connections_in_the_same_time_are_added_up(lake, load):
    """And those of the other tables of MQ are not: the same record again is the same count."""
    begin = AMQSMON.index("MonitoringType: QueueAccounting")
    before, accounting = AMQSMON[:begin], AMQSMON[begin:]
    document, _ = load([before + before + accounting * 3], "--synthesize")
    found = sorted(x for x in counts(lake) if x[0] == "ORDERS")
    assert [x[3] for x in found] == [8, 6]
    assert document["synthetic"] == 8 + 5 + 6
    load([accounting * 3 + "\n"])
    assert sorted(x for x in counts(lake) if x[0] == "ORDERS") == found


@pytest.mark.parametrize(
    ("text", "mark"),
    [
        (SMF_WQ.replace("0,0,102", "45,0,102"), "45,0,102"),
        (AMQSMON, "MsgCount: 7"),
        (scrape(at(8), 7, 100, "counter") + scrape(at(9), 8, 217, "counter"), "17\n"),
    ],
    ids=["SMF", "amqsmon", "metrics"],
)
def test_a_cut_last_line_is_loaded_once_it_is_complete(lake, load, tmp_path, text, mark):
    """Nothing of it is lost, and no number of which digits are missing is taken."""
    load([text])
    whole = sorted(counts(lake))
    for table in ("observed_counts", "counter_readings"):
        shutil.rmtree(lake.path(table), ignore_errors=True)
    lake.overwrite("loads", lake.arrow_rows("loads", []))
    file = tmp_path / "grows"
    file.write_text(text[: text.rindex(mark) + 1])
    document, _ = load([], file)
    assert ["when it is whole" in x["reason"] for x in document["rejects"]] == [True]
    file.write_text(text)
    assert load([], file)[0]["rejects"] == []
    assert sorted(counts(lake)) == whole


def messages(lake):
    found = lake.read("messages").orderBy("qmgr", "put_seq").collect()
    return [(x.put_seq, x.object_name, x.put_time, bytes(x.message_id), x.synthetic) for x in found]


def test_counts_become_puts_only_once_and_are_marked_synthetic(lake, load):
    document, _ = load([AMQSMON], "--synthesize")
    assert (document["rows"]["messages"], document["synthetic"]) == (15, 15)
    made = messages(lake)
    assert [x[0] for x in made] == [*range(1, 16)]
    assert sorted(x[1] for x in made) == ["ORDERS"] * 10 + ["STOCK"] * 5
    assert {x[4] for x in made} == {True}
    assert len({x[3] for x in made}) == 15
    first, last = made[0][2].astimezone(UTC), made[-1][2].astimezone(UTC)
    assert datetime(2026, 9, 14, 10, tzinfo=UTC) <= first <= last
    assert last < datetime(2026, 9, 14, 10, 30, tzinfo=UTC)
    document, _ = load([], "--synthesize")
    assert (document["synthetic"], document["written"]) == (0, False)
    assert messages(lake) == made


PUTS = """qmgr,When,Ziel
QM1,2026-09-14T08:00:00Z,ORDERS
QM1,2026-09-14T09:00:00Z,ORDERS
QM1,2026-09-14T10:00:00Z,STOCK
"""
MAPS = ("--map", "object_name=Ziel")


def test_loading_with_other_time_bounds_does_not_duplicate_rows(lake, load):
    """Whether the bounds overlap, or are left out."""
    event = {"eventType": {"value": 44}, "eventReason": {"value": 2085}}
    made = [int(datetime.fromisoformat(at(hour)).timestamp()) for hour in (8, 9)]
    failed = "".join(
        json.dumps(event | {"eventCreation": {"epoch": x}, "eventData": {"queueMgrName": "QM1",
                   "queueName": "NONE"}}) + "\n" for x in made
    )  # fmt: skip
    files = [PUTS, failed]
    load(files, *MAPS, "--until", at(8, 30))
    document, said = load(files, *MAPS, "--until", at(9, 30))
    assert document["rows"] == {"observed_routes": 1, "messages": 1}
    assert (document["outside"], document["repeated"]) == (1, 2)
    assert "2 puts are duplicates" in said
    for more, new in ((["--since", at(8, 30)], 1), ([], 0), ([], 0)):
        assert load(files, *MAPS, *more)[0]["rows"]["messages"] == new
    # Neither file is read any more.
    assert load(files, *MAPS)[0]["known"] == 2
    assert (lake.read("messages").count(), lake.read("observed_routes").count()) == (3, 2)


@pytest.mark.slow
def test_a_saved_mapping_can_be_read_back(load, tmp_path):
    kept = tmp_path / "kept.map"
    _, said = load([PUTS], *MAPS, "--save-map", kept, "--dry-run")
    assert f"{kept} written" in said
    assert kept.read_text() == "qmgr=qmgr\nput_time=When\nobject_name=Ziel\n"
    document, _ = load([PUTS], "--map", f"@{kept}")
    assert document["rows"] == {"messages": 3}
    others = ["qmgr,time,queue\nQM1,2026-09-14T08:00:00Z,A\n", "qm,time,q name\nQM1,now,A\n"]
    _, said = load(others, "--save-map", kept, "--keep-repeated")
    assert f"--save-map {kept}: not saved, because the files have different mappings" in said
    _, said = load([PUTS], "--map", "@/nowhere/at/all", code=2)
    assert "cannot read the mapping file" in said
