"""`clwl snapshots`: the states of the cluster that the lake has."""

from clwl_spark.cli.commands.snapshots import SnapshotsWords
from clwl_spark.cli.options import Common
from clwl_spark.cli.screen import note
from clwl_spark.cli.work import at_work
from clwl_spark.render.snapshots import snapshots_table
from clwl_spark.services.route import stale_note
from clwl_spark.services.snapshots import footprint, snapshots


def run(common: Common, options: SnapshotsWords) -> int:
    """Drop a snapshot if one is named, list the others, and return the exit code."""
    with at_work("snapshots", common, uses=footprint(options.drop)) as work:
        result = snapshots(work.context, options.drop)
        if options.drop is not None:
            names = ", ".join(result.based_on_dropped)
            rest = f"; snapshots based on it keep their rows: {names}" if names else ""
            note(f"snapshot {options.drop} was dropped{rest}")
        for cause in result.stale[:1]:
            note(stale_note(cause))
        work.screen.document(result.to_json())
        work.screen.show(snapshots_table(result.snapshots))
    return 0
