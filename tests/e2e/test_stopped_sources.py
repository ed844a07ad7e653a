"""The job is never OK on a harmful day if the source that shows the harm has gone quiet.

This extends the matrix in `test_damage.py` to damage that lasts. After four healthy days, a source
stops, repeats its last delivery, or stops after one that is dated ahead. On Monday, which is past
any pause for a weekend, messages fail.
"""

from datetime import timedelta
from itertools import product

import pytest
from support.estates.deliveries import (
    DEFINITIONS,
    ENTRANCES,
    SCRAPES,
    STATUS,
    day_of,
    local,
    put_rows,
    run_job,
    scrape_rows,
    topology_rows,
)
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.errors import ClwlError

HEALTHY_DAYS = range(4)
BAD_DAY = 7
SOURCES = {
    "dumps": (DEFINITIONS, ("dumps", "feed files")),
    "definitions": (DEFINITIONS, ("frames", "feed frames")),
    "status": ((STATUS,), ("frames", "feed frames")),
    "scrapes": ((SCRAPES,), ("dumps", "feed files", "scrapes")),
    "status files": ((SCRAPES,), ("dumps", "feed files", "status files")),
}
"""Each source's tables, and the entrances of its site."""
SHIFTS = {
    "is dated a month ahead": timedelta(days=30),
    "is dated in the future": timedelta(days=36_500),
}
"""What becomes of the time of the last healthy delivery, which the source sends again."""
SAMPLE = {("definitions", "is dated a month ahead")}


def rows_of(day):
    rows = [*topology_rows(day), *scrape_rows(day)]
    return [row | {"folder": day_of(day)} if row["table"] == STATUS else row for row in rows]


def with_harm(row, source):
    if source in ("dumps", "definitions") and row.get("queue") == "ORDERS":
        return row | {"put_enabled": False} | {"altered": local(BAD_DAY, 5)}
    if source == "status files" and row["at"] < local(BAD_DAY, 14):
        return row  # The outage begins between two dumps.
    is_hit = row["table"] in SOURCES[source][0] and row.get("status") and row["qmgr"] == "APP"
    return row | {"status": "RETRYING"} if is_hit else row


def delivered_rows(source, damage):
    tables, site = SOURCES[source]
    bad_day = [with_harm(row, source) for row in rows_of(BAD_DAY)]
    if damage != "none":
        # The status is saved with the dumps, so it stops with them.
        lost = (*tables, STATUS) if source == "dumps" else tables
        bad_day = [row for row in bad_day if row["table"] not in lost]
    elif source == "status files":
        # The dumps' own status has no time, so it would dispute the later files.
        bad_day = [row for row in bad_day if row["table"] != STATUS]
    rows = [row for day in HEALTHY_DAYS for row in rows_of(day)] + bad_day
    last = [row for row in rows_of(HEALTHY_DAYS[-1]) if row["table"] in tables]
    if damage in SHIFTS:
        rows += [row | {"at": row["at"] + SHIFTS[damage]} for row in last]
    elif damage == "repeats itself":
        rows += [row | {"folder": day_of(BAD_DAY)} for row in last]
    if "frames" in site:
        rows = [{k: v for k, v in row.items() if k not in ("folder", "altered")} for row in rows]
    return rows + put_rows(BAD_DAY, SEED, per_hour=1)


@pytest.mark.parametrize(
    ("source", "damage"),
    [
        pytest.param(*case, marks=pytest.mark.core if case in SAMPLE else pytest.mark.soak)
        for case in product(SOURCES, ["none", "stops", "repeats itself", *SHIFTS])
        # A history that repeats itself is the same input as one that stops.
        if case[1] != "repeats itself" or "dumps" in SOURCES[case[0]][1]
    ],
)
def test_a_harmful_day_is_not_ok(spark, tmp_path, source, damage):
    rows = delivered_rows(source, damage)
    parts = {name: ENTRANCES[name].parts(rows) for name in SOURCES[source][1]}
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        try:
            job = run_job(lake, tmp_path, parts, range(BAD_DAY, BAD_DAY + 1))
        except ClwlError as error:
            verdict = "from the future" if "future" in str(error) else str(error)
        else:
            verdict = job.verdict
            assert job.failed
    # Only such a scrape is skipped, and a file's name is no date if its year is that far ahead.
    is_rejected = damage == "is dated in the future" and SOURCES[source][0] != (SCRAPES,)
    damaged = "from the future" if is_rejected else "unknown"
    assert verdict == ("harm" if damage == "none" else damaged)
