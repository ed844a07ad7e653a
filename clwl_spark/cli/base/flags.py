"""Flags that several commands have. Call one to declare a field, as in `flags.limit()`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, tzinfo
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from clwl_spark.cli.base.options import REQUIRED, Options, flag
from clwl_spark.errors import UsageError
from clwl_spark.mq import vocabulary as v

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
    from clwl_spark.time_options import TimeSpan

FILES_PANEL: Final = "Reading files"
_WAITING: Final = "Which messages are waiting"


def _parse_topology_map(pairs: Sequence[str]) -> Mapping[str, str]:
    fields = {}
    for text in pairs:
        column, equals, field = text.partition("=")
        if not equals:
            raise UsageError(
                f"invalid --topology-map {text}: use COLUMN=FIELD or TABLE.COLUMN=FIELD, such as "
                "queues.queue=name"
            )
        fields[column] = field
    return fields


topology_map = partial(
    flag,
    "--topology-map [TABLE.]COLUMN=FIELD",
    "Specify which field of your topology tables holds one of clwl's columns, such as "
    "queues.queue=name. COLUMN= leaves a column empty. May be repeated.",
    default={},
    parse=_parse_topology_map,
)
ignore_columns = partial(
    flag,
    "--ignore-columns [TABLE.]FIELD",
    "A field of your topology tables that has no effect on routing, such as queues.owner or "
    "'etl_*'. Any other field that clwl does not use is an error. Also name a column that has "
    "turned null on purpose, so that it gets MQ's default. May be repeated.",
    default=(),
)
snapshot_name = partial(
    flag,
    "--snapshot ID",
    "Name of the snapshot (stored cluster configuration) to use. Default: the latest one that is "
    "valid.",
)
snapshot_time = partial(
    flag,
    "--at T",
    "Use the cluster configuration that applied at this time (ISO 8601 with Z or an offset), "
    "instead of naming a --snapshot.",
)
exit_function = partial(
    flag,
    "--exit MODULE:FUNCTION",
    "Python function that stands in for MQ's cluster workload exit. It can remove destinations "
    "before one is chosen. Default: no exit.",
    is_setting=True,
)
algorithm = partial(
    flag,
    "--algorithm v9|v7",
    "Version of MQ's cluster workload algorithm to simulate: v9, or v7 for older queue managers. "
    "Default: the version that this lake's messages were routed with, or v9 for a new lake.",
    kind=v.Algorithm,
    is_setting=True,
)
length = partial(
    flag,
    "--length BYTES",
    "Message length, to check against each MAXMSGL on the path. 0 skips the check.",
    default=0,
    min=0,
)
limit = partial(
    flag, "--limit N", "Maximum number of rows to show in each table.", default=15, min=1
)
put_qmgr = partial(
    flag,
    "--from QM",
    "Queue manager where the application puts the message.",
    default=REQUIRED,
    not_blank=True,
)
put_object = partial(
    flag,
    "--object O",
    "Name of the queue that the application puts to. With --object-type TOPIC, the topic string "
    "that it publishes to.",
    default=REQUIRED,
    not_blank=True,
)
put_object_qmgr = partial(
    flag,
    "--object-qmgr R",
    "Queue manager name that the application specifies on MQOPEN (ObjectQMgrName).",
    default="",
)
put_object_type = partial(
    flag,
    "--object-type QUEUE|TOPIC",
    "Whether --object is a queue or a topic.",
    default=v.ObjectType.QUEUE,
    case_sensitive=False,
)
gates = partial(
    flag,
    "--gates PATH",
    "YAML file or folder of your own data quality checks (gates), or of assertions as for clwl "
    "assert. May be repeated.",
    default=(),
    kind=list[Path],
)
gates_html = partial(
    flag,
    "--html FILE",
    "Also write the results of the checks to this file, as an HTML page.",
    kind=Path,
)
waiting_since = partial(
    flag,
    "--since S",
    "Assume that messages put after this timestamp are still waiting on the transmission queue "
    "(ISO 8601, a date, or an age such as 2h).",
    panel=_WAITING,
)
backlog = partial(
    flag,
    "--backlog N",
    "Assume that the last N messages put are still waiting on the transmission queue.",
    kind=int,
    panel=_WAITING,
    min=0,
)
observer = partial(
    flag,
    "--observer QM",
    "Queue manager of the files that do not name one. Write {stem} for each file's name without "
    "its extension, or {folder} for the name of its folder.",
    panel=FILES_PANEL,
)
encoding = partial(
    flag,
    "--encoding NAME",
    "Character encoding of the files that are not UTF-8 or UTF-16, such as cp1047 for z/OS or "
    "cp1252 for Windows.",
    panel=FILES_PANEL,
)
member = partial(
    flag,
    "--member QM[=CONNAME]",
    "Member of a uniform cluster to apply the shared scripts to. May be repeated.",
    default=(),
    panel=FILES_PANEL,
)


@dataclass(frozen=True)
class PutOptions(Options):
    """One put, and the snapshot to examine it in: the first options of `explain` and `trace`."""

    qmgr: str = put_qmgr()
    object_name: str = put_object()
    object_qmgr: str = put_object_qmgr()
    object_type: str = put_object_type()
    snapshot: str | None = snapshot_name()
    at: str | datetime | None = snapshot_time()
    via: str = flag(
        "--via LOCAL|CLUSTER",
        "How the message reaches the queue manager: LOCAL from an application, or CLUSTER over a "
        "cluster channel.",
        default=v.Via.LOCAL,
        case_sensitive=False,
    )


@dataclass(frozen=True, kw_only=True)
class PeriodOptions(Options):
    """The options of every command that reads traffic. Apply them with `Context.during`."""

    since: str | datetime | None = flag(
        "--since TIME",
        "Include only messages put at or after this time: a timestamp (ISO 8601), a date such "
        "as 2026-06-30 in the lake's time zone, or an age such as 2d.",
        panel="Period",
    )
    until: str | datetime | None = flag(
        "--until TIME",
        "Include only messages put before this time. A date means the start of that day.",
        panel="Period",
    )

    @cached_property
    def span(self) -> "TimeSpan":
        """The rough period, before the lake's zone is known. An invalid time is a `UsageError`."""
        from clwl_spark.time_options import TimeSpan

        return TimeSpan.parse(self.since, self.until)

    def span_in(self, zone: tzinfo) -> "TimeSpan":
        """Return the period, with its dates in the lake's time zone."""
        from clwl_spark.time_options import TimeSpan, is_date

        has_date = is_date(self.since) or is_date(self.until)
        return TimeSpan.parse(self.since, self.until, zone) if has_date else self.span

    def period_read(self) -> "TimeSpan":
        return self.span


class ReplayOptions(PeriodOptions):
    """The options of a command that applies one snapshot to the loaded messages of a period."""

    snapshot: str | None
    at: str | datetime | None

    @property
    def replaces_traffic(self) -> str:
        """The given option, if any, with which the command does not read the loaded messages."""
        return ""

    def narrow(self, context: "Context") -> "Context":
        """Limit the lake to the period; raise `UsageError` if that would have no effect."""
        if self.span and self.replaces_traffic:
            raise UsageError(
                "--since and --until select loaded messages, so they cannot be combined with "
                f"{self.replaces_traffic}"
            )
        return context.during(self.span_in(context.zone))

    def stated_period(self, context: "Context") -> "CoveredPeriod | None":
        """Return the period of the messages, and whether their counts are estimates."""
        from clwl_spark.lakehouse.counts.covered_period import replayed_period

        if self.replaces_traffic:
            return None
        return replayed_period(context.lake, context.snapshot(self.snapshot, self.at))
