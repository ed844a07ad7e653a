"""Keep `cw.route` and `cw.check` from using a snapshot that the daily job would quarantine.

Only the built-in gates of severity error can quarantine. They run here without Great Expectations,
which takes seconds to import.
"""

from clwl_spark.errors import GateError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.listing import unchecked_snapshots
from clwl_spark.lakehouse.validate.findings import quarantine_findings
from clwl_spark.mq.read.records import Reject
from clwl_spark.routing.router import Snapshots
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import INGEST_REJECTS
from clwl_spark.tables import columns as c


def check_unchecked(snapshots: Snapshots) -> None:
    """Raise `GateError` if a snapshot that no validation has passed fails a quarantining gate."""
    source = snapshots.source
    # A snapshot that continues another differs from it only in the status of channels.
    names = [
        ref.snapshot_id
        for ref in snapshots.refs
        if not ref.continues and ref.snapshot_id not in snapshots.checked
    ]
    if names and isinstance(source, Lake):
        snapshots.checked.update(set(names).difference(unchecked_snapshots(source)))

    for name in names:
        if name in snapshots.checked:
            continue
        rows = source.in_memory(INGEST_REJECTS.name, c.SNAPSHOT_ID, [name]).to_pylist()
        rejects = [Reject(row["file"], row["line"], row["text"], row[c.REASON]) for row in rows]
        findings = quarantine_findings(Snapshot.of(source, name), rejects)
        if findings:
            first = findings[0]
            raise GateError(
                f"snapshot {name} fails the gate {first.kind}, so routes under it could be wrong. "
                f"{first.summary.removesuffix('.')}. topology.validate() lists all failures and "
                "their fixes"
            )
        snapshots.checked.add(name)
