"""The step `restate`: refresh the results that late or removed input has made stale."""

from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Any, Final

import structlog

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.job.route import prepare_routing, restate_with_new_puts
from clwl_spark.lakehouse.job.validate import GateRequest, find_binding_suites, find_breaches
from clwl_spark.lakehouse.publish.passes import JobChecks, withdraw_passes
from clwl_spark.lakehouse.publish.publishing import publish_traffic
from clwl_spark.lakehouse.restate.restate import Restatement, mark_late_loads, preview
from clwl_spark.lakehouse.route.hops.coverage import kept_hop_limit
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.stored import refresh_doubts, store_doubts
from clwl_spark.lakehouse.views.stored import update_stored_views
from clwl_spark.rows import json_list, optional_json
from clwl_spark.tables import (
    CAPTURE_TIMES,
    CONFIG_EVENTS,
    EVENT_MARKS,
    FAILED_STARTS,
    GATE_RESULTS,
    HOP_ENDINGS,
    LOADS,
    SNAPSHOTS,
    STATUS_EVENTS,
    TABLE_CAPTURES,
)
from clwl_spark.tables.backlogs import HELD_PATHS
from clwl_spark.tables.timestamps import optional_datetime, optional_timestamp
from clwl_spark.time_options import TimeSpan

_READ_WHOLE: Final = (
    SNAPSHOTS,
    CAPTURE_TIMES,
    TABLE_CAPTURES,
    LOADS,
    GATE_RESULTS,
    HOP_ENDINGS,
    STATUS_EVENTS,
    FAILED_STARTS,
    CONFIG_EVENTS,
    EVENT_MARKS,
    HELD_PATHS,
)
"""These tables gain a small file a day, and every job opens all of their files."""


@dataclass(frozen=True, slots=True)
class RestateResult:
    """What was routed again, or would be in a dry run."""

    lake: str
    dry_run: bool
    restatement: Restatement

    @property
    def since(self) -> str | None:
        """The put time from which messages are routed again; None if all or none of them are."""
        period = self.restatement.period
        start = None if period is None else period.start
        return optional_timestamp(optional_datetime(start))

    def to_json(self) -> dict[str, Any]:
        """Return why and from when messages were routed again, for `clwl restate --json`."""
        done = self.restatement
        return {
            "lake": self.lake,
            "dry_run": self.dry_run,
            "needed": done.period is not None,
            "from": self.since,
            "causes": json_list(done.causes),
            "messages": done.messages,
            "new_messages": done.new_messages,
            "run": optional_json(done.summary),
        }


def restate_and_compact(
    context: Context, earlier: Restatement, gates: GateRequest, feed: str | None
) -> RestateResult:
    """Restate for the daily job, and leave the lake ready for the readers of its results.

    `earlier` is what the job has already restated with its new puts. `feed` is as in `JobChecks`.
    """
    result = restate_lake(context)
    result = replace(result, restatement=earlier.followed_by(result.restatement))
    job = JobChecks(
        partial(find_breaches, request=gates), feed, partial(find_binding_suites, gates)
    )
    withdraw = partial(withdraw_passes, context, job)
    publish_traffic(context.lake, context.settings.exit, before_writing=withdraw)
    for table in _READ_WHOLE:
        context.lake.backend.compact_small_files(table.name)
    # The views in a catalog may lack columns that this release has added.
    update_stored_views(context.lake)
    return result


def restate_lake(
    context: Context, since: datetime | None = None, *, dry_run: bool = False
) -> RestateResult:
    """Route the stale puts again, and all from `since` on. The stored doubts stay as they are."""
    lake = context.lake
    if dry_run:
        done = preview(lake, since)
    else:
        options = replace(prepare_routing(context), hops=kept_hop_limit(lake))
        mark_late_loads(lake)
        _, done = restate_with_new_puts(context, options, since)
    result = RestateResult(lake.root, dry_run, done)
    structlog.get_logger().info(
        "restated", dry_run=dry_run, since=result.since, messages=done.messages
    )
    return result


def refresh_restated_doubts(context: Context, result: RestateResult) -> None:
    """Bring the stored doubts up to date after `clwl restate`.

    The daily job does not need this, because its step `summary` stores the doubts.
    """
    if result.restatement.period is None:
        # Nothing was restated, so the inquiry covers no puts: only those of its `runs`, which are
        # none. Storing its empty result still deletes the doubts whose cause has ended.
        store_doubts(Inquiry(context, runs=(), only_runs=True), new_doubts=())
    else:
        # Find the doubts about the restated period again. With `runs=()` instead of None, the lake
        # is read as by a job, so messages that have arrived meanwhile raise no doubt.
        restated = context.during(TimeSpan.parse(result.since, None))
        refresh_doubts(Inquiry(restated, runs=()))
