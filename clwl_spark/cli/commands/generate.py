"""`clwl generate`: a synthetic cluster and its traffic, of any size."""

from __future__ import annotations

import time
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.errors import LakeStateError, UsageError
from clwl_spark.rows import without_keys

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.load.synthetic.spec import GenerateSpec
    from clwl_spark.snapshots.table_source import TableSource

_SIZES: Final = "Topology"
_TRAFFIC: Final = "Traffic"


@dataclass(frozen=True)
class GenerateOptions(Options):
    """The fields are those of `GenerateSpec`, but times may be given as text."""

    messages: int = flag(
        "--messages", "Number of messages to generate.", default=100_000, panel=_TRAFFIC
    )
    qmgrs: int = flag("--qmgrs", "Number of queue managers.", default=50, panel=_SIZES)
    clusters: int = flag("--clusters", "Number of clusters.", default=2, panel=_SIZES)
    overlap: float = flag(
        "--overlap",
        "Fraction of queue managers that also belong to a second cluster.",
        default=0.2,
        panel=_SIZES,
    )
    queues: int = flag("--queues", "Number of cluster queues.", default=20, panel=_SIZES)
    instances: int = flag(
        "--instances", "Number of queue managers that host each queue.", default=8, panel=_SIZES
    )
    channels: int = flag(
        "--channels",
        "Number of CLUSRCVR channels per queue manager and cluster.",
        default=1,
        panel=_SIZES,
    )
    clwluseq: str = flag(
        "--clwluseq LOCAL|ANY",
        "CLWLUSEQ attribute of every queue manager.",
        default="ANY",
        panel=_SIZES,
    )
    non_default: float = flag(
        "--non-default",
        "Fraction (0 to 1) of the workload attributes, such as CLWLRANK and CLWLWGHT, that get a "
        "value other than MQ's default.",
        default=0.0,
        panel=_SIZES,
    )
    changed: float = flag(
        "--changed",
        "If --snapshots is above 1: fraction (0 to 1) of the channels that change from one "
        "snapshot to the next.",
        default=0.1,
        panel=_SIZES,
    )
    bad_status: float = flag(
        "--bad-status",
        "Fraction of channels whose status is neither INACTIVE nor RUNNING.",
        default=0.0,
        panel=_SIZES,
    )
    put_disabled: float = flag(
        "--put-disabled",
        "Fraction of queue instances with PUT(DISABLED).",
        default=0.0,
        panel=_SIZES,
    )
    suspended: float = flag(
        "--suspended",
        "Fraction of queue managers that are suspended from a cluster.",
        default=0.0,
        panel=_SIZES,
    )
    snapshots: int = flag(
        "--snapshots",
        "Number of snapshots to generate. Each is the cluster's configuration at one point in "
        "time.",
        default=1,
        panel=_SIZES,
    )
    snapshot_interval: str | timedelta = flag(
        "--snapshot-interval 1h",
        "Time from one generated snapshot of the configuration to the next, such as 30m or 1h.",
        default="1h",
        panel=_SIZES,
    )
    senders: int | None = flag(
        "--senders",
        "Number of queue managers that put messages. Default: all.",
        kind=int,
        panel=_TRAFFIC,
    )
    hot_sender: float = flag(
        "--hot-sender",
        "Fraction (0 to 1) of all messages that are put on one single queue manager, to simulate "
        "a hot spot. 0 spreads them evenly.",
        default=0.0,
        panel=_TRAFFIC,
    )
    bind: str = flag(
        "--bind OPTION",
        "Bind option of the generated MQOPEN calls: AS_Q_DEF, ON_OPEN, NOT_FIXED or ON_GROUP. "
        "--on-open and --on-group override it for a fraction of the calls.",
        default="AS_Q_DEF",
        panel=_TRAFFIC,
    )
    on_open: float = flag(
        "--on-open", "Fraction of MQOPEN calls that use BIND_ON_OPEN.", default=0.0, panel=_TRAFFIC
    )
    on_group: float = flag(
        "--on-group",
        "Fraction of MQOPEN calls that use BIND_ON_GROUP.",
        default=0.0,
        panel=_TRAFFIC,
    )
    defbind: str = flag(
        "--defbind BIND",
        "DEFBIND of the queues: OPEN, NOTFIXED or GROUP.",
        default="NOTFIXED",
        panel=_SIZES,
    )
    messages_per_open: int = flag(
        "--messages-per-open", "Number of messages put per MQOPEN.", default=10, panel=_TRAFFIC
    )
    topics: int = flag(
        "--topics",
        "Number of cluster topic objects to generate. They alternate between CLROUTE(TOPICHOST) "
        "and CLROUTE(DIRECT).",
        default=0,
        panel=_SIZES,
    )
    publications: float = flag(
        "--publications",
        "Fraction of MQOPEN calls that open a topic to publish.",
        default=0.0,
        panel=_TRAFFIC,
    )
    aliases: float = flag(
        "--aliases",
        "Fraction of queues that have an alias queue (QALIAS).",
        default=0.0,
        panel=_SIZES,
    )
    named_qmgr: float = flag(
        "--named-qmgr",
        "Fraction of MQOPEN calls that specify a target queue manager.",
        default=0.0,
        panel=_TRAFFIC,
    )
    unknown: float = flag(
        "--unknown",
        "Fraction of MQOPEN calls for a queue that does not exist.",
        default=0.0,
        panel=_TRAFFIC,
    )
    seed: int = flag(
        "--seed",
        "Random seed. The same seed and options generate the same data.",
        default=1,
        panel=_TRAFFIC,
    )
    start: str | datetime = flag(
        "--start T",
        "Put time of the first message (ISO 8601 with Z or an offset).",
        default="2026-01-01T00:00:00Z",
        panel=_TRAFFIC,
    )
    rate: float | None = flag(
        "--rate",
        "Number of messages put per second. By default, the messages are spread over the whole "
        "period that the generated snapshots cover.",
        kind=float,
        panel=_TRAFFIC,
    )

    def __post_init__(self) -> None:
        self.spec()

    def spec(self) -> GenerateSpec:
        from clwl_spark.lakehouse.load.synthetic.spec import GenerateSpec
        from clwl_spark.settings import parse_duration, parse_timestamp

        values = asdict(self)
        for name, parse in (("snapshot_interval", parse_duration), ("start", parse_timestamp)):
            if isinstance(values[name], str):
                try:
                    values[name] = parse(values[name])
                except UsageError as error:
                    raise UsageError(f"--{name.replace('_', '-')} {error}") from error
        return GenerateSpec(**values)

    def table_access(self) -> TableAccess:
        """Return a hint for tuning Spark: whether `clwl generate` will write many rows."""
        from clwl_spark.lakehouse.store.sessions import FEW_ROWS
        from clwl_spark.tables import SNAPSHOTS

        statuses, queues = self.qmgrs**2 * self.channels, self.queues * self.instances
        is_much = self.messages + self.snapshots * (statuses + queues) > FEW_ROWS
        return TableAccess(writes=(SNAPSHOTS.name,), is_much=is_much)


@dataclass(frozen=True, slots=True)
class GenerateResult:
    """What was generated, and how long it took."""

    lake: str
    snapshots: int
    qmgrs: int
    messages: int
    seconds: float

    def to_json(self) -> dict[str, Any]:
        return asdict(self)


def run(context: Context, options: GenerateOptions) -> GenerateResult:
    """Write a synthetic cluster and its messages.

    Raises:
        LakeStateError: the lake has messages, or snapshots that were not generated.
    """
    import structlog

    from clwl_spark.lakehouse.load.synthetic.generate import generate_messages, generate_topology
    from clwl_spark.lakehouse.stored_snapshots.write import write_topology
    from clwl_spark.tables import MESSAGES, SNAPSHOTS, TOPOLOGY

    started, lake, progress = time.monotonic(), context.lake, context.progress
    spec = options.spec()
    _check_lake_is_unused(lake)
    lake.create((SNAPSHOTS, *TOPOLOGY, MESSAGES))
    progress("topology", 0, 1)
    write_topology(lake, generate_topology(lake.spark, spec))
    progress("topology", 1, 1)
    progress("messages", 0, spec.messages)
    lake.append(MESSAGES.name, generate_messages(lake.spark, spec))
    progress("messages", spec.messages, spec.messages)
    seconds = round(time.monotonic() - started, 3)
    result = GenerateResult(lake.root, spec.snapshots, spec.qmgrs, spec.messages, seconds)
    structlog.get_logger().info("generated", **result.to_json())
    return result


def _check_lake_is_unused(lake: TableSource) -> None:
    from clwl_spark.lakehouse.load.synthetic.generate import GENERATED
    from clwl_spark.tables import MESSAGES, SNAPSHOTS
    from clwl_spark.tables import columns as c

    # Generated messages are numbered from 1, so their keys would clash with existing ones. A real
    # snapshot could be replaced by one of the same name, or be followed by a synthetic cluster.
    if not lake.read_or_empty(MESSAGES.name).isEmpty():
        raise LakeStateError(
            f"lake {lake.root} already has messages, and generated data needs an empty lake. "
            "Specify a new folder with --lake"
        )
    heads = lake.read_or_empty(SNAPSHOTS.name)
    if not heads.where(~heads[c.SOURCE].eqNullSafe(GENERATED)).isEmpty():
        raise LakeStateError(
            f"lake {lake.root} already has snapshots, and generated data needs an empty lake. "
            "Specify a new folder with --lake"
        )


def show(_context: Context, _options: GenerateOptions, result: GenerateResult) -> TextParts:
    from clwl_spark.cli.screen.terminal import count_table

    yield count_table(f"Generated into {result.lake}", without_keys(result.to_json(), ["lake"]))


def main(common: Common, options: GenerateOptions) -> int:
    """Generate a synthetic cluster and messages of any size.

    [bold]Examples[/bold]

    clwl generate --lake build/lake --messages 1000000 --qmgrs 100

    clwl generate --lake build/lake --snapshots 3 --bad-status 0.05 --on-open 0.3 --seed 7
    """
    return execute(common, options, run, show, progress="generate")
