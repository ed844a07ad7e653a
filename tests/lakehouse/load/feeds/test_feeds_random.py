"""After any deliveries, reruns and backfills, a lake equals a fresh lake of the final data."""

import random
from collections import Counter
from datetime import timedelta
from itertools import count

import pandas as pd
import pyarrow as pa
import pytest
from deltalake import write_deltalake
from support.kills.pipeline_lakes import START, day, write_cluster
from support.kills.writes import killed_after
from support.random_cases.seed import CASES, SEED

import clwl_spark as cw
from clwl_spark.lakehouse.runs.staleness import stale_causes

DAYS = 4
FEEDS = {"orders": 0, "refunds": 30}
"""The second of each feed's puts. Two feeds' puts of one instant are in the order of loading."""
COLUMNS = ["qmgr", "put_time", "object_name", "order_id"]


class Feeds:
    """Sources that change, and a lake to which their periods are delivered."""

    def __init__(self, spark, folder, seed, *, has_ids=False, catalog=""):
        self.spark = spark
        self.folder = folder
        self.chance = random.Random(seed)
        self.columns = [*COLUMNS, "message_id"] if has_ids else COLUMNS
        self.numbers = count()
        self.sources = {feed: [self._new_put(feed) for _ in range(8 * DAYS)] for feed in FEEDS}
        self.delivered = {feed: [] for feed in FEEDS}
        self.lake = self._new_lake(catalog)

    def _new_lake(self, catalog=""):
        folder = self.folder / f"lake{next(self.numbers)}"
        settings = {"state_partitions": 1}
        if catalog:
            settings["checkpoints"] = str(folder)
            lake = cw.lake(catalog=catalog, spark=self.spark, settings=settings)
        else:
            folder.mkdir(parents=True)
            lake = cw.lake(folder, spark=self.spark, settings=settings)
        cluster = write_cluster(self.folder / "cluster", weight=30)
        lake.ingest(cluster, "only", valid_from=START, observer="{stem}")
        return lake

    def _new_put(self, feed):
        """Puts often share their time, and FAR goes through a gateway."""
        time = day(self.chance.randrange(DAYS)) + timedelta(hours=self.chance.choice((0, 9, 23)))
        number = next(self.numbers)
        return {
            "qmgr": self.chance.choice("AE"),
            "put_time": time + timedelta(seconds=FEEDS[feed]),
            "object_name": self.chance.choice(("Q", "Q", "FAR", "MISSPELLED")),
            "order_id": f"N{number:04}",
            "message_id": f"{number + 1:048x}",
        }

    def change_source(self, feed):
        """Add, delete and correct some rows. A correction can move a put to another day."""
        puts = self.sources[feed]
        for _ in range(self.chance.randint(2, 8)):
            position = self.chance.randrange(len(puts))
            new = self._new_put(feed)
            match self.chance.choice(("late", "deleted", "corrected")):
                case "late":
                    puts.append(new)
                case "deleted":
                    del puts[position]
                case _:
                    column = self.chance.choice(COLUMNS)
                    puts[position] = puts[position] | {column: new[column]}

    def deliver(self, *, may_kill=False):
        """Load a random period of a feed, and check the counts that are reported."""
        feed = self.chance.choice(list(FEEDS))
        self.change_source(feed)
        first = self.chance.randrange(DAYS)
        period = (day(first), day(first + self.chance.choice((0.5, 1, 1, 3))))
        puts = [put for put in self.sources[feed] if period[0] <= put["put_time"] < period[1]]
        earlier = [put for put in self.delivered[feed] if period[0] <= put["put_time"] < period[1]]
        if not puts:
            return
        kind = self.chance.choice(("csv", "delta", "frame"))
        if may_kill:
            with killed_after(self.chance.randint(1, 7)):
                self._load(self.lake, kind, feed, period, puts)
            if self.chance.random() < 0.5:
                self.update(may_kill=True)
        change = self._load(self.lake, kind, feed, period, puts).to_json()["feed"]
        if not may_kill:
            assert change["added"] == sum(put not in earlier for put in puts)
            assert change["removed"] == sum(put not in puts for put in earlier)
        self.delivered[feed] = [put for put in self.delivered[feed] if put not in earlier] + puts

    def _load(self, lake, kind, feed, period, puts):
        # A DataFrame's puts of one instant are ordered by content, so the files have that order.
        order = ["message_id", "object_name", "order_id"]
        frame = pd.DataFrame(puts)[self.columns]
        frame = frame.sort_values([name for name in order if name in frame], ignore_index=True)
        options = {"feed": feed, "period": period, "keep_columns": "order_id", "replace": True}
        if kind == "frame":
            ids = {name: frame[name].map(bytes.fromhex) for name in self.columns[len(COLUMNS) :]}
            return lake.load_frame(frame.assign(**ids), **options)
        path = self.folder / f"puts{next(self.numbers)}.{kind}"
        if kind == "csv":
            frame.to_csv(path, index=False)
        else:
            write_deltalake(path, pa.Table.from_pandas(frame))
        return lake.load(path, **options)

    def update(self, lake=None, *, may_kill=False):
        """Route and restate, as the daily job does."""
        lake = lake or self.lake
        if not lake.tables.exists("messages"):
            return
        with killed_after(self.chance.randint(1, 40) if may_kill else 0):
            lake.route(hops=3)
            lake.restate()

    def check(self):
        self.update()
        fresh = self._new_lake()
        for feed, puts in self.delivered.items():
            if puts:
                self._load(fresh, "csv", feed, (START, day(DAYS)), puts)
        self.update(fresh)
        found = results(self.lake)
        assert found == results(fresh)
        assert sum(found.values()) == sum(map(len, self.delivered.values()))
        assert not stale_causes(self.lake.tables)
        assert not self.lake.tables.in_memory("rejected_messages").num_rows
        # A period can reach beyond the last day that has puts.
        assert set(self.lake.tables.in_memory("load_problems")["kind"].to_pylist()) <= {"EMPTY"}


def results(lake):
    columns = ", ".join([*COLUMNS, "message_id", "dest_qmgr", "final_qmgr", "progress", "reason"])
    return Counter(map(tuple, lake.sql(f"SELECT {columns} FROM puts").collect()))  # noqa: S608


def play(feeds, rounds, deliveries, *, may_kill=False):
    for _ in range(rounds):
        for _ in range(deliveries):
            feeds.deliver(may_kill=may_kill)
        feeds.update(may_kill=may_kill)
    feeds.check()


@pytest.mark.core
def test_deliveries_in_any_order_give_the_same_results_as_a_fresh_lake(spark, tmp_path):
    play(Feeds(spark, tmp_path, SEED), rounds=2, deliveries=5)


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.parametrize("number", range(CASES // 15))
def test_long_histories_of_deliveries_give_the_same_results_as_a_fresh_lake(
    spark, tmp_path, number
):
    feeds = Feeds(spark, tmp_path, f"{SEED} {number}", has_ids=number % 2 == 0)
    play(feeds, rounds=5, deliveries=3)


@pytest.mark.full
@pytest.mark.soak
@pytest.mark.parametrize("number", range(CASES // 10))
def test_killed_deliveries_and_jobs_give_the_same_results_as_a_fresh_lake(spark, tmp_path, number):
    feeds = Feeds(spark, tmp_path, f"{SEED} {number} killed", has_ids=number % 2 == 0)
    play(feeds, rounds=4, deliveries=3, may_kill=True)
