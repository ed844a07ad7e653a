"""Check the choices of gateways, and compare where messages ended with where routing takes them.

A gateway balances the puts that it forwards together with its own. So its choices are tested like
those of a sender, and the split at the end of a path takes its verdict from the hops on the way.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Final, NamedTuple

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.checks.splits import FINAL_QMGR, ShareVerdict, Split, arrival_shares, as_shares
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text.lists import among, join_names
from clwl_spark.mq.vocabulary import Bind, DefBind
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.choice.recorded import parse_record
from clwl_spark.routing.links.hops import paths_by_snapshot
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, without_empty, without_keys
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import HOPS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as hop_columns
from clwl_spark.tools.conform.causes import gateway_difference
from clwl_spark.tools.conform.choices import Plan, read_requests
from clwl_spark.tools.conform.gateway_counts import KIND, count_opens, forwarded_messages
from clwl_spark.tools.conform.match import FIRST_SEQ, RECORD_COUNT, RecordFilter
from clwl_spark.tools.conform.model import Difference
from clwl_spark.tools.conform.names import OTHER_NAMES
from clwl_spark.tools.conform.prediction import Prediction
from clwl_spark.tools.conform.recorded_paths import Visit, follow_record, valid_hosts, valid_routes

_UNSEEN_RESTARTS: Final = 4
_UNSEEN_RESTARTS_PER_MESSAGE: Final = 0.1
"""A channel can restart without an event. Only more moves than both limits allow prove a spread."""
_EARLIER_SNAPSHOTS: Final = 10
"""How many snapshots before its first record a handle may have been opened."""
_PLACE: Final = (c.SNAPSHOT_ID, hop_columns.AT_QMGR, c.OBJECT_NAME, c.OBJECT_QMGR)
_WORST_FIRST: Final = (
    ShareVerdict.DIFFERS,
    ShareVerdict.UNKNOWN,
    ShareVerdict.TOO_FEW,
    ShareVerdict.AGREES,
)


class _Place(NamedTuple):
    """A gateway's put in one snapshot. The fields are the columns in _PLACE."""

    snapshot_id: str
    qmgr: str
    object_name: str
    object_qmgr: str


class _Kind(NamedTuple):
    """The values of KIND within one snapshot.

    Messages of one kind have the same snapshot, plan, bind option and recorded route, and so make
    the same visits.
    """

    plan_id: int
    bind: str
    record: str


@dataclass
class _Gateway:
    """The choices that a gateway makes for one put.

    `places` has the values of _PLACE under which the simulated hops have that put. `is_bound` means
    that a channel's handle binds its messages. `is_inferred` means that some choices are known only
    from arrivals, and not from the gateway's own records.
    """

    split: Split
    is_bound: bool
    places: set[tuple[str, ...]] = field(default_factory=set)
    is_inferred: bool = False


class _Passage(NamedTuple):
    """A visit to a gateway by the messages of one kind. `put` is the application's put."""

    put: Put
    kind: Row
    visit: Visit
    gateway: _Gateway

    @property
    def place(self) -> _Place:
        """The snapshot, the gateway and the name that it puts to."""
        put = self.visit.hop.place
        return _Place(self.kind[c.SNAPSHOT_ID], put.qmgr, put.object_name, put.object_qmgr)

    @property
    def lane(self) -> str:
        """The gateway's put and any handle that binds it, as a key to count opens by."""
        place = self.place
        return " ".join((place.qmgr, place.object_name, place.object_qmgr, *self.visit.handle))

    def as_row(self, number: int) -> Row:
        """Return the row by which `count_opens` knows this passage. `number` is its index."""
        hop = self.visit.hop
        return self.kind | {
            "visit": number,
            "lane": self.lane,
            "host": self.visit.host,
            "idle": self.visit.idle,
            hop_columns.AT_QMGR: hop.place.qmgr,
            "by_group": hop.plan[c.BIND_DEFAULT] == DefBind.GROUP,
        }


_EndsByKind = dict[_Kind, Counter[str]]
"""For each kind, its messages by the host on which they end in the simulation."""


class _Fault(NamedTuple):
    """A gateway's use of an invalid host for a put. `host` is None for a handle that moved."""

    put: Put
    gateway: str
    host: str | None


class Gateways:
    """The recorded later hops of a period. Pass `splits` to `compare_splits`, then call `ends`."""

    def __init__(self, lake: Lake, rule_set: RuleSet) -> None:
        self._lake = lake
        self._paths_of = paths_by_snapshot(lake, rule_set)
        self._snapshots = [ref.snapshot_id for ref in snapshot_catalog(lake).refs]
        self._gateways: dict[Hashable, _Gateway] = {}
        # Each split at the end of a path, with the gateways that its messages pass, by their `id`.
        self._ends: dict[Hashable, tuple[Split, dict[int, _Gateway]]] = {}
        self._passages: list[_Passage] = []
        # The rows of `count_opens`. Their "visit" and "opener" are indexes into `_passages`.
        self._opens: list[Row] = []

    @property
    def splits(self) -> list[Split]:
        """The split of each put on a gateway. The list is empty until `count` has run."""
        return [gateway.split for gateway in self._gateways.values()]

    def count(self, predicted: Prediction, period: RecordFilter, plans: Mapping[int, Plan]) -> None:
        """Count the recorded and the routed choices. `plans` are those of the compared records."""
        later = predicted.hops.where((F.col(hop_columns.HOP) > 1) & period.condition())
        # There is nothing to count if every later hop is just an unbound delivery to a local queue.
        if later.where(~F.col(c.IS_LOCAL) | F.col(c.BOUND)).isEmpty():
            return
        # Names that no queue has may have been merged into OTHER_NAMES. Those are not followed.
        named = [plan_id for plan_id, plan in plans.items() if plan.put.object_name != OTHER_NAMES]
        messages = checkpoint(
            forwarded_messages(self._lake, predicted, period, named), on_disk=True
        )
        # This fills `_passages`, `_gateways` and `_ends`.
        self._follow(messages)
        if self._passages:
            self._add_recorded(messages, later)
        self._add_routed(later)

    def _add_recorded(self, messages: DataFrame, later: DataFrame) -> None:
        """Count each gateway's recorded choices: one per open of a handle, or unbound message."""
        visits = [passage.as_row(at) for at, passage in enumerate(self._passages)]
        self._opens = count_opens(messages, later, visits)
        for row in self._opens:
            passage = self._passages[row["visit"]]
            split = passage.gateway.split
            split.switches += row["switches"]
            if passage.visit.host and passage.visit.is_valid:
                split.recorded[passage.visit.host] += row["opens"]

    def _follow(self, messages: DataFrame) -> None:
        """Follow each kind of forwarded message along its recorded route, and note its visits."""
        counted = to_arrow(messages.groupBy(*KIND, FINAL_QMGR).count())
        by_snapshot: dict[str, _EndsByKind] = defaultdict(dict)
        for snapshot, plan_id, bind, record, end, count in as_tuples(counted):
            ends = by_snapshot[snapshot].setdefault(_Kind(plan_id, bind, record), Counter())
            ends[end] = count

        requests = read_requests(self._lake, counted[c.PLAN_ID].unique().to_pylist())
        for snapshot in among(self._snapshots, by_snapshot):
            kinds = by_snapshot[snapshot]
            puts = {
                kind: Put.of(requests[kind.plan_id], kind.bind or Bind.AS_Q_DEF.value)
                for kind in sorted(kinds)
                if kind.plan_id in requests
            }
            flows = self._paths_of(snapshot).flows(puts.values())
            for kind, put in puts.items():
                if not flows[put].is_publication:
                    kind_row = dict(zip(KIND, (snapshot, *kind), strict=True))
                    self._add(put, kind_row, as_shares(arrival_shares(flows[put])), kinds[kind])

    def _add(self, put: Put, kind: Row, weights: dict[str, float], routed: Counter[str]) -> None:
        """Add one kind of message to the split at the end of its path, and note its visits.

        `weights` has each host's expected share of the arrivals. `routed` counts the messages by
        the host on which they end in the simulation.
        """
        paths = self._paths_of(kind[c.SNAPSHOT_ID])
        record = parse_record(kind[c.RECORDED_ROUTE])
        visits, last = follow_record(paths, put, record)

        # All bind options of a put share one split, as do all snapshots that give it the same
        # weights.
        put = replace(put, bind=Bind.AS_Q_DEF.value)
        empty_split = Split(put, weights, is_end=True)
        end_split, passed_gateways = self._ends.setdefault(
            (put, *sorted(weights.items())), (empty_split, {})
        )
        end_split.plan_ids.append(kind[c.PLAN_ID])
        end_split.routed.update(without_keys(routed, (None, "")))

        # `last` is the host on which MQ's record ends for all of these messages. If it is a valid
        # one, those that the simulation sent elsewhere count as mismatched, which is no fault.
        if last:
            end_split.recorded[last] += routed.total()
            if last in weights:
                end_split.mismatched += routed.total() - routed[last]
        for visit in visits:
            gateway = self._gateway(visit)
            passed_gateways[id(gateway)] = gateway
            passage = _Passage(put, kind, visit, gateway)
            gateway.places.add(passage.place)
            # A visit has no host if the record does not show where the gateway sent the message.
            if visit.host:
                gateway.is_inferred |= not visit.is_traced
                self._passages.append(passage)
            else:
                gateway.split.unplaced += routed.total()

    def _gateway(self, visit: Visit) -> _Gateway:
        """Return the gateway whose split a visit counts for, and create it if it is new.

        Snapshots in which the put has the same routes share one split.
        """
        hop = visit.hop
        weights = defaultdict[str, float](float)
        # A route counts if a put on it succeeds (it has no PUT_REASON).
        for route in hop.routes:
            if not route.get(c.PUT_REASON):
                weights[route[c.DEST_QMGR]] += route[EXPECTED_SHARE]
        split = Split(hop.place, as_shares(weights), channels=valid_routes(hop))
        # Only CLWLMRUC leaves a valid host without a share.
        if not all(weights.values()):
            split.doubt = "with CLWLMRUC, earlier puts decide which hosts are used"
        key = (hop.place, split.channels, split.doubt, bool(visit.handle))
        return self._gateways.setdefault(key, _Gateway(split, bool(visit.handle)))

    def _add_routed(self, later: DataFrame) -> None:
        """Fill in each gateway's simulated split, scaled to the number of its recorded choices.

        The shares are those of the simulated `later` hops. If those have fewer choices than MQ
        recorded, the shares come from the weights instead.
        """
        # The blank name only keeps the list from being empty.
        names = ["", *{split.put.object_name for split in self.splits}]
        chosen = later.where(~F.col(c.BOUND) & F.col(c.OBJECT_NAME).isin(names))
        routed: dict[tuple[str, ...], Counter[str]] = defaultdict(Counter)
        for *place, host, count in chosen.groupBy(*_PLACE, c.DEST_QMGR).count().dropna().collect():
            routed[tuple(place)][host] = count
        for gateway in self._gateways.values():
            split = gateway.split
            counts = sum((routed[place] for place in gateway.places), Counter[str]())
            total = split.recorded.total()
            shares = as_shares(counts) if counts.total() >= total else split.weights
            split.routed.update({host: round(share * total) for host, share in shares.items()})
            # Messages with an unknown host cast doubt on the shares only if these were inferred
            # from arrivals. A gap in the gateway's own trace favours no host, so it is ignored.
            if total and not gateway.is_inferred:
                split.unplaced = 0

    def ends(self, first_hops: Sequence[Split]) -> Iterator[Split]:
        """Yield the splits at the end of the path, each with the worst verdict on the way.

        `first_hops` are the splits of the senders. They and `splits` must already have their
        verdicts.
        """
        self._mark_bound_gateways(first_hops)
        by_plan = {plan_id: split for split in first_hops for plan_id in split.plan_ids}
        for end_split, passed_gateways in self._ends.values():
            own_first_hops = [
                by_plan[plan_id]
                for plan_id in end_split.plan_ids
                if plan_id in by_plan and by_plan[plan_id].verdict != ShareVerdict.DIFFERS
            ]
            # The gateways that choose among several hosts decide the verdict. If none does, the
            # sender's choice decides the end. A first hop that differs is reported by itself.
            deciding = [
                gateway.split
                for gateway in passed_gateways.values()
                if len(gateway.split.weights) > 1
            ] or own_first_hops
            if not deciding:
                continue
            worst = min(
                deciding,
                key=lambda split: (_WORST_FIRST.index(split.verdict), not split.is_suspect),
            )
            yield replace(
                end_split,
                verdict=worst.verdict,
                doubt=worst.doubt,
                totals=worst.totals,
                is_suspect=worst.is_suspect,
                may_hide_fault=any(split.may_hide_fault for split in deciding),
            )

    def _mark_bound_gateways(self, first_hops: Sequence[Split]) -> None:
        """Set a gateway's verdict to unknown if a channel's handle binds its messages.

        A handle makes few choices, however many messages it carries. If the gateway never used one
        of the hosts, that may hide a fault.
        """
        # These are the pairs of a queue manager and a host that it chose at least once. Unary plus
        # drops the zero counts.
        used = {
            (split.put.qmgr, host)
            for split in (*first_hops, *self.splits)
            for host in +split.recorded
        }
        for gateway in self._gateways.values():
            split = gateway.split
            if gateway.is_bound and split.verdict == ShareVerdict.TOO_FEW:
                split.verdict = ShareVerdict.UNKNOWN
                split.is_suspect = False
                split.doubt = f"a channel's handle on {split.put.qmgr} binds these messages"
                unused = [host for host in split.hosts if (split.put.qmgr, host) not in used]
                if unused:
                    split.doubt += f", so nothing shows that it can use {join_names(unused)}"
                    split.may_hide_fault = True

    def differences(self) -> Iterator[Difference]:
        """Yield a difference for each invalid host that a gateway used, or handle that moved."""
        spread_lanes = self._spread_lanes()
        messages = Counter[_Fault]()
        put_seqs: dict[_Fault, list[int]] = defaultdict(list)
        for row in self._opens:
            passage = self._passages[row["visit"]]
            if not self._has_valid_host(row):
                fault = _Fault(passage.put, passage.place.qmgr, passage.visit.host)
                messages[fault] += row[RECORD_COUNT]
            elif passage.lane in spread_lanes:
                fault = _Fault(passage.put, passage.place.qmgr, None)
                messages[fault] += row["moves"]
            else:
                continue
            put_seqs[fault].append(row[FIRST_SEQ])

        for fault, count in without_empty(messages).items():
            yield gateway_difference(*fault, count, min(put_seqs[fault]))

    def _spread_lanes(self) -> set[str]:
        """Return the lanes whose handle moved more often than unseen restarts can explain.

        A lane is a gateway's put, together with the channel's handle that binds it. A move is a
        change of host while that handle should have stayed open.
        """
        moves = Counter[str]()
        messages = Counter[str]()
        for row in self._opens:
            lane = self._passages[row["visit"]].lane
            moves[lane] += row["moves"]
            messages[lane] += row[RECORD_COUNT]
        return {
            lane
            for lane in moves
            if moves[lane] > max(_UNSEEN_RESTARTS, _UNSEEN_RESTARTS_PER_MESSAGE * messages[lane])
        }

    def _has_valid_host(self, row: Row) -> bool:
        """Return whether the rules allow the host to which a gateway sent some messages.

        `row` is a row of `count_opens`. A bound handle keeps its host, so it is enough that the
        host was valid when the handle was opened.
        """
        passage = self._passages[row["visit"]]
        # `opener` is the visit whose choice these messages follow.
        opener = self._passages[row["opener"]]
        is_valid = passage.visit.is_valid or opener.visit.is_valid
        # The handle may have been opened before its first recorded message, under an earlier
        # snapshot.
        return is_valid or (row["is_first"] and self._was_valid(opener))

    def _was_valid(self, passage: _Passage) -> bool:
        """Return whether a handle can have been bound to its host before the compared records.

        It can if the host was valid in one of the last snapshots before this one, or if the lake's
        stored hops have such a binding.
        """
        put = passage.visit.hop.place
        host = passage.visit.host
        at = self._snapshots.index(passage.place.snapshot_id)
        earlier = self._snapshots[:at][-_EARLIER_SNAPSHOTS:]
        flow_hops = (
            self._paths_of(snapshot).flow_hops_at([put])[put] for snapshot in reversed(earlier)
        )
        is_stored = (*passage.place, host) in self._stored_bindings
        return is_stored or any(host in valid_hosts(flow_hop.hop) for flow_hop in flow_hops)

    @cached_property
    def _stored_bindings(self) -> set[tuple[str, ...]]:
        """The place and the host of each bound later hop in the lake's stored results."""
        bound = self._lake.read(HOPS.name).where((F.col(hop_columns.HOP) > 1) & F.col(c.BOUND))
        return {*map(tuple, bound.select(*_PLACE, c.DEST_QMGR).distinct().collect())}
