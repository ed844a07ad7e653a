"""Record when each queue manager's DISPLAY CHSTATUS was saved. Source: SEMANTICS S11.

A status that shows no change becomes no snapshot, and old files can be deleted. So only this record
shows that such files came on a schedule, and when they stopped.
"""

import json
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from itertools import groupby
from typing import Final

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.saves import Save, read_saves
from clwl_spark.rows import group_by
from clwl_spark.snapshots.archive.grouping import Entry, dumps_among
from clwl_spark.tables import STATUS_SAVES
from clwl_spark.tables.timestamps import DAY, HOUR, from_epoch_micros, to_epoch_micros

_ONE_RUN: Final = timedelta(hours=1)
_LATEST_ZONE: Final = timedelta(hours=14)


def record_saves(lake: Lake, entries: Sequence[Entry], qmgrs: Collection[str]) -> None:
    """Add the saves among a job's files, for the senders that have ever had one between dumps.

    `qmgrs` are looked for in the path of a file that names no queue manager.
    """
    found: dict[str, list[Save]] = defaultdict(list)
    for qmgr, save in _saves_among(entries, qmgrs):
        found[qmgr].append(save)
    stored = read_saves(lake) if found else {}

    rows = []
    for qmgr, new in found.items():
        old = stored.get(qmgr, [])
        if not (old or any(save.is_between_dumps for save in new)):
            continue
        by_hour = groupby(sorted([*old, *new]), lambda save: save.time // HOUR)
        firsts = [next(saves) for _, saves in by_hour]
        changed_days = {save.time // DAY for save in set(firsts).difference(old)}
        by_day = group_by(firsts, lambda save: save.time // DAY)
        rows += [
            (qmgr, from_epoch_micros(day * DAY), json.dumps(by_day[day])) for day in changed_days
        ]
    if rows:
        lake.merge(STATUS_SAVES.name, lake.arrow_rows(STATUS_SAVES.name, rows))


def _saves_among(entries: Sequence[Entry], qmgrs: Collection[str]) -> Iterator[tuple[str, Save]]:
    dump_times = sorted(dump.time for dump in dumps_among(entries))
    # A file from the future would hide that the real ones have stopped.
    latest = datetime.now(UTC) + _LATEST_ZONE
    statuses = (
        entry for entry in entries if entry.document.channels_down is not None and entry.has_clock
    )
    for series in group_by(statuses, lambda entry: entry.series).values():
        senders = series[0].document.qmgrs or list(filter(series[0].is_about, qmgrs))
        for entry in series:
            time = entry.time.replace(tzinfo=entry.zone or UTC)
            if time > latest:
                continue
            position = bisect_left(dump_times, entry.time)
            nearest_dumps = dump_times[max(position - 1, 0) : position + 1]
            save = Save(
                to_epoch_micros(time),
                has_zone=bool(entry.zone) or entry.is_utc,
                is_between_dumps=all(abs(dump - entry.time) > _ONE_RUN for dump in nearest_dumps),
                channels_down=entry.document.channels_down or 0,
            )
            yield from ((sender, save) for sender in senders)
