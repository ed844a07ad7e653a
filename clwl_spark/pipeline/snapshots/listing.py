"""The list of a lake's snapshots, with their sizes."""

from collections import Counter
from dataclasses import dataclass
from datetime import datetime
from functools import reduce
from typing import Any, Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.inspection import CONTENT, WRITABLE
from clwl_spark.tables import SNAPSHOT_CHANGES, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.moments import moment_text
from clwl_spark.tables.stored_changes import ADDED, CHANGE, REMOVED

_MORE: Final = {ADDED: 1, REMOVED: -1}


@dataclass(frozen=True, slots=True)
class SnapshotEntry:
    """One snapshot, as `clwl snapshots` lists it.

    Attributes:
        snapshot_id: its name.
        valid_from: in force from this moment, UTC.
        status: VALID or QUARANTINED.
        being_written: withdrawn because its rows are being replaced, or that was interrupted.
        source: where it was read from.
        base: the snapshot that it was made from, None = none.
        base_changed: whether that one has changed since, so that this one is not what the texts
            would make of it now.
        loaded_at: when it was written, UTC; None = not known.
        rows: rows by table; `ingest_rejects` counts the pieces that could not be used.
        replaced_by: a later snapshot with the same start, which routing uses instead.
    """

    snapshot_id: str
    valid_from: datetime | None
    status: str | None
    being_written: bool
    source: str | None
    base: str | None
    base_changed: bool
    loaded_at: datetime | None
    rows: dict[str, int]
    replaced_by: str | None = None

    def to_json(self) -> dict[str, Any]:
        """Its part of the document of `clwl snapshots --json`."""
        return {
            "snapshot_id": self.snapshot_id,
            "valid_from": self.valid_from and moment_text(self.valid_from),
            "status": self.status,
            "being_written": self.being_written,
            "source": self.source,
            "base": self.base,
            "base_changed": self.base_changed,
            "loaded_at": self.loaded_at and moment_text(self.loaded_at),
            "rows": self.rows,
            "replaced_by": self.replaced_by,
        }


def list_snapshots(lake: Lake) -> list[SnapshotEntry]:
    """All snapshots, in the order in which they come into force."""
    counts = _counts(lake)
    rows = {x[c.SNAPSHOT_ID]: x for x in lake.in_memory(SNAPSHOTS.name).to_pylist()}
    ordered = snapshot_catalog(lake).ordered if rows else ()
    replaced_by = {x.snapshot_id: x.replaced_by for x in ordered}
    return [
        SnapshotEntry(
            snapshot_id=head[c.SNAPSHOT_ID],
            valid_from=head[c.VALID_FROM],
            status=head[c.STATUS],
            being_written=bool(head[c.BEING_WRITTEN]),
            source=head[c.SOURCE],
            base=head[c.BASE],
            base_changed=is_stale(
                head[c.LOADED_AT],
                head[c.BASE_LOADED_AT],
                rows[head[c.BASE]][c.LOADED_AT] if head[c.BASE] in rows else None,
            ),
            loaded_at=head[c.LOADED_AT],
            rows={name: counts.get((head[c.SNAPSHOT_ID], name), 0) for name in WRITABLE},
            replaced_by=replaced_by[head[c.SNAPSHOT_ID]],
        )
        for head in (rows[x] for x in replaced_by if x in rows)
    ]


def is_stale(
    made_at: datetime | None, base_then: datetime | None, base_now: datetime | None
) -> bool:
    """Whether the base of a snapshot has changed since the snapshot was made of it.

    Args:
        made_at: `loaded_at` of the snapshot.
        base_then: its `base_loaded_at`; None = not known.
        base_now: `loaded_at` of its base; None = it is not there.
    """
    if base_now is None:
        return False
    if base_then is not None:
        return base_then != base_now
    return made_at is not None and base_now > made_at


def _counts(lake: Lake) -> dict[tuple[str, str], int]:
    """Rows by (snapshot, table); those of a timeline are counted by their changes."""
    frames = [
        lake.stored(name).groupBy(c.SNAPSHOT_ID).count().select(F.lit(name).alias("of"), "*")
        for name in WRITABLE
    ]
    counts = Counter(
        {
            (row[c.SNAPSHOT_ID], row["of"]): row["count"]
            for row in reduce(DataFrame.unionByName, frames).collect()
        }
    )
    steps = lake.steps()
    more: Counter[tuple[str, str]] = Counter()
    for row in lake.in_memory(SNAPSHOT_CHANGES.name).to_pylist() if steps else ():
        more[row[c.SNAPSHOT_ID], row[c.TABLE]] += _MORE.get(row[CHANGE], 0)
    before: dict[str, str] = {}
    for name, step in steps.items():
        base = before.get(step.root, step.root)
        for table in CONTENT:
            counts[name, table] = counts[base, table] + more[name, table]
        before[step.root] = name
    return counts
