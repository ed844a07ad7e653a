"""`clwl export`: a snapshot as texts that MQ, and `clwl ingest`, can read."""

import sys
from dataclasses import replace

from clwl_spark.cli.commands.export import ExportWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.screen import note
from clwl_spark.cli.work import at_work
from clwl_spark.errors import UsageError
from clwl_spark.render.snapshots import export_table
from clwl_spark.services.export import FOOTPRINT, ExportOptions, export


def run(common: Common, words: ExportWords) -> int:
    """Export the snapshot, report what MQSC cannot express, and return the exit code."""
    to_output = str(words.out) == "-"
    options = service_options(ExportOptions, words, out=None if to_output else words.out)
    if to_output and common.as_json:
        raise UsageError("--out - and --json both write to standard output; remove one of them")
    # MQSC on standard output must not be mixed with anything else.
    shown = replace(common, quiet=common.quiet or to_output)
    with at_work("export", shown, uses=FOOTPRINT) as work:
        result = export(work.context, options)
        for text in result.summary.texts:
            work.screen.write(text)
        for row in result.summary.left_out:
            note(f"not exported: {row}")
        document = result.to_json()
        work.screen.document(document)
        work.screen.show(export_table(document))
    sys.stdout.flush()
    return 0
