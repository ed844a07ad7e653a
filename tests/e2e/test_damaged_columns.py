"""The job is never OK on a harmful day on which a column of a topology table changes its shape.

This is the part of the damage matrix, `test_damage.py`, that is about single columns.
"""

import shutil
from itertools import product

import pytest
from support.estates.deliveries import ENTRANCES, STATUS, put_rows, run_job, topology_rows
from support.lakes.templates import template
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.errors import InputError, UsageError

BAD_DAY = 4
SITE = ("frames", "feed frames")
COLUMNS = [
    (table, column)
    for table, rows in ENTRANCES["frames"].parts(topology_rows(0)).items()
    for column in rows
]


def with_other_type(cells):
    """Turn flags into numbers, times into seconds since 1970, and words into their codes."""
    if cells.dtype == bool:
        return cells.astype(float)
    if cells.name == "at":
        return cells.map(lambda time: int(time.timestamp()))
    return cells.astype("category").cat.codes


DAMAGES = {
    "null": lambda rows, column: rows.assign(**{column: None}),
    "word for null": lambda rows, column: rows.assign(**{column: "n/a"}),
    "dropped": lambda rows, column: rows.drop(columns=column),
    "renamed": lambda rows, column: rows.rename(columns={column: f"{column}_v2"}),
    "other type": lambda rows, column: rows.assign(**{column: with_other_type(rows[column])}),
}


def parts_of(days):
    rows = [row for day in days for row in (*topology_rows(day), *put_rows(day, SEED))]
    return {name: ENTRANCES[name].parts(rows) for name in SITE}


def harmful_parts(table):
    """Return the bad day's parts. A status shows the harm if `table` has it, or else a queue."""
    parts = parts_of([BAD_DAY])
    tables = parts["frames"]
    if table == STATUS:
        tables[STATUS].loc[tables[STATUS].qmgr == "APP", "status"] = "RETRYING"
    else:
        tables["queues"].loc[tables["queues"].queue == "ORDERS", "put_enabled"] = False
    return parts


def verdict_of(parts, spark, folder):
    def build(empty):
        with cw.lake(empty / "lake", spark=spark, create=True) as lake:
            assert run_job(lake, empty, parts_of(range(BAD_DAY)), range(BAD_DAY)).verdict == "ok"

    shutil.copytree(template((__name__, SEED), build) / "lake", folder / "lake")
    with cw.lake(folder / "lake", spark=spark) as lake:
        try:
            return run_job(lake, folder, parts, range(BAD_DAY, BAD_DAY + 1)).verdict
        except (InputError, UsageError):
            return "refused"


@pytest.fixture(autouse=True)
def without_gates(monkeypatch):
    # Users can turn these gates off, so the verdict must not depend on them.
    monkeypatch.setattr("clwl_spark.lakehouse.daily.validate_job_outcomes", lambda *_: None)


@pytest.mark.soak
@pytest.mark.parametrize("table", ["queues", STATUS])
def test_the_whole_input_shows_the_harm(spark, tmp_path, table):
    assert verdict_of(harmful_parts(table), spark, tmp_path) == "harm"


@pytest.mark.soak
@pytest.mark.parametrize(
    ("table", "column", "damage"), [(*at, damage) for at, damage in product(COLUMNS, DAMAGES)]
)
def test_a_harmful_day_with_a_damaged_column_is_not_ok(spark, tmp_path, table, column, damage):
    parts = harmful_parts(table)
    parts["frames"][table] = DAMAGES[damage](parts["frames"][table], column)
    assert verdict_of(parts, spark, tmp_path) != "ok"
