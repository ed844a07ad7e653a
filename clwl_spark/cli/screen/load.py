"""The summary of a load for a terminal."""

from collections.abc import Mapping
from typing import Final

from clwl_spark.cli.screen.terminal import Listing, count_table
from clwl_spark.lakehouse.load.loaded.feed_period import FeedChange
from clwl_spark.lakehouse.load.summary import LoadSummary
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import pick, without_empty

MAX_LISTED_FILES: Final = 20


def load_summary_table(summary: LoadSummary) -> Listing:
    rows = {"files": summary.files, "files already loaded": summary.known, **summary.rows}
    # Synthetic messages were generated from MQ's counters, instead of being read from records.
    if summary.synthetic:
        rows["  synthetic"] = summary.synthetic
    rows["rejected records"] = len(summary.rejects)
    if summary.event_snapshots:
        rows["snapshots from events"] = summary.event_snapshots
    document = summary.to_json()
    rows |= without_empty(pick(document, ("from", "to")))
    return count_table("Loaded" if summary.written else "Nothing written", rows)


def feed_text(change: FeedChange) -> str:
    """Summarize in one line how a feed's files changed the stored puts of its period."""
    period = change.period
    return (
        f"{period.label} has {counted(change.puts, 'put')} for {period.text}: "
        f"{change.added:,} added, {change.removed:,} removed"
    )


def mapping_lines(mappings: Mapping[str, Mapping[str, str]]) -> list[str]:
    """Return lines that show which input fields were loaded into differently named columns.

    `mappings` has, for each file, the field that each column was read from.
    """
    # Of the files with the same mapping, only the first is listed.
    by_mapping: dict[tuple[tuple[str, str], ...], str] = {}
    for file, fields in mappings.items():
        renamed = tuple((column, name) for column, name in fields.items() if column != name)
        by_mapping.setdefault(renamed, file)
    lines = []
    for renamed, file in list(by_mapping.items())[:MAX_LISTED_FILES]:
        if renamed:
            pairs = ", ".join(f"{column} = {name}" for column, name in renamed)
            lines.append(f"{file}: {pairs}")
    return lines
