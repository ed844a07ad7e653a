"""The record of one run, and what its batches report to the driver."""

from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Final

from pyspark.errors import AnalysisException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.routing.options import APPLY, TRANSFORM
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.spark.files import without_patterns
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.store.lake import Lake
from clwl_spark.store.periods import Period
from clwl_spark.store.protocol import Transaction
from clwl_spark.tables import RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import FIRST, LAST

# MERGED run_record:
# A run of the lake's routing, how far it has taken the messages, and what it did.


_BY_KEY: Final = "-by-key-"
_FROM: Final = "-from-"
_TRANSFORMS: Final = "transform-"
"""How the folder of a checkpoint begins whose state `TRANSFORM` keeps; no other one knows it."""
NOTHING: Final = -1
"""The version of `messages` up to which nothing was taken."""
UNKNOWN: Final = -2
"""Stands for the version where the table is not what was routed: keys tell what is new."""


@dataclass(frozen=True, slots=True)
class RunSummary:
    """What a run did.

    `messages` = outcomes (a DIRECT publication counted once) + `rejected`; `own_opens` = messages
    put ON_OPEN without an open_id, each an open of its own (none where these share one); `batch_id`
    is None where there was nothing to route.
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
        """The document of `clwl route --json` (CONTRACT)."""
        return {name: getattr(self, name) for name in self.__slots__}


@dataclass(frozen=True, slots=True)
class IntakeMark:
    """How far batches have taken the messages.

    Attributes:
        table_id: Delta's id of the table `messages`; '' = nothing was taken.
        version: of it, up to which all was taken; NOTHING = none, UNKNOWN = only keys tell.
    """

    table_id: str = ""
    version: int = NOTHING


@dataclass(frozen=True, slots=True)
class Run:
    """A run that has begun.

    Attributes:
        run_id: the run.
        batch_id: the micro-batch that it routes.
        pins: the valid snapshots that it uses, in order.
        semantics: the lake's.
        router_id: names what the lake's routing writes; first in it is the number of buckets.
        started_at: when it began.
        memory_version: the version of `router_memory` that the batch begins with.
        taken: what the batches before took; None = only Spark's checkpoint knows.
        upto: what is taken after it; None = not known yet.
        expected: the `upto` that it has claimed in advance, which saves a write if it comes true.
        checkpoint: folder of Spark's stateful query; '' = there is none that knows the batches
            before.
        outcomes_version: the version of `outcomes` that the batch begins with, whose messages are
            not routed again; None = duplicates are kept.
        runs_version: the version of `runs` that it was begun with.
        is_first_here: the lake was routed by a version of this package that knew no
            `router_memory`, and not yet by one that does.
        resumed: a killed run of the same batch is gone on with.
        written: messages of the batch where all its tables were written, else None.
        exit_function: the cluster workload exit, at first that of the run before; None = not known.
        binding_ttl: its setting, as text; None = not known.
        message_exit: its setting; None = not known.
        omitted_snapshots: how many of the first pins its row of `runs` does not list.
        restates: the period that it routes again; None = it routes new messages.
        oldest_put_time: of its outcomes, once it has routed; LAST = none.
        newest_put_time: of its outcomes, once it has routed; FIRST = none.
        stale_from: the earliest put_time of its messages that arrived late; LAST = none did.
        knows_times: the run before it is known to have recorded its `newest_put_time`.
    """

    run_id: str
    batch_id: int
    pins: tuple[SnapshotRef, ...]
    semantics: Semantics
    router_id: str
    started_at: datetime
    memory_version: int = 0
    taken: IntakeMark | None = IntakeMark()
    upto: IntakeMark | None = None
    checkpoint: str = ""
    outcomes_version: int | None = None
    runs_version: int = 0
    is_first_here: bool = False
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
    knows_times: bool = False
    expected: IntakeMark | None = None

    @property
    def buckets(self) -> int:
        """In how many buckets queue managers are; 0 = each is one of its own, as it once was."""
        number, dash, _ = self.router_id.partition("-")
        return int(number) if dash else 0

    @property
    def first_batch(self) -> int:
        """The batch that the checkpoint begins with: it counts from there."""
        _, _, first = self.checkpoint.partition(_FROM)
        return int(first.partition(_BY_KEY)[0]) if first else 0

    @property
    def planning_checkpoint(self) -> str:
        """What the checkpoint of the stream that plans is called; it begins with the other one."""
        return self.router_id + "".join(self.checkpoint.partition(_FROM)[1:])

    @property
    def operator(self) -> str:
        """Spark's operator that keeps the state of the checkpoint."""
        return TRANSFORM if self.checkpoint.startswith(_TRANSFORMS) else APPLY

    @property
    def begins_checkpoint(self) -> bool:
        """Whether the checkpoint begins with the run's batch, and that is not the first of all."""
        return bool(self.batch_id) and self.first_batch == self.batch_id

    @property
    def is_by_key(self) -> bool:
        """Whether the run's batch begins a checkpoint with the rows whose keys are new."""
        return self.begins_checkpoint and _BY_KEY in self.checkpoint

    @property
    def keys_as_of(self) -> tuple[int, ...]:
        """By key: the versions of `outcomes` and `rejected_messages` before the batch; else ()."""
        versions = self.checkpoint.partition(_BY_KEY)[2]
        return tuple(map(int, versions.split("-"))) if self.is_by_key else ()

    @property
    def rejects_duplicates(self) -> bool:
        """Whether messages that batches before have routed are set aside."""
        return self.outcomes_version is not None

    def once(self, table: str) -> Transaction:
        """What makes the batch's append to a table be done once."""
        return Transaction(f"clwl-{self.router_id}-{table}", self.batch_id)

    def with_new_checkpoint(self, operator: str = APPLY, keys_as_of: tuple[int, ...] = ()) -> "Run":
        """The run with a checkpoint of an operator's that begins with its batch."""
        first = first_checkpoint(self.router_id)
        if operator == TRANSFORM:
            first = f"{_TRANSFORMS}{self.router_id}"
        behind = f"{_FROM}{self.batch_id}" if self.batch_id else ""
        by_key = _BY_KEY + "-".join(map(str, keys_as_of)) if keys_as_of else ""
        return replace(self, checkpoint=f"{first}{behind}{by_key}")


def first_checkpoint(router_id: str) -> str:
    """Folder of the first checkpoint, such that a package which knows no buckets has none."""
    return f"{'buckets' if '-' in router_id else 'route'}-{router_id}"


# MERGED own_opens:
# What a reader may not expect of ON_OPEN, in a sentence.


def own_opens(lake: Lake) -> int:
    """Messages put ON_OPEN without an open_id that runs took as opens of their own."""
    ((count,),) = lake.read_or_empty(RUNS.name).agg(F.sum("own_opens")).collect()
    return count or 0


def own_opens_notes(count: int) -> list[str]:
    """What they come to, and what to do where applications keep handles; [] = there are none."""
    if not count:
        return []
    warning = (
        f"ON_OPEN messages without an open_id: {count:,}. Each was treated as a "
        "separate open. If an application keeps a handle open, give its messages the "
        "same open_id, or route into a new lake with --null-open-id shared"
    )
    return [warning]


# MERGED notes:
# What a batch of a stream leaves for the process that has started the stream.
#
# With Spark Connect the two are processes of different machines: all that goes from one to the
# other
# is what is written where the lake's checkpoint is.


@dataclass(frozen=True, slots=True)
class Note:
    """Rows of the last batch that left some, in a folder beside the checkpoint.

    Attributes:
        lake: whose checkpoint it is.
        run: whose batch it is; what another run's has left is not seen.
        name: of the folder.
        schema: of the rows.
    """

    lake: Lake
    run: Run
    name: str
    schema: str

    def write(self, rows: DataFrame) -> None:
        """Leave rows instead of those that are there."""
        of_run = rows.withColumn(c.RUN_ID, F.lit(self.run.run_id))
        of_run.write.mode("overwrite").parquet(self._folder)

    def read(self) -> DataFrame:
        """What the run's batch has left; nothing, if there was none."""
        spark = self.lake.spark
        try:
            reader = spark.read.schema(f"{self.schema}, {c.RUN_ID} string")
            rows = reader.parquet(without_patterns(self._folder))
            of_run = rows.where(F.col(c.RUN_ID) == self.run.run_id).drop(c.RUN_ID)
            # With Spark Connect, this is what looks whether the folder is there.
            return of_run.select(of_run.columns)
        except AnalysisException as error:
            if error.getCondition() != "PATH_NOT_FOUND":
                raise
            return frame_from_rows(spark, [], self.schema)

    @property
    def _folder(self) -> str:
        return f"{self.lake.checkpoint_root}/{self.name}-{self.run.router_id}"
