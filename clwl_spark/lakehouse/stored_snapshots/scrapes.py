"""Turn the stored scrapes of channel status into the statuses that they show (SEMANTICS S5)."""

from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.traffic.events import Origin
from clwl_spark.mq.vocabulary import STATUS_TIERS, TIER_OF_WAITING
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import STATUS_EVENTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ORIGIN
from clwl_spark.tables.timestamps import LAST, from_epoch_micros, to_epoch_micros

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


class Listings(NamedTuple):
    """The times of the scrapes that list a channel, in order, and whether each shows it down."""

    times: NDArray[np.int64]
    is_down: NDArray[np.bool_]


def _stored_scrapes(lake: Lake, *names: str) -> pa.Table:
    return lake.in_memory(STATUS_EVENTS.name, ORIGIN, [Origin.SCRAPE.value], names=names)


def scrape_times(lake: Lake) -> dict[str, ScrapeTimes]:
    """Return the times of each queue manager's stored scrapes that list a sending channel."""
    rows = _stored_scrapes(lake, c.QMGR, AT)
    by_qmgr = rows.group_by(c.QMGR).aggregate([(AT, "list")])
    return {
        qmgr.as_py(): ScrapeTimes(np.unique(times.values.cast(pa.int64())))
        for qmgr, times in zip(by_qmgr[c.QMGR], by_qmgr[f"{AT}_list"], strict=True)
    }


def first_listings(lake: Lake) -> dict[tuple[str, str], int]:
    """Return when a scrape first listed each (queue manager, channel), in microseconds."""
    rows = _stored_scrapes(lake, c.QMGR, c.CHANNEL, AT)
    firsts = rows.group_by([c.QMGR, c.CHANNEL]).aggregate([(AT, "min")])
    listed = column_tuples(firsts, c.QMGR, c.CHANNEL, f"{AT}_min")
    return {(qmgr, channel): to_epoch_micros(time) for qmgr, channel, time in listed}


def channel_listings(lake: Lake) -> dict[str, dict[str, Listings]]:
    """Return when each sending channel was scraped, by queue manager and channel."""
    rows = _stored_scrapes(lake, c.QMGR, c.CHANNEL, AT, c.STATUS)
    times = _micros(rows)
    is_down = np.asarray(pc.is_in(rows[c.STATUS], pa.array(_DOWN)))
    numbered = rows.append_column("row", pa.array(np.arange(len(times))))
    groups = numbered.group_by([c.QMGR, c.CHANNEL]).aggregate([("row", "list")])
    listings: dict[str, dict[str, Listings]] = defaultdict(dict)
    keys = column_tuples(groups, c.QMGR, c.CHANNEL)
    for (qmgr, channel), numbers in zip(keys, groups["row_list"], strict=True):
        own = np.asarray(numbers.values)
        distinct, first = np.unique(times[own], return_index=True)
        listings[qmgr][channel] = Listings(distinct, is_down[own[first]])
    return listings


def scraped_statuses(events: pa.Table) -> pa.Table:
    """Return each sender's status in each scrape, from the rows of `status_events`.

    A status such as BINDING is left out, because a channel that is retrying has it too. A scrape
    that lacks a channel shows nothing about it, because the exporter may not monitor it.
    """
    is_settled = pc.field(c.STATUS).isin([*_DOWN, *_WORKING])
    return events.filter(IS_SCRAPE & is_settled)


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
