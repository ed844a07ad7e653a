"""Find how many of an application's messages its handles and groups can take to another host.

MQ balances the opens, not the messages. With a rotation of n turns, a host gets every nth open, and
which ones depends on where the rotation stands. So the opens are numbered in their real order, and
their messages are added up by turn. Many short handles leave these sums nearly equal. One large
handle does not, nor do large and small ones that alternate.

Source: SEMANTICS 6.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from math import lcm
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.checks.binding_notes import effective_bind
from clwl_spark.lakehouse.runs.stated_handles import are_handles_stated
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.algorithm.shares import Route
from clwl_spark.mq.vocabulary import Bind, ObjectType, Via
from clwl_spark.routing.intake.messages import valid_messages
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Hop, Put
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.snapshot import Memo
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import round_down_sql
from clwl_spark.tables.timestamps import HOUR, MINUTE, optional_epoch_micros
from clwl_spark.tools.shared.expected_shares import as_routes
from clwl_spark.tools.shared.weighted_puts import EVER

ByHour = NDArray[np.float64]
"""Messages in each hour of some traffic."""

FEW_MESSAGES: Final = 10
"""For a share, handles and groups of up to this size are rounded whole."""
_MOST_SIZES: Final = 8
"""The largest handles of an hour whose sizes are read. Smaller ones can add up to anything."""
_LENGTHS: Final = range(2, 13)
"""The lengths of the rotations, in turns, for which the messages are added up by turn."""
_SHORT_LIVED: Final = 10 * MINUTE
_DEVIATIONS: Final = 4
_MANY_OPENS: Final = 30
"""Fewer opens in an hour have no share that a sample of the rotation could show."""
_TARGET: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.BIND)
_SUMS: Final = ("messages", "opens", "carried", "unstated", "squares", "long_squares")


class _Opens(NamedTuple):
    """One put's handles or groups, by hour.

    Attributes:
        carried: messages of those that an earlier hour has bound, under its own conditions.
        unstated: messages that lack an open_id, if the user has not said what that means.
        squares: the sum of n * (n - 1) over those with n messages, which measures their scatter.
        long_squares: the same of those that are not short-lived.
        largest: the messages of the largest.
        surplus: for each of `_LENGTHS`, the messages by which turns exceed the average turn.
    """

    messages: ByHour
    opens: ByHour
    carried: ByHour
    unstated: ByHour
    squares: ByHour
    long_squares: ByHour
    largest: ByHour
    surplus: NDArray[np.float64]

    @property
    def are_single(self) -> NDArray[np.bool_]:
        """Whether each message of an hour makes its own choice."""
        return (self.opens == self.messages.clip(min=1)) & (self.unstated == 0)  # type: ignore[no-any-return]


@dataclass(frozen=True)
class Handles:
    """The handles and groups of some traffic. The messages are read once, when first needed.

    Attributes:
        hours: as in `HourlyPuts`. With only None, the whole period is one hour.
        are_stored: the puts are the lake's messages. Stated ones have no open_id or group_id.
        setting: the value of `null_open_id`; blank = the lake's, if it has one.
        already_read: the results of the queries, which a copy for another snapshot shares.
    """

    lake: Lake
    paths: Paths
    puts: Collection[Put]
    hours: Sequence[datetime | None]
    are_stored: bool
    setting: str
    already_read: Memo = field(default_factory=Memo, compare=False, repr=False)

    def movable(self, hop: Hop, *, is_competing: bool = False) -> ByHour:
        """Return the fraction of a put's messages that bindings can take to another route.

        Args:
            is_competing: puts with other routes interrupt its rotation.
        """
        opens = self._opens_of(hop)
        if opens is None:
            return np.full(len(self.hours), float(not self._chooses_each_time(hop)))
        length = _rotation_length(hop)
        # Where the turn of an open is not known, its host is a matter of chance. That is also so of
        # a long-lived handle, which may have been opened before the period.
        squares = opens.squares if is_competing else opens.long_squares
        if length not in _LENGTHS:
            # Each host still gets its number of opens, so only their unequal sizes are left.
            new = opens.messages - opens.carried
            squares = np.maximum(squares, opens.squares + new - new**2 / opens.opens.clip(min=1))
        chance = _DEVIATIONS * np.sqrt(squares) / 2
        surplus = opens.surplus[_LENGTHS.index(length)] if length in _LENGTHS else 0
        # An open that we do not see takes a turn too, so any one handle can be elsewhere.
        shifted = np.maximum(np.maximum(surplus, chance), opens.largest - 1)
        if is_competing:
            shifted = np.where(opens.opens < _MANY_OPENS, opens.messages, shifted)
        # Puts that each have their own open are as good as unbound, and `order.py` follows those.
        free = np.where(opens.are_single, 0, np.maximum(opens.carried + shifted, opens.unstated))
        return (free / opens.messages.clip(min=1)).clip(0, 1)  # type: ignore[no-any-return]

    def rounding(self, hop: Hop) -> ByHour:
        """Return the part of `movable` that only rounds small handles whole, as a share may."""
        opens = self._opens_of(hop)
        if opens is None:
            return np.zeros(len(self.hours))
        size = opens.messages / opens.opens.clip(min=1)
        length = _rotation_length(hop)
        # The opens of an unfinished rotation exceed the average turn, even if all have one size.
        unfinished = opens.opens % length if length in _LENGTHS else 0
        messages = FEW_MESSAGES + size * unfinished * (1 - unfinished / length)
        return np.where(size <= FEW_MESSAGES, messages / opens.messages.clip(min=1), 0)

    def sizes(self, hop: Hop, hour: int, *, among: float) -> list[float]:
        """Return the messages of an hour's largest handles, if those are known.

        Args:
            among: the messages in question. Nothing is known about a part of the hour's.
        """
        opens = self._opens_of(hop)
        if opens is None:
            keeps_one = self.is_stated and not (self.are_stored or self._chooses_each_time(hop))
            return [among] if keeps_one else []
        if opens.unstated[hour] or round(among) != opens.messages[hour]:
            return []
        sizes = self.already_read.get(("sizes", *self._query), self._read_sizes)
        start = optional_epoch_micros(self.hours[hour]) or 0
        return sizes.get((_target(hop.place), start), [])

    def choosing(self, hop: Hop) -> ByHour:
        """Return the fraction of a put's messages that take a turn; 0 for a few handles."""
        opens = self._opens_of(hop)
        if opens is None:
            return np.full(len(self.hours), float(self._chooses_each_time(hop)))
        fraction = np.where(opens.opens < _MANY_OPENS, 0, opens.opens / opens.messages.clip(min=1))
        return np.where(opens.are_single, 1, fraction)

    def reason(self, hop: Hop) -> str:
        """Explain why a put's messages need not follow the weights. It ends without a full stop."""
        puts = f"puts to {hop.place.target} on {hop.place.qmgr}"
        if effective_bind(hop) == Bind.ON_GROUP:
            return f"{puts} keep each message group on one host"
        opens = self._opens_of(hop)
        if opens.unstated.any() if opens else not self.is_stated:
            return (
                f"{puts} bind on open and have no open_id, so they may share one handle. If each "
                "has its own, pass --set null_open_id=own"
            )
        return f"{puts} bind on open, so each handle keeps its messages on one host"

    @cached_property
    def is_stated(self) -> bool:
        """Whether the user has said what a put without an open_id means."""
        return bool(self.setting) or are_handles_stated(self.lake)

    @property
    def _are_opens_separate(self) -> bool:
        return self.is_stated and not self.paths.rule_set.semantics.shares_null_opens

    def _chooses_each_time(self, hop: Hop) -> bool:
        """Return whether a put is a stated one that binds nothing."""
        is_unbound = effective_bind(hop) == Bind.ON_GROUP or self._are_opens_separate
        return is_unbound and not self.are_stored

    def _opens_of(self, hop: Hop) -> _Opens | None:
        return self._opens.get(_target(hop.place)) if self.are_stored else None

    @cached_property
    def _opens(self) -> dict[tuple[str, ...], _Opens]:
        return self.already_read.get(("opens", *self._query), self._read_opens)

    @property
    def _query(self) -> tuple[object, ...]:
        """All that the queries depend on. Most snapshots of a period agree in it."""
        return tuple(self.hours), tuple(self._targets.items())

    def _read_sizes(self) -> dict[tuple[tuple[str, ...], int], list[float]]:
        largest_first = Window.partitionBy("target", "hour").orderBy(F.desc("messages"))
        handles = self._choices(self._targets).where(F.col("messages") > 1)
        ranked = handles.withColumn("rank", F.row_number().over(largest_first))
        largest = ranked.where(F.col("rank") <= _MOST_SIZES).select("target", "hour", "messages")
        names = list(self._targets)
        sizes = defaultdict(list)
        for row in to_arrow(largest).to_pylist():
            sizes[names[row["target"]], row["hour"]].append(float(row["messages"]))
        return sizes

    def _read_opens(self) -> dict[tuple[str, ...], _Opens]:
        targets = self._targets
        if not targets:
            return {}
        position = {optional_epoch_micros(hour): index for index, hour in enumerate(self.hours)}
        shape = (len(_SUMS) + 1 + len(_LENGTHS), len(self.hours))
        figures: dict[int, NDArray[np.float64]] = defaultdict(lambda: np.zeros(shape))
        for row in to_arrow(_by_turn(self._choices(targets))).to_pylist():
            hour = position.get(None if None in position else row["hour"])
            if hour is not None:
                column = figures[row["target"]][:, hour]
                column[: len(_SUMS) + 1] = [row[name] for name in (*_SUMS, "largest")]
                column[len(_SUMS) + 1 + _LENGTHS.index(row["length"])] = row["surplus"]
        names = list(targets)
        return {
            names[number]: _Opens._make([*rows[: len(_SUMS) + 1], rows[len(_SUMS) + 1 :]])
            for number, rows in figures.items()
        }

    @cached_property
    def _targets(self) -> dict[tuple[str, ...], tuple[int, str]]:
        """Return the rotation and bind option of each put that binds, or takes turns with one."""
        rotations: dict[object, dict[tuple[str, ...], str]] = defaultdict(dict)
        for put, flow_hop in self.paths.flow_hops_at(self.puts).items():
            routes = routes_of(flow_hop.hop)
            if routes and (put.object_type, put.via) == (ObjectType.QUEUE, Via.LOCAL):
                rotations[put.qmgr, routes][_target(put)] = effective_bind(flow_hop.hop)
        return {
            target: (number, option)
            for number, options in enumerate(rotations.values())
            if set(options.values()) != {Bind.NOT_FIXED}
            for target, option in options.items()
        }

    def _choices(self, targets: dict[tuple[str, ...], tuple[int, str]]) -> DataFrame:
        """Return a row for each handle or group and hour, and for each unbound message."""
        rows = [(*target, number, *more) for number, (target, more) in enumerate(targets.items())]
        schema = "".join(f"{name} string, " for name in _TARGET)
        known = frame_from_rows(
            self.lake.spark, rows, schema + "target int, rotation int, option string"
        )
        messages = valid_messages(self.lake.read(MESSAGES.name), [SnapshotRef("any", EVER)])
        is_own = (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value) & (
            F.col(c.VIA) == Via.LOCAL.value
        )
        messages = messages.where(is_own).join(broadcast(known), list(_TARGET))

        on_open = F.col("option") == Bind.ON_OPEN.value
        null_open = F.lit(None if self._are_opens_separate else "").cast("string")
        handle = F.when(on_open, F.coalesce(F.col(c.OPEN_ID).cast("string"), null_open)).when(
            F.col("option") == Bind.ON_GROUP.value, F.hex(c.GROUP_ID)
        )
        is_unstated = on_open & F.isnull(c.OPEN_ID) & F.lit(not self.is_stated)
        hour = F.expr(round_down_sql(c.PUT_TIME, HOUR, lake_zone(self.lake)))
        messages = messages.select(
            *("target", "rotation", c.PUT_SEQ),
            handle.alias("handle"),
            (F.lit(0) if None in self.hours else hour).alias("hour"),
            F.unix_micros(c.PUT_TIME).alias("time"),
            is_unstated.cast("long").alias("unstated"),
        )
        # The put_seq keeps unbound messages apart, and those that share one take a turn together.
        single = F.when(F.isnull("handle"), F.col(c.PUT_SEQ)).alias("single")
        choices = messages.groupBy("target", "rotation", "handle", single, "hour").agg(
            F.count("*").alias("messages"),
            F.sum("unstated").alias("unstated"),
            F.min(c.PUT_SEQ).alias(c.PUT_SEQ),
            F.min("time").alias("first"),
            F.max("time").alias("last"),
        )
        whole = Window.partitionBy("target", "handle", "single")
        opened = F.min("first").over(whole)
        return choices.withColumns(
            {
                "is_carried": F.col("first") > opened,
                "is_long": F.max("last").over(whole) - opened > _SHORT_LIVED,
            }
        )


def _by_turn(choices: DataFrame) -> DataFrame:
    """Return the fields of `_Opens` for each target, hour and length of a rotation."""
    is_new = ~F.col("is_carried")
    size = F.when(is_new, F.col("messages")).otherwise(0).cast("double")
    in_order = Window.partitionBy("rotation", "hour", "is_carried").orderBy(c.PUT_SEQ, "target")
    turns = choices.withColumns(
        {
            "turn": F.row_number().over(in_order) % lcm(*_LENGTHS),
            "opens": is_new.cast("long"),
            "carried": F.col("messages") - size,
            "squares": size * (size - 1),
            "long_squares": F.when(F.col("is_long"), size * (size - 1)).otherwise(0),
            "largest": size,
        }
    )
    totals = [*(F.sum(name).alias(name) for name in _SUMS), F.max("largest").alias("largest")]
    # Adding up by a common multiple first leaves few rows to repeat for each length.
    turns = turns.groupBy("target", "hour", "turn").agg(*totals)
    turns = turns.withColumn("length", F.explode(F.array(*map(F.lit, _LENGTHS))))
    keys = ("target", "hour", "length")
    turns = turns.withColumn("turn", F.col("turn") % F.col("length"))
    turns = turns.groupBy(*keys, "turn").agg(*totals)
    new = F.col("messages") - F.col("carried")
    average = F.sum(new).over(Window.partitionBy(*keys)) / F.col("length")
    turns = turns.withColumn("surplus", F.greatest(new - average, F.lit(0.0)))
    return turns.groupBy(*keys).agg(*totals, F.sum("surplus").alias("surplus"))


def channel_reason(gateway: str) -> str:
    """Explain why the messages that a gateway forwards need not follow the weights."""
    return f"{gateway} binds all messages of a channel to one host, because of DEFBIND(OPEN)"


def _rotation_length(hop: Hop) -> int:
    """Return the choices after which a hop's rotation repeats."""
    steps = {route.key: route.step for route in routes_of(hop)}.values()
    return sum(lcm(*steps) // step for step in steps)


def _target(put: Put) -> tuple[str, ...]:
    return put.qmgr, put.object_name, put.object_qmgr, put.bind


def routes_of(hop: Hop) -> tuple[Route, ...]:
    return tuple(as_routes(branch.route for branch in hop.branches if branch.route))
