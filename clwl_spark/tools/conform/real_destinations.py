"""Turn the kept column `real_destination` into records like MQ's own, for `conform` to compare.

The column has the queue manager on which a message ended. If only one way leads there, that gives
the choice at every hop. Otherwise, as behind two gateways, only the ends can be compared.

A parameter named `count` is a row that counts the messages of one _KIND.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.checks.splits import (
    FINAL_QMGR,
    ShareVerdict,
    Split,
    arrival_shares,
    as_shares,
    compare_splits,
)
from clwl_spark.errors import InputError
from clwl_spark.lakehouse.counts.held import has_held, without_held
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.kept_columns import read_kept_types
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.vocabulary import Bind, Disposition, ObjectType
from clwl_spark.routing.links.hops import paths_by_snapshot
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import QUEUE_MANAGERS, REPEATED_PUTS, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as hop_columns
from clwl_spark.tables.puts.values import NULL_WORDS
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tools.conform.causes import end_difference
from clwl_spark.tools.conform.choices import read_requests
from clwl_spark.tools.conform.match import (
    AGREES,
    FIRST_SEQ,
    RECORD_COUNT,
    SEEN,
    WHY_NOT,
    RecordFilter,
    SkipReason,
)
from clwl_spark.tools.conform.model import Difference
from clwl_spark.tools.conform.names import OTHER_NAMES, SHARED_PLAN, shared_plans
from clwl_spark.tools.conform.prediction import Prediction, has_arrived
from clwl_spark.tools.conform.ways import Ways, find_ways

REAL_DESTINATION: Final = "real_destination"
_MAX_DESTINATIONS: Final = 5_000
_EARLIER_SNAPSHOTS: Final = 10
"""How many snapshots before a message its handle may have been opened."""
_ALL_GATEWAYS: Final = "the gateways"

_KEY: Final = [c.QMGR, c.PUT_SEQ, c.PUT_TIME]
_PLAN: Final = "kind_plan"
_IS_MERGED: Final = "is_merged"
_ANY_BOUND: Final = "any_bound"
_HAS_HOPS: Final = "has_hops"
_FAILS_THERE: Final = "fails_there"
"""The message is predicted to be dead-lettered on its real destination, as for its length."""
_KIND: Final = {
    c.SNAPSHOT_ID: "string",
    _PLAN: "long",
    c.BIND: "string",
    REAL_DESTINATION: "string",
    **dict.fromkeys((_IS_MERGED, _ANY_BOUND, _HAS_HOPS, _FAILS_THERE), "boolean"),
}
"""Messages that are equal in these columns have the same `_Reading`."""
_READINGS: Final = (
    "".join(f"{name} {type_}, " for name, type_ in _KIND.items())
    + "first_host string, route string, is_only_end boolean, skipped string"
)


class _Reading(NamedTuple):
    """What the real destination of some messages shows about their path.

    `first_host` is the host that the sender chose, and `route` is all the choices, in the form of a
    `recorded_route`. `is_only_end` means that the end agrees with the prediction whatever the
    choices were. `skipped` is the reason why the messages cannot be compared.
    """

    first_host: str | None = None
    route: str | None = None
    is_only_end: bool = False
    skipped: str | None = None


def has_real_destinations(lake: Lake) -> bool:
    """Return whether a load has kept a user's column with the name REAL_DESTINATION."""
    return REAL_DESTINATION in map(str.lower, read_kept_types(lake))


class RealDestinations:
    """The real destinations of a period. Call `add_records` first.

    That call fills the state from which `with_routes`, `ends` and `differences` answer. A *split*
    is how one put's messages are divided among its hosts, and a *reading* is what an end shows
    about the path.
    """

    def __init__(self, lake: Lake, rule_set: RuleSet) -> None:
        self._lake = lake
        self._paths_of = paths_by_snapshot(lake, rule_set)
        self._ways: dict[tuple[str, Put], Ways] = {}
        # The choices at all hops, for each forwarded message whose end shows them.
        self._routes: DataFrame | None = None
        # The splits of the puts whose ends do not show the way, and the gateways on those ways.
        self._ends: dict[Hashable, Split] = {}
        self._gateways: set[str] = set()
        # For each key of `_ends`, the number of bound messages, and the ends that any message
        # reached.
        self._bound: Counter[Hashable] = Counter()
        self._reached: dict[Hashable, set[str]] = defaultdict(set)
        # The counted messages by put and end, for the ends to which no valid way leads.
        self._invalid: dict[tuple[Put, str], list[Row]] = defaultdict(list)

    def add_records(
        self, pairs: DataFrame, predicted: Prediction, period: RecordFilter, selected: str | None
    ) -> DataFrame:
        """Add a row like those of `match_records` for each put that MQ has not recorded itself.

        `pairs` has MQ's own records next to their predicted outcomes. WHY_NOT is the reason why a
        row cannot be compared, or null if it can. `selected` is the object name that the user asked
        about, which is never merged with other names.
        """
        if not has_real_destinations(self._lake):
            return pairs
        recorded = pairs.where(F.isnull(WHY_NOT)).select(c.QMGR, c.PUT_SEQ)
        stated = _stated_ends(self._lake, predicted.messages.where(period.condition()))
        stated = stated.join(recorded, recorded.columns, "left_anti")
        puts = _with_predictions(self._lake, stated, predicted, period, selected)
        puts = checkpoint(puts, on_disk=True)

        # Work out once for each kind of message what its end shows, and join that to the messages.
        readings = frame_from_rows(puts.sparkSession, self._read_kinds(puts), _READINGS)
        puts = puts.join(broadcast(readings), list(_KIND), "left")
        puts = puts.withColumn(WHY_NOT, F.coalesce(WHY_NOT, "skipped"))

        # Keep the routes through gateways for `with_routes`.
        compared = puts.where(F.isnull(WHY_NOT) & F.isnotnull("route"))
        self._routes = compared.groupBy(*_KEY).agg(F.max("route").alias("route"))

        # If the real destination shows the sender's choice (`first_host`), that is compared with
        # the predicted first hop. Otherwise it is compared with the simulated end.
        first_host = F.col("first_host")
        has_same_end = F.col("is_only_end") | F.col(REAL_DESTINATION).eqNullSafe(F.col(FINAL_QMGR))
        has_same_start = (F.col(c.REASON) == 0) & first_host.eqNullSafe(F.col(c.DEST_QMGR))
        agrees = F.when(first_host.isNull(), has_same_end).otherwise(has_same_start)
        puts = puts.withColumns(
            {SEEN[c.DEST_QMGR]: first_host, AGREES: F.when(F.isnull(WHY_NOT), agrees)}
        )
        own = puts.select(*among(pairs.columns, puts.columns))
        return pairs.unionByName(own, allowMissingColumns=True)

    def with_routes(self, predicted: Prediction) -> Prediction:
        """Give the forwarded messages the `recorded_route` that their end shows."""
        # The routes are not set if the lake has no real destinations.
        if self._routes is None:
            return predicted
        messages = predicted.messages.join(self._routes, _KEY, "left")
        messages = messages.withColumn(c.RECORDED_ROUTE, F.coalesce("route", c.RECORDED_ROUTE))
        return predicted._replace(messages=messages)

    def ends(self, others: Sequence[Split]) -> list[Split]:
        """Return a split with a verdict for each put whose ends do not show which gateway was used.

        All puts on those gateways take turns on the same channels. They are therefore tested
        together, as if one sender made them.

        `others` are the splits that were counted for single hops. Those on the gateways join the
        test, but are not returned.
        """
        sharing = [split for split in others if split.put.qmgr in self._gateways]
        pooled = [
            replace(split, put=replace(split.put, qmgr=_ALL_GATEWAYS))
            for split in (*self._ends.values(), *sharing)
        ]

        # This sets the verdict of each split in place.
        compare_splits(pooled)
        ends = []
        # `pooled` begins with the splits in `_ends`. The others were added only for the test.
        for (key, original), split in zip(self._ends.items(), pooled, strict=False):
            split.put = original.put
            # `recorded` counts only the unbound messages. If most are bound, the rest cannot
            # confirm the shares, and a host that no message reached may hide a fault.
            is_mostly_bound = self._bound[key] > split.recorded.total()
            if is_mostly_bound and split.verdict != ShareVerdict.DIFFERS:
                split.verdict = ShareVerdict.UNKNOWN
                split.doubt = "handles bind these messages, and their gateways are not known"
                split.is_suspect = False
                split.may_hide_fault = not self._reached[key] >= split.weights.keys()
            ends.append(split)
        return ends

    def differences(self) -> Iterator[Difference]:
        """Yield the ends of forwarded puts to which no valid way leads."""
        for (put, end), counts in self._invalid.items():
            messages = sum(count[RECORD_COUNT] for count in counts)
            yield end_difference(put, end, messages, min(count[FIRST_SEQ] for count in counts))

    def _read_kinds(self, puts: DataFrame) -> list[tuple[object, ...]]:
        """Return the values of _KIND and the `_Reading` of each kind of message.

        Reading a kind can also add its messages to a split at the end of the path, or note its end
        as invalid.
        """
        counts = _count_kinds(puts.where(F.isnull(WHY_NOT)))
        requests = read_requests(self._lake, sorted({count[_PLAN] for count in counts}))

        readings = {}
        for count in counts:
            put = Put.of(requests[count[_PLAN]], count[c.BIND])
            kind = tuple(count[name] for name in _KIND)
            readings[kind] = (*kind, *self._read(put, count))
        return list(readings.values())

    def _read(self, put: Put, count: Row) -> _Reading:
        """Work out which choices the real destination of some messages shows.

        If several ways lead there, it shows none, and the messages are counted in the split at the
        end of the path instead.
        """
        end = count[REAL_DESTINATION]
        ways = self._ways_of(count[c.SNAPSHOT_ID], put)
        skipped = self._why_not_comparable(ways, count)
        if skipped:
            return _Reading(skipped=skipped.value)

        if end not in ways.by_end:
            return self._read_other_end(put, ways, count)
        if ways.gateways and not ways.end_shows_way:
            self._count_end(put, ways, count)
            return _Reading()

        # Either only one way leads to this end, or no gateway is involved, so any of its ways will
        # do.
        way = min(ways.by_end[end])
        choices = [f"{hop.qmgr}>{hop.dest_qmgr}" for hop in way if hop.dest_qmgr]
        route = " ".join(choices) if ways.gateways and choices else None
        return _Reading(way[0].dest_qmgr or None, route, is_only_end=len(ways.by_end) == 1)

    def _read_other_end(self, put: Put, ways: Ways, count: Row) -> _Reading:
        """Return the reading of messages that ended on a queue manager to which no valid way leads.

        If a gateway forwarded them, they are also noted for `differences`. The exception is bound
        messages whose end was valid under an earlier snapshot, when the handle may have been
        opened.
        """
        end = count[REAL_DESTINATION]
        # Messages that are predicted to be dead-lettered on that queue manager ended as predicted.
        if count[_FAILS_THERE]:
            return _Reading(is_only_end=True)
        if not ways.gateways:
            # Without a gateway, the end is the sender's own choice, and is checked as a first hop.
            return _Reading(end)
        if not (count[_ANY_BOUND] and self._was_valid(count[c.SNAPSHOT_ID], put, end)):
            self._invalid[_shown(put, count), end].append(count)
        return _Reading()

    def _why_not_comparable(self, ways: Ways, count: Row) -> SkipReason | None:
        """Return why the real destination of some messages cannot be checked; None if it can."""
        if ways.is_publication:
            return SkipReason.PUBLICATION
        # Without simulated later hops, a forwarded message has no predicted end.
        if ways.gateways and not count[_HAS_HOPS]:
            return SkipReason.NO_HOPS
        # If a way leaves the ingested queue managers, an end that the snapshot does not know may be
        # valid.
        defined = self._paths_of(count[c.SNAPSHOT_ID]).network.defined
        known = {*ways.by_end, *ways.candidates, *defined}
        if ways.has_open_end and count[REAL_DESTINATION] not in known:
            return SkipReason.OPEN_END
        return None

    def _ways_of(self, snapshot: str, put: Put) -> Ways:
        if (snapshot, put) not in self._ways:
            self._ways[snapshot, put] = find_ways(self._paths_of(snapshot), put)
        return self._ways[snapshot, put]

    def _was_valid(self, snapshot: str, put: Put, end: str) -> bool:
        """Return whether a handle can have been bound to an end under an earlier snapshot."""
        names = [ref.snapshot_id for ref in snapshot_catalog(self._lake).refs]
        earlier = names[: names.index(snapshot)][-_EARLIER_SNAPSHOTS:] if snapshot in names else []
        return any(end in self._ways_of(name, put).by_end for name in reversed(earlier))

    def _count_end(self, put: Put, ways: Ways, count: Row) -> None:
        """Count messages whose way is not known in the split at the end of their put's path."""
        flow = self._paths_of(count[c.SNAPSHOT_ID]).flows([put])[put]
        weights = as_shares(arrival_shares(flow))
        new = Split(_shown(put, count), weights, is_end=True, channels=frozenset(ways.channels))
        # A route is idle if it is valid, but CLWLMRUC gives it no share.
        if ways.has_idle_routes:
            new.doubt = "with CLWLMRUC, earlier puts decide which hosts are used"
        key = (new.put, new.channels, new.doubt, *sorted(weights.items()))
        split = self._ends.setdefault(key, new)
        self._gateways |= ways.gateways

        # REAL_DESTINATION is where the messages really ended, and FINAL_QMGR is where they arrive
        # in the simulation.
        end = count[REAL_DESTINATION]
        messages = count[RECORD_COUNT]
        self._reached[key].add(end)
        if end != count[FINAL_QMGR]:
            split.mismatched += messages
        if count[_ANY_BOUND]:  # Only a message that is bound at no hop is a choice.
            self._bound[key] += messages
            return
        if end in weights:
            split.recorded[end] += messages
        if count[FINAL_QMGR]:
            split.routed[count[FINAL_QMGR]] += messages


def _count_kinds(puts: DataFrame) -> Sequence[Row]:
    """Count puts by _KIND and simulated end, in the order of their first put."""
    destinations = puts.select(REAL_DESTINATION).distinct().limit(_MAX_DESTINATIONS + 1)
    if destinations.count() > _MAX_DESTINATIONS:
        raise InputError(
            f"the kept column {REAL_DESTINATION} has over {_MAX_DESTINATIONS:,} different "
            "values, but must name queue managers. Unload the puts, and keep another field"
        )
    counted = puts.groupBy(*_KIND, FINAL_QMGR).agg(
        F.count("*").alias(RECORD_COUNT), F.min(c.PUT_SEQ).alias(FIRST_SEQ)
    )
    return list(to_arrow(counted).sort_by(FIRST_SEQ).to_pylist())


def _shown(put: Put, count: Row) -> Put:
    """Return the put under which the results list some messages.

    Names that no queue has are listed together as OTHER_NAMES. The bind option is left out.
    """
    name = OTHER_NAMES if count[_IS_MERGED] else put.object_name
    return replace(put, object_name=name, bind=Bind.AS_Q_DEF.value)


def _stated_ends(lake: Lake, messages: DataFrame) -> DataFrame:
    """Return the puts that have a real destination, each with that and its bind option."""
    # A blank or a placeholder such as NULL is no destination. Some of these words, such as NA, can
    # also name a queue manager.
    placeholders = [word.upper() for word in NULL_WORDS]
    named = lake.in_memory(QUEUE_MANAGERS.name, c.QMGR, placeholders, names=[c.QMGR])
    missing = {"", *placeholders} - set(named[c.QMGR].to_pylist())
    name = F.trim(F.get_json_object(KEPT_VALUES, f"$.{REAL_DESTINATION}"))
    stated_end = F.when(~F.upper(name).isin(sorted(missing)), name)
    # If two exports have the same put, the later one is stored in `repeated_puts`. It may be the
    # only one with a real destination.
    same_put = [c.QMGR, c.PUT_TIME, c.OBJECT_NAME, c.MESSAGE_ID]
    repeats = lake.read_or_empty(REPEATED_PUTS.name).where(stated_end.isNotNull())
    repeats = repeats.groupBy(*same_put).agg(F.min(stated_end).alias("of_repeat"))
    end = F.coalesce(stated_end, "of_repeat").alias(REAL_DESTINATION)
    # A missing or invalid bind option counts as the queue's default.
    bind = F.upper(F.trim(c.BIND))
    bind = F.when(bind.isin([option.value for option in Bind]), bind).otherwise(Bind.AS_Q_DEF.value)
    puts = messages.join(repeats, same_put, "left")
    puts = puts.select(*_KEY, c.OBJECT_NAME, bind.alias(c.BIND), end)
    return puts.where(F.isnotnull(REAL_DESTINATION))


def _simulated_ends(hops: DataFrame) -> DataFrame:
    """Return where each message arrives or is dead-lettered, and whether any hop binds it."""
    is_dead_letter = F.col(hop_columns.DISPOSITION) == Disposition.DEAD_LETTERED.value
    return hops.groupBy(*_KEY).agg(
        F.max(F.when(has_arrived(), F.col(FINAL_QMGR))).alias(FINAL_QMGR),
        F.max(F.when(is_dead_letter, F.col(FINAL_QMGR))).alias("dead_letter_qmgr"),
        F.max(F.coalesce(c.BOUND, F.lit(False))).alias(_ANY_BOUND),
    )


def _with_predictions(
    lake: Lake, puts: DataFrame, predicted: Prediction, period: RecordFilter, selected: str | None
) -> DataFrame:
    """Add each put's outcome and simulated end, the columns of _KIND, and WHY_NOT.

    WHY_NOT is the reason why a put cannot be compared, or null if it can. Names that no queue has,
    and that are routed alike, get one shared plan. The `selected` name keeps its own.
    """
    same_put = [*_KEY, c.OBJECT_NAME]
    outcomes = predicted.outcomes.where(period.condition())
    puts = puts.join(outcomes.drop(c.MESSAGE_ID).dropDuplicates(same_put), same_put, "left")
    is_topic = (F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value) | F.isnotnull(c.TOPICSTR)
    by_plan = lake.read_or_empty(ROUTE_PLANS.name).groupBy(c.PLAN_ID)
    topic_plans = by_plan.agg(F.max(is_topic).alias("is_topic"))
    puts = (
        puts.join(_simulated_ends(predicted.hops.where(period.condition())), _KEY, "left")
        .join(topic_plans, c.PLAN_ID, "left")
        .join(shared_plans(lake, selected), c.PLAN_ID, "left")
    )

    # `is_topic` is null if the joins found no plan, which means that the put has no outcome.
    why_not = F.when(F.isnull("is_topic"), SkipReason.NO_OUTCOME.value)
    why_not = why_not.when(F.col("is_topic"), SkipReason.PUBLICATION.value)

    # A message that waits for a channel can be reallocated, so its end does not show the choice.
    # `prompt` has the messages that are not predicted to wait.
    if has_held(lake):
        first_hops = outcomes.withColumn(hop_columns.FIRST_PLAN_ID, F.col(c.PLAN_ID))
        prompt = without_held(lake, first_hops, only_waits=True).select(*same_put).distinct()
        puts = puts.join(prompt.withColumn("is_prompt", F.lit(True)), same_put, "left")
        why_not = why_not.when(F.isnull("is_prompt"), SkipReason.WAITED.value)
    return puts.withColumns(
        {
            WHY_NOT: why_not,
            _PLAN: F.coalesce(SHARED_PLAN, c.PLAN_ID),
            _IS_MERGED: F.isnotnull(SHARED_PLAN),
            _FAILS_THERE: F.col("dead_letter_qmgr").eqNullSafe(F.col(REAL_DESTINATION)),
            # This still sees the joined _ANY_BOUND, which is null for a message without hops.
            _HAS_HOPS: F.isnotnull(_ANY_BOUND),
            _ANY_BOUND: F.coalesce(_ANY_BOUND, F.lit(False)),
        }
    )
