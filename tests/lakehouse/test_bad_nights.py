"""After any sequence of bad nights, the right files give the counts of a lake that had none."""

import random
import re
from collections import Counter
from contextlib import suppress
from pathlib import Path

import pytest
from support.estates.nightly import write_puts
from support.estates.nightly_dumps import DUMP_FAULTS, cut, list_members, write_capture
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.lakehouse.load.load import NothingLoadedError

pytestmark = [pytest.mark.full, pytest.mark.slow]


def keep_lines(file, count):
    file.write_text("".join(file.read_text().splitlines(keepends=True)[:count]))


PUT_FAULTS = {
    "missing": Path.unlink,
    "only a header": lambda file: keep_lines(file, 1),
    "half of the rows": lambda file: keep_lines(file, 11),
    "cut in a row": lambda file: cut(file, 0.52),
    "invalid time": lambda file: file.write_text(file.read_text().replace("T09:07", "T99:07")),
}


def write_night(day):
    """Write the right files. The hosts change daily, so kept definitions give other counts."""
    hosts = ["EAST", "WEST", "NORTH"] if day % 2 else ["EAST", "WEST"]
    # Earlier queues stay, because a deletion has no time, and so puts their day in doubt.
    queues = [f"ORDERS{earlier}" for earlier in range(day + 1)]
    dumps = list_members(write_capture(day, hosts, queues))
    return dumps, write_puts(day, count=21 + day, queue=queues[-1])


def run_bad_nights(lake, days, chance):
    """Spoil each night after the first, and repair them in any order, some much later."""
    lake.daily(*write_night(0))
    spoiled = []
    for day in range(1, days):
        dumps, puts = write_night(day)
        for dump in chance.sample(sorted(dumps.glob("*.mqsc")), chance.randint(1, 2)):
            chance.choice(list(DUMP_FAULTS.values()))(dump)
        chance.choice(list(PUT_FAULTS.values()))(puts)
        with suppress(NothingLoadedError):
            assert lake.daily(dumps, "records").verdict != "ok"
        spoiled.append(day)
        chance.shuffle(spoiled)
        while spoiled and (day == days - 1 or chance.random() < 0.3):
            dumps, _ = write_night(spoiled.pop())
            run_with_corrected_files(lake, dumps)


def run_with_corrected_files(lake, dumps):
    """Without a feed, a file with an edited row is rejected until its first load is taken back."""
    try:
        lake.daily(dumps, "records")
    except NothingLoadedError as error:
        if remedy := re.search(r"clwl unload (\w+)", str(error)):
            lake.unload(remedy[1])
            run_with_corrected_files(lake, dumps)


def endings(lake):
    hops = lake.table("hops").select("put_time", "hop", "final_qmgr", "disposition")
    arrivals = lake.ask("arrivals").to_json()
    return Counter(hops.collect()), arrivals


def check_against_a_clean_lake(lake, spark, days):
    with cw.lake(Path("clean").absolute(), spark=spark, create=True) as clean:
        for day in range(days):
            dumps, _ = write_night(day)
            clean.ingest(dumps, f"day{day}", valid_from="captured")
        clean.load("records")
        clean.route(hops=8)
        assert endings(lake) == endings(clean)
    assert lake.view("doubts").collect() == []


def test_correct_files_after_bad_nights_give_the_counts_of_a_clean_lake(
    spark, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        run_bad_nights(lake, 4, random.Random(f"{SEED}-0"))
        check_against_a_clean_lake(lake, spark, 4)
