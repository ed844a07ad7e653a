"""`clwl conform`: compare predicted destinations with the ones MQ recorded."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import UTC, datetime, tzinfo
from pathlib import Path
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, open_lake, print_result, showing_progress
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms
from clwl_spark.mq.text.plurals import counted

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
    from clwl_spark.tools.conform.match import RecordFilter
    from clwl_spark.tools.conform.model import Conformity


@dataclass(frozen=True)
class ConformOptions(Options):
    object_name: str | None = flag(
        "--object O", "Compare only messages put to this queue or topic."
    )
    qmgr: str | None = flag("--from QM", "Compare only messages put on this queue manager.")
    since: str | datetime | None = flag(
        "--since T",
        "Compare only messages put from this time on (ISO 8601, a date, or an age such as 2d).",
    )
    until: str | datetime | None = flag(
        "--until T",
        "Compare only messages put up to this time. A date means the start of that day.",
    )
    limit: int = flags.limit(default=20)
    explain: int = flag(
        "--explain N",
        "In --json and --html, describe the first message that differs from the simulation on up "
        "to N queue managers.",
        default=20,
        min=0,
    )
    fail_under: float | None = flag(
        "--fail-under SHARE",
        "Exit with code 1 if less than this fraction (0 to 1) of the compared messages fit the "
        "valid routes, bindings and shares, or if none could be compared.",
        kind=float,
        min=0,
        max=1,
    )
    html: Path | None = flag(
        "--html FILE",
        "Also write the comparison of predicted and actual destinations to this file, as an HTML "
        "report.",
        kind=Path,
    )

    def __post_init__(self) -> None:
        jms.expand_uri(self)
        self.records(UTC)
        if self.fail_under is not None and not 0 <= self.fail_under <= 1:
            raise UsageError(f"--fail-under must be between 0 and 1, got {self.fail_under}")

    def records(self, zone: tzinfo) -> RecordFilter:
        """Return a filter, by object, queue manager and period, on the puts to compare."""
        from clwl_spark.time_options import optional_micros
        from clwl_spark.tools.conform.match import RecordFilter

        since, until = (
            optional_micros("--since", self.since, zone),
            optional_micros("--until", self.until, zone),
        )
        return RecordFilter(self.object_name, self.qmgr, since, until)

    def stated_period(self, context: Context) -> CoveredPeriod:
        """Return the compared period. The lake is not limited to it: earlier puts explain turns."""
        from clwl_spark.lakehouse.counts.covered_period import covered_period
        from clwl_spark.time_options import TimeSpan, parse_since_until

        limits = parse_since_until(self.since, self.until, context.zone)
        period = covered_period(context.lake.during(TimeSpan.including(*limits)))
        return replace(period, span=TimeSpan(*limits))

    def table_access(self) -> TableAccess:
        """Return the tables that `clwl conform` reads: predicted and observed routes."""
        from clwl_spark.tables import OBSERVED_ROUTES, OUTCOMES, SNAPSHOTS

        return TableAccess((OUTCOMES.name, OBSERVED_ROUTES.name), needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class ConformResult:
    """The comparison, and the share of messages that has to agree."""

    conformity: Conformity
    fail_under: float | None = None

    @property
    def failed(self) -> bool:
        """Whether --fail-under is set, and too few predictions were right or none was compared."""
        agree, compared = self.conformity.conforming, self.conformity.compared
        return self.fail_under is not None and (not compared or agree / compared < self.fail_under)

    def to_json(self) -> dict[str, Any]:
        """Return how well predictions match MQ's recorded routes, for `clwl conform --json`."""
        return self.conformity.to_json()


def run(context: Context, options: ConformOptions) -> ConformResult:
    """Compare predicted with recorded routes, and diagnose each sender's first disagreement."""
    import structlog

    from clwl_spark.snapshots.catalog import snapshot_catalog
    from clwl_spark.tables import SNAPSHOTS
    from clwl_spark.tools.conform.conform import conform

    context.progress("records", 0, 1)
    conformity = conform(
        context.lake, options.records(context.zone), options.explain, context.rule_set()
    )
    if context.lake.exists(SNAPSHOTS.name):
        snapshot_catalog(context.lake).note_skipped()
    context.progress("records", 1, 1)
    for why in conformity.threshold_notes(options.fail_under):
        structlog.get_logger().warning("agreement not proven", why=why)
    return ConformResult(conformity, options.fail_under)


def write_html(options: ConformOptions, result: ConformResult) -> None:
    """Write the comparison of predicted and recorded routes to the --html file, if given."""
    from clwl_spark.cli.screen.output_files import write_output_file
    from clwl_spark.tools.conform.screen import conformity_page

    if options.html is not None:
        write_output_file(options.html, conformity_page(result.conformity), "--html")


def show(_context: Context, options: ConformOptions, result: ConformResult) -> TextParts:
    from clwl_spark.tools.conform.screen import render_conformity

    yield from render_conformity(result.conformity, options.limit)


def main(common: Common, options: ConformOptions) -> int:
    """Compare predicted destinations with the ones MQ recorded.

    Load MQ's records into observed_routes with `clwl load` first. They are matched with outcomes by
    queue manager and put_seq, or by message_id. Only the fields that a record has are compared.
    Or load your own puts with --keep-columns real_destination=FIELD, where FIELD has the queue
    manager on which each message ended.

    The command checks that every message took a valid route, that no bound handle moved, and that
    each share is as close to the prediction as unseen messages allow. It does not expect a single
    message to take the same turn as in the simulation.

    [bold]Examples[/bold]

    clwl conform --lake build/lake

    clwl conform --lake build/lake --from APP1 --object ORDERS --json

    clwl conform --lake build/lake --fail-under 0.99

    clwl conform --lake build/lake --since 2026-09-14T08:00:00Z --html build/conform.html
    """
    with open_lake(common, options) as (context, screen):
        with showing_progress(context, screen, "conforming") as reporting:
            result = run(reporting, options)
        print_result(screen, result, show(context, options, result), options.stated_period(context))
        write_html(options, result)  # Last, so that the result is seen even if this fails.
    if result.failed:
        agree, compared = result.conformity.conforming, result.conformity.compared
        share = (
            f"{agree:,} of {counted(compared, 'message')} fit the prediction"
            if compared
            else "no messages could be compared"
        )
        screen.note(f"clwl: --fail-under {options.fail_under:g}: {share}")
    return int(result.failed)
