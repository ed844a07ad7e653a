"""From a lake to what a report says of it.

The outcomes are read twice; all else is made of their sums, and only small results are collected.
"""

from collections.abc import Callable
from shlex import quote
from typing import Any, Final

from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.hops.dispositions import count_dispositions
from clwl_spark.pipeline.ledger.own_opens import own_opens
from clwl_spark.planning.plans import Ladder
from clwl_spark.present.report import ladder as steps
from clwl_spark.present.report.aggregate import Aggregate, aggregated
from clwl_spark.present.report.data import Head, ReportData
from clwl_spark.present.report.expecting import expected_ways
from clwl_spark.present.report.publications import publications
from clwl_spark.present.report.traffic import (
    busiest_puts,
    failures,
    outcome_counts,
    snapshots_used,
    timeline,
)
from clwl_spark.present.report.ways import (
    busiest_objects,
    deviations,
    moves,
    shares,
)
from clwl_spark.routing.hops.followed import paths_by_snapshot
from clwl_spark.routing.options import RouteOptions
from clwl_spark.rules.exit import load_exit
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.semantics import semantics_of
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.studies.conform.find import conform
from clwl_spark.studies.conform.match import ALL
from clwl_spark.studies.conform.model import Conformity
from clwl_spark.tables import OBSERVED_ROUTES, SNAPSHOTS

_DEFAULTS: Final = RouteOptions()
LISTED_PUTS: Final = 100
LOOKED_INTO: Final = 10
"""Queue managers whose first disagreement is explained; clwl conform does more of them."""
_OF_HEAD: Final = ("outcomes", "failed", "waiting", "rejected", "snapshots", "algorithm")
Row = dict[str, Any]
"""Parts of a report by their names in `ReportData` and `Head`; `routed` are messages."""


def read_report(lake: Lake, options: RouteOptions = _DEFAULTS) -> ReportData:
    """Sum up what was routed.

    Args:
        lake: with outcomes; its session is used as it is.
        options: how it was routed, for its exit and `binding_ttl`; the semantics are the lake's.

    Raises:
        MissingLakeError: there are neither outcomes nor messages.
        NothingRoutedError: there are no outcomes yet.
    """
    aggregate = aggregated(lake)
    ladder = Ladder(semantics_of(lake), load_exit(options.exit_function))
    # Each is a row of small questions about few rows: while one is planned, another one runs.
    parts: list[Callable[[], Row]] = [
        lambda: _path_fields(lake, aggregate, ladder),  # the longest
        lambda: _count_fields(lake, aggregate),
        lambda: _plan_fields(lake, aggregate),
        lambda: _share_fields(lake, aggregate),
        lambda: {"conformity": _recorded(lake, options)},
    ]
    sections = run_parallel(lake.spark, lambda part: part(), parts)
    fields = {name: value for part in sections for name, value in part.items()}
    head = Head(
        lake=lake.root,
        own_opens=own_opens(lake),
        newest=latest_snapshot(lake),
        place=f"{lake.option} {quote(lake.root)}",
        first=aggregate.first,
        last=aggregate.last,
        messages=fields["routed"] + fields["rejected"],
        **{name: fields[name] for name in _OF_HEAD},
    )
    shown = {name: fields[name] for name in fields if name not in (*_OF_HEAD, "routed")}
    return ReportData(head, **shown)


def _path_fields(lake: Lake, aggregate: Aggregate, ladder: Ladder) -> Row:
    """Return the parts that share the path engine's plans."""
    paths_of, newest = paths_by_snapshot(lake, ladder), latest_snapshot(lake)
    return {
        "paths": paths_of(newest) if newest else None,
        "dispositions": count_dispositions(lake, ladder, paths_of=paths_of),
        "publications": publications(aggregate, paths_of),
    }


def latest_snapshot(lake: Lake) -> str:
    """Return the name of the latest valid snapshot, or an empty string."""
    valid = snapshot_catalog(lake).valid if lake.exists(SNAPSHOTS.name) else []
    return snapshot_catalog(lake).chosen(None) if valid else ""


def _recorded(lake: Lake, options: RouteOptions) -> Conformity | None:
    """Predictions beside records of where messages went, where there are any."""
    if lake.read_or_empty(OBSERVED_ROUTES.name).isEmpty():
        return None
    return conform(lake, ALL, LOOKED_INTO, options.binding_ttl)


def _count_fields(lake: Lake, aggregate: Aggregate) -> Row:
    """What the sums say by themselves."""
    outcomes, failed = outcome_counts(aggregate)
    used, missing = snapshots_used(lake, aggregate), failures(lake, aggregate, failed)
    return {
        "outcomes": outcomes,
        "failed": failed,
        "rejected": sum(missing.rejected.values()),
        "snapshots": used,
        "failures": missing,
        "moves": moves(aggregate, used),
        "timeline": timeline(aggregate),
        "puts": busiest_puts(aggregate, LISTED_PUTS),
    }


def _plan_fields(lake: Lake, aggregate: Aggregate) -> Row:
    """What the plans say of the messages."""
    plans = steps.ladder(lake, aggregate)
    holding, waiting = steps.holding_channels(lake, aggregate, plans)
    return {
        "routed": steps.messages_routed(plans),
        "algorithm": semantics_of(lake).algorithm,
        "idle": steps.idle_channels(plans),
        "avoided": steps.avoided_channels(plans),
        "held": holding,
        "waiting": waiting,
        "funnel": steps.funnel(plans),
    }


def _share_fields(lake: Lake, aggregate: Aggregate) -> Row:
    """Which way the messages went, against what is expected."""
    way_shares = aggregate.keep(shares(aggregate, expected_ways(lake, aggregate)))
    busiest, pairs, paired = busiest_objects(way_shares)
    return {
        "shares": busiest,
        "pairs": pairs,
        "paired": paired,
        "deviations": deviations(way_shares),
    }
