"""`clwl load`: tables of puts, in whatever form somebody has them, into the table of messages."""

from typing import Final

from clwl_spark.cli.commands.load import LoadWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.screen import note
from clwl_spark.cli.work import at_work
from clwl_spark.errors import first_names
from clwl_spark.render.load import MOST_SHOWN, load_table, mapping_lines
from clwl_spark.services.load import LoadOptions, load
from clwl_spark.traffic.load import WHEN_WHOLE
from clwl_spark.traffic.records.reader import TraceNotes
from clwl_spark.traffic.records.timeline import TimelineSummary
from clwl_spark.traffic.summary import LoadSummary
from clwl_spark.traffic.tabular.mapping import read_maps

_AFTER_REJECTS: Final = (
    "The records above were skipped; valid ones are not affected. Where no other fix is given, "
    "correct them or export them again, and load them from a new file"
)


def run(common: Common, words: LoadWords) -> int:
    """Load the files, report what was rejected, and return the exit code."""
    options = service_options(LoadOptions, words, map=read_maps(words.map))
    with at_work("load", common, uses=options.footprint()) as work:
        with work.progress("loading") as context:
            result = load(context, options)
        if options.save_map is not None:
            why = result.save_map_error
            note(f"--save-map {options.save_map}: {why}" if why else f"{options.save_map} written")
        _note_summary(result.summary)
        work.screen.document(result.to_json())
        work.screen.show(load_table(result.summary), *mapping_lines(result.summary.mappings))
    return 0


def _note_summary(summary: LoadSummary) -> None:
    """One line on standard error for each piece that was not usable; and what may surprise."""
    for reject in summary.rejects[:MOST_SHOWN]:
        note(f"{reject.file}:{reject.line}: {reject.reason}" + (reject.text and f": {reject.text}"))
    if len(summary.rejects) > MOST_SHOWN:
        note(
            f"and {len(summary.rejects) - MOST_SHOWN:,} more rejected records; see the "
            "load_rejects table"
        )
    if any(not x.reason.endswith(WHEN_WHOLE) for x in summary.rejects):
        note(_AFTER_REJECTS)
    for passed in summary.passed:
        note(f"{passed.file} was skipped: {passed.why}")
    _note_known(summary)
    _note_tables(summary)
    _note_counters(summary)
    if summary.outside:
        note(f"{summary.outside:,} rows were skipped because they are outside --since and --until")
    if summary.guessed:
        note(
            f"{summary.guessed:,} messages have the same timestamp as the previous one; they "
            "keep their order in the files"
        )
    if summary.late:
        note(
            f"{summary.late:,} messages are older than messages already in the lake; they "
            "will be routed after them, until `clwl restate` puts them in order"
        )
    _note_trace(summary.trace)
    if summary.timeline is not None:
        _note_timeline(summary.timeline)


def _note_known(summary: LoadSummary) -> None:
    """Report what the lake had already."""
    if summary.known and not summary.files:
        note("the files are already loaded. To load one with other options, `clwl unload` it first")
    if summary.set_aside:
        note(
            f"{summary.set_aside:,} record(s) were rejected when these files were first "
            "loaded, and are not retried. Find them in the load_rejects table"
        )
    if summary.trace.repeated:
        note(
            f"{summary.trace.repeated:,} puts are duplicates, in these files or of an earlier "
            "load; each is loaded once"
            + (". --keep-repeated would have loaded them again" if summary.mappings else "")
        )


def _note_tables(summary: LoadSummary) -> None:
    """Print the warnings about tables of puts, and their unused fields."""
    for x in summary.warnings[:MOST_SHOWN]:
        note(f"{x.file}:{x.line}: {x.message}" + (f" ({x.rows:,} such rows)" if x.rows > 1 else ""))
    if len(summary.warnings) > MOST_SHOWN:
        note(f"and {len(summary.warnings) - MOST_SHOWN:,} more warnings: --json lists them all")
    files = {tuple(fields): file for file, fields in reversed([*summary.unused.items()])}
    for fields, file in [*reversed(files.items())][:MOST_SHOWN]:
        more = f" and {len(fields) - MOST_SHOWN:,} more" if len(fields) > MOST_SHOWN else ""
        note(f"{file}: unused fields: {', '.join(fields[:MOST_SHOWN])}{more}")
    if summary.renumbered:
        note(
            f"the sequence numbers of {first_names(summary.renumbered)} restart, so put_seq is "
            "prefixed with each put's minute. Its last eight digits are the original number"
        )
    if summary.reused:
        note(
            f"{summary.reused:,} puts have a put_seq that is not above their queue manager's last "
            "one in the lake, so keys may repeat; --map put_seq= numbers puts by time instead"
        )


def _note_timeline(line: TimelineSummary) -> None:
    """What may surprise in a timeline."""
    if line.elsewhere:
        note(
            f"{line.elsewhere:,} events were ignored because their channels are not in any "
            f"cluster of snapshot {line.base}"
        )
    if line.left:
        note(
            f"{line.left:,} events were not applied because snapshot {line.left_to} replaces "
            f"{line.base} before they occur; apply them with `clwl load --timeline "
            f"{line.left_to}`"
        )
    for x in line.clocks[:MOST_SHOWN]:
        note(
            f"the clocks of {x.qmgr} and {x.other} differ by {x.seconds:+.0f} seconds, based "
            f"on {x.pairs:,} channel starts; event timestamps are not corrected"
        )


def _note_trace(notes: TraceNotes) -> None:
    """What may surprise in activity trace."""
    if notes.unopened:
        note(
            f"{notes.unopened:,} puts have no MQOPEN options in these files; their bind "
            "option is assumed to be AS_Q_DEF"
        )
    for qmgr, count in notes.set_back.most_common(MOST_SHOWN):
        note(
            f"{count:,} puts on {qmgr} are earlier than the previous put on their "
            "connection, so the clock was set back; put_seq follows the timestamps"
        )


def _note_counters(summary: LoadSummary) -> None:
    """Why counters that were read gave no count."""
    if summary.read_once:
        note(
            f"{summary.read_once:,} counters have only one reading; load a second reading to "
            "get a count"
        )
    if summary.restarted:
        note(
            f"{summary.restarted:,} counter reset(s) occurred between readings; messages "
            "counted just before a reset are missing"
        )
