"""Find where the real order of the puts takes each queue's messages.

MQ's rotation belongs to the channels. If an application puts to two queues strictly in turn, and
both have the same two hosts, each queue goes entirely to one host. The stored counts cannot show
that. So the puts are read once in their order, or stretches of them if they are many, and the
routing kernel balances them again for each failure. Nobody knows where the rotations will stand, so
each *trial* starts them elsewhere.

Source: SEMANTICS 5.
"""

import re
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.algorithm.shares import Route
from clwl_spark.mq.vocabulary import DEFAULT_MRUC
from clwl_spark.routing.intake.messages import valid_messages
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.planning.name_classes import QUEUE_PLACEHOLDER
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import round_down_sql
from clwl_spark.tables.timestamps import HOUR, to_epoch_micros
from clwl_spark.tools.shared.loads.handles import ByHour
from clwl_spark.tools.shared.mix import RequestStream, Simulation
from clwl_spark.tools.shared.weighted_puts import EVER

Indexes = NDArray[np.int64]

_MAX_PUTS: Final = 500_000
"""The most puts that are read in order. It is fixed, so the driver's work does not grow."""
_PUTS_PER_HOUR: Final = (500, 16_000)
"""The fewest and the most of those that stand for one group's hour."""
_PUTS_PER_STRETCH: Final = 2_000
_MAX_PHASES: Final = 12
ALL_TRIALS: Final = 2 * _MAX_PHASES
_KEY: Final = (c.QMGR, c.OBJECT_TYPE, c.VIA, c.OBJECT_QMGR, c.OBJECT_NAME, c.BIND)


class Order(NamedTuple):
    """Some senders' puts in their real order, as *stretches* of consecutive puts in one hour.

    Attributes:
        puts: by message, the index of its put in the group.
        stretches: by message, the index of its stretch.
        hours: by stretch, the index of its hour.
        scales: by stretch, the messages for which each of its own stands; 1 if the hour is whole.
    """

    puts: Indexes
    stretches: Indexes
    hours: Indexes
    scales: NDArray[np.float64]


class Stop(NamedTuple):
    """What a replay needs to know about a put on one queue manager.

    Attributes:
        routes: those among which it takes its turns; none if it takes no turn.
        onward: for each route, or other branch, the later put that it leads to.
        choosing: by hour, the fraction of its messages that take a turn. The others are bound.
        height: the most turns that its messages still take, including this one.
    """

    routes: tuple[Route, ...]
    onward: tuple[Put | None, ...]
    choosing: tuple[float, ...]
    height: int


def read_orders(
    lake: Lake, groups: Sequence[Mapping[Put, ByHour]], hours: Sequence[datetime]
) -> list[Order]:
    """Return the order of each group of puts, given with their messages. It takes one query."""
    fewest, most = _PUTS_PER_HOUR
    hours_per_group = max(_MAX_PUTS // (fewest * len(groups)), 1)
    wanted = []
    for number, group in enumerate(groups):
        messages = np.array(list(group.values()))
        # A long period of a large estate has only the hours that are nearest to some put's peak.
        nearness = (messages / messages.max(axis=1, keepdims=True).clip(min=1)).max(axis=0)
        busiest = np.lexsort((-messages.sum(axis=0), -nearness))[:hours_per_group].tolist()
        wanted += [(number, to_epoch_micros(hours[at]), at) for at in busiest if nearness[at]]
    per_hour = min(max(_MAX_PUTS // len(wanted), fewest), most)
    parts = max(per_hour // _PUTS_PER_STRETCH, 1)

    cells = frame_from_rows(lake.spark, wanted, "senders int, start long, hour int")
    rows = _numbered_puts(lake, groups).join(broadcast(cells), ["senders", "start"])
    of_hour = Window.partitionBy("senders", "hour")
    in_order = of_hour.orderBy("time", c.QMGR, c.PUT_SEQ)
    rows = rows.withColumns(
        {"position": F.row_number().over(in_order) - 1, "total": F.count("*").over(of_hour)}
    )
    is_whole = F.col("total") <= per_hour
    stride = F.when(is_whole, per_hour).otherwise(F.ceil(F.col("total") / parts))
    rows = rows.where(is_whole | (F.col("position") % stride < per_hour // parts))
    part = F.floor(F.col("position") / stride).alias("part")
    table = to_arrow(rows.select("senders", "hour", part, "put", "total", "position"))
    table = table.sort_by([(name, "ascending") for name in ("senders", "hour", "position")])

    senders, *columns = (column.to_numpy().astype(np.int64) for column in table.columns[:-1])
    starts = np.searchsorted(senders, range(1, len(groups)))
    orders = []
    for hour, part_of_hour, puts, totals in np.split(np.array(columns), starts, axis=1):
        keys = hour * parts + part_of_hour
        _, first, stretches = np.unique(keys, return_index=True, return_inverse=True)
        scales = totals[first] / np.bincount(hour)[hour[first]]
        orders.append(Order(puts, stretches, hour[first], scales))
    return orders


def _numbered_puts(lake: Lake, groups: Sequence[Mapping[Put, ByHour]]) -> DataFrame:
    """Return the messages of some groups of puts, with the index of their group and their put."""
    named, classes = {}, {}
    for number, group in enumerate(groups):
        has_many_senders = len({put.qmgr for put in group}) > 1
        # Of puts that differ only in length or persistence, the most frequent stands for all.
        for index, put in sorted(enumerate(group), key=lambda item: group[item[1]].sum()):
            key = (put.qmgr, put.object_type, put.via, put.object_qmgr, put.object_name, put.bind)
            named[key] = (number, index, has_many_senders)
            if re.search(QUEUE_PLACEHOLDER, put.object_name):
                classes[key[:4]] = named[key]

    messages = valid_messages(lake.read(MESSAGES.name), [SnapshotRef("any", EVER)])
    for prefix, known, keys in (("named", named, _KEY), ("class", classes, _KEY[:4])):
        schema = "".join(f"{name} string, " for name in keys)
        schema += f"{prefix}_senders int, {prefix}_put int, {prefix}_is_merged boolean"
        rows = [(*key, *values) for key, values in known.items()]
        frame = frame_from_rows(lake.spark, rows, schema)
        messages = messages.join(broadcast(frame), list(keys), "left")
    senders, put_index, is_merged = (
        F.coalesce(f"named_{name}", f"class_{name}") for name in ("senders", "put", "is_merged")
    )
    return messages.select(
        senders.alias("senders"),
        put_index.alias("put"),
        F.expr(round_down_sql(c.PUT_TIME, HOUR, lake_zone(lake))).alias("start"),
        # One sender's order is that of put_seq, whatever its clock says.
        F.when(is_merged, F.unix_micros(c.PUT_TIME)).otherwise(0).alias("time"),
        c.QMGR,
        c.PUT_SEQ,
    )


def replay(
    order: Order,
    puts: Sequence[Put | None],
    stops: Mapping[Put, Stop],
    trial: int,
    *,
    by_factor: bool,
) -> dict[Put, Indexes]:
    """Balance a group's puts hop by hop. Return each stop's messages by route and stretch."""
    chance = np.random.default_rng(trial)  # The same question must get the same answer.
    waiting = {
        put: np.flatnonzero(order.puts == index)
        for index, put in enumerate(puts)
        if put and put in stops
    }
    size = len(order.hours)
    counts = {put: np.zeros((len(stop.onward), size), np.int64) for put, stop in stops.items()}
    while waiting:
        # A gateway comes after its senders, so that it has all of their messages.
        qmgr = max(waiting, key=lambda put: stops[put].height).qmgr
        here = {put: waiting.pop(put) for put in list(waiting) if put.qmgr == qmgr}
        # The first trials move all rotations alike, and the others move each by itself.
        phase = trial if trial < _MAX_PHASES else int(chance.integers(_MAX_PHASES))
        at_stops = [(stops[put], messages) for put, messages in here.items()]
        chosen = _choose(order, at_stops, phase, by_factor=by_factor)
        for (put, messages), routes in zip(here.items(), chosen, strict=True):
            cells = routes * size + order.stretches[messages]
            counts[put] += np.bincount(cells, minlength=counts[put].size).reshape(-1, size)
            for route, later in enumerate(stops[put].onward):
                if later is not None:
                    earlier = waiting.get(later, messages[:0])
                    waiting[later] = np.union1d(earlier, messages[routes == route])
    return counts


def _choose(
    order: Order, arrivals: Sequence[tuple[Stop, Indexes]], phase: int, *, by_factor: bool
) -> list[Indexes]:
    """Return the route of each message at one queue manager's stops, after `phase` other turns."""
    takes_turn = []
    for stop, messages in arrivals:
        turns = np.array(stop.choosing)[order.hours[order.stretches[messages]]].cumsum()
        takes_turn.append(np.diff(np.ceil(turns.round(6)), prepend=0) > 0)
    stream_of = np.full(len(order.puts), -1, np.int32)
    for index, (_, messages) in enumerate(arrivals):
        stream_of[messages[takes_turn[index]]] = index

    sizes = [len(stop.routes) for stop, _ in arrivals]
    # One put of each set of routes moves its channels on, unless a wider one has done so.
    moved: dict[int, set[Route]] = {}
    for index in np.argsort(sizes)[::-1].tolist():
        routes = set(arrivals[index][0].routes)
        if routes and all(routes.isdisjoint(others) for others in moved.values()):
            moved[index] = routes
    lead = np.repeat(np.array(list(moved), np.int32), phase)
    # The routes are those that CLWLMRUC leaves, so it must not remove any more.
    streams = [RequestStream(stop.routes, 1) for stop, _ in arrivals]
    simulation = Simulation(streams, DEFAULT_MRUC, by_factor=by_factor)
    route_of = np.zeros(len(order.puts), np.int64)
    is_turn = stream_of >= 0
    route_of[is_turn] = simulation.choose(np.concatenate([lead, stream_of[is_turn]]))[len(lead) :]

    chosen = []
    for index, (stop, messages) in enumerate(arrivals):
        # A bound message follows the last one that took a turn.
        taken = route_of[messages[takes_turn[index]]] - sum(sizes[:index])
        chosen.append(np.append(phase % len(stop.onward), taken)[takes_turn[index].cumsum()])
    return chosen
