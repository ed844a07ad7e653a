"""Derive a day's rows of `traffic` and `host_load`."""

import math
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import date
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.answers.days import midnights
from clwl_spark.lakehouse.answers.endings import (
    as_quarantined,
    final_endings,
    has_arrived,
    is_harm,
    progress_of,
)
from clwl_spark.lakehouse.answers.final_counts import CONFIRMED, CORRECTED, FinalCounts, Path
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.vocabulary import Disposition, QueueType, SnapshotStatus
from clwl_spark.routing.arrow_rows import as_tuples, columns_of
from clwl_spark.routing.paths.model import ARRIVED
from clwl_spark.rows import Row, only_keys, pick
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import COUNT_KEY, DELAYED_UNTIL, WAIT_CAUSE, WAIT_OBJECT, WAIT_QMGR
from clwl_spark.tables.counts import (
    BYTES,
    FIRST_PUT,
    OUTCOME_HOP,
    PATH_ID,
    PUT_DATE,
    TOTALS,
    WEIGHT,
)
from clwl_spark.tables.days import round_down
from clwl_spark.tables.hops import CAUSE, COPIES, DISPOSITION, HOP, IS_EXPECTED
from clwl_spark.tables.published import FINAL_COUNTS, HOST_LOAD, TRAFFIC
from clwl_spark.tables.timestamps import HOUR, MINUTE, SECOND

_IS_QUARANTINED: Final = "is_quarantined"
_DELAY: Final = "longest_delay_seconds"
_PUT: Final = (PATH_ID, c.SNAPSHOT_ID, c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR)
_SCHEMA: Final = TRAFFIC.arrow(TRAFFIC.names)
_END_SCHEMA: Final = pa.schema(
    [
        *(field for field in _SCHEMA if field.name not in (*FINAL_COUNTS.names, _DELAY)),
        (PATH_ID, pa.int64()),
        (_IS_QUARANTINED, pa.bool_()),
        (COPIES, pa.float64()),
        (DELAYED_UNTIL, _SCHEMA.field(FIRST_PUT).type),
    ]
)
_KEY: Final = [*COUNT_KEY, _IS_QUARANTINED]
_TOTALS: Final = {
    **only_keys(TOTALS, TRAFFIC.names),
    **dict.fromkeys((CONFIRMED, CORRECTED), "sum"),
}
_UNKNOWN_END: Final = {
    IS_EXPECTED: False,
    DISPOSITION: Disposition.UNKNOWN.value,
    "progress": Disposition.UNKNOWN.value,
    COPIES: 1.0,
    CAUSE: None,
    "final_reason": None,
}


def traffic_rows(final: FinalCounts) -> pa.Table:
    """Return the rows of `traffic`: each row of counts, with each end of its path."""
    counts = final.counts.append_column(_IS_QUARANTINED, final.is_quarantined)
    # Messages that were routed on different paths, or out of order, can share a row here.
    groups = counts.filter(pc.field(WEIGHT) > 0).group_by(_KEY, use_threads=False)
    counts = groups.aggregate(list(_TOTALS.items())).rename_columns([*_KEY, *_TOTALS])
    keys = [PATH_ID, _IS_QUARANTINED]
    ends = []
    for path_id, is_quarantined in as_tuples(
        counts.group_by(keys, use_threads=False).aggregate([])
    ):
        # The messages of a path that another program has deleted must not vanish with it.
        path = final.paths.get(path_id, ())
        put = pick(path[0], _PUT) if path else {PATH_ID: path_id}
        found = _ends_of(path, final.endings, is_quarantined=is_quarantined)
        ends += [with_judgement(end) | put | {_IS_QUARANTINED: is_quarantined} for end in found]

    ends_table = pa.Table.from_pylist(ends, _END_SCHEMA)
    cells = columns_of(counts.join(ends_table, keys, join_type="inner", use_threads=False))
    for name in (WEIGHT, BYTES, CONFIRMED, CORRECTED):
        cells[name] = pc.multiply(cells[name].cast(pa.float64(), safe=False), cells[COPIES])
    delay = pc.subtract(cells[DELAYED_UNTIL], cells[FIRST_PUT]).cast(pa.int64())
    cells[_DELAY] = pc.floor(pc.divide(delay.cast(pa.float64(), safe=False), SECOND))
    return pa.table([cells[name] for name in TRAFFIC.names], schema=_SCHEMA).sort_by(c.PUT_TIME)


def _ends_of(
    path: Path, endings: Mapping[int, Sequence[Row]], *, is_quarantined: bool
) -> list[Row]:
    """Return how a path's messages end: one row, or one for each subscriber's copy."""
    ends = []
    for step, stored in final_endings(path, endings):
        ending = as_quarantined(stored) if is_quarantined else stored
        progress = progress_of(step, ending)
        end = ending | {"progress": progress}
        if progress == "arrived_late":
            end[DELAYED_UNTIL] = step[DELAYED_UNTIL]
        # A message that is delivered late keeps the cause of its first wait.
        if step[WAIT_CAUSE] is not None and ending[DISPOSITION] == Disposition.DELIVERED:
            end[CAUSE] = step[WAIT_CAUSE]
            end["cause_qmgr"] = step[WAIT_QMGR]
            end["cause_object"] = step[WAIT_OBJECT]
        ends.append(end)
    if not (ends or is_quarantined):
        ends = list(ends_of_outcomes(path))
    return ends or [_UNKNOWN_END]


def ends_of_outcomes(path: Path) -> Iterator[Row]:
    """Yield what the first hops show, for a path whose end is not stored, as after --hops 0."""
    for step in path:
        if step[HOP] != OUTCOME_HOP:
            continue
        end = _UNKNOWN_END | {"final_reason": step[c.REASON]}
        if step[c.REASON]:
            end |= {
                DISPOSITION: Disposition.REFUSED.value,
                "progress": "failed",
                "final_qmgr": step[c.QMGR],
            }
        yield end


def with_judgement(end: Row) -> Row:
    """Add the columns of `traffic` that say whether an end is harm."""
    disposition = end[DISPOSITION] or Disposition.UNKNOWN.value
    return end | {
        DISPOSITION: disposition,
        "is_harm": is_harm(end),
        "has_arrived": has_arrived(end),
        c.REASON: end["final_reason"],
        "failure": (end[CAUSE] or disposition.upper()) if is_harm(end) else None,
    }


def host_load_rows(lake: Lake, day: date, traffic: pa.Table) -> pa.Table:
    """Sum a day's rows of `traffic` by hour, queue and host, and add the idle hosts."""
    zone = lake_zone(lake)
    _, day_end = midnights(day, zone)
    # Every zone's hours begin on a multiple of five minutes.
    first_puts = traffic[FIRST_PUT].cast(pa.int64()).to_numpy()
    starts = pa.array(first_puts - first_puts % (5 * MINUTE), pa.int64()).dictionary_encode()
    # If midnight cuts ten minutes, their puts stay in the day under which they are counted.
    hours = [round_down(min(at, day_end - 1), HOUR, zone) for at in starts.dictionary.to_pylist()]
    keys = ["hour", c.SNAPSHOT_ID, c.OBJECT_NAME, DISPOSITION, "final_qmgr", "final_queue"]
    rows = traffic.append_column("hour", pa.array(hours, pa.int64()).take(starts.indices))
    sums = rows.group_by(keys, use_threads=False).aggregate([(WEIGHT, "sum")])

    hosts = _hosts_of_queues(lake, sums[c.SNAPSHOT_ID].unique().to_pylist())
    loads: dict[tuple[int, str, str], float] = defaultdict(float)
    for hour, snapshot_id, name, disposition, host, final_queue, messages in as_tuples(sums):
        is_put = disposition in ARRIVED
        # Messages that do not arrive leave the hosts of the name that they were put to idle.
        queue = (final_queue or "") if is_put else name
        if is_put:
            loads[hour, queue, host] += messages
        for other_host in hosts.get(snapshot_id, {}).get(queue, ()):
            loads[hour, queue, other_host] += 0

    cells = [
        {"hour": hour, PUT_DATE: day, c.QUEUE: queue, "host": host, WEIGHT: math.floor(load + 0.5)}
        for (hour, queue, host), load in loads.items()
    ]
    return pa.Table.from_pylist(cells, HOST_LOAD.arrow(HOST_LOAD.names))


def _hosts_of_queues(
    lake: Lake, snapshot_ids: Collection[str]
) -> dict[str, Mapping[str, Sequence[str]]]:
    """Return the hosts of each local queue, under each of some snapshots that is valid."""
    heads = {head.snapshot_id: head for head in snapshot_catalog(lake, or_empty=True).ordered}
    # Most snapshots that are stored as changes have their base's queues, which are read only once.
    defining = {}
    for snapshot_id in snapshot_ids:
        head = heads.get(snapshot_id)
        if head and head.status == SnapshotStatus.VALID:
            while head.base and head.base in heads and not head.may_change(QUEUES.name):
                head = heads[head.base]
            defining[snapshot_id] = head.snapshot_id
    if not defining:
        return {}

    names = [c.SNAPSHOT_ID, c.QUEUE, c.QMGR]
    read_ids = sorted(set(defining.values()))
    queues = lake.in_memory(QUEUES.name, c.SNAPSHOT_ID, read_ids, names=[*names, c.QTYPE])
    local_queues = queues.filter(pc.field(c.QTYPE) == QueueType.QLOCAL.value).select(names)
    hosts: dict[str, dict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
    for snapshot_id, queue, qmgr in sorted(as_tuples(local_queues)):
        hosts[snapshot_id][queue].append(qmgr)
    return {snapshot_id: hosts[source] for snapshot_id, source in defining.items()}
