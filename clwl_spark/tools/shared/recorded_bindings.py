"""Decide which of MQ's recorded choices a replay keeps. Source: SEMANTICS P52.

A record shows what an open chose under the real configuration. If every record with a valid route
were kept, a new host or a greater weight would attract no handle. So if a change makes a route less
likely, only the corresponding fraction of its opens keeps the record.

A record is the text in a message's `recorded_route`, such as `QM1>QM2:TO.QM2`. A kind is a put
together with a record. An open is the messages that share an open ID and a group ID, or a single
message that has neither. The real paths are those of the configuration under which MQ made the
record, and the replayed paths are those of the configuration that is being tested.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from operator import itemgetter
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import Bind, ObjectType, Via
from clwl_spark.routing.choice.recorded import RecordedPut, parse_record, recorded_hosts
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import ANY_QUEUE, Hop, Put
from clwl_spark.rows import Row, group_by
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import columns as c

_KIND: Final = "recorded_kind"
_PUT: Final = "recorded_put"
_PERIOD: Final = "recorded_period"
_OPEN: Final = "recorded_open"
_OPENED: Final = "recorded_opened"
_NUMBER: Final = "open_number"
_KEPT_SHARE: Final = "kept_share"
_REST: Final = "remaining_record"
_NO_HOST: Final = "?"


class Period(NamedTuple):
    """A span of time in which one real configuration was in force. It lasts until the next period.

    `start` is in microseconds. `paths` is a function that returns the real and the replayed paths,
    or None if there is nothing to compare.
    """

    start: int
    paths: Callable[[], tuple[Paths, Paths]] | None


class _Outdated(NamedTuple):
    """A kind whose recorded choice is less likely in the replay, during one period.

    The fraction `kept_share` of its opens keep their record. The others get the record `rest`,
    which lacks that choice.
    """

    kind: int
    period: int
    kept_share: float
    rest: str


def without_outdated_records(
    messages: DataFrame, periods: Sequence[Period], queues: Collection[str]
) -> DataFrame:
    """Return the messages without the recorded choices that a replay must make again.

    Args:
        periods: in order. The first also covers all earlier puts.
        queues: the defined queue names. All others are resolved alike.
    """
    if c.RECORDED_ROUTE not in messages.columns:
        return messages
    has_record = F.isnotnull(c.RECORDED_ROUTE)
    if messages.where(has_record).isEmpty():
        return messages

    # Find the kinds whose recorded choice is less likely in the replay.
    rows = _with_kinds(messages, queues)
    period = _period_of(F.col(c.PUT_TIME), periods)
    is_queue = ~F.col(c.OBJECT_TYPE).eqNullSafe(ObjectType.TOPIC.value)
    kinds = rows.where(has_record & is_queue).select(_KIND, period, c.RECORDED_ROUTE, f"{_PUT}.*")
    by_period = group_by(to_arrow(kinds.distinct()).to_pylist(), itemgetter(_PERIOD))
    outdated: list[_Outdated] = []
    for position, (_, open_paths) in enumerate(periods):
        if position in by_period and open_paths:
            outdated += _outdated_in_period(by_period[position], *open_paths())
    if not outdated:
        return messages

    # Give some opens of those kinds a record without that choice, so that the replay chooses again.
    rows = checkpoint(rows.drop(_PUT), on_disk=True)
    is_affected = F.col(_KIND).isin(sorted({record.kind for record in outdated}))
    opens = rows.where(is_affected).groupBy(_KIND, _OPEN).agg(F.min(c.PUT_TIME).alias(_OPENED))
    rows = rows.join(_dropped_opens(opens, outdated, periods), [_KIND, _OPEN], "left")
    rows = rows.withColumn(c.RECORDED_ROUTE, F.coalesce(_REST, c.RECORDED_ROUTE))
    return checkpoint(rows.select(*messages.columns), on_disk=True)


def _with_kinds(messages: DataFrame, queues: Collection[str]) -> DataFrame:
    """Add three columns to each message: the fields of its `Put`, its kind and its open."""

    def text(column: str) -> Column:
        return F.trim(F.coalesce(F.col(column), F.lit("")))

    def one_of(column: str, default: str, values: list[str]) -> Column:
        return F.when(F.col(column).isin(values), F.col(column)).otherwise(default)

    # Undefined names all become ANY_QUEUE, or each dynamic queue would be a kind of its own.
    name = F.when(text(c.OBJECT_NAME).isin(sorted(queues)), text(c.OBJECT_NAME))
    fields = {
        "qmgr": text(c.QMGR),
        "object_name": name.otherwise(ANY_QUEUE),
        "object_qmgr": text(c.OBJECT_QMGR),
        "via": one_of(c.VIA, Via.LOCAL.value, [Via.CLUSTER.value]),
        "bind": one_of(c.BIND, Bind.AS_Q_DEF.value, [bind.value for bind in Bind]),
    }
    put = F.struct(*(value.alias(field) for field, value in fields.items()))
    kind = F.xxhash64(*fields.values(), text(c.RECORDED_ROUTE))
    is_own_open = F.isnull(c.OPEN_ID) & F.isnull(c.GROUP_ID)
    open_key = F.xxhash64(c.OPEN_ID, c.GROUP_ID, F.when(is_own_open, F.col(c.PUT_SEQ)))
    return messages.withColumns({_PUT: put, _KIND: kind, _OPEN: open_key})


def _period_of(time: Column, periods: Sequence[Period]) -> Column:
    """Return a column with the index of the period that contains a time; 0 if the time is null."""
    position = F.when(time.isNull(), 0)
    for earlier, period in enumerate(periods[1:]):
        position = position.when(F.unix_micros(time) < period.start, earlier)
    return position.otherwise(len(periods) - 1).alias(_PERIOD)


def _outdated_in_period(kinds: Sequence[Row], real: Paths, replayed: Paths) -> Iterator[_Outdated]:
    """Yield the kinds of one period whose recorded choice the replay makes less likely."""
    # Without the sender's definitions, the real shares are unknown, so its records are kept.
    kinds = [kind for kind in kinds if kind["qmgr"] in real.network.defined]
    flows = real.flows(map(_put_of, kinds))
    places = {hop.place for flow in flows.values() for hop in flow.hops}
    replayed_flow_hops = replayed.flow_hops_at(places)
    for kind in kinds:
        real_hops = flows[_put_of(kind)].hops
        pairs = [(hop, replayed_flow_hops[hop.place].hop) for hop in real_hops]
        kept_share, rest = _compare_choices(kind[c.RECORDED_ROUTE], pairs)
        if kept_share < 1:
            yield _Outdated(kind[_KIND], kind[_PERIOD], kept_share, rest)


def _put_of(kind: Row) -> Put:
    names = (kind["qmgr"], kind["object_name"], kind["object_qmgr"])
    return Put(*names, via=kind["via"], bind=kind["bind"])


def _compare_choices(text: str, hops: Sequence[tuple[Hop, Hop]]) -> tuple[float, str]:
    """Compare how likely a record's choices are in the replay with how likely they really were.

    `hops` pairs each real hop with the replayed one. Returns the lowest ratio of the two shares, at
    most 1, and the record without the choices that have become less likely.
    """
    record = parse_record(text)
    ratios = _reduced_likelihoods(record, hops)

    kept = [
        f"{put.qmgr}>{put.dest_qmgr}:{put.channel}".removesuffix(":")
        for put in record
        if put.qmgr not in ratios
    ]
    # If these queue managers were simply left out, routing would infer their choice from where the
    # record shows the message next. An entry with an unknown host prevents that.
    unknown = [f"{qmgr}>{_NO_HOST}" for qmgr in ratios]
    return min(ratios.values(), default=1), " ".join([*kept, *unknown])


def _reduced_likelihoods(
    record: Sequence[RecordedPut], hops: Sequence[tuple[Hop, Hop]]
) -> dict[str, float]:
    """Return the queue managers whose recorded choice is less likely in the replay, with a ratio.

    The ratio is the recorded host's replayed share divided by its real share. For example, it is
    0.5 if that host had half of the messages and now gets a quarter. `hops` pairs each real hop
    with the replayed one.
    """
    ratios: dict[str, float] = {}
    for real, replayed in hops:
        qmgr = real.place.qmgr
        hosts = recorded_hosts(record, qmgr)
        real_share = _share_of(hosts, real)
        ratio = round(_share_of(hosts, replayed) / real_share, 6) if real_share else 1
        if ratio < ratios.get(qmgr, 1):
            ratios[qmgr] = ratio
    return ratios


def _share_of(hosts: Collection[str], hop: Hop) -> float:
    """Return the share of a hop's messages that go to one of the `hosts`.

    Messages that take no route count for the hop's own queue manager.
    """

    def host_of(route: Row | None) -> str:
        return route[c.DEST_QMGR] if route else hop.place.qmgr

    return sum(branch.share for branch in hop.branches if host_of(branch.route) in hosts)


def _dropped_opens(
    opens: DataFrame, outdated: Sequence[_Outdated], periods: Sequence[Period]
) -> DataFrame:
    """Select the opens that lose their record, each with the part of the record that remains.

    They are evenly spaced in time. An open belongs to the period of its first put. If a kind has
    only one open, that keeps its record when the kept share is at least 0.5.
    """
    schema = f"{_KIND} bigint, {_PERIOD} int, {_KEPT_SHARE} double, {_REST} string"
    opens = opens.select("*", _period_of(F.col(_OPENED), periods))
    opens = frame_from_rows(opens.sparkSession, outdated, schema).join(opens, [_KIND, _PERIOD])
    order = Window.partitionBy(_KIND, _PERIOD).orderBy(_OPENED, _OPEN)
    opens = checkpoint(opens.withColumn(_NUMBER, F.row_number().over(order)), on_disk=True)

    # An open keeps its record if it raises the rounded number of opens that should be kept so far.
    kept_so_far = F.floor(F.col(_NUMBER) * F.col(_KEPT_SHARE) + 0.5)
    kept_before = F.floor((F.col(_NUMBER) - 1) * F.col(_KEPT_SHARE) + 0.5)
    return opens.where(kept_so_far == kept_before).select(_KIND, _OPEN, _REST)
