"""The job is never OK on a harmful day whose input is damaged, unless a healthy site could send it.

Four healthy days are followed by a Friday on which messages fail, on their sender or on a gateway.
Only one source shows that harm, and each test damages that source in one way.
"""

import random
import shutil
from datetime import timedelta
from itertools import cycle, product
from typing import NamedTuple

import pytest
from support.estates.deliveries import (
    DEFINITIONS,
    ENTRANCES,
    PUTS,
    SCRAPES,
    STATUS,
    day_of,
    local,
    put_rows,
    run_job,
    scrape_rows,
    topology_rows,
)
from support.lakes.templates import template
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.errors import InputError, UsageError

BAD_DAY = 4
TABLES = {"definitions": DEFINITIONS, "status": (STATUS, SCRAPES), "puts": (PUTS,)}
SITES = {
    "dumps": ("dumps", "feed files"),
    "feed files": ("dumps", "feed files"),
    "table files": ("table files", "feed frames"),
    "frames": ("frames", "feed frames"),
    "feed frames": ("frames", "feed frames"),
    "scrapes": ("dumps", "feed files", "scrapes"),
}
"""The entrances of the site at which one of them is tested."""


class Case(NamedTuple):
    """A damage. Its `scope` is the source's whole day, or what shows the harm: a part or a qmgr."""

    entrance: str
    source: str
    place: str
    damage: str = "none"
    scope: str = "day"

    @property
    def kind(self):
        return self.entrance, self.source, self.damage, self.scope

    def __str__(self):
        return "-".join(self).replace(" ", "_")


def healthy_rows(day):
    return [*topology_rows(day), *scrape_rows(day), *put_rows(day, SEED)]


def with_harm(row, case):
    """Return a row of the bad day as it is if it shows the harm; otherwise None."""
    is_on_sender = case.place == "sender"
    if case.source == "definitions":
        is_hit = row.get("queue") == ("ORDERS" if is_on_sender else "SALES")
        # Only a dump shows when an object was altered.
        altered = {"altered": local(BAD_DAY, 5)} if case.entrance == "dumps" else {}
        return row | {"put_enabled": False} | altered if is_hit else None
    if case.source == "puts":
        is_hit = row["table"] == PUTS and row["qmgr"] == ("APP" if is_on_sender else "WEB")
        name = "ODRERS" if is_on_sender else "CLOSED.IN"
        return row | {"object_name": name} if is_hit and row["at"] >= local(BAD_DAY, 14) else None
    # Scrapes show an outage that begins after the morning's dumps.
    table, since = (SCRAPES, 14) if case.entrance == "scrapes" else (STATUS, 0)
    is_hit = row["table"] == table and row["qmgr"] == ("APP" if is_on_sender else "GW")
    return row | {"status": "RETRYING"} if is_hit and row["at"] >= local(BAD_DAY, since) else None


def damaged_parts(case):
    """Return the bad day's parts, by entrance."""
    entrance = ENTRANCES[case.entrance]
    folder = {"folder": day_of(BAD_DAY)} if "dumps" in SITES[case.entrance] else {}

    def rows_of(day):
        rows = healthy_rows(day)
        return [row | folder if row["table"] not in (PUTS, SCRAPES) else row for row in rows]

    rows = [with_harm(row, case) or row for row in rows_of(BAD_DAY)]
    witness = next(row for row in rows if with_harm(row, case))

    def is_damaged(row):
        if row["table"] not in entrance.tables:
            return False
        if case.scope == "part":
            return entrance.part_of(row) == entrance.part_of(witness)
        return case.scope == "day" or row["qmgr"] == witness["qmgr"]

    whole = entrance.parts(rows)
    damaged = [row for row in rows if is_damaged(row)]
    others = [row for row in rows if not is_damaged(row)]
    if case.damage == "drop":
        rows = others
    elif case.damage == "delay":
        rows = others + [row for row in rows_of(BAD_DAY - 1) if is_damaged(row)]
    elif case.damage == "restamp":
        rows = others + [row | {"at": row["at"] + timedelta(days=1)} for row in damaged]
    parts = {name: ENTRANCES[name].parts(rows) for name in SITES[case.entrance]}

    own = parts[case.entrance]
    if case.damage == "empty":
        own |= {name: whole[name][:0] for name in entrance.parts(damaged)}
    elif case.damage in ("cut", "tear"):
        name = entrance.part_of(witness)
        own[name] = cut_before_harm(own[name], entrance.parts(rows_of(BAD_DAY))[name], case.damage)
    return parts


def cut_before_harm(part, healthy, damage):
    """Cut a part before its first line that shows the harm, or tear it within that line."""
    if not isinstance(part, str):
        return part[: (part.fillna("") != healthy.fillna("")).any(axis=1).argmax()]
    position = next(i for i, (x, y) in enumerate(zip(part, healthy, strict=False)) if x != y)
    return part[: position if damage == "tear" else part.rfind("\n", 0, position) + 1]


def verdict_of(case, spark, folder):
    """Return the verdict on the bad day, or "refused"."""
    site = SITES[case.entrance]

    def build(empty):
        days = range(BAD_DAY)
        rows = [row for day in days for row in healthy_rows(day)]
        parts = {name: ENTRANCES[name].parts(rows) for name in site}
        with cw.lake(empty / "lake", spark=spark, create=True) as lake:
            assert run_job(lake, empty, parts, days).verdict == "ok"

    shutil.copytree(template((__name__, site, SEED), build) / "lake", folder / "lake")
    with cw.lake(folder / "lake", spark=spark) as lake:
        try:
            job = run_job(lake, folder, damaged_parts(case), range(BAD_DAY, BAD_DAY + 1))
        except (InputError, UsageError):
            return "refused"
    assert job.failed == (job.verdict != "ok")
    return job.verdict


def all_cases():
    """Yield each damage that gives an input of its own. The seed decides where messages fail."""
    places = cycle(random.Random(SEED).sample(["sender", "gateway"], 2))
    for entrance, source in product(SITES, TABLES):
        if not set(TABLES[source]) & set(ENTRANCES[entrance].tables):
            continue
        damages = [("none", "day"), ("empty", "part"), ("cut", "part")]
        damages += product(["drop", "delay", "restamp"], ["part"])
        if ENTRANCES[entrance].render:
            damages.append(("tear", "part"))
        if entrance in ("table files", "frames"):
            damages += product(["drop", "restamp"], ["qmgr"])
        # A DataFrame of puts is the whole day, and a day's status comes with its definitions.
        if entrance != "feed frames" and (source != "status" or entrance == "scrapes"):
            damages += product(["drop", "empty", "delay", "restamp"], ["day"])
        if entrance == "feed frames":
            damages.append(("drop", "qmgr"))
        for damage, scope in damages:
            yield Case(entrance, source, next(places), damage, scope)


COULD_BE_HEALTHY = {
    # A site need not export its topology on a holiday.
    *product(["dumps", "table files", "frames"], ["definitions"], ["drop", "delay"], ["day"]),
    # The output of DISPLAY CHSTATUS has no date.
    ("dumps", "status", "delay", "part"),
    # A sender can stop early.
    *product(["feed files", "feed frames"], ["puts"], ["cut"], ["part"]),
}
"""The manual lists these in reference/lakes.md."""
SAMPLE = {
    ("frames", "definitions", "drop", "part"),
    ("frames", "status", "drop", "part"),
    ("frames", "status", "drop", "qmgr"),
    ("feed frames", "puts", "empty", "part"),
}


def marked(case):
    return pytest.param(case, marks=pytest.mark.core if case.kind in SAMPLE else pytest.mark.soak)


@pytest.mark.parametrize("case", list(map(marked, all_cases())), ids=str)
def test_a_harmful_day_is_not_ok(spark, tmp_path, monkeypatch, case):
    # Users can turn these gates off, so the verdict must not depend on them.
    monkeypatch.setattr("clwl_spark.lakehouse.daily.validate_job_outcomes", lambda *_: None)
    verdict = verdict_of(case, spark, tmp_path)
    if case.damage == "none":
        assert verdict == "harm"
    else:
        assert verdict != "ok" or case.kind in COULD_BE_HEALTHY
