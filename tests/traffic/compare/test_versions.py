"""Whether a table of puts without message IDs repeats earlier ones, decided on plain values."""

import json
import random
from collections import Counter
from dataclasses import dataclass, field, replace
from typing import NamedTuple

import pandas as pd
import pyarrow as pa
import pytest
from support.random_cases.seed import CASES, SEED
from traffic.random_exports import random_exports, random_stream

from clwl_spark.tables import MESSAGES
from clwl_spark.tables.timestamps import SECOND
from clwl_spark.traffic.compare.versions import (
    COMPARED_COLUMNS,
    EarlierLoad,
    decide,
    during,
    hash_puts,
)


class Put(NamedTuple):
    second: int
    object_name: str = "ORDERS"
    qmgr: str = "SHOP"
    application: str | None = None
    message_id: bytes | None = None
    kept_values: str | None = None


def order(number):
    return json.dumps({"note": '"order":"', "order": str(number)}, separators=",:")


def hashed(puts):
    rows = [put._asdict() | {"put_time": put.second * SECOND} for put in puts]
    return hash_puts(pa.Table.from_pylist(rows, MESSAGES.arrow(COMPARED_COLUMNS)), ["order"])


class Load(NamedTuple):
    name: str
    stored: list[Put]
    hashes: pd.DataFrame
    first: int
    last: int


@dataclass
class Store:
    """Applies the decisions as a lake does. `equal` has the puts that `equal_puts` would doubt."""

    loads: dict[str, Load] = field(default_factory=dict)
    overlaps: list = field(default_factory=list)
    equal: set[Put] = field(default_factory=set)
    loaded: int = 0

    @property
    def puts(self):
        return Counter(put for load in self.loads.values() for put in load.stored)

    def load(self, puts, name="puts.csv", *, trusts_name=False):
        hashes = hashed(puts)
        first, last = min(put.second for put in puts), max(put.second for put in puts)
        earlier = [
            EarlierLoad(
                load_id,
                load.name,
                during(load.hashes, hashes),
                is_covered=first <= load.first and load.last <= last and first < last,
            )
            for load_id, load in self.loads.items()
            if load.name == name
        ]
        decision = decide(hashes, earlier, trusts_name=trusts_name)
        if decision.replaces:
            for load_id in decision.replaces:
                del self.loads[load_id]
            left = [replace(old, is_covered=False) for old in earlier if old.load_id in self.loads]
            decision = decide(hashes, left, trusts_name=trusts_name)
        is_new = decision.copies == 0
        stored = [put for put, is_kept in zip(puts, is_new, strict=True) if is_kept]
        for load_id, load in self.loads.items():
            if load_id not in decision.versions:
                self.equal |= {*stored} & {*load.stored}
        self.loaded += 1
        self.loads[str(self.loaded)] = Load(name, stored, hashes[is_new], first, last)
        self.overlaps += decision.overlaps

    def is_in_doubt(self, put):
        time = put.second * SECOND
        return put in self.equal or any(each.first <= time <= each.last for each in self.overlaps)


def steady(start, stop, step=1, each=1, **values):
    return [Put(second, **values) for second in range(start, stop, step) for _ in range(each)]


def busy(seed, start, stop, per_second):
    chance = random.Random(seed)
    return sorted(Put(chance.randrange(start, stop)) for _ in range((stop - start) * per_second))


DAY = steady(0, 100)
OTHER_QUEUE = steady(0, 100, object_name="REFUNDS")
TYPOS = steady(10, 40, 10, object_name="TYPO")
DENSE = steady(0, 100, each=3)
LOG = busy(1, 0, 100, 5)
ORDERS = [Put(second, kept_values=order(second)) for second in range(100)]
OTHER_ORDERS = [Put(second, kept_values=order(f"B{second}")) for second in range(100)]

QUIET = {
    "cumulative": ([DAY[:30], DAY[:60], DAY], DAY),
    "rolling window": ([DAY[:50], DAY[20:70], DAY[40:90], DAY[45:]], DAY),
    "window of the last rows": ([LOG[:301], LOG[102:403], LOG[199:]], LOG),
    "short overlap": ([DAY[:52], DAY[48:]], DAY),
    "late rows": ([DAY, DAY + steady(5, 100, 7)], DAY + steady(5, 100, 7)),
    "late rows in a busy log": ([[*LOG[:200], *LOG[210:]], LOG], LOG),
    "repaired names": ([DAY + TYPOS, DAY + steady(10, 40, 10)], DAY + steady(10, 40, 10)),
    "days exported again together": ([DAY[:50], DAY[50:], DAY], DAY),
    "another queue added": ([DAY, DAY + OTHER_QUEUE], DAY + OTHER_QUEUE),
    "one of two queues again": ([DAY[:50] + OTHER_QUEUE[:50], DAY], DAY + OTHER_QUEUE[:50]),
    "a second server's orders": ([ORDERS, OTHER_ORDERS[::5]], ORDERS + OTHER_ORDERS[::5]),
    "a late order": ([ORDERS, [OTHER_ORDERS[7], *ORDERS]], [OTHER_ORDERS[7], *ORDERS]),
    "another application's queue": ([OTHER_QUEUE[::10], DENSE], OTHER_QUEUE[::10] + DENSE),
    "another host": ([DAY, steady(0, 100, qmgr="HUB")], DAY + steady(0, 100, qmgr="HUB")),
    "two windows in turn": (
        [DENSE[:210], OTHER_QUEUE[:70:5], DENSE[90:], OTHER_QUEUE[30::5]],
        DENSE + OTHER_QUEUE[::5],
    ),
}


@pytest.mark.parametrize(("exports", "expected"), QUIET.values(), ids=QUIET)
def test_clear_exports_count_each_put_once_without_a_doubt(exports, expected):
    store = Store()
    for puts in exports:
        store.load(puts)
    assert (store.puts, store.overlaps, store.equal) == (Counter(expected), [], set())


UNCLEAR = {
    "quiet, then busy": (DAY[::10], DENSE),
    "busy, then quiet": (DENSE, DAY[::10]),
    "one put, then busy": ([Put(7)], DENSE),
    "a burst, then steady": (DAY[60:70], DAY),
    "timers with their own orders": (ORDERS, OTHER_ORDERS),
    "timers on two queues": (DAY, OTHER_QUEUE),
    "timers at two rates": (steady(0, 100, each=9), steady(0, 100, each=10)),
    "timers that name themselves": (steady(0, 50, application="a"), steady(0, 50, application="b")),
    "equally busy": (busy(1, 0, 60, 200), busy(2, 1, 61, 200)),
    "late rows of the next log": (DENSE[:150], [Put(47), Put(48), Put(49), *DENSE[150:]]),
    "a second in both": (DENSE[:153], DENSE[150:]),
}


@pytest.mark.parametrize(("first", "second"), UNCLEAR.values(), ids=UNCLEAR)
def test_an_unclear_match_keeps_both_with_a_doubt(first, second):
    store = Store()
    store.load(first)
    store.load(second)
    assert store.puts == Counter(first + second)
    assert [doubt.kind for doubt in store.overlaps] == ["REPEATED"]


@pytest.mark.parametrize("rotated", [TYPOS, steady(10, 40, 10)])
def test_the_few_puts_of_a_rotated_log_are_kept_with_a_doubt(rotated):
    store = Store()
    store.load(DAY[:80] + rotated)
    store.load(DAY)
    assert store.puts == Counter(DAY + rotated)
    assert [(doubt.kind, doubt.puts) for doubt in store.overlaps] == [("DROPPED", 3)]


def test_a_row_with_another_kept_value_replaces_no_put():
    store = Store()
    store.load(ORDERS)
    store.load([*ORDERS[:50], OTHER_ORDERS[50], *ORDERS[51:]])
    assert store.puts == Counter([*ORDERS, OTHER_ORDERS[50]])
    assert [(doubt.kind, doubt.puts) for doubt in store.overlaps] == [("REPEATED", 1)]


def test_a_repair_outside_the_covered_loads_is_a_doubt():
    store = Store()
    store.load([*DAY[:60], Put(45, "TYPO")])
    store.load([*DAY[30:], Put(45)])
    assert store.puts == Counter([*DAY, Put(45, "TYPO"), Put(45)])
    assert [(doubt.kind, doubt.puts) for doubt in store.overlaps] == [("REPEATED", 1)]


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (OTHER_QUEUE[::10], DENSE, DENSE),
        (DAY + TYPOS, DAY, DAY),
        (DENSE[:153], DENSE[150:], DENSE),
        (DAY[:50], DAY[50:], DAY),
    ],
)
def test_a_similar_file_is_a_new_version_if_its_name_is_trusted(first, second, expected):
    store = Store()
    store.load(first)
    store.load(second, trusts_name=True)
    assert (store.puts, store.overlaps) == (Counter(expected), [])


@pytest.mark.parametrize("case", range(CASES))
@pytest.mark.parametrize("has_key", [False, True])
def test_no_put_is_lost_and_none_counts_twice_without_a_doubt(case, has_key):
    chance = random.Random(f"{SEED} {case}")
    stream = random_stream(chance, seconds=300)
    store = Store()
    exported = set()

    def put_of(row):
        kept_values = order(row.serial) if has_key else None
        return Put(row.second, row.object_name, row.qmgr, kept_values=kept_values)

    for name, rows in random_exports(chance, stream, seconds=300):
        store.load([put_of(row) for row in rows], name)
        exported.update(rows)

    real = Counter(put_of(row) for row in exported)
    assert not real - store.puts
    assert [put for put in store.puts - real if not store.is_in_doubt(put)] == []
