"""Routes a lake while other Delta writers change it, and checks it against a model.

Usage: shared_lakes.py [--steps 600] [--seed N] [--spark] [--pipeline]

The model knows which messages were put and where each routed one went. After every step no message
may have two outcomes, and no outcome may have changed. After every run all messages must be routed.
A run may fail only with a remedy that works, and the model follows it.

With --pipeline, the steps and the model are those of `pipeline_lakes.py` instead.

Kills are exceptions raised after a commit. `soak.py` kills real processes.
"""
# ruff: noqa: T201  (a program)

import argparse
import json
import random
import shutil
import tempfile
from collections import Counter
from collections.abc import Callable, Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyarrow as pa
from deltalake import DeltaTable, Field, write_deltalake
from deltalake.exceptions import DeltaError
from pyspark.errors import AnalysisException
from pyspark.sql import SparkSession

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.derived import restate
from clwl_spark.lakehouse.maintenance.compaction import maintain
from clwl_spark.lakehouse.maintenance.repair import repair
from clwl_spark.lakehouse.maintenance.verify import verify
from clwl_spark.lakehouse.route.commit import DELETED_FROM_BATCH
from clwl_spark.lakehouse.route.run import WRITTEN, RouteOptions, route
from clwl_spark.lakehouse.runs.runs import is_running
from clwl_spark.lakehouse.runs.staleness import stale_causes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.conf import SMALL_WORK
from clwl_spark.spark.embedded import embedded_session
from clwl_spark.spark.local import spark_session
from clwl_spark.tables import CLUSTER_CHANNELS, IN_LEDGER, MESSAGES, QUEUES, SNAPSHOTS
from support.kills import pipeline_lakes
from support.kills.pipeline_lakes import Pipeline
from support.kills.writes import killed_after
from support.lakes.aged import grow_older
from support.lakes.lake_rows import stored_rows
from support.random_cases.worlds import put_rows

AT = datetime(2026, 1, 1, tzinfo=UTC)
RESULTS = ("outcomes", "rejected_messages")
SHARED = (
    "messages",
    "messages",
    "outcomes",
    "outcomes",
    "rejected_messages",
    "router_memory",
    "_clwl_ledger",
)
KILL_POINTS = ("runs", *RESULTS, "balance_history", "router_memory")
PROPERTIES = {
    "delta.setTransactionRetentionDuration": ("interval 1 days", "interval 365 days"),
    "delta.deletedFileRetentionDuration": ("interval 7 days", "interval 20 days"),
    "delta.logRetentionDuration": ("interval 30 days", "interval 90 days"),
    "delta.enableExpiredLogCleanup": ("true", "false"),
}
STEPS_A_LAKE = 60
SPARK_ONLY = "spark by URI"
"""Spark alone reads such a lake, as it does one in a catalog."""


def small_lake(spark: SparkSession, folder: Path) -> Lake:
    """Create a lake in which queue manager A puts to a queue on B and C."""
    lake, mine = Lake(spark, str(folder)), {"snapshot_id": "S", "observer": "*", "cluster": "K"}
    lake.create([SNAPSHOTS, CLUSTER_CHANNELS, QUEUES, MESSAGES, *WRITTEN])
    put_rows(lake, "snapshots", [{"snapshot_id": "S", "valid_from": AT, "status": "VALID"}])
    put_rows(lake, "cluster_channels", [mine | {"qmgr": x, "channel": f"TO.{x}"} for x in "ABC"])
    put_rows(lake, "queues", [mine | {"qmgr": x, "queue": "Q", "qtype": "QLOCAL"} for x in "BC"])
    return lake


class SharedLake:
    """A lake, the model of it, and one method for each kind of step.

    Attributes:
        put: the number of messages that were ever put. Each has its own put_seq.
        routed: the destination or the error of each message that a finished run has routed.
        whole: the version before the RESTORE, for each table that has lost results to one.
    """

    def __init__(self, spark: SparkSession, folder: Path, seed: object = 0) -> None:
        self.lake = small_lake(spark, folder)
        self.chance = random.Random(str(seed))
        on_spark = ("embedded", "spark", SPARK_ONLY)
        self.engines = ("embedded",) if self.lake.is_embedded else on_spark
        self.put = 0
        self.routed: dict[int, str] = {}
        self.whole: dict[str, int] = {}

    def table(self, name: str = "messages") -> DeltaTable:
        return DeltaTable(self.lake.path(name))

    def rows(self, name: str = "messages") -> pa.Table:
        schema = pa.schema(self.table(name).schema().to_arrow())
        return pa.table(self.table(name).scan().read_all()).cast(schema)

    def results(self) -> list[tuple[int, str]]:
        columns = zip(RESULTS, ("dest_qmgr", "error"), strict=True)
        return [
            (x["put_seq"], x[what]) for name, what in columns for x in self.rows(name).to_pylist()
        ]

    def new_messages(self) -> pa.Table:
        """Return four new messages, of which the last has no put_time and is rejected."""
        self.put += 4
        rows = [
            {"qmgr": "A", "object_name": "Q", "put_seq": x, "put_time": AT if x % 4 else None}
            for x in range(self.put - 3, self.put + 1)
        ]
        return pa.Table.from_pylist(rows, pa.schema(self.table().schema().to_arrow()))

    def _either(self, name: str, sql: str, by_delta_rs: Callable[[DeltaTable], object]) -> None:
        if self.lake.is_embedded or self.chance.getrandbits(1):
            by_delta_rs(self.table(name))
        else:
            self.lake.spark.sql(sql.format(self.lake.sql_name(name))).collect()

    def _some(self) -> str:
        every = self.chance.randint(1, 5)
        return f"put_seq % {every} = {self.chance.randrange(every)}"

    def _is_settled(self) -> bool:
        return not self.whole and not is_running(self.lake)

    def append(self) -> None:
        write_deltalake(self.table(), self.new_messages(), mode="append")

    def merge(self) -> None:
        old = self.rows().slice(0, self.chance.randint(0, 2))
        source = pa.concat_tables([self.new_messages(), old])
        merging = self.table().merge(source, "t.put_seq = s.put_seq", "s", "t")
        merging.when_matched_update_all().when_not_matched_insert_all().execute()

    def overwrite(self) -> None:
        rows = pa.concat_tables([self.rows(), self.new_messages()])
        if self.chance.getrandbits(1):
            self.table().delete()  # the overwrite then removes no file
        write_deltalake(self.table(), rows, mode="overwrite")

    def update(self) -> None:
        some = self._some()
        sql = f"UPDATE {{}} SET msg_length = 7 WHERE {some}"  # noqa: S608
        self._either("messages", sql, lambda x: x.update({"msg_length": "7"}, predicate=some))

    def delete(self) -> None:
        some = self._some()
        self._either("messages", f"DELETE FROM {{}} WHERE {some}", lambda x: x.delete(some))  # noqa: S608

    def undo_delete(self) -> None:
        version = self.table().version()
        self.delete()
        self._restore("messages", version)

    def restore(self) -> None:
        self._restore("messages", self.table().version() - self.chance.randint(1, 4))

    def restore_results(self) -> None:
        name = self.chance.choice(RESULTS)
        version = self.table(name).version()
        if self._restore(name, version - self.chance.randint(1, 2)):
            self.whole.setdefault(name, version)

    def _restore(self, name: str, version: int) -> bool:
        """Restore a table, unless the version or its files no longer exist."""
        if not 0 <= version < self.table(name).version():
            return False
        try:
            files = DeltaTable(self.lake.path(name), version=version).file_uris()
        except DeltaError:
            return False
        if not all(Path(x).exists() for x in files):
            return False
        sql = f"RESTORE TABLE {{}} TO VERSION AS OF {version}"
        try:
            self._either(name, sql, lambda x: x.restore(version))
        except AnalysisException as error:
            if "BEYOND_DELETED_FILE_RETENTION" not in str(error):
                raise
            self.table(name).restore(version)  # delta-rs allows it while the files exist
        return True

    def unknown_commit(self) -> None:
        """Put deleted rows back in a commit whose operation clwl does not know."""
        rows = pa.concat_tables([self.rows(), self.new_messages()])
        self.table().delete()
        write_deltalake(self.table(), rows, mode="append")
        commit = Path(
            self.lake.path("messages"), "_delta_log", f"{self.table().version():020}.json"
        )
        actions = [json.loads(x) for x in commit.read_text().splitlines()]
        next(x for x in actions if "commitInfo" in x)["commitInfo"]["operation"] = "UNDROP"
        commit.write_text("".join(f"{json.dumps(x)}\n" for x in actions))

    def optimize(self) -> None:
        self._either(self.chance.choice(SHARED), "OPTIMIZE {}", lambda x: x.optimize.compact())

    def checkpoint(self) -> None:
        self.table(self.chance.choice(SHARED)).create_checkpoint()

    def add_column(self) -> None:
        name = self.chance.choice(("messages", "outcomes"))
        self.table(name).alter.add_columns(Field(f"note_{self.table(name).version()}", "string"))

    def set_property(self) -> None:
        name, values = self.chance.choice([*PROPERTIES.items()])
        table = self.table(self.chance.choice(SHARED))
        table.alter.set_table_properties({name: self.chance.choice(values)})

    def wait(self) -> None:
        if not self.whole:
            grow_older(self.lake.root, self.chance.choice((2, 8, 40)))

    def vacuum(self) -> None:
        # Delta requires a retention longer than any job lags behind, a killed run included.
        if self._is_settled():
            for name in dict.fromkeys(SHARED):
                self.table(name).vacuum(dry_run=False)

    def clean_log(self) -> None:
        if self._is_settled():
            for table in map(self.table, dict.fromkeys(SHARED)):
                table.create_checkpoint()
                table.cleanup_metadata()

    def maintain(self) -> None:
        files = [file for name in {*SHARED} for file in self.table(name).file_uris()]
        # The ledger drops the entries of deleted rows, so the tables in it are counted instead.
        counted = {*SHARED, "runs", "balance_history"} - {"_clwl_ledger"}
        before = {name: self._count(name) for name in counted}
        keep = timedelta(days=self.chance.choice((1, 7, 30)))
        maintain(self.lake, keep, dry_run=False, on_progress=lambda *_: None)
        assert [file for file in files if not Path(file).exists()] == [], "live files were deleted"
        assert {name: self._count(name) for name in counted} == before

    def _count(self, name: str) -> int:
        return len(stored_rows(self.lake.root, name) if name in IN_LEDGER else self.rows(name))

    def repair(self) -> None:
        try:
            repair(self.lake, RouteOptions(), lambda *_: None)
        except LakeStateError as error:
            # What the lost batch was routed from may have been vacuumed.
            if not self.whole or "restore" not in str(error).lower():
                raise
            for name, version in self.whole.items():
                assert self._restore(name, version)

    def kill(self) -> None:
        self.append()
        with killed_after(self.chance.choice(KILL_POINTS)):
            self.route(self.chance.choice(self.engines[:3]))

    def route(self, engine: str = "") -> None:
        engine, lake = engine or self.chance.choice(self.engines), self.lake
        if engine == SPARK_ONLY:  # it neither repairs nor resumes a batch of the embedded engine
            engine = "spark"
            lake = Lake(lake.spark, f"file:{lake.root}") if self._is_settled() else lake
        # A loss within a killed batch shows only when that batch is done, so there may be two.
        for _ in range(3):
            try:
                route(lake, RouteOptions(engine=engine, state_partitions=1))
            except LakeStateError as error:
                if not self.whole or "clwl state repair" not in str(error):
                    raise
                self.repair()
            else:
                self._check_run()
                return
        raise AssertionError("the advised repair did not help")

    def _check_run(self) -> None:
        self.whole.clear()
        self.check()
        if any(x.reason == DELETED_FROM_BATCH for x in stale_causes(self.lake)):
            restate(self.lake, RouteOptions(engine="embedded"))
        self.routed = dict(self.results())
        assert {*self.rows()["put_seq"].to_pylist()} <= self.routed.keys(), "messages were skipped"
        shares = Counter(self.routed.values())
        assert abs(shares["B"] - shares["C"]) <= 1, f"the round robin was disturbed: {shares}"

    def verify(self) -> None:
        self.route()
        assert not (differences := verify(self.lake).differences), differences

    def check(self) -> None:
        results = self.results()
        assert len(dict(results)) == len(results), "messages were routed twice"
        assert all(self.routed.get(x, y) == y for x, y in results), "outcomes have changed"
        assert self.whole or self.routed.keys() <= dict(results).keys(), "outcomes were lost"


WEIGHTS = {
    "route": 8, "kill": 4, "verify": 1, "repair": 1, "maintain": 2,
    "append": 3, "merge": 2, "overwrite": 1, "update": 1, "delete": 2, "unknown_commit": 1,
    "undo_delete": 2, "restore": 2, "restore_results": 2,
    "optimize": 3, "checkpoint": 1, "vacuum": 2, "clean_log": 2, "wait": 3,
    "add_column": 1, "set_property": 3,
}  # fmt: skip


def drawn_steps(seed: object, count: int) -> list[str]:
    return random.Random(f"steps-{seed}").choices([*WEIGHTS], [*WEIGHTS.values()], k=count)


def play(shared: SharedLake | Pipeline, steps: Sequence[str]) -> None:
    """Take the steps, then route and verify. A failure names the steps that led to it."""
    steps = [*steps, "verify"]
    for at, step in enumerate(steps):
        try:
            getattr(shared, step)()
            shared.check()
        except Exception as error:
            error.add_note(f"in {shared.lake.root} after {', '.join(steps[: at + 1])}")
            raise


def play_pipeline(spark: SparkSession, folder: Path, seed: int, count: int) -> None:
    """Take random steps of a pipeline. Lakes with odd seeds follow later hops."""
    pipeline = Pipeline(spark, folder, seed, hops=seed % 2 * 3)
    pipeline.ingest(seed % 3 / 2)
    pipeline.load(0)
    weights = pipeline_lakes.WEIGHTS
    play(pipeline, pipeline.chance.choices([*weights], [*weights.values()], k=count))


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--steps", type=int, default=600, help="how many, in all")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6))
    parser.add_argument("--spark", action="store_true", help="use all engines; needs Java")
    parser.add_argument("--pipeline", action="store_true", help="restate, unload and expire")
    given = parser.parse_args(arguments)
    each = STEPS_A_LAKE // 3 if given.pipeline else STEPS_A_LAKE
    folder = Path(tempfile.mkdtemp(prefix="clwl-shared-"))
    settings = {**SMALL_WORK, "spark.master": "local[2]", "spark.sql.shuffle.partitions": "1"}
    with spark_session(settings) if given.spark else embedded_session() as spark:
        for at, done in enumerate(range(0, given.steps, each)):
            seed, count = given.seed + at, min(each, given.steps - done)
            print(f"--seed {seed} --steps {count}", flush=True)
            if given.pipeline:
                play_pipeline(spark, folder / str(seed), seed, count)
            else:
                play(SharedLake(spark, folder / str(seed), seed), drawn_steps(seed, count))
    shutil.rmtree(folder)
    print(f"{given.steps} steps: nothing was lost or doubled")


if __name__ == "__main__":
    main()
