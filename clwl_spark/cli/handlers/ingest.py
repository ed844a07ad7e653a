"""`clwl ingest`: what MQ printed becomes a snapshot of the topology."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from clwl_spark.cli.commands.ingest import IngestWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.screen import note
from clwl_spark.cli.work import at_work
from clwl_spark.render.snapshots import ingest_table
from clwl_spark.services.ingest import IngestOptions, ingest

_AFTER_REJECTS: Final = (
    "Only the invalid input named above was skipped; everything else was ingested. To include it, "
    "correct the file or capture it again, then repeat `clwl ingest`"
)


def run(common: Common, words: IngestWords) -> int:
    """Ingest the files, report what was rejected, and return the exit code."""
    options = service_options(IngestOptions, words)
    with at_work("ingest", common, uses=options.footprint()) as work:
        with work.progress("ingesting") as context:
            summary = ingest(context, options).to_json()
        note_rejects(summary)
        for text in summary["notes"]:
            note(text)
        work.screen.document(summary)
        work.screen.show(ingest_table(summary))
    return 0


def _note_rejected_records(rejects: Sequence[Mapping[str, Any]]) -> None:
    for reject in rejects:
        text = " ".join(str(reject["text"]).split())
        note(f"{reject['file']}:{reject['line']}: {reject['reason']}: {text}")
    if rejects:
        note(_AFTER_REJECTS)


def note_rejects(summary: Mapping[str, Any]) -> None:
    """Print the rejected records, skipped files and warnings on standard error."""
    _note_rejected_records(summary["rejects"])
    for passed in summary["passed_over"]:
        note(f"{passed['file']} was skipped: {passed['why']}")
    for left in summary["not_carried_out"]:
        note(f"{left['file']}:{left['line']}: {left['text']} was not applied: {left['why']}")
    for x in summary["warnings"]:
        note(f"{x['file']}:{x['line']}: warning: {x['text']} {x['why']}")
    for table, count in summary["for_everybody"].items():
        note(
            f"{count:,} row(s) in {table} come from the full repositories and apply to all "
            "queue managers"
        )
    for conflict in summary["disagreements"]:
        subject = f"{conflict['name']} of {conflict['qmgr']} in {conflict['cluster']}"
        who, what = (", ".join(conflict[x]) for x in ("observers", "columns"))
        note(f"{who} disagree on {what} for {subject}, and no CLUSDATE shows which is newer")
    if summary["rebuilt"]:
        note(f"snapshot {summary['snapshot_id']} was rebuilt because its base has changed")
    for name in summary["stale"]:
        note(
            f"snapshot {name} is based on an older version of {summary['snapshot_id']}; "
            "ingest it again to update it"
        )
    if not summary["written"]:
        note(
            f"snapshot {summary['snapshot_id']} was not created: the files contain nothing "
            "that affects routing"
        )
