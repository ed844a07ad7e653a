"""Random clusters of many cases in one lake, routed by the package and by the reference."""

import random
from collections import Counter
from collections.abc import Sequence
from copy import copy
from pathlib import Path
from typing import Any, Final

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.types import StructField, StructType

from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.mq.vocabulary import Algorithm, NullOpenId
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import TABLES
from clwl_spark.tables.routing import FIRST_HOPS
from support.lakes.templates import DAILY_HOPS, lake_with
from support.random_cases.clusters import Case, merged_tables, random_case
from support.reference.router import Reference

Row = dict[str, Any]
COMPARED: Final = [
    name for name in FIRST_HOPS.names if name not in ("plan_id", "run_id", "route_source")
]
CANDIDATE: Final = (
    "dest_qmgr",
    "dest_object",
    "channel",
    "instance_cluster",
    "channel_cluster",
    "is_local",
    "is_alias",
    "status_tier",
    "eliminated_by",
    "put_reason",
)


def random_cases(seed: int, cases: int, *, wide: bool = False, paths: bool = False) -> list[Case]:
    """As many random cases, told apart by the prefix of their names."""
    return [
        random_case(random.Random(seed * 100_000 + at), f"C{at:03d}.", wide=wide, paths=paths)
        for at in range(cases)
    ]


class World:
    """Cases in one lake, and a reference for each."""

    null_open_id: str = "own"
    hops: int = 0

    def __init__(self, lake: Lake, cases: Sequence[Case] = (), algorithm: str = "v9") -> None:
        self.lake = lake
        self.spark = lake.spark
        self.cases = cases
        self.algorithm = algorithm
        self.references = [Reference(case.tables, algorithm=algorithm) for case in cases]

    @classmethod
    def made(
        cls,
        spark: SparkSession,
        folder: Path,
        cases: list[Case],
        algorithm: str,
    ) -> "World":
        """The cases in a new lake."""
        world = cls(lake_with(spark, folder), cases, algorithm)
        for name, rows in merged_tables(cases).items():
            put_rows(world.lake, name, rows)
        return world

    @classmethod
    def random(
        cls,
        spark: SparkSession,
        folder: Path,
        seed: int,
        cases: int,
        algorithm: str,
    ) -> "World":
        return cls.made(spark, folder, random_cases(seed, cases), algorithm)

    @classmethod
    def daily(cls, spark, folder, cases, hops=DAILY_HOPS):
        """The cases in a new lake that is routed as the daily job does it, with hops."""
        world = cls.made(spark, folder, cases, "v9")
        world.hops = hops
        return world

    def at(self, folder):
        """The same world, with the copy of its lake that is in a folder."""
        world = copy(self)
        world.lake = Lake(self.spark, str(folder))
        return world

    def sharing_null_opens(self) -> "World":
        """The same world, whose messages without an open_id share one open."""
        self.null_open_id = "shared"
        for reference in self.references:
            reference.null_open_id = "shared"
        return self

    def append(self, name: str, rows: list[Row], files: int = 1) -> None:
        self.lake.append(name, frame(self.spark, name, rows).repartition(files))

    def batch(self, at: int) -> list[Row]:
        return [x for case in self.cases if at < len(case.batches) for x in case.batches[at]]

    def batches(self) -> range:
        return range(max(len(case.batches) for case in self.cases))

    def expected(self, at: int) -> list[Row]:
        return [
            outcome
            for case, reference in zip(self.cases, self.references, strict=True)
            if at < len(case.batches)
            for outcome in reference.route(case.batches[at])
        ]

    def route(self, **options: Any) -> Any:
        wanted = Semantics(Algorithm(self.algorithm), NullOpenId(self.null_open_id)).wanted
        settings = {"wanted": wanted, "state_partitions": 3, "hops": self.hops} | options
        return route(self.lake, RouteOptions(**settings))

    def outcomes(self) -> Counter[tuple[Any, ...]]:
        return Counter(comparable(row.asDict()) for row in self.lake.read("outcomes").collect())

    def history(self) -> list[tuple[Any, ...]]:
        return sorted(tuple(row) for row in self.lake.read("balance_history").collect())

    def rejected(self) -> Counter[tuple[Any, ...]]:
        rows = self.lake.read("rejected_messages").collect()
        return Counter((row.qmgr, row.put_seq, row.error) for row in rows)


def put_rows(lake: Lake, name: str, rows: Sequence[Row]) -> None:
    """Append rows of a table without Spark, whose first writes take a second each."""
    names = TABLES[name].names
    lake.append(name, lake.arrow_rows(name, ([row.get(x) for x in names] for row in rows)))


def frame(spark: SparkSession, name: str, rows: list[Row]) -> DataFrame:
    """Rows of a table that a writer still gives their snapshot: keys may be null."""
    fields = [StructField(x.name, x.dataType) for x in TABLES[name].schema]
    return frame_from_rows(spark, rows, StructType(fields))


def comparable(row: Row) -> tuple[Any, ...]:
    values = (row.get(name) for name in COMPARED)
    return tuple(
        bytes(x)
        if isinstance(x, bytearray)
        else x.replace(tzinfo=None)
        if hasattr(x, "tzinfo")
        else x
        for x in values
    )
