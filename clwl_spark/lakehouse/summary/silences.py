"""Find the messages that count as sent, although the evidence shows no channel that sent them.

A channel that fails to start looks just like an idle one. So if the prediction sends messages over
a silent channel, they may really have waited.

A silence's `hop_name` is the name by which hops refer to its channel: the channel's own name in a
cluster, and otherwise that of its transmission queue. It is blank for a whole queue manager.

Source: SEMANTICS S7.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import chain
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.corrections.trust import undecided_hops
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.events.silences import Silence, find_silences
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.mq.vocabulary import RouteSource
from clwl_spark.routing.paths.model import HARMFUL
from clwl_spark.rows import Row, group_by, pick
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import HOPS, ROUTE_CANDIDATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import DELAYED_UNTIL
from clwl_spark.tables.counts import BUCKET, LAST_PUT, WEIGHT
from clwl_spark.tables.hops import AT_QMGR, CLASS_ID, DISPOSITION, HAPPENS, HOP
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros, to_epoch_micros

_MANY_CHOICES: Final = 10
"""A simulated round robin can be some turns off. It cannot choose an unused channel this often."""
_NUMBER: Final = "silence"
"""The column with a silence's index in the list of all silences."""


class Use(NamedTuple):
    """The messages of one plan that meet a silence. Times are in microseconds.

    Attributes:
        sent_at: when the first of them leaves in that silence.
        choices: how many chose their route then, and were not bound to an earlier choice.
        is_recorded: MQ recorded that one of them took this route.
        is_bound_elsewhere: only the simulation has bound them to another channel.
    """

    plan_id: int
    first_put: int
    last_put: int
    sent_at: int
    messages: int
    choices: int
    is_recorded: bool
    is_bound_elsewhere: bool = False


def needing_uses(
    silence: Silence,
    uses: Sequence[Use],
    routes: Mapping[int, Collection[str | None]],
    silences: Sequence[Silence],
) -> list[Use]:
    """Select the messages that really needed a silent channel, and had no other way to go.

    The simulated round robin may have sent a few messages over it that really took another channel.
    Those are no reason for a doubt.

    Args:
        uses: the messages that meet this silence.
        routes: by plan, the channels among which it chooses; None stands for a local queue.
        silences: all silences, to see whether the other channels were silent too.
    """
    # The silence of a whole queue manager concerns its messages on any channel. And the round robin
    # may have chosen a channel too often for all of those choices to be errors of the simulation.
    is_certain = not silence.channel or sum(map(attrgetter("choices"), uses)) >= _MANY_CHOICES

    def is_needing(use: Use) -> bool:
        own_routes = routes.get(use.plan_id, ())
        if silence.has_failed:
            # A failed start shows that some message needed the channel. So all uses count, even of
            # handles that the simulation bound elsewhere, if the channel is among their routes.
            return not use.is_bound_elsewhere or silence.hop_name in own_routes
        # A few messages may really have taken another channel, unless all of those were silent too.
        time = from_epoch_micros(use.sent_at)
        silent_channels = (
            other.hop_name
            for other in silences
            if other.qmgr == silence.qmgr and other.since <= time < other.until
        )
        return is_certain or use.is_recorded or set(silent_channels).issuperset(own_routes)

    return list(filter(is_needing, uses))


def met_silences(inquiry: Inquiry) -> list[Doubt]:
    """Return a doubt for each channel or queue manager that messages needed while it was silent."""
    # Silences come from events, and only the stored hops show which channels messages use.
    silences = inquiry.lake.exists(HOPS.name) and find_silences(inquiry.whole_lake, inquiry.span)
    if not silences:
        return []
    counts = read_counts(inquiry.lake, grain=BUCKET)
    doubts = _doubts(inquiry, silences, counts.current)
    # Messages whose end MQ has recorded are not in doubt. Leaving them out needs a row for each
    # message, so that is done only if the counts have given some doubts.
    undecided = undecided_hops(counts) if doubts else counts.current
    # `undecided_hops` returns the same frame if MQ has recorded none of these messages.
    return doubts if undecided is counts.current else _doubts(inquiry, silences, undecided)


def _doubts(inquiry: Inquiry, silences: Sequence[Silence], hops: DataFrame) -> list[Doubt]:
    """Return a doubt for each channel or queue manager that `hops` needed during its silences."""
    uses_of = _uses(inquiry, silences, hops)
    # The plans' candidates show which other channels those messages could have taken.
    plan_ids = list({use.plan_id for use in chain.from_iterable(uses_of.values())})
    rows = inquiry.lake.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, plan_ids).to_pylist()
    choices = group_by(rows, itemgetter(c.PLAN_ID, c.CHOICE))

    by_subject: dict[tuple[str, str], list[tuple[Silence, Use]]] = defaultdict(list)
    for silence, uses in uses_of.items():
        routes = _routes(choices.values(), silence.hop_name)
        for use in needing_uses(silence, uses, routes, silences):
            by_subject[silence.qmgr, silence.channel].append((silence, use))
    return list(map(_describe, by_subject.values()))


def _routes(choices: Iterable[Sequence[Row]], channel: str) -> dict[int, set[str | None]]:
    """Return, by plan ID, the channels that compete with `channel`, including that one.

    None stands for a local queue. A publication makes a separate choice for each of its copies, so
    only the routes of the choice that contains `channel` count.

    Each of the `choices` has its rows of `route_candidates`. One that no rule has eliminated is a
    route.
    """
    return {
        candidates[0][c.PLAN_ID]: {
            None if row[c.IS_LOCAL] else row[c.CHANNEL]
            for row in candidates
            if row[c.ELIMINATED_BY] is None
        }
        for candidates in choices
        if channel in map(itemgetter(c.CHANNEL), candidates)
    }


def _uses(
    inquiry: Inquiry, silences: Sequence[Silence], hops: DataFrame
) -> dict[Silence, list[Use]]:
    """Find the hops that use a channel or queue manager while it is silent; sum them by plan."""
    # HAPPENS is false for a hop that the message never reaches, because it stops earlier.
    silence_rows = frame_from_arrow(inquiry.lake.spark, _as_table(silences))
    hops_with_silences = hops.where(HAPPENS).join(broadcast(silence_rows), AT_QMGR)

    may_use_channel = _is_used() | _is_bound_elsewhere()
    leaves_in_silence = _is_silent(_first_departure()) | _is_silent(_last_departure())
    met = hops_with_silences.where(may_use_channel & leaves_in_silence)

    uses = defaultdict(list)
    for row in _sum_by_plan(met).collect():
        sums = row.asDict()
        sums["is_bound_elsewhere"] = bool(sums["is_bound_elsewhere"])
        uses[silences[sums[_NUMBER]]].append(Use(sums["plan"], **pick(sums, Use._fields[1:])))
    return uses


def _sum_by_plan(hops: DataFrame) -> DataFrame:
    first = _first_departure()
    last = _last_departure()
    # A row counts for `choices` only if all its messages leave in the silence, and none is bound.
    is_choice = _is_silent(first) & _is_silent(last) & ~_is_bound()
    # If a class of names routed the put, the stored plan is that of the class.
    plan = F.coalesce(CLASS_ID, c.PLAN_ID).alias("plan")
    return hops.groupBy(_NUMBER, _is_bound_elsewhere().alias("is_bound_elsewhere"), plan).agg(
        F.min(F.unix_micros(c.PUT_TIME)).alias("first_put"),
        F.max(F.unix_micros(LAST_PUT)).alias("last_put"),
        F.min(F.when(_is_silent(first), first).otherwise(last)).alias("sent_at"),
        F.sum(WEIGHT).alias("messages"),
        F.sum(F.when(is_choice, F.col(WEIGHT)).otherwise(0)).alias("choices"),
        F.max(_is_recorded()).alias("is_recorded"),
    )


def _first_departure() -> Column:
    """Return when the first of a row's messages leaves. Those that waited all leave together.

    A row has the messages of ten minutes, and only its first and last time are certain.
    """
    return F.unix_micros(F.coalesce(DELAYED_UNTIL, c.PUT_TIME))


def _last_departure() -> Column:
    """Return when the last of a row's messages leaves: after their wait, or else at its put."""
    return F.unix_micros(F.coalesce(DELAYED_UNTIL, LAST_PUT))


def _is_used() -> Column:
    """Select the hops that use the channel or queue manager of the silence they are joined to."""
    # The silence of a whole queue manager concerns all that leaves it or arrives at it.
    is_of_whole_qmgr = F.col("hop_name") == ""
    leaves_or_arrives = _is_sent() | (F.col(HOP) > 1)
    return F.when(is_of_whole_qmgr, leaves_or_arrives).otherwise(_uses_silent_channel())


def _is_bound_elsewhere() -> Column:
    """Select the hops that may really have used a channel which failed to start.

    The simulation has bound their handle to another channel, but no record confirms that. Each hop
    is joined to a silence, which has the column `has_failed`.
    """
    is_bound_by_simulation = _is_bound() & ~_is_recorded()
    return F.col("has_failed") & _is_sent() & is_bound_by_simulation & ~_uses_silent_channel()


def _uses_silent_channel() -> Column:
    """Select the hops that are sent over the channel of the silence they are joined to."""
    return _is_sent() & (F.coalesce(c.CHANNEL, c.XMITQ) == F.col("hop_name"))


def _is_sent() -> Column:
    """Select the hops that leave their queue manager, and neither wait nor fail on it."""
    is_harm = F.coalesce(DISPOSITION, F.lit("")).isin([harm.value for harm in HARMFUL])
    stays = is_harm & (F.col("final_qmgr") == F.col(AT_QMGR))
    return ~F.col(c.IS_LOCAL) & ~stays


def _is_bound() -> Column:
    """Select the hops whose route an earlier put of the same handle or group has fixed."""
    return F.coalesce(c.BOUND, F.lit(False))


def _is_recorded() -> Column:
    """Select the hops whose route comes from MQ's record, and not from the simulation."""
    return F.coalesce(c.ROUTE_SOURCE, F.lit("")) == RouteSource.RECORDED.value


def _as_table(silences: Sequence[Silence]) -> pa.Table:
    """Convert silences to rows that can be joined to hops. Times are in microseconds."""
    rows = [
        {
            _NUMBER: number,
            AT_QMGR: silence.qmgr,
            "hop_name": silence.hop_name,
            "has_failed": silence.has_failed,
            "since": to_epoch_micros(silence.since),
            "until": to_epoch_micros(silence.until),
        }
        for number, silence in enumerate(silences)
    ]
    return pa.Table.from_pylist(rows)


def _is_silent(time: Column) -> Column:
    """Return whether a time is within the silence that a row of hops was joined to."""
    return (time >= F.col("since")) & (time < F.col("until"))


def _describe(met: Sequence[tuple[Silence, Use]]) -> Doubt:
    """Build the doubt about one channel or queue manager. A failed start is named first.

    `met` pairs each of its silences with the messages that needed it.
    """
    silences, uses = zip(*met, strict=True)
    named = min(silences, key=lambda silence: (not silence.has_failed, silence))
    messages = sum(use.messages for use in uses)
    detail, remedy = _detail_and_remedy(named, messages)
    since = from_epoch_micros(min(use.first_put for use in uses))
    until = from_epoch_micros(max(use.last_put for use in uses) + 1)
    kind = DoubtKind.UNPROVEN_OUTAGE
    return Doubt(kind, detail, remedy, since, until, named.qmgr, named.channel, messages)


def _detail_and_remedy(silence: Silence, messages: int) -> tuple[str, str]:
    qmgr = silence.qmgr
    channel = silence.channel
    time = format_timestamp(silence.event_time, "seconds")
    if silence.has_failed:
        detail = (
            f"channel {channel} on {qmgr} failed to start at {time} with a TLS error. Messages "
            f"that may have needed it ({messages:,}) count as sent, but may have waited or taken "
            "another route"
        )
        remedy = f"Look for the channel in the error log of {qmgr}, and check its certificates"
    elif channel:
        detail = (
            f"channel {channel} on {qmgr} ended at {time}, and no event shows that it started for "
            f"the next messages ({messages:,}). They count as sent, but may have waited"
        )
        remedy = f"Look for the channel in the error log of {qmgr}, and load all of its events"
    else:
        detail = (
            f"{qmgr} became active at {time}, but no event shows its end. The restart may have "
            f"erased events that concern its earlier messages ({messages:,})"
        )
        remedy = f"Look for outages in the error log of {qmgr}, and make its events persistent"
    return detail, remedy
