"""Overlapping loads, restarting sequence numbers, and taking loads back."""

from pathlib import Path

import pandas as pd
import pytest
from deltalake import DeltaTable
from support.kills.writes import killed_copies
from support.lakes.damaged_lakes import set_column

import clwl_spark as cw
from clwl_spark.errors import LakeStateError

pytestmark = pytest.mark.full

HEADER = "qmgr,put_seq,put_time,object_name,message_id\n"


def put(minute, *, day=14, seq="", id_="AB", queue="Q"):
    return f"A,{seq},2026-09-{day}T08:{minute:02}:00.000123Z,{queue},{id_}\n"


@pytest.fixture
def opened(lake):
    with cw.lake(lake.root, spark=lake.spark, create=True) as found:
        yield found


@pytest.fixture
def write(tmp_path):
    def written(name, *puts):
        (tmp_path / name).write_text(HEADER + "".join(puts))
        return tmp_path / name

    return written


@pytest.fixture(params=["file", "frame"])
def supply(request, opened):
    """Load a file itself or as a DataFrame. Return the load's ID and its repeated puts."""

    def supplied(file, **options):
        if request.param == "file":
            summary = opened.load(file, **options)
            return summary.loads[str(file)], summary.trace.repeated
        frame = pd.read_csv(file, converters={"message_id": lambda x: bytes.fromhex(x) or None})
        result = opened.load_frame(frame, **options)
        return result.load_id, result.repeated

    return supplied


def stored(lake):
    return sorted(lake.rows("messages"), key=lambda x: x["put_seq"])


def minutes(lake):
    return [x["put_time"].minute for x in stored(lake)]


@pytest.mark.core
def test_a_shared_put_counts_once_and_stays_until_its_last_load_is_unloaded(
    lake, opened, write, supply
):
    files = [write(x, *(put(z, seq=z) for z in y)) for x, y in (("a", [1, 2]), ("b", [2, 3]))]
    (first, _), (second, repeated) = map(supply, files)
    assert (minutes(lake), repeated) == ([1, 2, 3], 1)
    result = opened.unload(first)
    assert (result.removed, result.kept, minutes(lake)) == (1, 1, [2, 3])
    assert {x["load_id"] for x in stored(lake)} == {second}
    supply(files[0])
    opened.unload(second)
    assert minutes(lake) == [1, 2]


def test_rows_that_only_look_alike_are_kept(lake, write, supply):
    alike = [put(1, seq=1, id_=""), put(2, seq=2, id_="0000")]
    supply(write("a", put(3, seq=3), *alike))
    others = [put(3, seq=4, queue="R"), put(4, seq=5), put(3, seq=6, id_="CD")]
    assert supply(write("b", *others, put(3, seq=3), put(3, seq=7)))[1] == 1
    assert supply(write("c", put(4, seq=8)), keep_repeated=True)[1] == 0
    assert len(stored(lake)) == 3 + 4 + 1


@pytest.mark.slow
def test_a_cumulative_export_keeps_the_puts_of_the_earlier_one(lake, opened, write):
    opened.load(monday := write("monday", put(1)))
    opened.load(both := write("both", put(1), put(2)))
    opened.load(three := write("three", put(1), put(2), put(3)))
    for file in (both, monday):
        done = opened.unload(file)
        assert (done.removed, done.kept, minutes(lake)) == (0, 1, [1, 2, 3])
    assert (opened.unload(three).removed, minutes(lake)) == (3, [])


@pytest.mark.slow
def test_unloading_fails_if_an_earlier_release_did_not_mark_its_rows(lake, opened, write):
    opened.load(file := write("a", put(1)))
    DeltaTable(lake.path("messages")).update({"load_id": "NULL"})
    set_column(lake, "loads", "transaction_id", None)
    with pytest.raises(LakeStateError, match="earlier release"):
        opened.unload(file)
    assert minutes(lake) == [1]


@pytest.mark.slow
def test_rerunning_a_killed_unload_completes_it(spark, lake, opened, write):
    file = write("a", put(1), put(2), put(2))
    opened.load(file, write("b", put(2)))
    for copy in killed_copies(spark, Path(lake.root), "unload", file):
        copy.unload(file)
        assert minutes(copy.tables) == [2]
        copy.load(file)
        assert sorted(minutes(copy.tables)) == [1, 2]  # The file's copy of a put counts once.
