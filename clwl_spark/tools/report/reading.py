"""Read a lake into the report's records. Only small results of the outcomes' sums are collected.

The *aggregate* has the routing choices of all hops, summed by put, route and reason code. In its
rows, COUNT is the number of outcomes, and FIRST the earliest put time. Its `first_hops` are only
the applications' own puts.
"""

from collections import ChainMap
from collections.abc import Callable, Sequence
from shlex import quote
from typing import Any, Final

from pyspark.sql import Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange, list_choice_changes
from clwl_spark.lakehouse.counts.later_plans import with_later_plans
from clwl_spark.lakehouse.runs.run_record import count_own_opens
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.choices import period_shares
from clwl_spark.mq.vocabulary import Via
from clwl_spark.routing.links.hops import paths_by_snapshot
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, pick, without_keys
from clwl_spark.rules.exit import load_exit
from clwl_spark.snapshots.catalog import lake_semantics, snapshot_catalog
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.spark.frames import collect_dicts, greatest_by
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.tables import (
    OBSERVED_ROUTES,
    REJECTED_MESSAGES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOTS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import optional_datetime
from clwl_spark.tools.conform.conform import conform
from clwl_spark.tools.conform.match import ALL_RECORDS
from clwl_spark.tools.conform.model import Conformity
from clwl_spark.tools.report.aggregate import (
    COUNT,
    FIRST,
    OUT_OF_ORDER,
    OutcomeSums,
    follow_publications,
    sum_choices,
)
from clwl_spark.tools.report.data import FailedPuts, Failures, ReportData, ReportHead, SnapshotUse
from clwl_spark.tools.report.endings import read_endings
from clwl_spark.tools.report.routes import (
    TOP_FINDINGS,
    avoided_channels,
    holding_channels,
    idle_channels,
    join_plan_traffic,
    messages_routed,
    rule_funnel,
)
from clwl_spark.tools.report.shares import busiest_objects, find_deviations, sum_host_shares

TOP_FAILURES: Final = 20
TOP_SENDERS: Final = 20
_ALL: Final = "in_all"
_VALID: Final = "valid"


def snapshots_used(lake: TableSource, aggregate: OutcomeSums) -> tuple[SnapshotUse, ...]:
    """Return the snapshots that messages were routed with, oldest first, with outcome counts."""
    valid = lake.read_or_empty(SNAPSHOTS.name).select(
        c.SNAPSHOT_ID, F.unix_micros(c.VALID_FROM).alias(_VALID)
    )
    # A snapshot that the table no longer lists is ordered by its first put instead.
    rows = (
        aggregate.rows.where(F.col(c.SNAPSHOT_ID).isNotNull())
        .groupBy(c.SNAPSHOT_ID)
        .agg(F.sum(COUNT).alias(COUNT), F.min(FIRST).alias(FIRST))
        .join(valid, c.SNAPSHOT_ID, "left")
        .orderBy(F.coalesce(_VALID, FIRST), c.SNAPSHOT_ID)
        .collect()
    )
    return tuple(
        SnapshotUse(row[c.SNAPSHOT_ID], optional_datetime(row[_VALID]), row[COUNT]) for row in rows
    )


def outcome_counts(aggregate: OutcomeSums) -> tuple[int, int]:
    failing = F.when(F.col(c.REASON) != 0, F.col(COUNT)).otherwise(0)
    ((outcomes, failed),) = aggregate.rows.agg(
        F.sum(COUNT).alias(COUNT), F.sum(failing).alias("failed")
    ).collect()
    return outcomes, failed


def busiest_puts(aggregate: OutcomeSums, limit: int) -> tuple[dict[str, Any], ...]:
    """Return the sender and target pairs with the most routed messages, with their counts."""
    put = (c.QMGR, c.OBJECT_NAME, c.OBJECT_TYPE, c.OBJECT_QMGR)
    puts = aggregate.rows.groupBy(*put).agg(F.sum(COUNT).alias("messages"))
    return tuple(collect_dicts(puts.orderBy(F.desc("messages"), *put).limit(limit)))


def read_failures(lake: TableSource, aggregate: OutcomeSums, failed: int) -> Failures:
    """Count what went wrong in routing: failed puts, rejected messages and out-of-order ones.

    Only the largest groups of failed puts are listed. `failed` is the number of all failed outcomes
    in `aggregate`, from which the rest is worked out.
    """
    top = _failed_puts(aggregate) if failed else ()
    others = failed - sum(failure.messages for failure in top)

    error = F.coalesce(c.ERROR, F.lit("")).alias(c.ERROR)
    rejects = lake.read_or_empty(REJECTED_MESSAGES.name)
    by_error = rejects.groupBy(error).agg(F.count(F.lit(1)).alias(COUNT))
    rejected = by_error.orderBy(F.desc(COUNT), c.ERROR).collect()

    late = aggregate.rows.where(F.col(OUT_OF_ORDER) > 0)
    by_qmgr = late.groupBy(c.QMGR).agg(F.sum(OUT_OF_ORDER).alias(OUT_OF_ORDER))
    out_of_order = by_qmgr.orderBy(F.desc(OUT_OF_ORDER), c.QMGR).limit(TOP_SENDERS).collect()
    return Failures(top, others, dict(rejected), dict(out_of_order))


def _failed_puts(aggregate: OutcomeSums) -> tuple[FailedPuts, ...]:
    request = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.OBJECT_TYPE)
    main_snapshot = greatest_by(c.SNAPSHOT_ID, COUNT).alias(c.SNAPSHOT_ID)
    by_reason = aggregate.rows.groupBy(*request, c.REASON).agg(
        F.sum(COUNT).alias(COUNT), main_snapshot
    )
    # The total includes the successful puts, so it is taken before they are filtered out.
    all_puts = F.sum(COUNT).over(Window.partitionBy(*request))
    rows = (
        by_reason.withColumn(_ALL, all_puts)
        .where(F.col(c.REASON) != 0)
        .orderBy(F.desc(COUNT), *request, c.REASON)
        .limit(TOP_FAILURES)
        .collect()
    )
    return tuple(
        FailedPuts(
            row[c.QMGR], row[c.OBJECT_NAME], row[c.OBJECT_QMGR], row[c.REASON], row[COUNT],
            row[_ALL], row[c.OBJECT_TYPE], row[c.SNAPSHOT_ID] or "",
        )
        for row in rows
    )  # fmt: skip


_DEFAULTS: Final = RouteOptions()
LISTED_PUTS: Final = 100
EXPLAINED_DISAGREEMENTS: Final = 10
"""The number of queue managers whose first disagreement is explained; `clwl conform` does more."""
_MAX_REPLANNED: Final = 2_000
"""A lake can lack the later plans of each of its reply queues."""
_HEAD_FIELDS: Final = ("outcomes", "failed", "waiting", "rejected", "snapshots", "algorithm")


def read_report(
    lake: Lake, options: RouteOptions = _DEFAULTS, moves: Sequence[ChoiceChange] | None = None
) -> ReportData:
    """Read everything that the report shows about a lake's routed messages.

    `options` supplies the exit that routing used; the semantics are the lake's. `moves` are the
    changes of choice, if the caller has listed them already.

    Raises:
        MissingLakeError: there are neither outcomes nor messages.
        NothingRoutedError: there are no outcomes yet.
    """
    aggregate = sum_choices(lake)
    rule_set = RuleSet(lake_semantics(lake), load_exit(options.exit_function))
    # The lake may lack the plans of some later hops. Those of the busiest are made now, and
    # `planned` reads like the lake with them added.
    plans, candidates = with_later_plans(aggregate.counts, lambda: rule_set, _MAX_REPLANNED)
    planned = MemoryTables.over(lake, {ROUTE_PLANS.name: plans, ROUTE_CANDIDATES.name: candidates})
    if moves is None:
        moves = list_choice_changes(lake, lambda: rule_set)
    # Each part runs a series of small queries. They run in parallel, so that one query can run
    # while another is being planned.
    parts: list[Callable[[], Row]] = [
        lambda: _path_fields(lake, aggregate, rule_set),  # the longest
        lambda: _count_fields(lake, aggregate),
        lambda: _plan_fields(planned, aggregate),
        lambda: _share_fields(aggregate),
        lambda: {"conformity": _compare_with_observed(lake, rule_set)},
    ]
    sections = run_parallel(lake.spark, lambda part: part(), parts)
    fields = dict(ChainMap(*sections))
    # The parts' keys are the names of fields: `_HEAD_FIELDS` go in the head, and the others in the
    # report's data. "routed" only serves to count the messages.
    head = ReportHead(
        lake=lake.root,
        own_opens=count_own_opens(lake),
        newest=latest_snapshot(lake),
        place=f"{lake.option} {quote(lake.root)}",
        first=aggregate.first,
        last=aggregate.last,
        messages=fields["routed"] + fields["rejected"],
        **pick(fields, _HEAD_FIELDS),
    )
    content = without_keys(fields, (*_HEAD_FIELDS, "routed"))
    received = _received_puts(planned, aggregate, fields)
    return ReportData(head, **content, moves=tuple(moves[:TOP_FINDINGS]), received=received)


def _path_fields(lake: Lake, aggregate: OutcomeSums, rule_set: RuleSet) -> Row:
    # This returns the path engine of a snapshot, by its name.
    paths_of = paths_by_snapshot(lake, rule_set)
    newest = latest_snapshot(lake)
    endings = read_endings(lake, rule_set)
    holding, waiting = holding_channels(endings.counts, aggregate.counts)
    return {
        "paths": paths_of(newest) if newest else None,
        "endings": endings,
        "held": holding,
        "waiting": waiting,
        "publications": follow_publications(aggregate.first_hops, paths_of),
    }


def latest_snapshot(lake: Lake) -> str:
    catalog = snapshot_catalog(lake, or_empty=True)
    # `chosen(None)` is the snapshot that commands use by default.
    return catalog.chosen(None) if catalog.valid else ""


def _compare_with_observed(lake: Lake, rule_set: RuleSet) -> Conformity | None:
    if lake.read_or_empty(OBSERVED_ROUTES.name).isEmpty():
        return None
    return conform(lake, ALL_RECORDS, EXPLAINED_DISAGREEMENTS, rule_set)


def _count_fields(lake: Lake, aggregate: OutcomeSums) -> Row:
    """Return the report's message totals and failures, as a dict.

    `aggregate` has all hops. Totals use only the first hops, so that each message counts once.
    """
    first = aggregate.first_hops
    outcomes, failed = outcome_counts(first)
    used = snapshots_used(lake, first)
    failures = read_failures(lake, first, failed)
    return {
        "outcomes": outcomes,
        "failed": failed,
        "rejected": sum(failures.rejected.values()),
        "snapshots": used,
        "failures": failures,
        "failed_choices": _failed_puts(aggregate),
        "puts": busiest_puts(first, LISTED_PUTS),
    }


def _plan_fields(lake: TableSource, aggregate: OutcomeSums) -> Row:
    """Return the report's data on unused channels, and on workload rules, as a dict.

    For each workload rule, it counts the candidate destinations that the rule eliminated.

    `lake` must also have the plans of the later hops.
    """
    plans = join_plan_traffic(lake, aggregate)
    return {
        "routed": messages_routed(lake, aggregate.first_hops),
        "algorithm": lake_semantics(lake).algorithm,
        "idle": idle_channels(plans),
        "avoided": avoided_channels(plans),
        "funnel": rule_funnel(plans),
    }


def _received_puts(
    lake: TableSource, aggregate: OutcomeSums, fields: Row
) -> frozenset[tuple[str, str, int]]:
    """Return the puts in the report's findings that mostly come from cluster channels.

    Each is a queue manager, an object name and a reason code. The command that explains such a put
    needs --via CLUSTER.

    `fields` are the report's fields by name, among them its lists of findings.
    """
    finding_lists = ("failed_choices", "deviations", "held", "avoided", "idle")
    names = {finding.object_name for kind in finding_lists for finding in fields[kind]}
    if not names:
        return frozenset()
    vias = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, c.VIA)
    puts = aggregate.rows.where(F.col(c.OBJECT_NAME).isin(*names)).join(vias, c.PLAN_ID)
    cluster_minus_local = F.sum(
        F.when(F.col(c.VIA) == Via.CLUSTER.value, F.col(COUNT)).otherwise(-F.col(COUNT))
    )
    sums = puts.groupBy(c.QMGR, c.OBJECT_NAME, c.REASON).agg(cluster_minus_local.alias(COUNT))
    received = sums.where(F.col(COUNT) > 0).collect()
    return frozenset((qmgr, object_name, reason) for qmgr, object_name, reason, _ in received)


def _share_fields(aggregate: OutcomeSums) -> Row:
    all_shares = period_shares(aggregate.counts.lake)
    hosts = sum_host_shares(all_shares, aggregate)
    busiest, pairs, messages = busiest_objects(hosts)
    return {
        "all_shares": all_shares,
        "shares": busiest,
        "pairs": pairs,
        "paired": messages,
        "deviations": find_deviations(hosts),
    }
