"""The tables that gates on outcomes can query, each built in one pass over the data.

- `outcome_counts`: outcomes by plan, route, reason and day.
- `choice_counts`: the same with the later hops, each as a put on its own queue manager.
- `forwarded_counts`: the choices of later hops, by snapshot, queue manager and route.
- `rejected_counts`: rejected messages by queue manager and error.
- `rejected_days`: the same by day and error.
- `accounts`, `message_offences`, `binding_offences`: whether each message has the right outcomes.
- `plans`, `candidates`, `routes`: the plans with their sender's CLWLMRUC, and their routes.
- `message_words`: messages by day, object and options.
- `ordered_words`: the messages put in logical order, by object and binding.
- `stale_causes`: why some outcomes need a restatement.
- `period_doubts`: the stored doubts of the account, as text.

Source: SEMANTICS 6, P15, P16, P25; CONTRACT, "Messages and outcomes".
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from functools import reduce
from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.checks.gates.engines import SqlView
from clwl_spark.checks.gates.replanned import IS_TURN, ReplannedHops, lacks_stored_plan
from clwl_spark.checks.gates.views import ORDERED_WORDS, blank_if_null, count_ordered_messages
from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.mq.vocabulary import Bind, DefBind, ObjectType, RejectError, RouteSource, Via
from clwl_spark.pipeline.account.stored import stored_doubts
from clwl_spark.pipeline.counts.reading import Counts, counted_puts, read_counts, with_unit_weight
from clwl_spark.pipeline.counts.recount import bucket_start
from clwl_spark.pipeline.horizon import horizon
from clwl_spark.pipeline.intake.pending import count_backlog
from clwl_spark.pipeline.ledger.staleness import stale_causes
from clwl_spark.routing.plans.classes import RENAMED
from clwl_spark.snapshots.catalog import lake_semantics
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import with_clwlmruc
from clwl_spark.spark.frames import frame_from_rows, is_known_empty
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.store.lake import Lake
from clwl_spark.store.lookups import read_referenced
from clwl_spark.store.marks import read_mark
from clwl_spark.tables import (
    COUNT_MARKS,
    MESSAGES,
    OUTCOMES,
    PATHS,
    QUEUE_MANAGERS,
    REJECTED_MESSAGES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    RUNS,
    SNAPSHOT_RESETS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import STEP_NAMES, WEIGHT
from clwl_spark.tables.hops import AT_QMGR, CLASS_ID, HAPPENS, HOP
from clwl_spark.tables.loading import LOAD_ID
from clwl_spark.tables.normalize.by_spark import unpadded
from clwl_spark.tables.runs import RESTATES
from clwl_spark.tables.timestamps import DAY, format_timestamp, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeSpan
from clwl_spark.traffic.overlap import has_message_id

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
_DOUBT_COLUMNS: Final = "kind string, since string, qmgr string, detail string, remedy string"
_PUTS: Final = "puts"
_SUSPICIOUS: Final = "suspicious"


@dataclass(frozen=True, slots=True)
class Accounts:
    """The result of matching messages with their outcomes and rejections.

    Attributes:
        figures: the totals, such as messages, lost, repeated, orphan, wrong and unbound.
        offences: (qmgr, put_seq, messages, outcomes, rejects, copies, offence), the first of each
            kind.
        bindings: the same columns for the first bound messages that left their binding.
        offending_days: the days since 1970 on which any message has an offence.
    """

    figures: dict[str, int]
    offences: DataFrame
    bindings: DataFrame
    offending_days: DataFrame

    @property
    def is_clean(self) -> bool:
        """Whether every message has its outcomes, and every outcome its message."""
        return not any(self.figures[x] for x in _OFFENCES)


def reconcile_lake(lake: Lake, part: TableSource | None = None) -> Accounts:
    """Match stored messages with routing results; return counts of lost or repeated ones.

    Messages that await routing or left their bound route are counted too. Only the messages of
    the lake's period that retention has not deleted are checked. `part` selects some of them, and
    must include those that await routing.
    """
    period, whole = lake.span, replace(lake, span=ALL_TIME)
    oldest = horizon(whole) if lake.exists(RUNS.name) else None
    is_expired = F.unix_micros(c.PUT_TIME) < to_epoch_micros(oldest) if oldest else F.lit(False)
    is_kept = ~F.coalesce(is_expired, F.lit(False))
    has_horizon = oldest is not None or bool(period)
    found = reconcile_messages(
        part or lake,
        lake_semantics(lake),
        is_kept,
        has_horizon=has_horizon or bool(part),
        whole=lake,
    )
    figures = found.figures
    figures["has_horizon"] = int(has_horizon)
    figures["starts_within_day"] = int(bool(period.since and to_epoch_micros(period.since) % DAY))
    if period and figures["lost"] and count_backlog(whole) != 0:
        # The backlog is known only for the whole lake, and must not hide a loss in the period.
        totals = reconcile_lake(whole).figures
        figures["waiting"] = max(0, figures["lost"] - max(0, totals["lost"] - totals["waiting"]))
    return found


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

    It takes one pass, unless something is wrong. `has_horizon` means that earlier messages were
    routed, but are not among these. With `may_lack_copies`, a publication that lacks some of its
    outcomes is counted as "partial", which no gate reports. `whole` is the lake, if these are only
    its newer rows.
    """

    def match(*, compares: bool) -> tuple[DataFrame, dict[str, int | None]]:
        rows = _rows_by_message(lake, semantics, is_kept, compares=compares)
        rows = rows.withColumns(
            {
                OFFENCE: _offence(has_horizon=has_horizon, may_lack_copies=may_lack_copies),
                _KEY: _binding_key(),
            }
        )
        return rows, _offence_totals(rows).collect()[0].asDict()

    each, summed = match(compares=False)
    if summed["repeated"]:
        each, summed = match(compares=True)
    suspicious = summed.pop(_SUSPICIOUS)
    figures = {name: int(count or 0) for name, count in summed.items()}
    puts = figures.pop(_PUTS)
    whole = whole or lake
    figures["waiting"] = _count_waiting(whole, puts, figures) if isinstance(whole, Lake) else 0
    figures |= {"has_horizon": int(has_horizon), "starts_within_day": 0}
    kinds = [_first_offences(each.where(F.col(OFFENCE) == x)) for x in _OFFENCES if figures[x]]
    bad = strayed = frame_from_rows(lake.spark, [], _OFFENCE_COLUMNS)
    if kinds:
        bad = _with_qmgr_names(lake, reduce(DataFrame.unionByName, kinds))
    if suspicious:
        off_binding = _messages_off_binding(each, has_horizon=has_horizon)
        strayed = _with_qmgr_names(lake, _first_offences(off_binding))
    return Accounts(figures, bad, strayed, each.dropna(subset=[OFFENCE]).select(_DAY).distinct())


def _rows_by_message(
    lake: TableSource, semantics: Semantics, is_kept: Column, *, compares: bool
) -> DataFrame:
    """Count how often each (qmgr, put_seq, message_id) is in the messages, outcomes and rejects.

    Different puts share that key if they tie and have no message ID. With `compares`, which is
    slower, their other columns tell them from copies of one put.
    """
    rejected = lake.read_or_empty(REJECTED_MESSAGES.name).where(is_kept)
    is_duplicate = F.col(c.ERROR).eqNullSafe(F.lit(RejectError.DUPLICATE.value))
    sides = [
        _as_counted_rows(
            _messages_with_binding_keys(lake, semantics, compares=compares).where(is_kept),
            _MESSAGES,
        ),
        _as_counted_rows(_outcomes_with_routes(lake).where(is_kept), _OUTCOMES),
        _as_counted_rows(rejected.where(~is_duplicate), _REJECTS),
        _as_counted_rows(rejected.where(is_duplicate), _DUPLICATES),
    ]
    united = reduce(DataFrame.unionByName, sides)
    return united.groupBy(_OWNER, c.PUT_SEQ, _ID).agg(
        (F.count_distinct(_CONTENT) if compares else F.max(_MESSAGES)).alias(_DIFFERENT),
        F.sum(F.col(_OUTCOMES) / F.coalesce(_COPIES, F.lit(1))).alias(_ROUTED),
        *(F.sum(x).alias(x) for x in _COUNTED),
        *(F.max(x).alias(x) for x in _DETAILS),
    )


def _messages_with_binding_keys(
    lake: TableSource, semantics: Semantics, *, compares: bool
) -> DataFrame:
    """Return a DataFrame of messages with their bind option, and hashed MQOPEN and group IDs."""
    object_qmgr = F.coalesce(F.col(c.OBJECT_QMGR), F.lit(""))
    names = (c.QMGR, F.col(c.OBJECT_NAME), object_qmgr)
    has_open = F.lit(semantics.shares_null_opens) | F.col(c.OPEN_ID).isNotNull()
    option = (
        F.when(F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value, _NEITHER)
        .when(F.col(c.BIND) == Bind.ON_OPEN.value, _OPEN)
        .when(F.col(c.BIND) == Bind.ON_GROUP.value, _GROUP)
        .when(F.col(c.BIND) == Bind.NOT_FIXED.value, _NEITHER)
    )
    messages, content = lake.read(MESSAGES.name), F.lit("")
    if compares:
        content = F.when(has_message_id(), "").otherwise(row_hash(messages, [LOAD_ID]))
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
    names = ["`" + x.replace("`", "``") + "`" for x in rows.columns if x.lower() not in left_out]
    cells = (F.col(x).alias(f"c{at}") for at, x in enumerate(names))
    return F.md5(F.to_json(F.struct(*cells))) if names else F.lit("")


def _outcomes_with_routes(lake: TableSource) -> DataFrame:
    """Return a DataFrame of routed messages with a route hash, DEFBIND and number of copies."""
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
        .join(F.broadcast(plans), c.PLAN_ID, "left")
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


def _has_no_message_key() -> Column:
    """True for a row whose qmgr or put_seq is missing."""
    return (F.coalesce(c.QMGR, F.lit("")) == "") | F.col(c.PUT_SEQ).isNull()


def _as_counted_rows(frame: DataFrame, name: str) -> DataFrame:
    """Give input, routed or rejected message rows one schema, so that a union can count them.

    The count column `name` is 1, and the others 0. The queue manager becomes a hash, which groups
    faster.
    """
    counts = {x: F.lit(int(x == name)) for x in _COUNTED}
    types = dict.fromkeys((_OPEN_KEY, _GROUP_KEY, _ROUTE), "bigint") | {_CONTENT: "string"}
    if name != _MESSAGES:  # Earlier releases stored a queue manager's name with its padding.
        frame = frame.withColumn(c.QMGR, unpadded(c.QMGR))
    frame = frame.withColumn(_DAY, F.floor(F.unix_micros(c.PUT_TIME) / DAY))
    return frame.where(~_has_no_message_key()).select(
        F.xxhash64(c.QMGR).alias(_OWNER),
        c.PUT_SEQ,
        # Sail fails to hash only constants, which an absent message_id is.
        F.xxhash64(c.PUT_SEQ, F.coalesce(c.MESSAGE_ID, F.lit("").cast("binary"))).alias(_ID),
        *(value.alias(x) for x, value in counts.items()),
        *(
            (F.col(x) if x in frame.columns else F.lit(None)).cast(types.get(x, "int")).alias(x)
            for x in (*_DETAILS, _CONTENT)
        ),
    )


def _offence(*, has_horizon: bool, may_lack_copies: bool) -> Column:
    """Label a message whose routing outcomes are wrong, such as "lost" or "repeated"; or null.

    A rejected duplicate is not an error. With `has_horizon`, its original may not be here.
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


def _puts_counted_by_runs() -> Column:
    """Return a column: how many messages with one key routing should have counted.

    It is at least 1, so it includes messages that were since deleted, but not duplicates that still
    await routing.
    """
    taken = F.col(_OUTCOMES) + F.col(_REJECTS) + F.col(_DUPLICATES)
    routed = F.least(F.col(_MESSAGES), taken)
    return F.greatest(F.lit(1), routed)


def _binding_key() -> Column:
    """Return the hash of the MQOPEN or message group that fixes a message's route, or null."""
    option = F.coalesce(F.col(_OPTION), F.col(_DEFAULT))
    return F.when(option == _OPEN, F.col(_OPEN_KEY)).when(option == _GROUP, F.col(_GROUP_KEY))


def _offence_totals(each: DataFrame) -> DataFrame:
    """Return totals of the messages, and of each routing error, such as lost or repeated ones.

    It also counts the bound MQOPENs and groups whose messages took several routes.

    Grain: one row. The intermediate result has one per binding, and most lakes have none.
    """
    offence, route = F.col(OFFENCE), F.col(_ROUTE)
    by_key = each.groupBy(_KEY).agg(
        F.sum(_MESSAGES).alias(_MESSAGES),
        F.sum(_puts_counted_by_runs()).alias(_PUTS),
        *(F.sum((offence == x).cast("int")).alias(x) for x in _OFFENCES),
        F.sum(F.when(route.isNotNull(), F.col(_BOUND))).alias(_BOUND),
        F.min(route).alias("least"),
        F.max(route).alias("most"),
    )
    suspicious = (F.col(_BOUND) > 0) & (F.col("least") != F.col("most"))
    return by_key.agg(
        *(F.sum(x).alias(x) for x in (_MESSAGES, _PUTS, *_OFFENCES)),
        F.count(F.when(suspicious, F.col(_KEY))).alias(_SUSPICIOUS),
    )


def _messages_off_binding(each: DataFrame, *, has_horizon: bool) -> DataFrame:
    """Return bound messages that left the route chosen for their MQOPEN or message group.

    An expired binding (binding_ttl) chooses again, so several routes are not always wrong. Bindings
    with late messages are left out, because their order is not that of put_seq. So are queue
    managers with a repeated key, whose outcomes cannot be matched. With `has_horizon`, the
    message that chose may have expired.
    """
    of_key = Window.partitionBy(_KEY)
    within = of_key.orderBy(c.PUT_SEQ, _BOUND)
    chosen = F.last(F.when(F.col(_BOUND) == 0, F.col(_ROUTE)), ignorenulls=True).over(within)
    doubled = each.where(F.col(_MESSAGES) > 1).select(_OWNER).distinct()
    return (
        each.where(F.col(_KEY).isNotNull() & F.col(_ROUTE).isNotNull())
        .join(doubled, _OWNER, "left_anti")
        .withColumn("late_ones", F.max(_LATE).over(of_key))
        .withColumn("is_split", F.min(_ROUTE).over(of_key) != F.max(_ROUTE).over(of_key))
        .withColumn("chosen", chosen)
        .where(F.col("is_split") & (F.col("late_ones") == 0) & (F.col(_BOUND) == 1))
        .where(~F.col("chosen").eqNullSafe(F.col(_ROUTE)))
        .where(F.col("chosen").isNotNull() | F.lit(not has_horizon))
        .withColumn(OFFENCE, F.lit("strayed"))
    )


def _first_offences(bad: DataFrame) -> DataFrame:
    """Keep only the first `KEPT_OFFENCES` wrongly routed messages, as examples to report."""
    return bad.orderBy(_OWNER, c.PUT_SEQ).limit(KEPT_OFFENCES)


def _with_qmgr_names(lake: TableSource, bad: DataFrame) -> DataFrame:
    """Replace the queue manager's hash with its name in rows about wrongly routed messages."""
    names = (
        lake.read(MESSAGES.name)
        .select(c.QMGR)
        .union(lake.read_or_empty(OUTCOMES.name).select(c.QMGR))
        .distinct()
        .withColumn(_OWNER, F.xxhash64(c.QMGR))
    )
    return bad.join(names, _OWNER).select(
        c.QMGR, c.PUT_SEQ, _MESSAGES, _OUTCOMES, _REJECTS, _COPIES, OFFENCE
    )


def _count_waiting(lake: Lake, puts: int, figures: Mapping[str, int]) -> int:
    """Count the messages that have no outcome only because they have not been routed yet."""
    if lake.span or not figures["lost"] or (backlog := count_backlog(lake)) == 0:
        return 0
    rejected = lake.read_or_empty(REJECTED_MESSAGES.name).where(_has_no_message_key()).count()
    if backlog is None:
        runs = lake.in_memory(RUNS.name, c.STATUS, ["DONE"], names=[_MESSAGES, RESTATES])
        taken: int = sum(x[_MESSAGES] for x in runs.to_pylist() if not x[RESTATES])
        return max(0, puts + rejected - taken)
    # Waiting rows that repeat a key, or have none, must not hide a lost message.
    copies = figures[_MESSAGES] + figures["orphan"] - puts
    nameless = max(0, lake.read(MESSAGES.name).where(_has_no_message_key()).count() - rejected)
    return min(figures["lost"], max(0, backlog - copies - nameless))


def outcome_tables(
    lake: TableSource,
    accounts: Accounts,
    counts: Counts | None = None,
    replanned: ReplannedHops | None = None,
) -> dict[str, DataFrame]:
    """Build the summary DataFrames that quality gates on routing outcomes query, by name."""
    figures = sorted(accounts.figures.items())
    period = Lake.of(lake).span
    causes = stale_causes(replace(lake, span=ALL_TIME)) if isinstance(lake, Lake) else []
    stale = [
        (format_timestamp(x.since), x.reason)
        for x in causes
        if not period.until or x.since < period.until
    ]
    doubts = [doubt.to_json() for doubt in stored_doubts(lake)] if isinstance(lake, Lake) else []
    counts = counts or Counts.of_detail(Lake.of(lake))
    wider = _with_adjacent_days(lake)
    # The order of a period's puts matters at its ends, and only the detail has it.
    first = counts.outcomes if wider is lake else with_unit_weight(_consecutive_outcomes(lake))
    later = _later_counts(counts)
    if wider is lake:
        plans = counts.plans
        candidates = counts.candidates
    else:
        plans, candidates = _plans_of_period(counts.lake, first, later)
    if replanned:
        later = later.union(_outcome_counts(replanned.hops, HOP, IS_TURN))
        plans = plans.unionByName(replanned.plans, allowMissingColumns=True)
        candidates = candidates.unionByName(replanned.candidates, allowMissingColumns=True)
    return {
        "stale_causes": frame_from_rows(lake.spark, stale, "since string, reason string"),
        "period_doubts": frame_from_rows(lake.spark, doubts, _DOUBT_COLUMNS),
        "outcome_counts": _outcome_counts(first),
        "later_counts": later,
        "forwarded_counts": _forwarded_counts(
            counts if wider is lake else read_counts(Lake.of(wider))
        ),
        "rejected_counts": _rejected_counts(lake, blank_if_null(c.QMGR)),
        "rejected_days": _rejected_counts(lake, utc_day(F.col(c.PUT_TIME)).alias("day")),
        "message_words": _message_words(
            lake, is_counted=counts.stored is not None and accounts.is_clean
        ),
        ORDERED_WORDS: count_ordered_messages(lake),
        "plans": _plans_table(lake, plans),
        "candidates": _candidates_table(candidates),
        "message_offences": accounts.offences,
        "binding_offences": accounts.bindings,
        "accounts": frame_from_rows(lake.spark, figures, "figure string, counted bigint"),
    }


def counted_tables(counts: Counts, *, has_hops: bool) -> dict[str, DataFrame]:
    """Build those of a batch's `outcome_tables` that do not read single messages."""
    tables = {
        "outcome_counts": _outcome_counts(counts.outcomes),
        "plans": _plans_table(counts.lake, counts.plans),
        "candidates": _candidates_table(counts.candidates),
    }
    if has_hops:
        tables["later_counts"] = _later_counts(counts)
        tables["forwarded_counts"] = _forwarded_counts(counts)
    return tables


def _plans_of_period(lake: Lake, first: DataFrame, later: DataFrame) -> list[DataFrame]:
    """Return the plans and candidates of a period's hops, and those of other days' paths.

    Earlier plans explain a binding or a changed weight. Their copies for each reply queue add
    nothing to that, and are most of both tables.
    """
    tables = (ROUTE_PLANS, ROUTE_CANDIDATES)
    if read_mark(lake, COUNT_MARKS).outdated(lake):
        return [lake.read_or_empty(table.name) for table in tables]
    users = (rows.select(c.PLAN_ID) for rows in (first, later, lake.read(PATHS.name)))
    used = checkpoint(reduce(DataFrame.union, users).distinct())
    return [
        read_referenced(lake, table, used, c.PLAN_ID).join(used, c.PLAN_ID, "left_semi")
        for table in tables
    ]


def _with_adjacent_days(lake: TableSource) -> TableSource:
    """Widen a lake's period, if it has one, by a day at each end."""
    if not isinstance(lake, Lake) or not lake.span:
        return lake
    ends = ((lake.span.since, -DAY), (lake.span.until, DAY))
    wider = (from_epoch_micros(to_epoch_micros(x) + y) if x else None for x, y in ends)
    return replace(lake, span=TimeSpan(*wider))


def _consecutive_outcomes(lake: TableSource) -> DataFrame:
    """Return the outcomes of a lake's period, and others that fill its gaps in put sequence.

    Put times need not follow put_seq, and a round robin with gaps would look unbalanced.
    """
    outcomes = lake.read_or_empty(OUTCOMES.name)
    if (wider := _with_adjacent_days(lake)) is lake:
        return outcomes
    ends = (F.min(c.PUT_SEQ).alias("first_seq"), F.max(c.PUT_SEQ).alias("last_seq"))
    ranges = outcomes.groupBy(c.QMGR).agg(*ends)
    near = wider.read_or_empty(OUTCOMES.name).join(F.broadcast(ranges), c.QMGR)
    is_between = F.col(c.PUT_SEQ).between(F.col("first_seq"), F.col("last_seq"))
    return near.where(is_between).select(*outcomes.columns)


def _message_words(lake: TableSource, *, is_counted: bool) -> DataFrame:
    """Count messages by day, queue manager, object, bind and via. A blank name becomes null."""
    names = {x: F.nullif(F.col(x), F.lit("")) for x in (c.QMGR, c.OBJECT_NAME)}
    puts = counted_puts(Lake.of(lake)) if is_counted else None
    rows = puts.routed if puts else with_unit_weight(lake.read(MESSAGES.name))
    if puts and puts.others is not None:
        rows = rows.unionByName(with_unit_weight(puts.others), allowMissingColumns=True)
    return (
        rows.withColumns(names)
        .groupBy(
            utc_day(F.col(c.PUT_TIME)).alias("day"),
            c.QMGR,
            c.OBJECT_TYPE,
            c.OBJECT_NAME,
            c.BIND,
            c.VIA,
        )
        .agg(F.sum(WEIGHT).alias("messages"))
    )


def _outcome_counts(outcomes: DataFrame, *keys: str) -> DataFrame:
    """Count routed messages, and those out of order, by put, route, reason code and day."""
    is_recorded = F.col(c.ROUTE_SOURCE) == RouteSource.RECORDED.value
    return outcomes.groupBy(
        c.PLAN_ID,
        c.SNAPSHOT_ID,
        c.QMGR,
        c.OBJECT_NAME,
        c.REASON,
        *(blank_if_null(x) for x in (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CLUSTER, c.XMITQ)),
        c.IS_LOCAL,
        c.BOUND,
        utc_day(F.col(c.PUT_TIME)).alias("day"),
        *keys,
    ).agg(
        F.sum(WEIGHT).alias("outcomes"),
        F.sum(F.col(c.OUT_OF_ORDER).cast("int") * F.col(WEIGHT)).alias("late"),
        F.sum(F.when(is_recorded, F.col(WEIGHT)).otherwise(0)).alias("recorded"),
    )


def _later_counts(counts: Counts) -> DataFrame:
    """Count the later hops that happen in the same way, if the lake has stored their plans.

    Hop 1 is included for the puts of a channel, which show that a gateway was traced.
    """
    is_wanted = (F.col(HOP) > 1) | (F.col(c.VIA) == Via.CLUSTER.value)
    hops = counts.hops.where(is_wanted & F.col(HAPPENS) & ~lacks_stored_plan())
    own = {
        c.QMGR: F.col(AT_QMGR),
        c.PLAN_ID: F.coalesce(CLASS_ID, c.PLAN_ID),
        c.OUT_OF_ORDER: F.lit(False),
    }
    hops = hops.withColumns(own)
    if counts.detail and counts.lake.memory is None:
        # These rows have real names, where the plans have those of their class.
        hops = hops.withColumn(c.PUT_TIME, F.timestamp_micros(bucket_start(F.col(c.PUT_TIME), DAY)))
        hops = hops.groupBy(*STEP_NAMES, CLASS_ID, c.PUT_TIME, c.OUT_OF_ORDER).agg(
            F.sum(WEIGHT).alias(WEIGHT)
        )
        common = counts.lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, *RENAMED)
        hops = hops.join(common.toDF(CLASS_ID, *(f"class_{x}" for x in RENAMED)), CLASS_ID, "left")
        for name, targets in RENAMED.items():
            hops = hops.withColumns(
                {
                    x: F.coalesce(F.when(F.col(x) == F.col(name), F.col(f"class_{name}")), x)
                    for x in targets
                }
            )
    return _outcome_counts(hops.withColumn(IS_TURN, F.lit(True)), HOP, IS_TURN)


def _forwarded_counts(counts: Counts) -> DataFrame:
    """Count the forwarded puts that can have taken a turn between a period's own puts."""
    chose = (F.col(HOP) > 1) & (F.col(c.REASON) == 0) & ~F.coalesce(c.BOUND, F.lit(False))
    # In an earlier release, a hop that does not happen may have taken one too.
    chose &= F.coalesce(HAPPENS, F.lit(True)) | F.isnull(c.VIA)
    way = F.when(F.col(c.IS_LOCAL), "").otherwise(F.concat_ws(" ", c.DEST_QMGR, c.CHANNEL))
    return (
        counts.hops.where(chose)
        .select(c.SNAPSHOT_ID, F.col(AT_QMGR).alias(c.QMGR), way.alias("way"), WEIGHT)
        .groupBy(c.SNAPSHOT_ID, c.QMGR, "way")
        .agg(F.sum(WEIGHT).alias("picks"))
    )


def _rejected_counts(lake: TableSource, key: Column) -> DataFrame:
    """Count rejected messages by a key and their error."""
    rejected = lake.read_or_empty(REJECTED_MESSAGES.name)
    counts = rejected.groupBy(key, c.ERROR).agg(F.count("*").alias("rejected"))
    return frame_from_rows(lake.spark, [], counts.schema) if is_known_empty(rejected) else counts


def _plans_table(lake: TableSource, planned: DataFrame) -> DataFrame:
    """Return the DataFrame `plans` for quality rules: how each kind of put's name resolves.

    It adds the sender's CLWLMRUC, and `epochs`, the number of its round-robin restarts plus one.
    """
    plans = with_clwlmruc(planned, lake.read_or_empty(QUEUE_MANAGERS.name))
    resets = (
        lake.read_or_empty(SNAPSHOT_RESETS.name)
        .where(F.col("is_reset"))
        .groupBy(c.QMGR)
        .agg(F.count("*").alias("resets"))
    )
    return plans.join(resets, c.QMGR, "left").select(
        c.PLAN_ID,
        c.SNAPSHOT_ID,
        c.QMGR,
        c.OBJECT_NAME,
        blank_if_null(c.OBJECT_QMGR),
        c.KIND,
        c.BIND_DEFAULT,
        c.REASON,
        *(blank_if_null(x) for x in (c.RESOLVED_OBJECT, c.RESOLVED_QMGR, c.XMITQ)),
        F.greatest(F.coalesce("choices", F.lit(1)), F.lit(1)).alias("choices"),
        c.CLWLMRUC,
        (F.coalesce("resets", F.lit(0)) + 1).cast("int").alias("epochs"),
    )


def _candidates_table(candidates: DataFrame) -> DataFrame:
    """Return a DataFrame of each put's candidate destinations, for quality rules to query."""
    return candidates.select(
        c.PLAN_ID,
        c.CHOICE,
        c.DEST_QMGR,
        c.DEST_OBJECT,
        c.CHANNEL,
        F.col(c.CHANNEL_CLUSTER).alias(c.CLUSTER),
        c.IS_LOCAL,
        c.CLWLWGHT,
        c.ELIMINATED_BY,
        c.PUT_REASON,
    )


def utc_day(timestamp: Column) -> Column:
    """Return a timestamp column's UTC date as text, whatever the session's time zone is."""
    return F.date_from_unix_date(F.floor(F.unix_micros(timestamp) / DAY).cast("int")).cast("string")


OUTCOME_INDEXES: Final[Mapping[str, tuple[str, ...]]] = {
    "candidates": ("plan_id, dest_qmgr",),
    "reweighted": ("qmgr, way",),
    "routes": ("plan_id, way",),
    "ways": ("plan_id, choice", "plan_id, way"),
    "picks": ("plan_id, way",),
    "turns": ("plan_id, way",),
    "plans": ("plan_id",),
    "picked": ("qmgr, way",),
    "plan_ways": ("plan_id, choice",),
}
_CHOICE: Final = (
    "plan_id, snapshot_id, qmgr, object_name, reason, dest_qmgr, dest_object, channel, cluster, "
    "xmitq, is_local, bound, day, outcomes, late"
)
OUTCOME_VIEWS: Final = [
    SqlView(
        # A later hop that only delivers to a local queue has no stored plan.
        "choice_counts",
        f"SELECT {_CHOICE}, 1 AS hop FROM outcome_counts UNION ALL "  # noqa: S608  (our names)
        f"SELECT {_CHOICE}, hop FROM (SELECT l.* FROM later_counts l "
        "LEFT JOIN plans p ON p.plan_id = l.plan_id "
        "WHERE l.hop > 1 AND (p.plan_id IS NOT NULL OR l.reason <> 0 OR NOT l.is_local)) x",
    ),
    SqlView(
        # Surviving candidates. All local ones share one `way`: a local outcome names no channel.
        "routes",
        "SELECT DISTINCT plan_id, choice, dest_qmgr, channel, clwlwght, "
        "CASE WHEN is_local THEN '' ELSE dest_qmgr || ' ' || channel END AS way "
        "FROM candidates WHERE eliminated_by IS NULL AND put_reason IS NULL",
    ),
    SqlView(
        # `pace` is how often a route is chosen relative to the others, by CLWLWGHT.
        "ways",
        "SELECT plan_id, choice, way, COUNT(*) AS channels, MIN(clwlwght) AS lightest, "
        "MAX(clwlwght) AS heaviest, SUM(1.0 / CAST(1000 / clwlwght AS INTEGER)) AS pace "
        "FROM routes GROUP BY plan_id, choice, way",
    ),
    SqlView(
        "plan_ways",
        "SELECT plan_id, choice, "
        "CASE WHEN MIN(lightest) = 50 AND MAX(heaviest) = 50 THEN 0 ELSE 1 END AS is_weighted, "
        "SUM(CASE WHEN way = '' THEN 0 ELSE channels END) AS remote_channels "
        "FROM ways GROUP BY plan_id, choice HAVING COUNT(*) > 1",
    ),
    SqlView(
        # Choices that advanced the round robin: unbound ones, in plans with a remote route.
        "picks",
        "SELECT o.plan_id, o.qmgr, "
        "CASE WHEN o.is_local THEN '' ELSE o.dest_qmgr || ' ' || o.channel END AS way, "
        "SUM(o.outcomes) AS picks, SUM(o.recorded) AS recorded "
        "FROM outcome_counts o JOIN (SELECT DISTINCT plan_id FROM routes WHERE way <> '') r "
        "ON r.plan_id = o.plan_id WHERE o.reason = 0 AND NOT o.bound "
        "GROUP BY o.plan_id, o.qmgr, CASE WHEN o.is_local THEN '' "
        "ELSE o.dest_qmgr || ' ' || o.channel END",
    ),
    SqlView(
        # The same with later hops. Those that a gateway's trace repeats take no turn, nor do the
        # hops after them, so the later hops of such a snapshot are left out.
        # So are recorded routes, which advance the counters although balancing did not choose them.
        "turns",
        "SELECT plan_id, way, SUM(picks) AS picks FROM "
        "(SELECT plan_id, way, picks - recorded AS picks FROM picks "
        "UNION ALL SELECT l.plan_id, CASE WHEN l.is_local THEN '' "
        "ELSE l.dest_qmgr || ' ' || l.channel END AS way, l.outcomes - l.recorded AS picks "
        "FROM later_counts l "
        "WHERE l.hop > 1 AND l.reason = 0 AND NOT l.bound AND l.is_turn AND l.snapshot_id NOT IN "
        "(SELECT snapshot_id FROM later_counts WHERE hop = 1)) x GROUP BY plan_id, way",
    ),
    SqlView(
        "picked",
        "SELECT qmgr, way, SUM(picks) AS picks FROM (SELECT qmgr, way, picks FROM picks "
        "UNION ALL SELECT qmgr, way, picks FROM forwarded_counts) x GROUP BY qmgr, way",
    ),
    SqlView(
        # Routes whose weight differs between plans, so that their counters are not comparable.
        # The weight is unknown in a snapshot in which only forwarded puts had the route.
        "reweighted",
        "SELECT p.qmgr, r.way FROM routes r JOIN plans p ON p.plan_id = r.plan_id "
        "GROUP BY p.qmgr, r.way HAVING MIN(r.clwlwght) <> MAX(r.clwlwght) "
        "UNION SELECT qmgr, way FROM (SELECT snapshot_id, qmgr, way FROM forwarded_counts EXCEPT "
        "SELECT p.snapshot_id, p.qmgr, r.way FROM routes r "
        "JOIN plans p ON p.plan_id = r.plan_id) x",
    ),
]
