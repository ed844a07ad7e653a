"""The damage matrix for a feed of puts that changes its shape, stops, repeats itself or runs ahead.

Four healthy days are followed by a Friday on which APP's afternoon puts fail. Only their
`object_qmgr` shows that, which is the column that can be lost most quietly.
"""

import shutil
from datetime import timedelta
from functools import partial
from itertools import product

import pandas as pd
import pytest
from support.estates.deliveries import ENTRANCES, PUTS, local, put_rows, run_job, topology_rows
from support.lakes.templates import template
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.errors import InputError, UsageError

BAD_DAY = 4
HOSTS = {"APP": "H1"}


def puts_of(days):
    rows = [row for day in days for row in put_rows(day, SEED)]
    puts = ENTRANCES["feed frames"].parts(rows)[PUTS]
    return puts.assign(object_qmgr=puts["qmgr"].map(HOSTS))


def before(hour, puts):
    return puts[puts["put_time"] < local(BAD_DAY, hour)]


def turn_null(column, puts):
    return puts.assign(**{column: None})


def rename(column, puts):
    return puts.rename(columns={column: "renamed"})


def change_type(column, puts):
    """Replace times by numbers, and names by the keys of a dimension."""
    cells = puts[column]
    return puts.assign(
        **{column: cells.astype("int64") if column == "put_time" else cells.factorize()[0]}
    )


COLUMNS = ("qmgr", "put_time", "object_name", "object_qmgr")
DAMAGES = {
    "none": lambda puts: puts,
    **{
        f"{damage.__name__}-{column}": partial(damage, column)
        for damage, column in product((turn_null, rename, change_type), COLUMNS)
    },
    "stops-before-the-day": partial(before, 0),
    "stops-in-the-morning": partial(before, 9),
    "repeats-yesterday": lambda _: puts_of([BAD_DAY - 1]),
    "repeats-the-morning": lambda puts: pd.concat([before(14, puts)] * 2),
    "ahead-by-a-day": lambda puts: puts.assign(put_time=puts["put_time"] + timedelta(days=1)),
    "ahead-by-a-year": lambda puts: puts.assign(put_time=puts["put_time"] + timedelta(days=365)),
}
SAMPLE = {("feed frames", "rename-object_qmgr"), ("feed frames", "repeats-the-morning")}


def run(lake, folder, entrance, puts, days):
    topology = ENTRANCES["frames"].parts([row for day in days for row in topology_rows(day)])
    parts = {PUTS: puts} if entrance == "feed frames" else {"puts.csv": puts.to_csv(index=False)}
    return run_job(lake, folder, {"frames": topology, entrance: parts}, days)


def marked(case):
    return pytest.param(*case, marks=pytest.mark.core if case in SAMPLE else pytest.mark.soak)


@pytest.mark.parametrize(
    ("entrance", "damage"), list(map(marked, product(["feed frames", "feed files"], DAMAGES)))
)
def test_a_harmful_day_is_not_ok(spark, tmp_path, monkeypatch, entrance, damage):
    # Users can turn these gates off, so the verdict must not depend on them.
    monkeypatch.setattr("clwl_spark.lakehouse.daily.validate_job_outcomes", lambda *_: None)

    def build(empty):
        days = range(BAD_DAY)
        with cw.lake(empty / "lake", spark=spark, create=True) as lake:
            assert run(lake, empty, "feed frames", puts_of(days), days).verdict == "ok"

    shutil.copytree(template((__name__, SEED), build) / "lake", tmp_path / "lake")
    puts = puts_of([BAD_DAY])
    is_hit = (puts["qmgr"] == "APP") & (puts["put_time"] >= local(BAD_DAY, 14))
    puts.loc[is_hit, "object_qmgr"] = "NOWHERE"
    days = range(BAD_DAY, BAD_DAY + 1)
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        try:
            verdict = run(lake, tmp_path, entrance, DAMAGES[damage](puts), days).verdict
        except (InputError, UsageError):
            verdict = "refused"
    assert verdict == "harm" if damage == "none" else verdict != "ok"
