"""Files that are damaged, corrected, written again or late."""

import re
from pathlib import Path
from types import SimpleNamespace

import pandas as pd
import pytest
from support.estates.nightly import at
from support.kills.writes import killed_copies

import clwl_spark as cw
from clwl_spark.pipeline.account.loads import repeated_puts
from clwl_spark.time_options import ALL_TIME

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


@pytest.mark.slow
@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        pytest.param([1, 3, 3], [1, 2, 3, 3, 3], [1, 2, 3, 3, 3], id="late rows", marks=core),
        pytest.param(range(9), range(4), range(9), id="cut short", marks=full),
    ],
)
def test_the_puts_of_a_rewritten_file_count_once(lake, first, second, expected):
    load(lake, puts(first))
    load(lake, puts(second))
    assert (hours(lake), problems(lake)) == (list(expected), [])


@core
def test_a_corrected_export_replaces_its_earlier_version(lake):
    load(lake, puts([7], "TYPO") + puts(range(1, 7)))
    assert load(lake, puts(range(1, 8))).replaced == {"records/puts.csv": 7}
    queues = lake.tables.in_memory("messages")["object_name"].to_pylist()
    assert (queues, problems(lake)) == (["ORDERS"] * 7, [])


def doubts(lake):
    return list(repeated_puts(SimpleNamespace(lake=lake.tables, span=ALL_TIME)))


def unload_as_advised(lake, position):
    (doubt,) = doubts(lake)
    lake.unload(*re.findall(r"`clwl unload (.*?)`", doubt.remedy)[position].split())


QUIET = [2, 4, 6]
BUSY = sorted([*range(8)] * 2)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("settle", "expected"),
    [
        pytest.param(lambda lake: unload_as_advised(lake, 0), BUSY, id="replaces", marks=core),
        pytest.param(
            lambda lake: unload_as_advised(lake, 1), QUIET + BUSY, id="both real", marks=core
        ),
        pytest.param(lambda lake: lake.load("records", replace=True), BUSY, id="again", marks=full),
        pytest.param(
            lambda lake: lake.load("records", keep_repeated=True), QUIET + BUSY, marks=full
        ),
    ],
)
def test_similar_exports_under_one_name_are_both_kept_until_the_doubt_is_settled(
    lake, settle, expected
):
    load(lake, puts(QUIET[:2]))
    load(lake, puts(QUIET))
    load(lake, puts(BUSY))
    assert hours(lake) == sorted(QUIET + BUSY)
    settle(lake)
    lake.load("records")
    assert (hours(lake), problems(lake)) == (sorted(expected), [])


@pytest.mark.slow
@full
def test_a_removed_row_stays_until_the_earlier_version_is_unloaded(lake):
    load(lake, puts([5, *range(12)]))
    load(lake, puts(range(12)))
    assert (hours(lake), problems(lake)) == (sorted([5, *range(12)]), ["DROPPED"])
    unload_as_advised(lake, 0)
    assert (hours(lake), problems(lake)) == (list(range(12)), [])


@full
def test_a_rolling_file_is_recognized_from_a_new_working_directory(lake, monkeypatch):
    load(lake, puts(range(6)))
    Path("other/records").mkdir(parents=True)
    monkeypatch.chdir("other")
    load(lake, puts(range(1, 7)))
    assert (hours(lake), problems(lake)) == (list(range(7)), [])


@pytest.mark.slow
@full
def test_files_of_one_load_that_repeat_each_other_are_a_problem(lake):
    Path("records/first.csv").write_text(HEADER + puts(range(8)))
    load(lake, puts(range(4, 12)))
    assert problems(lake) == ["REPEATED"]
    unload_as_advised(lake, 0)
    assert (hours(lake), problems(lake)) == (list(range(4, 12)), [])


@full
def test_another_application_does_not_correct_a_damaged_export(lake):
    load(lake, puts([2, 4], "REFUNDS") + INVALID)
    load(lake, puts(range(8)))
    lake.load("records")
    assert (len(hours(lake)), problems(lake)) == (10, ["INVALID"])


@pytest.mark.slow
@full
def test_a_killed_repair_leaves_a_doubt_and_its_retry_completes_it(lake, spark):
    load(lake, puts([1], "TYPO") + puts([2, 3, 4]))
    Path("records/puts.csv").write_text(HEADER + puts([1, 2, 3, 4]))
    for copy in killed_copies(spark, Path("lake"), "load", "records"):
        assert len(hours(copy)) == 4 or problems(copy) == ["REPLACING"]
        copy.load("records")
        queues = copy.tables.in_memory("messages")["object_name"].to_pylist()
        assert (queues, problems(copy)) == (["ORDERS"] * 4, [])


@full
def test_senders_that_share_a_file_name_do_not_replace_each_other(lake):
    load(lake, puts([5]).replace("SHOP", "HUB"))
    load(lake, puts(range(1, 20)))
    load(lake, puts(range(20)))
    assert hours(lake) == sorted([5, *range(20)])


@full
def test_unloading_an_earlier_version_keeps_the_puts_of_the_later_one(lake):
    (first,) = load(lake, puts(range(6))).loads.values()
    load(lake, puts(range(2, 8)))
    lake.unload(first)
    assert hours(lake) == list(range(2, 8))


@full
def test_a_dry_run_or_a_failed_load_replaces_nothing(lake):
    load(lake, puts([1, 3]))
    load(lake, puts([1, 2, 3]), dry_run=True)
    with pytest.raises(cw.InputError):
        load(lake, puts([1, 2, 3]) + INVALID, strict=True)
    assert (hours(lake), problems(lake)) == ([1, 3], [])


@core
def test_a_repeat_under_another_name_is_a_problem_until_one_is_unloaded(lake):
    load(lake, puts(range(1, 15)))
    load(lake, puts(range(15)), "again.csv")
    assert problems(lake) == ["REPEATED"]
    lake.unload("records/puts.csv")
    assert (hours(lake), problems(lake)) == (list(range(15)), [])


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
