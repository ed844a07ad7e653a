"""`clwl collect`: ask the queue managers, and ingest their replies if there is a lake."""

# Spark is imported only if there is a lake.
# ruff: noqa: PLC0415

import shlex
import sys
from collections.abc import Iterator

from clwl_spark.cli.commands.collect import CollectWords
from clwl_spark.cli.exit_codes import ANYTHING_ELSE
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.screen import Screen, note
from clwl_spark.errors import GateError, UsageError
from clwl_spark.logs import start_logs
from clwl_spark.services.collect import Collection, CollectOptions, collect, ingest_collection
from clwl_spark.settings import read_settings
from clwl_spark.snapshots.collect.client import script


def run(common: Common, words: CollectWords) -> int:
    """Collect, report each gap, and return the exit code."""
    screen = Screen(sys.stdout, as_json=common.as_json, quiet=common.quiet)
    if words.script:
        screen.document({"script": script()})
        screen.write("" if common.as_json else script())
        return 0
    if words.inventory is None:
        raise UsageError(
            "no inventory was specified. Pass the YAML file that lists your queue managers, or "
            "use --script to print the DISPLAY commands"
        )
    options = service_options(CollectOptions, words)
    # Not `cli.work`, which imports Spark: collecting without a lake does not need it.
    given = {"lake": common.lake, "catalog": common.catalog, "log": common.log}
    settings = read_settings(common.config, common.assignments, given)
    has_lake = bool(settings.lake or settings.catalog)
    if not has_lake and (options.snapshot or options.always):
        raise UsageError(
            "--snapshot and --always store the collected configuration in a lake, but none was "
            "specified. Add --lake or --catalog"
        )
    start_logs(
        "collect", settings.log, quiet=common.quiet, verbose=common.verbose, with_spark=False
    )
    with screen.progress("collecting") as progress:
        collection = collect(options, progress)
    for result in collection.replies.qmgrs:
        if result.gap:
            note(f"{result.qmgr} was not collected: {result.gap}")
        for refusal in result.refused:
            note(f"warning: {result.qmgr}: {refusal}")
    if has_lake and collection.replies.answered:
        _ingest(common, collection)
    else:
        _show(screen, collection)
    if not collection.replies.answered:
        return ANYTHING_ELSE
    return GateError.exit_code if collection.failed else 0


def _ingest(common: Common, collection: Collection) -> None:
    from clwl_spark.cli.handlers.ingest import note_rejects
    from clwl_spark.cli.work import at_work
    from clwl_spark.render.snapshots import ingest_table

    with at_work("collect", common, uses=collection.footprint()) as work:
        with work.progress("ingesting") as context:
            collection = ingest_collection(context, collection)
        _show(work.screen, collection)
        if collection.ingest:
            summary = collection.ingest.to_json()
            gaps = {str(collection.replies.folder / x.file) for x in collection.replies.gaps}
            rejects = [x for x in summary["rejects"] if x["file"] not in gaps]
            note_rejects({**summary, "rejects": rejects})
            work.screen.show(ingest_table(summary))


def _show(screen: Screen, collection: Collection) -> None:
    screen.document(collection.to_json())
    screen.show(*_summary(collection))


def _summary(collection: Collection) -> Iterator[str]:
    replies = collection.replies
    count = f"{len(replies.answered):,} of {len(replies.qmgrs):,} queue manager(s)"
    yield f"Collected {count} into {replies.folder}"
    if replies.gaps:
        yield f"Not collected, so their view is unknown: {', '.join(x.qmgr for x in replies.gaps)}"
    if collection.last_known:
        yield f"Definitions kept from the previous snapshot: {', '.join(collection.last_known)}"
    if collection.deleted_files:
        yield f"Deleted {collection.deleted_files:,} file(s) older than {collection.options.keep}"
    if collection.is_unchanged:
        yield f"Nothing changed since snapshot {collection.snapshot_id}, so none was created."
    elif replies.answered and not collection.ingest:
        words = ["clwl", "ingest", str(replies.folder), "--snapshot", replies.folder.name]
        yield f"To create a snapshot: {shlex.join(words)} --lake LAKE"
