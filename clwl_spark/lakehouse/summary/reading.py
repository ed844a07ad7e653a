"""Read the account of a period."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from pyspark.errors import PySparkException

from clwl_spark.errors import MissingLakeError
from clwl_spark.lakehouse.backlogs.basis import read_basis
from clwl_spark.lakehouse.backlogs.corrections.trust import read_trust
from clwl_spark.lakehouse.context import TRAFFIC_TABLES
from clwl_spark.lakehouse.counts.covered_period import period_of_totals
from clwl_spark.lakehouse.summary import (
    first_capture,
    holes,
    inherited,
    loads,
    missing_puts,
    records,
    rejections,
    stale,
    status_gaps,
    stopped_feeds,
    timing,
    unfinished,
)
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, ToleratedDoubt, by_urgency
from clwl_spark.lakehouse.summary.guesses import count_guessed_harm
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.model import Account
from clwl_spark.lakehouse.summary.unknown_choices import unknown_choices
from clwl_spark.lakehouse.summary.unplaced import unplaced_changes
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.tables import (
    ARCHIVE_FILES,
    DATA_CHANGES,
    FAILED_STARTS,
    HOP_ENDINGS,
    LAKE_PROPERTIES,
    LOAD_PROBLEMS,
    LOADS,
    OBSERVED_ROUTES,
    OUTCOMES,
    PATHS,
    REJECTED_MESSAGES,
    STATUS_EVENTS,
    STATUS_SAVES,
    STORED_DOUBTS,
    TIMELINE_GAPS,
    TOLERANCES,
)
from clwl_spark.tables.backlogs import HELD_MARKS, HELD_MESSAGES

Finder = Callable[[Inquiry], Iterable[Doubt]]
"""Yields the doubts of one kind that concern an inquiry's period."""

LAKE_FINDERS: Final[Mapping[DoubtKind, Finder]] = {
    DoubtKind.REJECTED_PUTS: rejections.rejected_puts,
    DoubtKind.REJECTED_RECORDS: loads.rejected_records,
    DoubtKind.REPEATED_PUTS: loads.repeated_puts,
    DoubtKind.LOST_COLUMN: loads.lost_columns,
    DoubtKind.REWRITTEN_TABLE: loads.rewritten_tables,
    DoubtKind.FEED_GAP: stopped_feeds.feed_gaps,
    DoubtKind.FEED_STOPPED: missing_puts.stopped_feed,
    DoubtKind.MISSING_PUTS: missing_puts.missing_puts,
    DoubtKind.QUARANTINED: unfinished.quarantined_snapshots,
    DoubtKind.CAPTURE_GAP: partial(holes.needed_holes, kind=DoubtKind.CAPTURE_GAP),
    DoubtKind.CAPTURES_STOPPED: partial(holes.needed_holes, kind=DoubtKind.CAPTURES_STOPPED),
    DoubtKind.INHERITED_FAULT: inherited.inherited_faults,
    DoubtKind.STALE: stale.stale_results,
    DoubtKind.NOT_ROUTED: unfinished.unrouted_messages,
}
"""In a healthy lake these read only small tables, so each job runs them for all time."""

PERIOD_FINDERS: Final[Mapping[DoubtKind, Finder]] = {
    DoubtKind.STATUS_GAP: status_gaps.needed_status_holes,
    DoubtKind.RECORDED_FAILURES: records.recorded_failures,
    DoubtKind.UNPROVEN_OUTAGE: timing.unproven_outages,
    DoubtKind.INCOMPLETE_CHANGE: timing.incomplete_changes,
    DoubtKind.INFERRED_HARM: partial(unplaced_changes, kind=DoubtKind.INFERRED_HARM),
    DoubtKind.ASSUMED_TIME_ZONE: partial(unplaced_changes, kind=DoubtKind.ASSUMED_TIME_ZONE),
    DoubtKind.REPEATED_HOUR: loads.repeated_hours,
    DoubtKind.BEFORE_FIRST_CAPTURE: first_capture.puts_before_first_capture,
    DoubtKind.ASSUMED_BINDING: records.assumed_binding,
    DoubtKind.UNSTATED_HANDLES: partial(unknown_choices, kind=DoubtKind.UNSTATED_HANDLES),
    DoubtKind.UNKNOWN_CHOICE: partial(unknown_choices, kind=DoubtKind.UNKNOWN_CHOICE),
}
"""The cost of these grows with the period, so a job runs them only for its own."""

FINDERS: Final = {**LAKE_FINDERS, **PERIOD_FINDERS}

_OTHER_TABLES: Final = (
    OUTCOMES,
    PATHS,
    HOP_ENDINGS,
    HELD_MESSAGES,
    HELD_MARKS,
    OBSERVED_ROUTES,
    REJECTED_MESSAGES,
    DATA_CHANGES,
    LOADS,
    LOAD_PROBLEMS,
    STATUS_EVENTS,
    FAILED_STARTS,
    STORED_DOUBTS,
    TIMELINE_GAPS,
    TOLERANCES,
    ARCHIVE_FILES,
    STATUS_SAVES,
    LAKE_PROPERTIES,
)
ACCOUNT_TABLES: Final = (*TRAFFIC_TABLES, *(table.name for table in _OTHER_TABLES))
"""A cached account is valid until one of these tables changes."""


def read_account(
    inquiry: Inquiry, kinds: Iterable[DoubtKind] = tuple(FINDERS), *, counts: bool = True
) -> Account:
    """Count how the puts of a period end, and find the doubts about those counts.

    Args:
        kinds: the doubts to look for.
        counts: False saves the queries for the counts, the period and the basis. It is for a
            reader that has its own findings, and passes them to `with_counts` or `qualify`.
    """
    account = _run_finders(inquiry, kinds, is_stored=False)
    if not counts:
        return account
    period = period_of_totals(inquiry.counts.totals, inquiry.span)
    # The basis says what evidence the prediction rests on. That includes the trust, which is the
    # number of messages that MQ's records confirm or correct.
    trust = read_trust(inquiry.counts, inquiry.dispositions)
    account = replace(account, period=period, basis=read_basis(inquiry.lake, period, trust))
    # If no message was counted, `dispositions` stays None, so that the verdict cannot be OK.
    if not inquiry.dispositions.totals:
        return account
    return replace(
        account,
        dispositions=inquiry.dispositions,
        accepted=inquiry.accepted,
        guessed_harm=count_guessed_harm(inquiry, account.doubts),
    )


def find_doubts(
    inquiry: Inquiry, kinds: Iterable[DoubtKind] = tuple(FINDERS), *, is_stored: bool = False
) -> list[Doubt]:
    """Return the doubts about a period that are not tolerated, most urgent first.

    A reader may have been granted only some tables, so a check that fails normally becomes a
    NOT_CHECKED doubt. Its error is raised instead in a job, and if the caller will store the result
    (`is_stored`), because an incomplete result would erase the doubts that were found before.
    """
    return list(_run_finders(inquiry, kinds, is_stored=is_stored).doubts)


def _run_finders(inquiry: Inquiry, kinds: Iterable[DoubtKind], *, is_stored: bool) -> Account:
    """Return an account without counts that has the doubts of some kinds, most urgent first."""
    if inquiry.lake.memory is not None:
        return Account()  # Files and batches in memory have no loads, runs or quarantines.
    doubts: list[Doubt] = []
    errors = {}
    for kind in kinds:
        try:
            doubts += FINDERS[kind](inquiry)
        except (PySparkException, Py4JJavaError, MissingLakeError) as error:
            if is_stored or inquiry.runs is not None:
                raise
            errors[kind] = str(error).strip().partition("\n")[0]
    if errors:
        failed_kinds = sorted(errors)
        detail = f"the checks for {', '.join(failed_kinds)} failed ({errors[failed_kinds[0]]})"
        remedy = "Make sure that all of the lake's tables exist, and that you may read them"
        doubts.append(Doubt(DoubtKind.NOT_CHECKED, detail, remedy))
    doubts = by_urgency(doubts)
    return Account(
        doubts=[doubt for doubt in doubts if not isinstance(doubt, ToleratedDoubt)],
        tolerated=[doubt for doubt in doubts if isinstance(doubt, ToleratedDoubt)],
    )
