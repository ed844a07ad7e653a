"""The lines that `clwl load` prints on standard error: rejected records and other surprises."""

from collections.abc import Iterator
from typing import Final

from clwl_spark.cli.screen.load import MAX_LISTED_FILES
from clwl_spark.errors import first_names
from clwl_spark.lakehouse.load.linking.link import LinkCounts
from clwl_spark.lakehouse.load.model import WHEN_WHOLE
from clwl_spark.lakehouse.load.read.record_files import TraceNotes
from clwl_spark.lakehouse.load.summary import LoadSummary
from clwl_spark.mq.text.lists import and_more
from clwl_spark.mq.text.plurals import counted, plural
from clwl_spark.rows import group_by

_AFTER_REJECTS: Final = (
    "The records above were skipped; valid ones are not affected. Where no other fix is given, "
    "correct the file, and load it again under the same name"
)


def load_notes(summary: LoadSummary) -> Iterator[str]:
    yield from _reject_notes(summary)
    for skipped in summary.passed:
        yield f"{skipped.file} was skipped: {skipped.why}"
    yield from _repeat_notes(summary)
    yield from _table_notes(summary)
    yield from _counter_notes(summary)
    yield from _put_time_notes(summary)
    yield from _trace_notes(summary.trace)
    yield from _link_notes(summary.links)
    if summary.not_synthesized:
        yield f"--synthesize generated no messages: {summary.not_synthesized}"


def _reject_notes(summary: LoadSummary) -> Iterator[str]:
    for reject in summary.rejects[:MAX_LISTED_FILES]:
        yield f"{reject.file}:{reject.line}: {reject.reason}"
    more = len(summary.rejects) - MAX_LISTED_FILES
    if more > 0:
        yield f"and {counted(more, 'more rejected record')}; see the load_rejects table"
    # A reason that ends with WHEN_WHOLE is that of an incomplete record. It is loaded once it is
    # complete, and so needs no correction.
    if any(not reject.reason.endswith(WHEN_WHOLE) for reject in summary.rejects):
        yield _AFTER_REJECTS


def _put_time_notes(summary: LoadSummary) -> Iterator[str]:
    if summary.outside:
        skipped = counted(
            summary.outside, "row was skipped because it is", "rows were skipped because they are"
        )
        yield f"{skipped} outside {'--period' if summary.feed else '--since and --until'}"
    if summary.guessed:
        yield (
            f"{counted(summary.guessed, 'message has', 'messages have')} the same timestamp as "
            "the previous one; they keep their order in the files"
        )
    if summary.late:
        yield (
            f"{counted(summary.late, 'message is', 'messages are')} older than messages already in "
            f"the lake; {plural(summary.late, 'it', 'they')} will be routed after them, until "
            "`clwl restate` puts them in order"
        )


def _repeat_notes(summary: LoadSummary) -> Iterator[str]:
    # `known` counts the files that were loaded before, and `files` those with new content.
    if summary.known and not summary.files:
        yield (
            "the files are already loaded. To load one with other options, `clwl unload` it first"
        )
    if summary.set_aside:
        yield (
            f"{summary.set_aside:,} record(s) were rejected when these files were first "
            "loaded, and are not retried. Find them in the load_rejects table"
        )
    if summary.trace.repeated:
        # The option is suggested only for files whose fields were mapped to columns, such as CSV.
        hint = ". --keep-repeated would have loaded them again" if summary.mappings else ""
        yield (
            f"{counted(summary.trace.repeated, 'put is a duplicate', 'puts are duplicates')}, in "
            f"these files or of an earlier load; each is loaded once{hint}"
        )


def _table_notes(summary: LoadSummary) -> Iterator[str]:
    for warning in summary.warnings[:MAX_LISTED_FILES]:
        repeats = f" ({warning.rows:,} such rows)" if warning.rows > 1 else ""
        yield f"{warning.file}:{warning.line}: {warning.message}{repeats}"
    if more := summary.warnings[MAX_LISTED_FILES:]:
        yield f"and {counted(len(more), 'more warning')}: --json lists them all"
    # Name only the first of the files with the same unused fields.
    alike = group_by(summary.unused, lambda file: tuple(summary.unused[file]))
    for fields, files in list(alike.items())[:MAX_LISTED_FILES]:
        names = ", ".join(fields[:MAX_LISTED_FILES]) + and_more(len(fields) - MAX_LISTED_FILES)
        yield f"{files[0]}: unused fields: {names}. --keep-columns stores those that you name"
    if summary.renumbered:
        yield (
            f"the sequence numbers of {first_names(summary.renumbered)} restart, so put_seq is "
            "prefixed with each put's minute. Its last eight digits are the original number"
        )
    if summary.reused:
        yield (
            f"{counted(summary.reused, 'put has', 'puts have')} a put_seq that is not above their "
            "queue manager's last one in the lake, so keys may repeat; "
            "--map put_seq= numbers puts by time instead"
        )


def _trace_notes(notes: TraceNotes) -> Iterator[str]:
    if notes.unopened:
        yield (
            f"{counted(notes.unopened, 'put has', 'puts have')} no MQOPEN options in these files; "
            "their bind option is unknown, so routing uses the queue's DEFBIND"
        )
    if notes.failed:
        yield (
            f"MQ refused {counted(notes.failed, 'put')} for reasons that the snapshots do not "
            "show. They count as failed, and the table observed_routes has their reason codes"
        )
    for qmgr, count in notes.set_back.most_common(MAX_LISTED_FILES):
        yield (
            f"{counted(count, 'put')} on {qmgr} {plural(count, 'is', 'are')} earlier than the "
            "previous put on their connection, so the clock was set back; "
            "put_seq follows the timestamps"
        )


def _link_notes(links: LinkCounts) -> Iterator[str]:
    """Yield notes on how a load matched the puts of receiving channels with their messages.

    MQ's records show a forwarded message again on each queue manager that receives it. A load
    *links* such a put to the application's original one, so that the message counts once.
    """
    if links.unlinked:
        yield counted(
            links.unlinked,
            "put of a receiving channel counts as a message, because its sender's put is not "
            "loaded",
            "puts of receiving channels count as messages, because their senders' puts are not "
            "loaded",
        )
    if links.without_id:
        yield (
            f"{links.without_id:,} of them have no message ID, so they can never be linked, and "
            "may count twice. Use TraceLevel=MEDIUM, and amqsevt or amqsact -v"
        )
    if links.ambiguous:
        yield counted(
            links.ambiguous,
            "put of a receiving channel has an ambiguous link to its message, so it was paired in "
            "time order; see sightings.ambiguous",
            "puts of receiving channels have an ambiguous link to their message, so they were "
            "paired in time order; see sightings.ambiguous",
        )
    if links.merged:
        yield counted(
            links.merged,
            "stored message is a later hop of these puts, and now counts once. If it was routed, "
            "run `clwl restate`",
            "stored messages are later hops of these puts, and now count once. If they were "
            "routed, run `clwl restate`",
        )


def _counter_notes(summary: LoadSummary) -> Iterator[str]:
    if summary.read_once:
        yield (
            f"{counted(summary.read_once, 'counter has', 'counters have')} only one reading; load "
            "a second reading to get a count"
        )
    if summary.restarted:
        yield (
            f"{summary.restarted:,} counter reset(s) occurred between readings; messages "
            "counted just before a reset are missing"
        )
