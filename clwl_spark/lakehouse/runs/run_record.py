"""The record of one run, and the notes that its batches leave for the driver.

The name of a run's Spark checkpoint records how it began, and several properties of `Run` parse it.
In `transform-ROUTER-from-12-by-key-7-3`, the prefix is the stateful operator, ROUTER the
`router_id`, and 12 the checkpoint's first batch. That batch found its new messages by comparing
keys with version 7 of `outcomes` and version 3 of `rejected_messages`. The `-from-` and `-by-key-`
parts are optional.
"""

from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Final

from pyspark.errors import AnalysisException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import Period
from clwl_spark.lakehouse.store.protocol import Transaction
from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.routing.options import APPLY, NO_OPERATOR, TRANSFORM
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.spark.files import escape_glob
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import columns as c
from clwl_spark.tables.portable import error_condition
from clwl_spark.tables.timestamps import FIRST, LAST

_BY_KEY: Final = "-by-key-"
_FROM: Final = "-from-"
_PREFIXES: Final = {TRANSFORM: "transform-", NO_OPERATOR: "stateless-"}
"""The prefixes of checkpoints other than APPLY's. No operator can read another one's checkpoint."""
NOTHING: Final = -1
"""The version of `messages` before anything was read."""
UNKNOWN: Final = -2
"""Replaces the version if the table is not the one that was routed. Keys then show what is new."""


@dataclass(frozen=True, slots=True)
class RunSummary:
    """The counts of a run.

    `messages` is the outcomes, with a DIRECT publication counted once, plus `rejected`. `own_opens`
    counts the ON_OPEN messages without an open_id that were each treated as an open. `batch_id` is
    None if there was nothing to route.
    """

    run_id: str
    messages: int = 0
    outcomes: int = 0
    rejected: int = 0
    out_of_order: int = 0
    by_reason: dict[str, int] = field(default_factory=dict)
    snapshots: list[str] = field(default_factory=list)
    seconds: float = 0.0
    worker_peak_mib: float = 0.0
    batch_id: int | None = None
    engine: str = "spark"
    own_opens: int = 0

    def to_json(self) -> dict[str, Any]:
        return {name: getattr(self, name) for name in RunSummary.__slots__}


@dataclass(frozen=True, slots=True)
class IntakeMark:
    """How far batches have read `messages`.

    Attributes:
        table_id: Delta's ID of the table; '' = nothing was read.
        version: the last one that was read completely, or NOTHING, or UNKNOWN.
    """

    table_id: str = ""
    version: int = NOTHING


@dataclass(frozen=True, slots=True)
class NewPuts:
    """The messages of a restatement that no earlier run has routed, and their put times."""

    messages: int | None = None
    first: datetime | None = None
    last: datetime | None = None


@dataclass(frozen=True, slots=True)
class Run:
    """A run that has begun.

    Attributes:
        refs: the valid snapshots that it uses, in order.
        router_id: names the lake's transactions and checkpoints; starts with the number of buckets.
        memory_version: the version of `router_memory` that the batch starts from.
        taken: how far earlier batches have read; None = only Spark's checkpoint knows.
        upto: how far this batch reads; None = not known yet.
        expected: the `upto` that it has claimed in advance, which saves a write if it comes true.
        checkpoint: the folder of Spark's stateful query; '' = none has the earlier batches.
        outcomes_version: the version of `outcomes` to check for duplicates; None = they are kept.
        duplicates_by_id: that check is the one of `Duplicates.BY_ID`.
        resumed: it continues a killed run of the same batch.
        written: the batch's messages if all its tables were written, otherwise None.
        exit_function: the cluster workload exit, at first that of the previous run; None = unknown.
        binding_ttl: the setting as text; None = unknown, as for `message_exit`.
        omitted_snapshots: how many of the oldest `refs` its row of `runs` does not list.
        restates: the period whose results it replaces; None = it only adds results.
        new_puts: the waiting messages that it routes with that period.
        oldest_put_time: of its outcomes, once it has routed; LAST = none.
        newest_put_time: of its outcomes, once it has routed; FIRST = none.
        stale_from: the earliest put_time of its messages that arrived late; LAST = none did.
        hop_limit: 0 = it routes only first hops. At first it is that of the previous run.
        cut_off: how many paths that limit has ended, once it has routed.
    """

    run_id: str
    batch_id: int
    refs: tuple[SnapshotRef, ...]
    semantics: Semantics
    router_id: str
    started_at: datetime
    memory_version: int = 0
    taken: IntakeMark | None = IntakeMark()
    upto: IntakeMark | None = None
    checkpoint: str = ""
    outcomes_version: int | None = None
    duplicates_by_id: bool = False
    resumed: bool = False
    written: int | None = None
    exit_function: str | None = None
    binding_ttl: str | None = None
    message_exit: str | None = None
    omitted_snapshots: int = 0
    restates: Period | None = None
    oldest_put_time: int = LAST
    newest_put_time: int = FIRST
    stale_from: int = LAST
    expected: IntakeMark | None = None
    hop_limit: int = 0
    cut_off: int = 0
    new_puts: NewPuts = NewPuts()

    @property
    def buckets(self) -> int:
        """The number of hash buckets that group queue managers for routing; 0 = one for each."""
        # A message can pass any queue manager, so all hops are routed in one bucket.
        if self.hop_limit:
            return 1
        # A router ID starts with the number of buckets and a dash, unless there are none.
        number, dash, _ = self.router_id.partition("-")
        return int(number) if dash else 0

    @property
    def first_batch(self) -> int:
        """The ID of the routing batch that is micro-batch 0 of the run's Spark checkpoint."""
        _, _, suffix = self.checkpoint.partition(_FROM)
        batch_id, _, _ = suffix.partition(_BY_KEY)
        return int(batch_id) if suffix else 0

    @property
    def planning_checkpoint(self) -> str:
        """The checkpoint name of the Spark stream that finds the new messages' distinct puts."""
        # It has the suffix of the routing checkpoint, so that the two streams start again together.
        _, separator, suffix = self.checkpoint.partition(_FROM)
        return f"{self.router_id}{separator}{suffix}"

    @property
    def operator(self) -> str:
        """The stateful operator of Spark's checkpoint, such as `transformWithState`."""
        for operator, prefix in _PREFIXES.items():
            if self.checkpoint.startswith(prefix):
                return operator
        # The checkpoints of `applyInPandasWithState` have no prefix of their own.
        return APPLY

    @property
    def begins_checkpoint(self) -> bool:
        """Whether this batch starts a new Spark checkpoint, in a lake that has earlier batches."""
        return bool(self.batch_id) and self.first_batch == self.batch_id

    @property
    def is_by_key(self) -> bool:
        """Whether this batch rescans `messages`, and finds the unrouted ones by their keys."""
        return self.begins_checkpoint and _BY_KEY in self.checkpoint

    @property
    def keys_as_of(self) -> tuple[int, ...]:
        """The Delta versions of `outcomes` and `rejected_messages` that show what is routed.

        They are empty unless the run rescans `messages` for unrouted rows.
        """
        _, _, versions = self.checkpoint.partition(_BY_KEY)
        return tuple(map(int, versions.split("-"))) if self.is_by_key else ()

    @property
    def rejects_duplicates(self) -> bool:
        """Whether messages that earlier batches have routed are rejected."""
        return self.outcomes_version is not None

    def once(self, table: str) -> Transaction:
        """Return the Delta transaction ID that makes this run's write to a table idempotent."""
        return Transaction(f"clwl-{self.router_id}-{table}", self.batch_id)

    def with_new_checkpoint(self, operator: str = APPLY, keys_as_of: tuple[int, ...] = ()) -> "Run":
        """Return the run with the name of a new Spark checkpoint that begins at its batch.

        `keys_as_of` has the versions of `outcomes` and `rejected_messages`, if the batch finds its
        messages by comparing keys with them.
        """
        name = _PREFIXES.get(operator, "buckets-") + self.router_id
        if self.batch_id:
            name += f"{_FROM}{self.batch_id}"
        if keys_as_of:
            name += _BY_KEY + "-".join(map(str, keys_as_of))
        return replace(self, checkpoint=name)


@dataclass(frozen=True, slots=True)
class Note:
    """Rows that a stream's batch leaves for the driver, in a folder next to the checkpoint.

    With Spark Connect the two run on different machines, and share nothing else.
    """

    lake: Lake
    run: Run
    name: str
    schema: str

    def write(self, rows: DataFrame) -> None:
        """Overwrite the Parquet files in which a micro-batch passes rows to the driver."""
        with_run_id = rows.withColumn(c.RUN_ID, F.lit(self.run.run_id))
        with_run_id.write.mode("overwrite").parquet(self._folder)

    def read(self) -> DataFrame:
        """Read the rows that this run's micro-batch wrote for the driver; empty if none."""
        spark = self.lake.spark
        try:
            reader = spark.read.schema(f"{self.schema}, {c.RUN_ID} string")
            rows = reader.parquet(escape_glob(self._folder))
            # All runs share the folder, so it may still have the rows of an earlier one.
            run_rows = rows.where(F.col(c.RUN_ID) == self.run.run_id).drop(c.RUN_ID)
            # With Spark Connect, this is the call that finds out whether the folder exists.
            return run_rows.select(run_rows.columns)
        except AnalysisException as error:
            if error_condition(error) != "PATH_NOT_FOUND":
                raise
            return frame_from_rows(spark, [], self.schema)

    @property
    def _folder(self) -> str:
        return f"{self.lake.checkpoint_root}/{self.name}-{self.run.router_id}"
