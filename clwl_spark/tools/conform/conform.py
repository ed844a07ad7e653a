"""Check MQ's records against the valid routes, the bindings and the predicted shares."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from operator import attrgetter, itemgetter
from typing import Final

from clwl_spark.checks.splits import ShareVerdict, Split, compare_splits
from clwl_spark.errors import InputError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, group_by, json_list, pick, sum_by, without_empty, without_nulls
from clwl_spark.snapshots.catalog import lake_semantics
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.tables import OBSERVED_COUNTS, OBSERVED_ROUTES, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import optional_datetime, optional_timestamp
from clwl_spark.tools.conform.causes import (
    route_differences,
    share_difference,
    with_candidates,
    with_context,
)
from clwl_spark.tools.conform.choices import first_hop_splits, read_plans, with_choices
from clwl_spark.tools.conform.ends import Gateways
from clwl_spark.tools.conform.match import (
    AGREES,
    FIRST_SEQ,
    FIRST_TIME,
    RECORD_COUNT,
    ROUTE_FIELDS,
    TALLY_KEY,
    WHY_NOT,
    RecordFilter,
    SkipReason,
    compare_channel_counts,
    count_without_message,
    match_records,
    seen_route,
)
from clwl_spark.tools.conform.model import Conformity, Difference, Disagreement
from clwl_spark.tools.conform.names import collect_tally
from clwl_spark.tools.conform.prediction import predict
from clwl_spark.tools.conform.real_destinations import (
    REAL_DESTINATION,
    RealDestinations,
    has_real_destinations,
)
from clwl_spark.tools.conform.share_causes import ruled_out_causes
from clwl_spark.tools.conform.start import first_choices, with_start

DEFAULT_EXPLAINED: Final = 20
"""The default number of queue managers whose first disagreement is explained."""
_UNDECIDED: Final = (ShareVerdict.TOO_FEW, ShareVerdict.UNKNOWN)


def conform(
    lake: Lake,
    selection: RecordFilter,
    most: int = DEFAULT_EXPLAINED,
    rule_set: RuleSet | None = None,
) -> Conformity:
    """Compare the predicted destinations with the ones that MQ recorded.

    Args:
        most: the number of queue managers, and of differing shares, to explain; largest first.
        rule_set: the rules for later hops, if they include a workload exit.

    Raises:
        InputError: the lake has no records, or has not been routed.
    """
    has_routes = lake.exists(OBSERVED_ROUTES.name) or has_real_destinations(lake)
    if not has_routes and not lake.exists(OBSERVED_COUNTS.name):
        raise InputError(
            f"lake {lake.root} has no record of where MQ really sent the messages (neither "
            f"{OBSERVED_ROUTES.name} nor {OBSERVED_COUNTS.name}). Load MQ's activity trace or "
            "channel statistics with `clwl load` first, or load your puts with --keep-columns "
            f"{REAL_DESTINATION}=FIELD"
        )
    if not lake.exists(OUTCOMES.name):
        raise InputError(
            f"lake {lake.root} has no predictions to compare yet: run "
            f"`clwl route --hops {DAILY_HOPS}` first"
        )
    counts = compare_channel_counts(lake, selection)
    if not has_routes:
        return Conformity(0, 0, 0, [], [], [], [], [], counts)

    rule_set = rule_set or RuleSet(lake_semantics(lake))
    # This frees the frames that the comparison checkpoints.
    with releasing():
        conformity = _RouteComparison(lake, selection, most, rule_set).run()
    return replace(conformity, counts=counts)


def _comparable(tally: Sequence[Row]) -> list[Row]:
    return [row for row in tally if row[WHY_NOT] is None]


class _RouteComparison:
    """Compares the records of single messages with the predictions, and explains what differs.

    `most` limits how many differing splits and disagreements are explained.
    """

    def __init__(self, lake: Lake, selection: RecordFilter, most: int, rule_set: RuleSet) -> None:
        self._lake = lake
        self._selection = selection
        self._most = most
        self._rule_set = rule_set

        # The other objects and senders are needed too: they take turns on the same channels.
        self._period = replace(selection, object_name=None, qmgr=None)
        self._predicted = predict(lake, self._period, rule_set)
        pairs = match_records(lake, self._predicted.outcomes, self._period)
        # A put that MQ did not record can still have a `real_destination`, a user's column with the
        # queue manager on which it ended. Those become pairs too.
        self._real = RealDestinations(lake, rule_set)
        pairs = self._real.add_records(pairs, self._predicted, self._period, selection.object_name)
        self._pairs = checkpoint(with_choices(lake, self._predicted, pairs), on_disk=True)

        # A row's WHY_NOT is the reason why it cannot be compared, or None if it can.
        tally = collect_tally(lake, self._pairs, selection.object_name)
        self._all_compared = _comparable(tally)
        self._plans = read_plans(lake, self._all_compared)
        self._gateways = Gateways(lake, rule_set)
        self._selected = [
            row for row in tally if selection.selects(row[c.QMGR], row[c.OBJECT_NAME])
        ]
        self._compared = _comparable(self._selected)

    def run(self) -> Conformity:
        """Test the splits, collect the differences, and explain each sender's first mismatch."""
        splits = _reported_splits(self._tested_splits(), self._selection)
        differences = self._invalid_routes() + self._differing_shares(splits)
        differences.sort(key=lambda each: (-each.messages, each.qmgr, each.object_name, each.text))

        # These messages took another valid route than predicted, in a split without a verdict. It
        # is suspect if its few choices do not fit a rotation. Otherwise they prove nothing.
        suspect: Counter[str] = Counter()
        undecided = 0
        for split in splits:
            if split.is_suspect:
                suspect[split.put.qmgr] += split.mismatched
            elif split.verdict in _UNDECIDED:
                undecided += split.mismatched
        faulty_senders = {*suspect, *(difference.qmgr for difference in differences)}
        disagreements = self._disagreements(differences)
        disagreements = self._with_starts(disagreements, faulty_senders)

        compared = self._compared
        by_queue_manager = _agreement_by(compared, [c.QMGR])
        return Conformity(
            seen=_count_records(self._selected),
            compared=_count_records(compared),
            agree=sum(row["agree"] for row in by_queue_manager),
            by_object=_agreement_by(compared, [c.QMGR, c.OBJECT_NAME]),
            by_queue_manager=by_queue_manager,
            by_channel=_agreement_by_channel(compared),
            not_compared=self._count_skip_reasons(),
            first_disagreements=with_context(self._lake, disagreements),
            differences=differences,
            shares=json_list(splits),
            suspect=suspect,
            undecided=undecided,
            may_hide_fault=any(split.may_hide_fault for split in splits),
        )

    def _tested_splits(self) -> list[Split]:
        """Return the splits at the first hop and at the end of the path, with their verdicts."""
        gateways = self._gateways
        predicted = self._real.with_routes(self._predicted)
        gateways.count(predicted, self._period, self._plans)
        first_hops = first_hop_splits(self._all_compared, self._plans)

        # This sets each split's verdict in place. The splits at the end of the path need those.
        compare_splits(first_hops + gateways.splits)
        real_ends = self._real.ends(first_hops + gateways.splits)

        # If no record shows the gateway, the split at the end takes the place of the first hop's.
        puts_with_end_split = {split.put for split in real_ends}
        shown_first_hops = [
            split for split in first_hops if split.recorded or split.put not in puts_with_end_split
        ]
        return [*shown_first_hops, *gateways.ends(first_hops), *real_ends]

    def _invalid_routes(self) -> list[Difference]:
        """Return the invalid routes that the selected messages took, at any hop."""
        invalid = [row for row in self._compared if not self._plans[row[c.PLAN_ID]].allows(row)]
        later_hops = [*self._gateways.differences(), *self._real.differences()]
        selected_later_hops = [
            difference
            for difference in later_hops
            if self._selection.selects(difference.qmgr, difference.object_name)
        ]
        algorithm = self._rule_set.algorithm
        return [*route_differences(invalid, self._plans, algorithm), *selected_later_hops]

    def _differing_shares(self, splits: Sequence[Split]) -> list[Difference]:
        """Return a difference for each split whose recorded shares do not fit the prediction.

        Ruling out causes needs more queries, so only the first `most` splits get that. The others
        list every possible cause.
        """
        differences = []
        for at, split in enumerate(splits):
            if split.verdict == ShareVerdict.DIFFERS:
                is_explained = at < self._most
                ruled_out = ruled_out_causes(self._lake, self._pairs, split) if is_explained else ()
                differences.append(share_difference(split, ruled_out))
        return differences

    def _disagreements(self, differences: Sequence[Difference]) -> list[Disagreement]:
        """Return each sender's first disagreement. Only the first `most` get a cause.

        The cause is that of the sender's largest difference, which is its first in `differences`.
        Without a difference, the message only took another turn.
        """
        rows = _first_disagreements(self._compared)
        by_sender = group_by(differences, attrgetter("qmgr"))
        totals = sum_by((row[c.QMGR], row[RECORD_COUNT]) for row in self._compared)
        explained = []
        for row in rows[: self._most]:
            own = by_sender.get(row[c.QMGR], [])
            total = totals[row[c.QMGR]]
            fits = max(total - sum(difference.messages for difference in own), 0)
            why = "both routes are valid, and earlier or unseen messages decide whose turn it is"
            first = replace(_disagreement(row), cause="UNKNOWN", why=why, fits=fits, of=total)
            if own:
                largest = own[0]
                why = f"messages to {largest.object_name} differ: {largest.text}"
                first = replace(first, cause=largest.cause, why=why, settle=largest.settle)
            plan = self._plans[row[c.PLAN_ID]]
            explained.append(with_candidates(first, plan, self._rule_set.algorithm))
        return [*explained, *map(_disagreement, rows[self._most :])]

    def _with_starts(
        self, disagreements: Sequence[Disagreement], faulty_senders: set[str]
    ) -> list[Disagreement]:
        """Give a disagreement the cause HISTORY_BEFORE_TRACE if earlier puts can explain it.

        That is tried only for the explained disagreements of senders that are not in
        `faulty_senders`. The others get no `choices`, and so are returned unchanged.
        """
        healthy_senders = [
            disagreement.qmgr
            for disagreement in disagreements
            if disagreement.cause and disagreement.qmgr not in faulty_senders
        ]
        choices = first_choices(self._pairs, healthy_senders)
        by_factor = self._rule_set.semantics.by_factor
        return [
            with_start(first, choices.get(first.qmgr, ()), self._plans, by_factor=by_factor)
            for first in disagreements
        ]

    def _count_skip_reasons(self) -> list[Row]:
        """Count by reason the selected records that were not compared, the most frequent first."""
        sums: Counter[str] = Counter()
        for row in self._selected:
            if row[WHY_NOT]:
                sums[row[WHY_NOT]] += row[RECORD_COUNT]
        no_outcome = SkipReason.NO_OUTCOME.value
        # Some records have no outcome because their message is not in the lake. Move those to a
        # more precise reason. That needs a query, so it is run only now.
        if no_outcome in sums:
            selected_pairs = self._pairs.where(self._selection.condition())
            missing_by_reason = count_without_message(self._lake, selected_pairs)
            sums.update(missing_by_reason)
            sums[no_outcome] -= sum(missing_by_reason.values())
        return [
            {c.REASON: reason, "n": int(sums[reason])}
            for reason in sorted(without_empty(sums), key=lambda reason: (-sums[reason], reason))
        ]


def _reported_splits(splits: Sequence[Split], selection: RecordFilter) -> list[Split]:
    """Return the selected splits that are worth showing, with those that differ first.

    A split with a single host is shown only if it is at the end of a path, and differs.
    """

    def order(split: Split) -> tuple[bool, int, Put, bool]:
        return split.verdict != ShareVerdict.DIFFERS, -split.routed.total(), split.put, split.is_end

    # `weights` has an item for each host that the put can use.
    reported = [
        split
        for split in splits
        if (len(split.weights) > 1 or (split.is_end and split.verdict == ShareVerdict.DIFFERS))
        and selection.selects(split.put.qmgr, split.put.object_name)
    ]
    return sorted(reported, key=order)


def _count_records(rows: Sequence[Row]) -> int:
    return sum(row[RECORD_COUNT] for row in rows)


def _agreement_by(compared: Sequence[Row], by: list[str]) -> list[Row]:
    """Count compared and correctly predicted messages by some columns, the most errors first."""
    sums: dict[object, Row] = {}
    for record in compared:
        key = pick(record, by)
        row = sums.setdefault((*key.values(),), key | {"compared": 0, "agree": 0})
        row["compared"] += record[RECORD_COUNT]
        row["agree"] += record[RECORD_COUNT] * bool(record[AGREES])
    return sorted(
        sums.values(),
        key=lambda row: (row["agree"] - row["compared"], *(str(row[column]) for column in by)),
    )


def _agreement_by_channel(compared: Sequence[Row]) -> list[Row]:
    """Count the predicted, observed and matching messages of each queue manager's channels.

    A record that agrees but names no channel counts for the predicted channel.
    """
    entries: dict[tuple[str, str], Row] = {}
    for row in compared:
        agreed = row[c.CHANNEL] if row[AGREES] else None
        seen = row[f"seen_{c.CHANNEL}"] or agreed
        channel_by_count = {"predicted": row[c.CHANNEL], "seen": seen, "agree": agreed}
        zeros = dict.fromkeys(channel_by_count, 0)
        for count, channel in without_nulls(channel_by_count).items():
            empty_entry = {c.QMGR: row[c.QMGR], c.CHANNEL: channel, **zeros}
            entry = entries.setdefault((row[c.QMGR], channel), empty_entry)
            entry[count] += int(row[RECORD_COUNT])
    return [entries[key] for key in sorted(entries)]


def _first_disagreements(compared: Sequence[Row]) -> list[Row]:
    """Return each queue manager's first mispredicted message, by descending misprediction count.

    Each result is a row of the tally, whose FIRST_SEQ is the put_seq of that message.
    """
    rows = [row for row in compared if not row[AGREES]]
    # The copies of a publication have one put_seq.
    rows.sort(key=lambda row: (row[FIRST_SEQ], *(str(row[column]) for column in TALLY_KEY)))
    by_sender = group_by(rows, itemgetter(c.QMGR))
    return [by_sender[sender[c.QMGR]][0] for sender in _agreement_by(rows, [c.QMGR])]


def _disagreement(row: Row) -> Disagreement:
    """Build the record of a message that MQ routed other than predicted, with a blank cause.

    `row` is a row of the tally, and the message is the first one that it counts.
    """
    at = row[FIRST_TIME]
    return Disagreement(
        qmgr=row[c.QMGR],
        put_seq=row[FIRST_SEQ],
        put_time=optional_timestamp(optional_datetime(at)),
        object_name=row[c.OBJECT_NAME],
        predicted=pick(row, ROUTE_FIELDS),
        seen=seen_route(row),
        cause="",
        why="",
    )
