"""Match each message with its outcomes or its rejection, to find lost, repeated and unbound ones.

Source: SEMANTICS 6, P15, P16, P25; CONTRACT, "Messages and outcomes".
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from functools import reduce
from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.compare.overlap import has_message_id
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.runs.runs import count_new
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.sender_sums import (
    has_no_message_key,
    message_id_hash,
    sum_by_sender,
)
from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.mq.vocabulary import Bind, DefBind, ObjectType, RejectError
from clwl_spark.routing.intake.messages import opened_column
from clwl_spark.snapshots.catalog import lake_semantics
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import MESSAGES, OUTCOMES, REJECTED_MESSAGES, ROUTE_PLANS, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LOAD_ID
from clwl_spark.tables.runs import NEW_MESSAGES, RESTATES
from clwl_spark.tables.timestamps import DAY, to_epoch_micros
from clwl_spark.time_options import ALL_TIME

KEPT_OFFENCES: Final = 5_005
"""The most offences of one kind that gates get as rows. The totals count all of them."""
_OWNER: Final = "owner_hash"
_MESSAGES: Final = "messages"
_OUTCOMES: Final = "outcomes"
_REJECTS: Final = "rejects"
_DUPLICATES: Final = "duplicates"
_COUNTED: Final = (_MESSAGES, _OUTCOMES, _REJECTS, _DUPLICATES)
_COPIES: Final = "copies"
_ID: Final = "id_hash"
_CONTENT: Final = "content_hash"
_DIFFERENT: Final = "different_puts"
_ROUTED: Final = "routed_puts"
_OPEN_KEY: Final = "open_key"
_GROUP_KEY: Final = "group_key"
_OPTION: Final = "option"
_DEFAULT: Final = "default_option"
_ROUTE: Final = "route"
_BOUND: Final = "bound_rows"
_LATE: Final = "late_rows"
_DAY: Final = "day"
_DETAILS: Final = (_COPIES, _OPEN_KEY, _GROUP_KEY, _OPTION, _DEFAULT, _ROUTE, _BOUND, _LATE, _DAY)
_KEY: Final = "binding_key"
_OPEN: Final = 1
_GROUP: Final = 2
_NEITHER: Final = 0
OFFENCE: Final = "offence"
_OFFENCES: Final = ("lost", "repeated", "orphan", "wrong", "unbound", "partial")
_OFFENCE_COLUMNS: Final = (
    "qmgr string, put_seq bigint, messages bigint, outcomes bigint, rejects bigint, copies int, "
    "offence string"
)
_PUTS: Final = "puts"
_SUSPICIOUS: Final = "suspicious"


@dataclass(frozen=True, slots=True)
class Accounts:
    """The result of matching messages with their outcomes and rejections.

    Attributes:
        figures: the rows of the table `accounts`: `messages`, the number with each offence,
            `waiting` (lost only because they await routing), and the flags `has_horizon` and
            `starts_within_day`.
        offences: (qmgr, put_seq, messages, outcomes, rejects, copies, offence), the first of each
            kind.
        bindings: the same columns for the first bound messages that left their binding.
        offending_days: the days since 1970 on which any message has an offence.
        outcomes: how many were matched.
    """

    figures: dict[str, int]
    offences: DataFrame
    bindings: DataFrame
    offending_days: DataFrame
    outcomes: int

    @property
    def is_clean(self) -> bool:
        """Whether every message has its outcomes, and every outcome its message."""
        return not any(self.figures[offence] for offence in _OFFENCES)


def reconcile_lake(lake: Lake, part: TableSource | None = None) -> Accounts:
    """Match stored messages with routing results; return counts of lost or repeated ones.

    Messages that await routing or left their bound route are counted too. Only the messages of
    the lake's period that retention has not deleted are checked. `part` selects some of them, and
    must include those that await routing.
    """
    period = lake.span
    whole_lake = replace(lake, span=ALL_TIME)
    oldest_kept = horizon(whole_lake) if lake.exists(RUNS.name) else None
    is_expired = F.lit(False)
    if oldest_kept:
        is_expired = F.unix_micros(c.PUT_TIME) < to_epoch_micros(oldest_kept)

    has_horizon = oldest_kept is not None or bool(period)
    accounts = reconcile_messages(
        part or lake,
        lake_semantics(lake),
        is_kept=~F.coalesce(is_expired, F.lit(False)),
        has_horizon=has_horizon or bool(part),
        whole=lake,
    )

    figures = accounts.figures
    starts_within_day = period.since is not None and to_epoch_micros(period.since) % DAY != 0
    figures["has_horizon"] = int(has_horizon)
    figures["starts_within_day"] = int(starts_within_day)
    if period and figures["lost"] and count_backlog(whole_lake) != 0:
        # The backlog is known only for the whole lake, and must not hide a loss in the period.
        totals = reconcile_lake(whole_lake).figures
        really_lost = max(0, totals["lost"] - totals["waiting"])
        figures["waiting"] = max(0, figures["lost"] - really_lost)
    return accounts


def left_bindings(lake: Lake) -> DataFrame:
    """Return a sample of messages that left the route their MQOPEN or group was bound to.

    The rows have qmgr and put_seq. A binding whose first message is no longer in the lake is not
    checked.
    """
    return reconcile_messages(lake, lake_semantics(lake), F.lit(True), has_horizon=True).bindings


def reconcile_messages(
    lake: TableSource,
    semantics: Semantics,
    is_kept: Column,
    *,
    has_horizon: bool,
    may_lack_copies: bool = False,
    whole: TableSource | None = None,
) -> Accounts:
    """Match messages with routing outcomes, to find lost, repeated or wrongly bound ones.

    Rows are matched only for the senders that sums cannot clear. `has_horizon` means that earlier
    messages were routed, but are not among these. With `may_lack_copies`, a publication that lacks
    some of its outcomes is counted as "partial", which no gate reports. `whole` is the lake, if
    these are only its newer rows.
    """
    flags = {"has_horizon": int(has_horizon), "starts_within_day": 0}
    no_rows = frame_from_rows(lake.spark, [], _OFFENCE_COLUMNS)
    sums = sum_by_sender(lake, is_kept)
    if sums.unproved is None:
        figures = {_MESSAGES: sums.messages, **dict.fromkeys((*_OFFENCES, "waiting"), 0), **flags}
        no_days = frame_from_rows(lake.spark, [], f"{_DAY} int")
        return Accounts(figures, no_rows, no_rows, no_days, sums.outcomes)

    is_kept &= sums.unproved
    labels = {
        OFFENCE: _offence(has_horizon=has_horizon, may_lack_copies=may_lack_copies),
        _KEY: _binding_key(),
    }
    messages = _rows_by_message(lake, semantics, is_kept, compares=False).withColumns(labels)
    figures = _offence_totals(messages)
    if figures["repeated"]:
        # These may be different puts with one key, which only the slower comparison can show.
        messages = _rows_by_message(lake, semantics, is_kept, compares=True).withColumns(labels)
        figures = _offence_totals(messages)

    split_bindings = figures.pop(_SUSPICIOUS)
    figures[_MESSAGES] += sums.messages
    puts = figures.pop(_PUTS) + sums.messages
    outcomes = figures.pop(_OUTCOMES) + sums.outcomes
    whole = whole or lake
    figures["waiting"] = _count_waiting(whole, puts, figures) if isinstance(whole, Lake) else 0
    figures |= flags

    offences = no_rows
    examples = [
        _first_offences(messages.where(F.col(OFFENCE) == offence))
        for offence in _OFFENCES
        if figures[offence]
    ]
    if examples:
        offences = _with_qmgr_names(lake, reduce(DataFrame.unionByName, examples))

    strayed = no_rows
    if split_bindings:
        off_binding = _messages_off_binding(messages, has_horizon=has_horizon)
        strayed = _with_qmgr_names(lake, _first_offences(off_binding))

    offending_days = messages.dropna(subset=[OFFENCE]).select(_DAY).distinct()
    return Accounts(figures, offences, strayed, offending_days, outcomes)


def _rows_by_message(
    lake: TableSource, semantics: Semantics, is_kept: Column, *, compares: bool
) -> DataFrame:
    """Count how often each (qmgr, put_seq, message_id) is in the messages, outcomes and rejects.

    Different puts share that key if they tie and have no message ID, or if one message is put to
    several queues. With `compares`, which is slower, their other columns distinguish them from
    copies of one put.
    """
    rejected = lake.read_or_empty(REJECTED_MESSAGES.name).where(is_kept)
    is_duplicate = F.col(c.ERROR).eqNullSafe(F.lit(RejectError.DUPLICATE.value))
    messages = _messages_with_binding_keys(lake, semantics, compares=compares)
    sides = [
        _as_counted_rows(messages.where(is_kept), _MESSAGES),
        _as_counted_rows(_outcomes_with_routes(lake).where(is_kept), _OUTCOMES),
        _as_counted_rows(rejected.where(~is_duplicate), _REJECTS),
        _as_counted_rows(rejected.where(is_duplicate), _DUPLICATES),
    ]
    united = reduce(DataFrame.unionByName, sides)
    different_puts = F.count_distinct(_CONTENT) if compares else F.max(_MESSAGES)
    # A publication has an outcome for each of its copies, which add up to one routed put.
    routed_puts = F.sum(F.col(_OUTCOMES) / F.coalesce(_COPIES, F.lit(1)))
    return united.groupBy(_OWNER, c.PUT_SEQ, _ID).agg(
        different_puts.alias(_DIFFERENT),
        routed_puts.alias(_ROUTED),
        *(F.sum(name).alias(name) for name in _COUNTED),
        *(F.max(name).alias(name) for name in _DETAILS),
    )


def _messages_with_binding_keys(
    lake: TableSource, semantics: Semantics, *, compares: bool
) -> DataFrame:
    object_qmgr = F.coalesce(F.col(c.OBJECT_QMGR), F.lit(""))
    names = (c.QMGR, F.col(c.OBJECT_NAME), object_qmgr)
    has_open = F.lit(semantics.shares_null_opens) | F.col(c.OPEN_ID).isNotNull()
    option = (
        F.when(F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value, _NEITHER)
        .when(F.col(c.BIND) == Bind.ON_OPEN.value, _OPEN)
        .when(F.col(c.BIND) == Bind.ON_GROUP.value, _GROUP)
        .when(F.col(c.BIND) == Bind.NOT_FIXED.value, _NEITHER)
    )
    messages = lake.read(MESSAGES.name)
    content = F.lit("")
    if compares:
        opened = opened_column(by_id=True)
        content = F.when(has_message_id(), opened).otherwise(row_hash(messages, [LOAD_ID]))
    return messages.select(
        c.QMGR,
        c.PUT_SEQ,
        c.MESSAGE_ID,
        content.alias(_CONTENT),
        c.PUT_TIME,
        F.when(has_open, F.xxhash64(*names, c.OPEN_ID)).alias(_OPEN_KEY),
        F.when(F.col(c.GROUP_ID).isNotNull(), F.xxhash64(*names, c.GROUP_ID)).alias(_GROUP_KEY),
        option.alias(_OPTION),
    )


def row_hash(rows: DataFrame, left_out: Collection[str]) -> Column:
    """Hash each row's columns, whatever their types, except those with these lower-case names."""
    names = [name for name in rows.columns if name.lower() not in left_out]
    if not names:
        return F.lit("")
    # A user's column can have any name, so each is quoted, and then renamed by its position.
    fields = [
        F.col("`" + name.replace("`", "``") + "`").alias(f"c{position}")
        for position, name in enumerate(names)
    ]
    return F.md5(F.to_json(F.struct(*fields)))


def _outcomes_with_routes(lake: TableSource) -> DataFrame:
    default = (
        F.when(F.col(c.BIND_DEFAULT) == DefBind.OPEN.value, _OPEN)
        .when(F.col(c.BIND_DEFAULT) == DefBind.GROUP.value, _GROUP)
        .otherwise(_NEITHER)
    )
    plans = lake.read_or_empty(ROUTE_PLANS.name).select(
        c.PLAN_ID,
        F.greatest(F.coalesce("choices", F.lit(1)), F.lit(1)).alias(_COPIES),
        default.alias(_DEFAULT),
    )
    route = F.xxhash64(c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CLUSTER, c.IS_LOCAL)
    return (
        lake.read_or_empty(OUTCOMES.name)
        # Each reply queue has a plan, so only Spark can tell whether a broadcast is safe.
        .join(plans, c.PLAN_ID, "left")
        .select(
            c.QMGR,
            c.PUT_SEQ,
            c.MESSAGE_ID,
            c.PUT_TIME,
            F.coalesce(_COPIES, F.lit(1)).alias(_COPIES),
            _DEFAULT,
            F.when(F.col(c.REASON) == 0, route).alias(_ROUTE),
            F.col(c.BOUND).cast("int").alias(_BOUND),
            F.col(c.OUT_OF_ORDER).cast("int").alias(_LATE),
        )
    )


def _as_counted_rows(frame: DataFrame, count_column: str) -> DataFrame:
    """Give input, routed or rejected message rows one schema, so that a union can count them.

    `count_column` is 1, and the other counts 0. The queue manager becomes a hash, which groups
    faster.
    """
    frame = frame.withColumn(_DAY, F.floor(F.unix_micros(c.PUT_TIME) / DAY))
    counts = [F.lit(int(name == count_column)).alias(name) for name in _COUNTED]

    types = {_OPEN_KEY: "bigint", _GROUP_KEY: "bigint", _ROUTE: "bigint", _CONTENT: "string"}
    details = []
    for name in (*_DETAILS, _CONTENT):
        value = F.col(name) if name in frame.columns else F.lit(None)
        details.append(value.cast(types.get(name, "int")).alias(name))

    return frame.where(~has_no_message_key()).select(
        F.xxhash64(c.QMGR).alias(_OWNER), c.PUT_SEQ, message_id_hash().alias(_ID), *counts, *details
    )


def _offence(*, has_horizon: bool, may_lack_copies: bool) -> Column:
    """Label a message whose routing outcomes are wrong, such as "lost" or "repeated"; or null.

    An orphan is a result without a message. An unbound message is marked as bound, but has no
    MQOPEN or group to be bound to. A rejected duplicate is not an error.
    With `has_horizon`, its original may not be here.
    """
    puts = F.greatest(F.col(_MESSAGES) - F.col(_DUPLICATES), F.lit(1))
    answered = F.round(_ROUTED, 6) + F.col(_REJECTS)
    is_only_copies = (F.col(_MESSAGES) == F.col(_DUPLICATES)) & (answered == 0)
    return (
        F.when(F.col(_MESSAGES) == 0, "orphan")
        .when(is_only_copies & F.lit(has_horizon), F.lit(None).cast("string"))
        .when(puts > F.col(_DIFFERENT), "repeated")
        .when(answered <= puts - 1, "lost")
        .when(answered < puts, "partial" if may_lack_copies else "wrong")
        .when(answered != puts, "wrong")
        .when((puts == 1) & (F.col(_BOUND) == 1) & _binding_key().isNull(), "unbound")
    )


def _binding_key() -> Column:
    option = F.coalesce(F.col(_OPTION), F.col(_DEFAULT))
    return F.when(option == _OPEN, F.col(_OPEN_KEY)).when(option == _GROUP, F.col(_GROUP_KEY))


def _offence_totals(messages: DataFrame) -> dict[str, int]:
    """Count messages, puts and offences. `suspicious` are the bindings with several routes."""
    route = F.col(_ROUTE)
    # Routing has counted each key at least once. That includes messages that were since deleted,
    # but not duplicates that still await routing.
    taken = F.col(_OUTCOMES) + F.col(_REJECTS) + F.col(_DUPLICATES)
    counted_by_runs = F.greatest(F.lit(1), F.least(F.col(_MESSAGES), taken))
    # Messages without a binding form one group, so this result is small.
    by_binding = messages.groupBy(_KEY).agg(
        F.sum(_MESSAGES).alias(_MESSAGES),
        F.sum(_OUTCOMES).alias(_OUTCOMES),
        F.sum(counted_by_runs).alias(_PUTS),
        *(F.sum((F.col(OFFENCE) == offence).cast("int")).alias(offence) for offence in _OFFENCES),
        F.sum(F.when(route.isNotNull(), F.col(_BOUND))).alias(_BOUND),
        F.min(route).alias("lowest_route"),
        F.max(route).alias("highest_route"),
    )
    is_split = (F.col(_BOUND) > 0) & (F.col("lowest_route") != F.col("highest_route"))
    (totals,) = by_binding.agg(
        *(F.sum(name).alias(name) for name in (_MESSAGES, _OUTCOMES, _PUTS, *_OFFENCES)),
        F.count(F.when(is_split, F.col(_KEY))).alias(_SUSPICIOUS),
    ).collect()
    return {name: int(total or 0) for name, total in totals.asDict().items()}


def _messages_off_binding(messages: DataFrame, *, has_horizon: bool) -> DataFrame:
    """Return bound messages that left the route chosen for their MQOPEN or message group.

    An expired binding (binding_ttl) chooses again, so several routes are not always wrong. Bindings
    with late messages are left out, because their order is not that of put_seq. So are queue
    managers with a repeated key, whose outcomes cannot be matched. With `has_horizon`, the
    message that chose may have expired.
    """
    binding = Window.partitionBy(_KEY)
    in_put_order = binding.orderBy(c.PUT_SEQ, _BOUND)
    # The route of a binding is that of its latest message that chose one, and so was not bound.
    chosen = F.last(F.when(F.col(_BOUND) == 0, F.col(_ROUTE)), ignorenulls=True).over(in_put_order)
    senders_with_repeats = messages.where(F.col(_MESSAGES) > 1).select(_OWNER).distinct()
    return (
        messages.where(F.col(_KEY).isNotNull() & F.col(_ROUTE).isNotNull())
        .join(senders_with_repeats, _OWNER, "left_anti")
        .withColumn("late_ones", F.max(_LATE).over(binding))
        .withColumn("is_split", F.min(_ROUTE).over(binding) != F.max(_ROUTE).over(binding))
        .withColumn("chosen", chosen)
        .where(F.col("is_split") & (F.col("late_ones") == 0) & (F.col(_BOUND) == 1))
        .where(~F.col("chosen").eqNullSafe(F.col(_ROUTE)))
        .where(F.col("chosen").isNotNull() | F.lit(not has_horizon))
        .withColumn(OFFENCE, F.lit("strayed"))
    )


def _first_offences(offences: DataFrame) -> DataFrame:
    return offences.orderBy(_OWNER, c.PUT_SEQ).limit(KEPT_OFFENCES)


def _with_qmgr_names(lake: TableSource, offences: DataFrame) -> DataFrame:
    names = (
        lake.read(MESSAGES.name)
        .select(c.QMGR)
        .union(lake.read_or_empty(OUTCOMES.name).select(c.QMGR))
        .distinct()
        .withColumn(_OWNER, F.xxhash64(c.QMGR))
    )
    return offences.join(names, _OWNER).select(
        c.QMGR, c.PUT_SEQ, _MESSAGES, _OUTCOMES, _REJECTS, _COPIES, OFFENCE
    )


def _count_waiting(lake: Lake, puts: int, figures: Mapping[str, int]) -> int:
    if lake.span or not figures["lost"]:
        return 0
    backlog = count_backlog(lake)
    if backlog == 0:
        return 0
    keyless_rejects = lake.read_or_empty(REJECTED_MESSAGES.name).where(has_no_message_key()).count()

    if backlog is None:  # It is unknown, so compare with what the finished runs have read.
        runs = lake.in_memory(
            RUNS.name, c.STATUS, ["DONE"], names=[_MESSAGES, RESTATES, NEW_MESSAGES]
        )
        read_by_runs = sum(map(count_new, runs.to_pylist()))
        return max(0, puts + keyless_rejects - read_by_runs)

    # Waiting rows that repeat a key, or have none, must not hide a lost message.
    waiting_copies = figures[_MESSAGES] + figures["orphan"] - puts
    keyless_messages = lake.read(MESSAGES.name).where(has_no_message_key()).count()
    waiting_keyless = max(0, keyless_messages - keyless_rejects)
    return min(figures["lost"], max(0, backlog - waiting_copies - waiting_keyless))
