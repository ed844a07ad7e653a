"""Files that are damaged, corrected, written again or late."""

import re
from pathlib import Path

import pandas as pd
import pytest
from support.estates.nightly import at

import clwl_spark as cw

core = pytest.mark.core
full = pytest.mark.full

HEADER = "qmgr,put_time,object_name\n"
INVALID = "SHOP,never,ORDERS\n"


@pytest.fixture
def lake(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("records").mkdir()
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


def puts(hours, queue="ORDERS"):
    return "".join(f"SHOP,{at(1, hour).isoformat()},{queue}\n" for hour in hours)


def load(lake, rows, name="puts.csv", **options):
    Path("records", name).write_text(HEADER + rows)
    return lake.load("records", **options)


def hours(lake):
    times = lake.tables.in_memory("messages")["put_time"].to_pylist()
    return sorted((time - at(1, 0)).total_seconds() / 3600 for time in times)


def problems(lake):
    rows = lake.tables.in_memory("load_problems").to_pylist()
    return [row["kind"] for row in rows if row["rows"]]


@full
def test_another_application_does_not_correct_a_damaged_export(lake):
    load(lake, puts([2, 4], "REFUNDS") + INVALID)
    load(lake, puts(range(8)), keep_repeated=True)
    lake.load("records")
    assert (len(hours(lake)), problems(lake)) == (10, ["INVALID"])


@full
def test_ids_that_start_again_after_a_senders_last_put_are_new_puts(lake):
    def export(*rows):
        lines = (f"{qmgr},{at(1, hour)},ORDERS,{number:048x}\n" for qmgr, hour, number in rows)
        return f"{HEADER.strip()},message_id\n{''.join(lines)}"

    Path("first.csv").write_text(export(("SHOP", 1, 1), ("SHOP", 2, 2), ("HUB", 9, 3)))
    Path("second.csv").write_text(export(("SHOP", 7, 1), ("SHOP", 8, 2)))
    lake.load("first.csv")
    lake.load("second.csv")
    assert hours(lake) == [1, 2, 7, 8, 9]


@core
def test_a_copy_within_another_export_does_not_make_it_a_correction(lake):
    def export(*rows):
        lines = (f"{puts([hour]).strip()},{number:048x}\n" for hour, number in rows)
        return f"{HEADER.strip()},message_id\n{''.join(lines)}"

    for text in (export((2, 1), (4, 2)) + "SHOP,never,ORDERS,\n", export((1, 3), (1, 3), (5, 4))):
        Path("records/puts.csv").write_text(text)
        lake.load("records")
    assert (hours(lake), problems(lake)) == ([1, 2, 4, 5], ["INVALID"])


@core
@pytest.mark.parametrize("name", ["puts.csv", "again.csv"])
def test_a_corrected_export_is_refused_until_the_earlier_one_is_unloaded(lake, name):
    load(lake, puts(range(1, 7)))
    with pytest.raises(cw.InputError) as refusal:
        load(lake, puts(range(2, 8)), name)
    assert (hours(lake), problems(lake)) == (list(range(1, 7)), [])

    lake.unload(*re.findall(r"`clwl unload (.*?)`", str(refusal.value)))
    lake.load(Path("records", name))
    assert (hours(lake), problems(lake)) == (list(range(2, 8)), [])


@core
def test_other_times_other_senders_and_a_file_that_grew_are_appended(lake):
    load(lake, puts([1, 3, 49, 50]))
    load(lake, puts([1, 3, 49, 50, 2]))
    load(lake, puts([25, 26]))
    load(lake, puts([1, 25]).replace("SHOP", "HUB"))
    assert (hours(lake), problems(lake)) == ([1, 1, 2, 3, 25, 25, 26, 49, 50], [])


@full
def test_a_file_can_be_loaded_in_parts(lake):
    load(lake, puts(range(6)), since=at(1, 2), until=at(1, 4))
    lake.load("records")
    assert hours(lake) == list(range(6))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("damaged", "kind"),
    [
        pytest.param(puts([1]) + INVALID, "INVALID", marks=core, id="invalid"),
        pytest.param(puts([1, 2])[:-20], "INCOMPLETE", marks=full, id="cut"),
        pytest.param(INVALID, "UNUSABLE", marks=core, id="unusable"),
    ],
)
def test_only_the_corrected_file_ends_a_problem(lake, damaged, kind):
    Path("records/other.csv").write_text(HEADER + puts([3]))
    for rows in (damaged, damaged, puts([25]), puts([25])):
        load(lake, rows)
        assert problems(lake) == [kind]
    if kind == "INVALID":
        (problem,) = lake.tables.rows("load_problems")
        lake.unload(problem["load_id"])
    load(lake, puts([1, 2]))
    assert (hours(lake), problems(lake)) == ([1, 2, 3, 25], [])


@core
def test_markers_and_empty_exports_are_no_problem_even_in_a_retry(lake):
    for name in ("_SUCCESS", "puts.csv.sha256", "next.csv.tmp", "puts.done", "README.txt"):
        Path("records", name).write_text("0123")
    for name, text in (("quiet.csv", HEADER), ("events.json", ""), ("list.json", "[]\n")):
        Path("records", name).write_text(text)
    for _ in ("first run", "retry"):
        rejected = {reject.file for reject in load(lake, puts([1])).rejects}
        assert "records/events.json" not in rejected
        assert (hours(lake), problems(lake)) == ([1], [])


@pytest.mark.slow
@core
def test_a_backfilled_day_is_routed_in_order_although_its_numbers_restart(lake):
    topology = {
        "queue_managers": pd.DataFrame({"qmgr": [*"ABC"]}),
        "cluster_channels": pd.DataFrame({"qmgr": [*"ABC"], "channel": [*"ABC"], "cluster": "K"}),
        "queues": pd.DataFrame({"qmgr": [*"BC"], "queue": "Q", "qtype": "QLOCAL", "cluster": "K"}),
    }
    lake.ingest_frames(topology, "first", valid_from=at(0, 0))
    for day in (2, 3, 1):
        times = [at(day, hour) for hour in range(3)]
        rows = pd.DataFrame(
            {"qmgr": "A", "put_seq": [1, 2, 3], "put_time": times, "object_name": "Q"}
        )
        rows.to_csv("puts.csv", index=False)
        lake.load("puts.csv")
        lake.route()
    lake.restate()
    outcomes = lake.tables.in_memory("outcomes").sort_by("put_time")
    assert "".join(outcomes["dest_qmgr"].to_pylist()) == "BCBCBCBCB"
