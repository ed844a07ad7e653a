"""Turn the stored scrapes of channel status into the statuses that they show (SEMANTICS S5)."""

from collections import defaultdict
from datetime import datetime
from itertools import groupby
from operator import itemgetter
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.traffic.events import Origin
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, STATUS_TIERS, TIER_OF_WAITING
from clwl_spark.rows import Row
from clwl_spark.store.lake import Lake
from clwl_spark.tables import STATUS_EVENTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ORIGIN

IS_SCRAPE: Final = pc.field(ORIGIN).isin([Origin.SCRAPE.value])
_DOWN: Final = [status for status, tier in STATUS_TIERS.items() if tier >= TIER_OF_WAITING]
_WORKING: Final = [status for status, tier in STATUS_TIERS.items() if tier == 1]


def scrape_times(lake: Lake) -> dict[str, list[datetime]]:
    """Return the times of each queue manager's stored scrapes, in order."""
    if not lake.exists(STATUS_EVENTS.name):
        return {}
    scrapes = lake.in_memory(STATUS_EVENTS.name).filter(IS_SCRAPE & (pc.field(c.CHANNEL) == ""))
    rows = scrapes.group_by(c.QMGR).aggregate([(AT, "distinct")]).to_pylist()
    return {row[c.QMGR]: sorted(row[f"{AT}_distinct"]) for row in rows}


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
    rows = followed.sort_by([(c.QMGR, "ascending"), (AT, "ascending")]).to_pylist()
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


def outages_before(statuses: pa.Table, time: int) -> pa.Table:
    """Return the last of the `scraped_statuses` before a time, for each sender that is down."""
    earlier = statuses.filter(pc.field(AT).cast(pa.int64()) < time)
    latest = earlier.group_by([c.QMGR, c.CHANNEL]).aggregate([(AT, "max")])
    latest = latest.rename_columns({f"{AT}_max": AT})
    last_rows = earlier.join(latest, [c.QMGR, c.CHANNEL, AT], join_type="left semi")
    return last_rows.filter(pc.field(c.STATUS).isin(_DOWN))
