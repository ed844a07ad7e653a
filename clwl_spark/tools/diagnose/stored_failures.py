"""Find the routed messages of a lake that failed like one that the user reports.

A snapshot cannot show a failure that only lasted during an outage, such as a transmission queue
that a backlog filled. The lake has stored it, under the snapshot of that time.
"""

from datetime import UTC
from functools import cached_property
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.dispositions import complete_hops, stored_ending
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.model import Ending
from clwl_spark.rows import Row
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import HOPS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import NOT_PREDICTED
from clwl_spark.tables.counts import LAST_PUT, NOT_FOLLOWED, WEIGHT
from clwl_spark.tables.hops import CAUSE, COPIES, ENDING_COLUMNS, ENDING_ID, FINAL
from clwl_spark.tools.diagnose.failures import Failure, StoredFailure
from clwl_spark.tools.shared.latest_fixes import LatestSnapshot

_NAMES: Final = (c.OBJECT_NAME, c.OBJECT_QMGR, c.DEST_OBJECT, c.DEST_QMGR)
_MAX_ROWS: Final = 10_000
"""Applications can put to a new name each time, so the rows could be as many as the messages."""


class StoredFailures:
    """The failures of a lake's period. They are only read if the evidence has a failure."""

    def __init__(self, lake: Lake, latest: LatestSnapshot) -> None:
        self._lake = lake
        self._latest = latest

    def like(self, failure: Failure) -> list[StoredFailure]:
        """Return the failures with the same reason, queue manager and name, the latest first."""
        by_ending: dict[Ending, list[Row]] = {}
        for ending, row in self._rows:
            if _is_like(failure, ending, row):
                by_ending.setdefault(ending, []).append(row)
        found = [
            StoredFailure(
                self._latest.current_ending(ending),
                round(sum(row[WEIGHT] for row in rows)),
                min(row[c.PUT_TIME] for row in rows).astimezone(UTC),
                max(row[LAST_PUT] for row in rows).astimezone(UTC),
            )
            for ending, rows in by_ending.items()
        ]
        return sorted(found, key=lambda stored: stored.last_put, reverse=True)

    @cached_property
    def _rows(self) -> list[tuple[Ending, Row]]:
        """The failed messages, summed by their ending and by the names of their last put."""
        if self._lake.memory is not None or not self._lake.exists(HOPS.name):
            return []
        completed = complete_hops(read_counts(self._lake))
        has_reason = F.col(ENDING_COLUMNS["reason"]) != 0
        # These two causes only say that the real one is not known.
        has_cause = ~F.col(CAUSE).isin(NOT_FOLLOWED, NOT_PREDICTED)
        endings = completed.endings().where(has_reason & has_cause & (F.col(COPIES) > 0))
        failed = endings.join(completed.hops.drop(*FINAL, c.CHANNEL), ENDING_ID)
        sums = failed.groupBy(*ENDING_COLUMNS.values(), *_NAMES).agg(
            F.sum(F.col(WEIGHT) * F.col(COPIES)).alias(WEIGHT),
            F.min(c.PUT_TIME).alias(c.PUT_TIME),
            F.max(LAST_PUT).alias(LAST_PUT),
        )
        largest = sums.orderBy(F.desc(WEIGHT), *_NAMES).limit(_MAX_ROWS)
        return [(stored_ending(row), row) for row in to_arrow(largest).to_pylist()]


def _is_like(failure: Failure, ending: Ending, hop: Row) -> bool:
    """Return whether stored messages failed as the reported one did. `hop` has their last put."""
    put = failure.put
    disposition = Disposition.REFUSED if failure.queue is None else Disposition.DEAD_LETTERED
    # A dead letter's header has the names that the channel put to, or those that they resolved to.
    return (
        (ending.reason, ending.disposition) == (failure.reason, disposition)
        and put.qmgr in ("", ending.qmgr)
        and put.object_name in (hop[c.OBJECT_NAME], hop[c.DEST_OBJECT])
        and put.object_qmgr in ("", ending.qmgr, hop[c.OBJECT_QMGR], hop[c.DEST_QMGR])
    )
