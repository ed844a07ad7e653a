"""Keep `paths` and `path_counts` equal to the rows of `outcomes` and `hops`.

An operation updates the counts only if its own commits are the only new ones, and then writes a
mark. In every other case, such as after a kill, it leaves the counts and the mark alone. Readers
then take the changed put times from the detail, until `refresh_counts` replaces their counts. So no
message is counted twice.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.recount import bucket_start, recount, whole_buckets
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import (
    Mark,
    Version,
    add_pending,
    current_versions,
    note_append,
    read_mark,
    write_mark,
)
from clwl_spark.lakehouse.store.time_ranges import END, NEVER, TimeRanges
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import COUNT_MARKS, HOPS, OUTCOMES, PATH_COUNTS, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET, FIRST_PUT, LAST_PUT, PATH_ID
from clwl_spark.tables.published import PUBLISHED_MARKS
from clwl_spark.tables.timestamps import FIRST

COUNT_TABLES: Final = (PATHS, PATH_COUNTS, COUNT_MARKS)
_WATCHED: Final = (OUTCOMES, HOPS, PATH_COUNTS)


@dataclass(frozen=True, slots=True)
class CountUpdate:
    """The state of a lake's counts before an operation changes its messages' results.

    Attributes:
        versions: those of the watched tables.
        outdated: the put times whose counts were already out of date.
        last: the mark, which records the versions that the stored counts are valid for.
    """

    lake: Lake
    versions: Mapping[str, Version]
    outdated: TimeRanges
    last: Mark

    @classmethod
    def begin(cls, lake: Lake) -> "CountUpdate":
        """Note the tables' versions, and the put times whose counts are already out of date."""
        # Versions come first, so that a concurrent commit is among the outdated times.
        versions = current_versions(lake, _WATCHED)
        mark = read_mark(lake, COUNT_MARKS)
        # If no table has changed since the mark, their logs need not be read.
        outdated = mark.pending if mark.versions == versions else mark.outdated(lake)
        # A new lake has no mark yet, but no messages either, so nothing is out of date.
        is_new_lake = not mark.versions and all(
            version.number <= 0 and not lake.count(table) for table, version in versions.items()
        )
        if is_new_lake:
            outdated = NEVER
        return cls(lake, versions, outdated.rounded(BUCKET), mark)

    def store(
        self,
        changed: Collection[str],
        rows: tuple[DataFrame | pa.Table, DataFrame | pa.Table] | None = None,
        replaces: TimeRanges = NEVER,
    ) -> bool:
        """Store rows of `paths` and `path_counts`, unless another writer has intervened.

        Args:
            changed: the tables to which the operation has made one commit each.
            rows: the new paths and their counts; None if there are none.
            replaces: the put times whose earlier counts are deleted.

        Returns:
            Whether the counts were stored and marked as valid.
        """
        lake = self.lake
        # Drop what is cached about the tables, so that other writers' commits are seen.
        lake.look_again()
        versions = current_versions(lake, _WATCHED)
        for table, before in self.versions.items():
            own_commits = int(table in changed)
            after = versions[table]
            if after.table_id != before.table_id or after.number != before.number + own_commits:
                return False

        counts = lake.arrow_schema(PATH_COUNTS.name).empty_table()
        if rows:
            paths, counts = rows
            _add_paths(lake, paths)
        if replaces:
            lake.replace_times(PATH_COUNTS.name, counts, replaces)
        else:
            lake.append(PATH_COUNTS.name, counts)
        appended = rows[1] if rows and changed and not replaces else None
        return self._mark_as_valid(versions, replaces, appended)

    def _mark_as_valid(
        self,
        versions: Mapping[str, Version],
        replaced: TimeRanges,
        appended: DataFrame | pa.Table | None,
    ) -> bool:
        """Write the mark for the counts just stored; return False if another writer intervened.

        `versions` are those from before they were stored, and `replaced` the times they replace.
        `appended` has the counts if the operation has only added messages.
        """
        lake = self.lake
        # Each table got at most one commit from here, so a further one is another writer's.
        written = current_versions(lake, [PATH_COUNTS])
        if any(version.number > versions[table].number + 1 for table, version in written.items()):
            return False
        # The times that were out of date before stay pending, unless they have just been replaced.
        pending = self.outdated & ~replaced
        add_pending(lake, PUBLISHED_MARKS, replaced | _times_of(appended))
        write_mark(lake, COUNT_MARKS, Mark({**versions, **written}, pending, self.last.number + 1))
        if isinstance(appended, pa.Table):  # The backlogs ask next what these commits changed.
            puts = pa.chunked_array([*appended[FIRST_PUT].chunks, *appended[LAST_PUT].chunks])
            hops, counts = HOPS.name, PATH_COUNTS.name
            note_append(lake, hops, self.versions[hops], versions[hops], puts)
            note_append(lake, counts, versions[counts], written[counts], appended[c.PUT_TIME])
        for table in written:
            lake.backend.compact_small_files(table)
        return True


def _times_of(counts: DataFrame | pa.Table | None) -> TimeRanges:
    """Return the buckets that have rows in some counts."""
    if counts is None:
        return NEVER
    is_frame = isinstance(counts, DataFrame)
    rows: pa.Table = to_arrow(counts.select(c.PUT_TIME).distinct()) if is_frame else counts
    starts = rows[c.PUT_TIME].cast(pa.int64()).unique().drop_null()
    return whole_buckets(starts.to_pylist())


def _add_paths(lake: Lake, paths: DataFrame | pa.Table) -> None:
    """Append the paths that are not stored yet."""
    if isinstance(paths, DataFrame):
        stored = lake.read(PATHS.name).select(PATH_ID).distinct()
        lake.append(PATHS.name, paths.join(stored, PATH_ID, "left_anti"))
        return
    # A path belongs to one snapshot, so only the IDs of these snapshots are read.
    snapshots = paths[c.SNAPSHOT_ID].unique().to_pylist()
    ids = lake.in_memory(PATHS.name, c.SNAPSHOT_ID, snapshots, names=[PATH_ID])[PATH_ID]
    is_stored = pc.is_in(paths[PATH_ID], ids.combine_chunks())
    lake.append(PATHS.name, paths.filter(pc.invert(is_stored)))


def refresh_counts(lake: Lake) -> bool:
    """Count the routed messages whose counts are missing or outdated; return whether any were."""
    mark = read_mark(lake, COUNT_MARKS)
    is_routed = mark.versions or lake.count(OUTCOMES.name)
    if not (is_routed and lake.exists(OUTCOMES.name) and mark.outdated(lake)):
        return False
    lake.create(COUNT_TABLES)
    replace_counts(lake, CountUpdate.begin(lake).outdated)
    return True


def replace_counts(lake: Lake, buckets: TimeRanges) -> None:
    """Count some buckets again from the detail."""
    if not buckets:
        return
    for times in _parts(lake, buckets):
        # Each part frees the memory of its queries and checkpoints before the next starts.
        with queries_released(lake.spark), releasing():
            update = CountUpdate.begin(lake)
            # If another writer has intervened, the remaining times stay out of date until the next
            # refresh.
            if not update.store(changed=(), rows=recount(lake, times), replaces=times):
                return


def _parts(lake: Lake, times: TimeRanges) -> list[TimeRanges]:
    """Divide put times into parts that are counted and committed one after another.

    Each part consists of whole buckets, and ends once it has `lake.max_joined_rows` hops, or
    outcomes if there are more of those.
    """
    limit = lake.max_joined_rows
    if not limit:
        return [times]
    table = max((HOPS.name, OUTCOMES.name), key=lake.count)
    if lake.count(table) <= limit:
        return [times]

    rows = lake.read_times(table, times).dropna(subset=[c.PUT_TIME])
    buckets = rows.groupBy(bucket_start(F.col(c.PUT_TIME), BUCKET).alias("start")).count()
    starts = [FIRST]
    rows_in_part = 0
    for start, count in sorted(buckets.collect()):
        if rows_in_part >= limit:
            starts.append(start)
            rows_in_part = 0
        rows_in_part += count
    return [times & TimeRanges.of([part]) for part in pairwise([*starts, END])]
