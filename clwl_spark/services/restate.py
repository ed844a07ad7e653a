"""Route past messages again after a late snapshot, late messages or an unload."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

import structlog

from clwl_spark.pipeline.hops.following import HOP_TABLES
from clwl_spark.pipeline.maintenance import restate as restating
from clwl_spark.pipeline.maintenance.restate import Restatement
from clwl_spark.pipeline.run import BESIDE_OUTCOMES
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.services.unchecked import gated_options, require_checked
from clwl_spark.tables import DATA_CHANGES, MESSAGES
from clwl_spark.tables.timestamps import moment_at, moment_text
from clwl_spark.time_options import Moment, moment_of
from clwl_spark.traffic.numbering import renumber_late

FOOTPRINT: Final = TableAccess(
    writes=(*BESIDE_OUTCOMES, *(x.name for x in HOP_TABLES), DATA_CHANGES.name),
    routes=True,
    needs=MESSAGES.name,
)


@dataclass(frozen=True, slots=True)
class RestateOptions:
    """The options of `clwl restate`."""

    since: Moment | None = None
    dry_run: bool = False

    def __post_init__(self) -> None:
        self.start()

    def start(self) -> datetime | None:
        """Parse `since`. A date stands for its start in UTC."""
        if self.since is None:
            return None
        is_date = isinstance(self.since, str) and len(self.since) == len("2026-09-15")
        return moment_of("--from", f"{self.since}T00:00:00Z" if is_date else self.since)


@dataclass(frozen=True, slots=True)
class RestateResult:
    """What was routed again, or would be in a dry run."""

    lake: str
    dry_run: bool
    restatement: Restatement

    @property
    def since(self) -> str | None:
        """The start of the period; None if it covers all messages, or nothing is stale."""
        period = self.restatement.period
        start = None if period is None else period.start
        return None if start is None else moment_text(moment_at(start))

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl restate --json`."""
        done = self.restatement
        return {
            "lake": self.lake,
            "dry_run": self.dry_run,
            "needed": done.period is not None,
            "from": self.since,
            "causes": [x.to_json() for x in done.causes],
            "messages": done.messages,
            "new_messages": done.new_messages,
            "run": done.summary and done.summary.to_json(),
        }


def restate(context: Context, options: RestateOptions = RestateOptions()) -> RestateResult:
    """Bring the lake's results in line with its messages and snapshots."""
    lake, since = context.lake, options.start()
    if options.dry_run:
        done = restating.preview(lake, since)
    else:
        require_checked(context)
        renumber_late(lake, since)
        done = restating.restate(lake, gated_options(context), since, context.progress)
    result = RestateResult(lake.root, options.dry_run, done)
    structlog.get_logger().info(
        "restated", dry_run=options.dry_run, since=result.since, messages=done.messages
    )
    return result
