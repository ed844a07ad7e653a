"""Turn the stored scrapes of channel status into the statuses that they show (SEMANTICS S5)."""

from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime
from itertools import groupby
from operator import itemgetter
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.traffic.events import Origin
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, STATUS_TIERS, TIER_OF_WAITING
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import STATUS_EVENTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ORIGIN
from clwl_spark.tables.timestamps import LAST, from_epoch_micros

IS_SCRAPE: Final = pc.field(ORIGIN).isin([Origin.SCRAPE.value])
_DOWN: Final = [status for status, tier in STATUS_TIERS.items() if tier >= TIER_OF_WAITING]
_WORKING: Final = [status for status, tier in STATUS_TIERS.items() if tier == 1]


class ScrapeTimes(Sequence[datetime]):
    """A sender's scrape times in order. Few are ever needed, so each is converted on demand."""

    def __init__(self, micros: NDArray[np.int64]) -> None:
        self.micros = micros

    def __len__(self) -> int:
        return len(self.micros)

    def __getitem__(self, position: Any) -> Any:  # noqa: ANN401
        if isinstance(position, slice):
            return ScrapeTimes(self.micros[position])
        return from_epoch_micros(int(self.micros[position]))


def scrape_times(lake: Lake) -> dict[str, ScrapeTimes]:
    """Return the times of each queue manager's stored scrapes."""
    # Each scrape has one row without a channel.
    rows = lake.in_memory(STATUS_EVENTS.name, c.CHANNEL, [""], names=[c.QMGR, AT, ORIGIN])
    by_qmgr = rows.filter(IS_SCRAPE).group_by(c.QMGR).aggregate([(AT, "list")])
    return {
        qmgr.as_py(): ScrapeTimes(np.unique(times.values.cast(pa.int64())))
        for qmgr, times in zip(by_qmgr[c.QMGR], by_qmgr[f"{AT}_list"], strict=True)
    }


def scraped_statuses(events: pa.Table) -> pa.Table:
    """Return each sender's status in each scrape, from the rows of `status_events`.

    A status such as BINDING is left out, because a channel that is retrying has it too. A sender
    that was down, and is missing from the next scrape, has become inactive.
    """
    scrapes = events.filter(IS_SCRAPE)
    is_sender = pc.field(c.CHANNEL) != ""
    settled = scrapes.filter(is_sender & pc.field(c.STATUS).isin([*_DOWN, *_WORKING]))

    # Only the channels that were ever down have to be followed from scrape to scrape.
    down = scrapes.filter(pc.field(c.STATUS).isin(_DOWN))
    followed = scrapes.filter(
        pc.field(c.QMGR).isin(pc.unique(down[c.QMGR]))
        & (~is_sender | pc.field(c.CHANNEL).isin(pc.unique(down[c.CHANNEL])))
    )
    rows = _near_trouble(followed).sort_by([(c.QMGR, "ascending"), (AT, "ascending")]).to_pylist()
    outages: dict[str, dict[str, Row]] = defaultdict(dict)
    ended = []
    for (qmgr, time), group in groupby(rows, itemgetter(c.QMGR, AT)):
        scrape = {row[c.CHANNEL]: row for row in group}
        end = {AT: time, c.STATUS: DEFAULT_STATUS, c.SOURCE: next(iter(scrape.values()))[c.SOURCE]}
        ended += [row | end for channel, row in outages[qmgr].items() if channel not in scrape]
        outages[qmgr] = {
            channel: row
            for channel, row in scrape.items()
            if row[c.STATUS] in _DOWN
            or (channel in outages[qmgr] and row[c.STATUS] not in _WORKING)
        }
    return pa.concat_tables([settled, pa.Table.from_pylist(ended, scrapes.schema)])


def _near_trouble(scrapes: pa.Table) -> pa.Table:
    """Return the scrapes in which a channel does not work, and the next of the same sender."""
    is_trouble = (pc.field(c.CHANNEL) != "") & ~pc.field(c.STATUS).isin(_WORKING)
    parts = [scrapes.slice(0, 0)]
    for qmgr in pc.unique(scrapes[c.QMGR]).to_pylist():
        own = scrapes.filter(pc.field(c.QMGR) == qmgr)
        times = _micros(own)
        distinct = np.unique(times)
        is_troubled = np.isin(distinct, _micros(own.filter(is_trouble)))
        needed = distinct[is_troubled | np.roll(is_troubled, 1)]
        parts.append(own.filter(np.isin(times, needed)))
    return pa.concat_tables(parts)


def _micros(rows: pa.Table) -> NDArray[np.int64]:
    return np.asarray(rows[AT].cast(pa.int64()))


class ScrapedOutages:
    """The `scraped_statuses` that show a channel down. Each lasts until that channel's next."""

    def __init__(self, statuses: pa.Table) -> None:
        self._down = statuses.filter(pc.field(c.STATUS).isin(_DOWN))
        self._since = _micros(self._down)
        self._until = np.full(len(self._since), LAST)
        numbered = self._down.append_column("row", pa.array(np.arange(len(self._since))))
        channels = numbered.group_by([c.QMGR, c.CHANNEL]).aggregate([("row", "list")])
        for qmgr, channel, rows in column_tuples(channels, c.QMGR, c.CHANNEL, "row_list"):
            is_own = (pc.field(c.QMGR) == qmgr) & (pc.field(c.CHANNEL) == channel)
            times = np.append(np.sort(_micros(statuses.filter(is_own))), LAST)
            self._until[rows] = times[np.searchsorted(times, self._since[rows], side="right")]

    def before(self, time: int) -> list[Row]:
        """Return the senders that are down in their last scrape before a time."""
        is_down = (self._since < time) & (time <= self._until)
        return self._down.filter(is_down).to_pylist() if is_down.any() else []
