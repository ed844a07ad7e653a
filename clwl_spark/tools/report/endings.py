"""Sum the view `counted_endings` by flow and over time, for the report and the explorer.

A *flow* is the messages of one put that ended in one way. The flows of a put with a doubt are
*unconfirmed*.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, tzinfo
from typing import Any, Final, NamedTuple

from pyspark.sql import DataFrame

from clwl_spark.lakehouse.backlogs.basis import Basis, read_basis
from clwl_spark.lakehouse.backlogs.corrections.trust import read_trust
from clwl_spark.lakehouse.counts.applications import applications_by_cause
from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod, covered_period
from clwl_spark.lakehouse.counts.dispositions import (
    CompletedHops,
    DispositionCounts,
    complete_hops,
    sum_completed,
)
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.views.frames import open_views_over
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.paths.findings import Applications
from clwl_spark.routing.paths.model import Put, StoredCause
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.class_counts import Collect, by_class
from clwl_spark.routing.plans.classes import COUNT, GREATEST, LEAST
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import HOP_ENDINGS, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import round_down_sql
from clwl_spark.tables.hops import COPIES, ENDING_ID, FIRST_PLAN_ID
from clwl_spark.tables.timestamps import SECOND
from clwl_spark.tools.report.aggregate import chart_width
from clwl_spark.tools.report.outages import read_outages

_MAX_BARS: Final = 120
_STATE: Final = """CASE WHEN is_harm THEN 'harm' WHEN disposition = 'unknown' THEN 'unknown'
    WHEN disposition = 'delivered' THEN 'ok' ELSE 'warn' END AS state"""
_BY_FLOW: Final = f"""
    SELECT {_STATE}, cause, cause_qmgr, cause_object, f.qmgr,
           coalesce(f.object_name, '') AS object_name, coalesce(f.object_qmgr, '') AS object_qmgr,
           coalesce(f.object_type, 'QUEUE') AS object_type, disposition, final_qmgr, final_reason,
           detail, fix, {{is_unconfirmed}} AS is_unconfirmed, sum(messages) AS {COUNT},
           min(unix_micros(put_time)) AS {LEAST}, max(unix_micros(last_put)) AS {GREATEST}
    FROM {{source}}
    GROUP BY 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14"""  # noqa: S608
_BY_TIME: Final = f"""
    SELECT {_STATE}, cause, cause_qmgr, cause_object, progress,
           BUCKET_START AS bucket,
           sum(messages) AS messages
    FROM counted_endings WHERE put_time IS NOT NULL
    GROUP BY 1, 2, 3, 4, 5, 6"""  # noqa: S608
_WITHOUT_DOUBTS: Final = _BY_FLOW.format(
    is_unconfirmed="messages = 0", source="counted_endings AS f"
)
_WITH_DOUBTS: Final = _BY_FLOW.format(
    is_unconfirmed="d.qmgr IS NOT NULL",
    source="""doubted_puts AS d
    RIGHT JOIN counted_endings AS f ON f.snapshot_id = d.snapshot_id AND f.qmgr = d.qmgr
      AND f.object_name = d.object_name AND f.object_qmgr = d.object_qmgr""",
)
"""A doubt, such as a missing channel status, is an ending without copies. The view omits those."""

PutNames = tuple[str, str, str, str]


class RootCause(NamedTuple):
    """A stored root cause. `state` is harm, unknown, warn (no reader or subscriber) or ok."""

    state: str
    kind: str
    qmgr: str
    object: str

    @property
    def stored(self) -> StoredCause:
        """The cause without its state, as endings and findings identify it."""
        return StoredCause(self.kind, self.qmgr, self.object)


class RoutedFlow(NamedTuple):
    """The messages of one put that ended in one way. Times are in microseconds since 1970."""

    cause: RootCause
    names: PutNames
    disposition: str
    final_qmgr: str
    reason: int
    detail: str
    fix: str
    is_unconfirmed: bool
    messages: float
    first_put: int
    last_put: int

    @property
    def put(self) -> Put:
        """The first put, with default options."""
        qmgr, object_name, object_qmgr, object_type = self.names
        return Put(qmgr, object_name, object_qmgr, object_type=object_type)

    @property
    def state(self) -> str:
        """The cause's state, except that a delivery that rests on an assumption is unknown."""
        return "unknown" if self.cause.state == "ok" and self.is_unconfirmed else self.cause.state

    @property
    def is_problem(self) -> bool:
        """Whether the messages failed, are not read, or have an unknown end."""
        return self.disposition not in ("delivered", "no_subscriber")


class Bar(NamedTuple):
    """The messages with one cause, or none, in the time bucket that begins at `start`."""

    cause: RootCause
    progress: str
    start: int
    messages: float


@dataclass(frozen=True, slots=True)
class RoutedEndings:
    """How a period's messages ended, each under the snapshot of its own time.

    Attributes:
        width: the length of a time bucket, in microseconds.
    """

    period: CoveredPeriod = field(default_factory=CoveredPeriod)
    counts: DispositionCounts = field(default_factory=DispositionCounts)
    flows: Sequence[RoutedFlow] = ()
    bars: Sequence[Bar] = ()
    width: int = SECOND
    outages: Sequence[Row] = ()
    basis: Basis | None = None
    applications: Applications = field(default_factory=Applications)
    zone: tzinfo = UTC


def read_endings(lake: Lake, rule_set: RuleSet) -> RoutedEndings:
    period = covered_period(lake)
    zone = lake_zone(lake)
    if not (period.first_put and period.last_put):
        return RoutedEndings(period, zone=zone)
    width = max(SECOND, chart_width(lake, period.first_put, period.last_put, _MAX_BARS))
    completed = complete_hops(read_counts(lake, width))
    collect = _collect_by_latest_classes(lake, rule_set)
    counts = sum_completed(completed, collect)
    # Flagging the puts with a doubt needs a join, which is left out if there is no doubt.
    has_doubts = any(not count.messages for count in counts.counts)  # A doubt has 0 messages.
    by_flow = _WITH_DOUBTS if has_doubts else _WITHOUT_DOUBTS
    frames = {
        "counted_current": completed.hops,
        HOP_ENDINGS.name: completed.endings(),
        ROUTE_PLANS.name: completed.source.plans,
    }
    with open_views_over(lake, ["counted_endings"], frames) as views:
        views.add("doubted_puts", _doubted_puts(completed))
        flows = as_tuples(collect(views.query(by_flow)))
        bars = views.query(
            _BY_TIME.replace("BUCKET_START", round_down_sql("put_time", width, zone))
        ).collect()
    return RoutedEndings(
        period,
        counts,
        sorted(_as_flow(row) for row in flows),
        sorted(
            Bar(RootCause(*cause), progress, start, count)
            for *cause, progress, start, count in bars
        ),
        width,
        read_outages(completed.source),
        read_basis(lake, period, read_trust(completed.source, counts)),
        applications_by_cause(completed.source),
        zone,
    )


def _collect_by_latest_classes(lake: Lake, rule_set: RuleSet) -> Collect:
    """Return a function that collects a DataFrame of counts by put into an Arrow table.

    It merges names that are routed alike, such as the dynamic queues AMQ.*, because there can be
    very many. The latest valid snapshot decides which names are alike, since the failed puts are
    later followed again under it. Without a snapshot, nothing is merged.
    """
    refs = snapshot_catalog(lake, or_empty=True).refs
    if not refs:
        return to_arrow
    return by_class(Snapshot.of(lake, refs[-1].snapshot_id), rule_set)


def _as_flow(row: Sequence[Any]) -> RoutedFlow:
    """Convert a row of `_BY_FLOW`, whose columns are in the order of the record's fields."""
    state, kind, cause_qmgr, cause_object, qmgr, name, object_qmgr, object_type, *ending = row
    cause = RootCause(state, kind, cause_qmgr, cause_object)
    return RoutedFlow(cause, (qmgr, name, object_qmgr, object_type), *ending)


def _doubted_puts(completed: CompletedHops) -> DataFrame:
    """Return the snapshot, sender and target of each put whose path has a doubt.

    A doubt, such as a missing channel status, is stored as an ending with 0 copies. The hops that
    refer to such an ending lead to the application's put, through the plan of their first hop.
    """
    doubts = completed.endings().where(f"{COPIES} = 0").select(ENDING_ID)
    hops = doubts.join(completed.hops, ENDING_ID).select(c.SNAPSHOT_ID, FIRST_PLAN_ID).distinct()
    names = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR)
    puts = completed.source.plans.select(c.PLAN_ID, *names).toDF(FIRST_PLAN_ID, *names)
    return hops.join(puts, FIRST_PLAN_ID).select(c.SNAPSHOT_ID, *names).distinct()
