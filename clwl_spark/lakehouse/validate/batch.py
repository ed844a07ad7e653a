"""A batch of outcomes or hops for `cw.check`: what is known about it, and its tables for the gates.

The batch is routed again, which is its *replay*. Some facts hold for every row, whatever came
before it. The choices also depend on the starting state and on every other message, so a different
choice is a fault only if both are known.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import cached_property, partial
from types import EllipsisType
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.validate.batch_counts import (
    Summaries,
    count_results,
    plan_first_hops,
    summarize,
)
from clwl_spark.lakehouse.validate.reconcile import row_hash
from clwl_spark.lakehouse.validate.row_matching import (
    Example,
    first_examples,
    hash_columns,
    mismatches,
    rows_in,
    rows_not_in,
)
from clwl_spark.mq.algorithm.walk import MAX_HOPS
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import DAILY_HOPS, Disposition, Duplicates, RejectError
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.intake.user_frame import UserFrame
from clwl_spark.routing.links.transitions import WalkPlan
from clwl_spark.routing.replan import Replanned, plan_again, plan_rows, with_members
from clwl_spark.routing.router import Router
from clwl_spark.routing.state import NO_PUT_SEQ, parse_state
from clwl_spark.routing.state_frames import StateFrame
from clwl_spark.routing.transport.blocks import NAMES, NOT_PLANNED
from clwl_spark.rows import Row
from clwl_spark.snapshots.private_source import run_privately
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.spark.conf import must_stay_unchanged
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import checkpoint, frame_at_hand
from clwl_spark.tables import (
    HELD_TABLES,
    HOP_ENDINGS,
    HOP_RESULTS,
    HOPS,
    MESSAGES,
    OUTCOMES,
    REJECTED_MESSAGES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import (
    AT_QMGR,
    AT_SEQ,
    COPIES,
    CUT_OFF,
    DISPOSITION,
    ENDING_ID,
    ENDS,
    FINAL,
    FIRST_PLAN_ID,
    HOP,
    IS_EXPECTED,
    ORDINAL,
)
from clwl_spark.tables.require import conform_to_table, message_columns
from clwl_spark.tables.routing import OUTCOME_RESULTS, PUT_COLUMNS
from clwl_spark.tables.timestamps import SECOND

PUTS_GATE: Final = "batch.puts"
ROUTES_GATE: Final = "batch.routes"
PATHS_GATE: Final = "batch.paths"
CHOICES_GATE: Final = "batch.choices"
FOLLOWED_GATE: Final = "batch.followed"
_SHARES_GATE: Final = "outcomes.shares"
_BINDING_GATE: Final = "outcomes.binding"
_LOST_GATE: Final = "outcomes.lost"
MESSAGE_KEY: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID)
OWN_COLUMNS: Final = "own_columns"
"""A hash of the user's columns, which can be all that distinguishes two tied puts."""
_UNSEEN_HOPS: Final = 8
"""If no row of a slice was cut off, messages are followed this far beyond its last hop."""


class BatchFacts(NamedTuple):
    """Aggregates of a batch's rows. Most are None if it has no rows.

    Attributes:
        span_micros: the time from the first put to the last.
        checksum: equal for the same rows in any order.
        has_unplanned: a stream had no plan for some messages.
        last_hop, is_cut_off: only for hops.
        has_late_rows, rows_from_lake: only for outcomes.
    """

    rows: int
    routed_rows: int
    span_micros: int | None
    has_bound_rows: bool | None
    has_duplicates: bool | None
    has_duplicates_without_id: bool | None
    checksum: Decimal | None
    has_unplanned: bool | None
    last_hop: int | None = None
    is_cut_off: bool | None = None
    has_late_rows: bool | None = None
    rows_from_lake: int = 0


@dataclass(frozen=True)
class Replay:
    """The query that routes a batch's messages again, and with hops the plan of that walk."""

    query: DataFrame
    walks: list[WalkPlan]

    @cached_property
    def results(self) -> DataFrame:
        """The query's rows, kept for comparing them one by one."""
        return checkpoint(self.query)


class _PutSeqRange(NamedTuple):
    """The `put_seq` values of one counter, and the `previous` one that the state has seen."""

    previous: int | None
    lowest: int
    highest: int
    distinct: int
    puts: int

    @property
    def is_gapless(self) -> bool:
        return self.highest - self.lowest + 1 == self.distinct == self.puts

    @property
    def continues(self) -> bool:
        if self.previous is None:
            return self.lowest in (0, 1)
        return self.lowest == self.previous + 1


@dataclass(frozen=True)
class Batch:
    """What `cw.check` was given.

    Attributes:
        results: outcomes or hops with `error`, checkpointed.
        given: the input of routing, if known.
        state: that routing started from. None is an empty one, and an ellipsis is unknown.
        is_partial: the results are only some of those of `given`.
        hops: the hop limit; 0 = infer it.
    """

    router: Router
    results: DataFrame
    given: DataFrame | None
    state: DataFrame | EllipsisType | None
    is_partial: bool
    hops: int

    # What the rows are.

    @cached_property
    def has_hops(self) -> bool:
        return AT_QMGR in self.results.columns

    @property
    def _table(self) -> Table:
        return HOP_RESULTS if self.has_hops else OUTCOME_RESULTS

    @property
    def may_lack_rows(self) -> bool:
        return self.is_partial or self.given is None

    @property
    def _is_state_unknown(self) -> bool:
        return self.state is ...

    def first_hops(self, rows: DataFrame) -> DataFrame:
        return rows.where(F.col(HOP) == 1) if self.has_hops else rows

    @cached_property
    def facts(self) -> BatchFacts:
        """A summary of the results, computed in one pass."""
        put_time = F.unix_micros(c.PUT_TIME)
        error = F.col(c.ERROR)
        is_duplicate = error == RejectError.DUPLICATE.value
        aggregates = [
            F.count(F.lit(1)).alias("rows"),
            F.count(F.when(error.isNull(), 1)).alias("routed_rows"),
            (F.max(put_time) - F.min(put_time)).alias("span_micros"),
            F.max(c.BOUND).alias("has_bound_rows"),
            F.max(is_duplicate).alias("has_duplicates"),
            F.max(is_duplicate & F.isnull(c.MESSAGE_ID)).alias("has_duplicates_without_id"),
            self._checksum.alias("checksum"),
            F.max(error == NOT_PLANNED).alias("has_unplanned"),
        ]
        if self.has_hops:
            aggregates += [
                F.max(HOP).alias("last_hop"),
                F.max(F.col(ENDS).isin([end.value for end in CUT_OFF])).alias("is_cut_off"),
            ]
        else:
            aggregates += [
                F.max(c.OUT_OF_ORDER).alias("has_late_rows"),
                F.count(c.RUN_ID).alias("rows_from_lake"),
            ]
        (row,) = self.results.agg(*aggregates).collect()
        return BatchFacts(**row.asDict())

    @property
    def _checksum(self) -> Column:
        names = other_than((*self._table.names, c.ERROR), c.RUN_ID, ENDING_ID)
        return F.sum(hash_columns(names).cast("decimal(28,0)"))

    @cached_property
    def _counted(self) -> pa.Table | None:
        """The routed rows with equal ones combined; None if there are too many kinds."""
        return count_results(routed_rows(self.results), self._table)

    # The replay.

    @cached_property
    def replay(self) -> Replay:
        """The messages routed again, from the starting state if that is known."""
        options = self.router.options
        # The rows show that duplicates were rejected. Only REJECT does so without a message ID.
        is_by_id = options.duplicates == Duplicates.BY_ID
        if self.facts.has_duplicates and (self.facts.has_duplicates_without_id or not is_by_id):
            options = replace(options, duplicates=Duplicates.REJECT)
        if self._is_state_unknown:  # An exit can have side effects, so it runs only on request.
            options = replace(options, message_exit="")
        router = replace(self.router, options=options)

        walks: list[WalkPlan] = []
        rows = router.route_batch(
            self._input,
            self._hop_limit,
            self._start_state,
            self._earlier_keys,
            on_walk=walks.append,
        )
        return Replay(rows.select(*self._table.names, c.ERROR), walks)

    @property
    def _hop_limit(self) -> int:
        if not self.has_hops:
            return 0
        if self.hops:
            return self.hops
        last_hop = max(self.facts.last_hop or 1, 1)
        if self.facts.is_cut_off:
            return min(last_hop, MAX_HOPS)
        if self.is_partial and last_hop <= DAILY_HOPS:
            return DAILY_HOPS  # The rows that reached the default limit may have been filtered out.
        # The real limit was not reached, so the replay must not be.
        return min(last_hop + (_UNSEEN_HOPS if self.is_partial else 1), MAX_HOPS)

    @cached_property
    def _messages(self) -> DataFrame:
        if self.given is not None:
            return self.given
        first_hops = self.first_hops(self.results)
        user_columns = row_hash(first_hops, (*self._table.names, c.ERROR)).alias(OWN_COLUMNS)
        rows = first_hops.select(*sorted(message_columns(first_hops)), user_columns, c.ERROR)

        # A publication has a row for each copy, whereas each rejected row is a message.
        rejected = rows.where(F.col(c.ERROR).isNotNull())
        return checkpoint(routed_rows(rows).distinct().union(rejected).drop(c.ERROR))

    @cached_property
    def _input(self) -> UserFrame:
        """The messages to route again. Those that a stream had not planned took no turn."""
        result_columns = {*self._table.names, c.ERROR} - set(MESSAGES.names)
        frame = UserFrame.of(self._messages.drop(*result_columns), self._table)
        if not self.facts.has_unplanned:
            return frame
        unplanned = self.results.where(F.col(c.ERROR) == NOT_PLANNED)
        planned = rows_not_in(frame.messages, unplanned, (*MESSAGE_KEY, c.OBJECT_NAME))
        return replace(frame, typed=planned, unnormalized=frozenset())

    @cached_property
    def _start_state(self) -> StateFrame:
        state = None if isinstance(self.state, EllipsisType) else self.state
        return StateFrame(self.results.sparkSession, state, is_returned=False)

    @cached_property
    def _earlier_keys(self) -> DataFrame | None:
        """The keys that were rejected as duplicates of another batch's; None without duplicates."""
        if not self.facts.has_duplicates:
            return None
        duplicates = self.results.where(F.col(c.ERROR) == RejectError.DUPLICATE.value)
        if self.is_partial:  # The original may have been filtered out.
            originals = self._input.messages.groupBy(*MESSAGE_KEY).count().where(F.col("count") > 1)
        else:
            originals = routed_rows(self.results)
        return rows_not_in(duplicates, originals, MESSAGE_KEY).select(*MESSAGE_KEY, *NAMES)

    @cached_property
    def replanned(self) -> Replanned:
        """The plans of the first hops, computed from the counts if there are any."""
        if self._counted is None:
            return plan_again(self.router, self.first_hops(self.results))
        requests, members = self.router.privately(partial(plan_first_hops, self._counted))
        if members is None:
            return Replanned(requests, None)
        return Replanned(requests, frame_at_hand(self.results.sparkSession, members))

    # Whether the replay agrees.

    @cached_property
    def equals_replay(self) -> bool:
        """Whether routing again gave exactly these rows, so that none needs to be compared."""
        # With all of the input, the rows are probably equal, and then nothing else reads them.
        is_uncertain = self.may_lack_rows or self._is_state_unknown
        rows = self.replay.results if is_uncertain else self.replay.query
        ((checksum,),) = rows.agg(self._checksum).collect()
        return bool(checksum == self.facts.checksum)

    @cached_property
    def other_choices(self) -> list[Example]:
        """The first rows that the replay does not have."""
        if self.equals_replay:
            return []
        key = (*MESSAGE_KEY, HOP) if self.has_hops else MESSAGE_KEY
        other_columns = other_than((*self._table.names, c.ERROR), *key)
        columns = self.comparable_columns(other_columns)
        found = self.comparable_results
        expected = self.replay.results
        if self._is_state_unknown and self.given is not None:
            found = rows_in(found, expected, MESSAGE_KEY)  # `outcomes.orphan` reports the others.
        return first_examples(mismatches(found, expected, key, columns, counts_repeats=True))

    @property
    def comparable_results(self) -> DataFrame:
        """The results to compare. A rejected row does not keep the values that were invalid."""
        if self.given is None:
            return routed_rows(self.results)
        return self.results.where(~F.col(c.ERROR).eqNullSafe(NOT_PLANNED))

    def comparable_columns(self, columns: Iterable[str]) -> list[str]:
        """Leave out the columns in which correct results can differ."""
        # An ending's ID also hashes its explanation, which can quote other messages of the batch.
        ignored = {c.RUN_ID, ENDING_ID}
        # Only a batch shares plans between the snapshots of a timeline.
        if any(ref.continues for ref in self.router.refs):
            ignored |= {c.PLAN_ID, FIRST_PLAN_ID}
        return other_than(columns, *ignored)

    def as_routed(self) -> "Batch":
        """Return the batch with the hop limit that reproduces its rows, if any does."""
        other = self.alternative
        return other if other and self.other_choices and not other.other_choices else self

    @cached_property
    def alternative(self) -> "Batch | None":
        """This batch with another hop limit that may have been used, which no row records."""
        if not self.has_hops:
            return None
        (walk,) = self.replay.walks
        local_legs_that_continue = walk.legs.filter(pc.field(c.IS_LOCAL) & pc.field(ENDS).is_null())
        has_topic_host = local_legs_that_continue.num_rows > 0

        # At the hop limit, a topic host's own publication ends without being marked as cut off.
        last_hop = self.facts.last_hop or 0
        if has_topic_host and not self.hops and 0 < last_hop < self._hop_limit:
            return replace(self, hops=last_hop)
        return None

    # What is known about the messages before and between these.

    @property
    def has_history(self) -> bool:
        """Whether messages may have been routed before these."""
        if self._earlier_keys is not None and not self._earlier_keys.isEmpty():
            return True
        is_first = self.is_determined or self._continues
        return isinstance(self.state, DataFrame) or self.is_partial or not is_first

    @cached_property
    def is_determined(self) -> bool:
        """Whether all the messages and the starting state are known."""
        if not self._is_state_unknown:
            return self.given is not None or (not self.is_partial and self._continues)
        if self.given is None or self.router.options.message_exit or self.facts.rows_from_lake:
            return False
        # The state was empty if the puts are numbered from the start, with no earlier forwards.
        return self._continues and not (self.has_hops and self._had_earlier_arrivals())

    @property
    def _continues(self) -> bool:
        """Whether the puts are numbered without gaps, and follow the starting state directly."""
        return any(all(counter.continues for counter in scheme) for scheme in self._numberings)

    @cached_property
    def _numberings(self) -> list[list[_PutSeqRange]]:
        """The schemes without a gap in `put_seq`. It counts each sender's puts, or all puts."""
        puts = self._input.messages.where(F.col(c.PUT_SEQ).isNotNull())
        aggregates = (F.min(c.PUT_SEQ), F.max(c.PUT_SEQ), F.count_distinct(c.PUT_SEQ), F.count("*"))
        previous_by_sender = _highest_put_seqs(self._start_state)

        per_sender = [
            _PutSeqRange(previous_by_sender.get(sender), *values)
            for sender, *values in puts.groupBy(c.QMGR).agg(*aggregates).collect()
        ]
        schemes = [per_sender]
        if len(per_sender) > 1:
            (values,) = puts.agg(*aggregates).collect()
            previous = max(previous_by_sender.values(), default=None)
            schemes.append([_PutSeqRange(previous, *values)])

        # A late put shows that an earlier batch had higher numbers.
        if self.facts.has_late_rows and self._is_state_unknown:
            return []
        return [scheme for scheme in schemes if all(counter.is_gapless for counter in scheme)]

    def _had_earlier_arrivals(self) -> bool:
        """Return whether `at_seq` has counted more forwarded puts than this batch has."""
        forwarded = self.results.where(F.col(HOP) > 1)
        forwarded_in_replay = self.replay.results.where(F.col(HOP) > 1)
        highest_by_qmgr = forwarded.groupBy(AT_QMGR).agg(F.max(AT_SEQ)).collect()
        counted: int = sum(highest or 0 for _, highest in highest_by_qmgr)
        return counted > max(forwarded.count(), forwarded_in_replay.count())

    @property
    def _has_all_turns(self) -> bool:
        """Whether no choice is missing between two of these, as the bounds on shares require."""
        lacks_hops = self.facts.rows_from_lake and not self.router.snapshots.is_complete
        if self.is_partial or self.router.options.message_exit or lacks_hops:
            return False
        return self.is_determined or (not self.has_hops and bool(self._numberings))

    @property
    def _knows_bindings(self) -> bool:
        """Whether the rows name their opens, and none that renewed a binding can be missing."""
        if not self.facts.has_bound_rows:
            return True
        has_keys = {c.OPEN_ID, c.GROUP_ID} & self._input.columns
        names_its_opens = bool(has_keys or self.router.semantics.shares_null_opens)
        span_seconds = (self.facts.span_micros or 0) / SECOND
        can_expire = span_seconds >= self.router.options.binding_ttl.total_seconds()
        return names_its_opens and (self._has_all_turns or not can_expire)

    # What the gates can cover.

    def left_out(self) -> dict[str, str]:
        """Return why each gate cannot be evaluated; blank if it is not needed for this batch."""
        about_a_lake = ("outcomes.waiting", "outcomes.stale", "outcomes.progress")
        reasons = dict.fromkeys(about_a_lake, "")
        if not self.has_hops:
            reasons[PATHS_GATE] = ""

        only_a_part = "The results are only a part of the batch."
        if self.is_partial:
            about_totals = (_LOST_GATE, "outcomes.reasons", "outcomes.routed", "outcomes.volume")
            reasons |= dict.fromkeys(about_totals, only_a_part)

        lacks_input = "Pass the input of cw.route as messages."
        if self.given is None:
            reasons |= dict.fromkeys((_LOST_GATE, "outcomes.orphan"), lacks_input)
        if self.may_lack_rows and not self._knows_bindings:
            reasons[_BINDING_GATE] = lacks_input if self.given is None else only_a_part

        if self.other_choices and not self.is_determined:
            reasons[CHOICES_GATE] = (
                "The choices and weights depend on puts that may be missing here. Pass the "
                "messages and the state that cw.route had, or state=None if it had none."
            )
        if not self._has_all_turns:
            # It is not needed if the choices are checked, which proves more than its bounds do.
            reasons[_SHARES_GATE] = reasons.get(CHOICES_GATE, "")
        return reasons

    # The batch as the tables of a lake.

    def tables(self) -> MemoryTables:
        """Return the batch as the tables of a lake, with only the plans that it uses."""
        source = self.router.plans().tables
        tables: dict[str, pa.Table | DataFrame] = self._plan_tables(source)

        # The hops of a topology's lake are not the batch's.
        tables[HOPS.name] = source.arrow_schema(HOPS.name).empty_table()
        # The user's own columns could have any name that the built-in gates use.
        without_user_columns = self.results.select(*self._table.names, c.ERROR, c.ROUTE_SOURCE)
        tables |= self._result_tables(without_user_columns)

        messages = self._messages.withColumn(OWN_COLUMNS, row_hash(self._messages, MESSAGES.names))
        tables[MESSAGES.name] = checkpoint(conform_to_table(messages, MESSAGES, [OWN_COLUMNS]))
        tables[REJECTED_MESSAGES.name] = self._rejected_messages(source)
        return MemoryTables.over(source, tables)

    def _plan_tables(self, source: TableSource) -> dict[str, pa.Table | DataFrame]:
        requests, members = self.replanned
        tables = {
            table.name: source.in_memory(table.name, c.PLAN_ID, list(requests))
            for table in (ROUTE_PLANS, ROUTE_CANDIDATES)
        }
        if members is None:
            return tables
        plans = tables[ROUTE_PLANS.name]
        return {
            name: with_members(source.spark, rows, plans, members) for name, rows in tables.items()
        }

    def _result_tables(self, results: DataFrame) -> dict[str, DataFrame]:
        routed = routed_rows(results).drop(c.ERROR)
        if not self.has_hops:
            return {OUTCOMES.name: routed}
        only_in_outcomes = {c.OUT_OF_ORDER: F.lit(False), c.RUN_ID: F.lit(None).cast("string")}
        outcomes = self.first_hops(routed).withColumns(only_in_outcomes)
        return {HOPS.name: routed, OUTCOMES.name: outcomes}

    def _rejected_messages(self, source: TableSource) -> pa.Table | DataFrame:
        """Return `rejected_messages`. If it is empty, it is in Arrow, which saves queries."""
        if self.facts.routed_rows == self.facts.rows:
            return source.arrow_schema(REJECTED_MESSAGES.name).empty_table()
        rejected = self.first_hops(self.results).where(F.col(c.ERROR).isNotNull())
        rejected = conform_to_table(rejected, MESSAGES, [c.ERROR])
        rejected_at = F.lit(None).cast("timestamp").alias(c.REJECTED_AT)
        return rejected.select(*PUT_COLUMNS, c.ERROR, rejected_at)

    def with_own_columns(self, tables: MemoryTables) -> MemoryTables:
        """Add the user's columns to the outcomes and hops, for the user's own gates."""
        return MemoryTables.over(tables, self._result_tables(self.results))

    def with_later_plans(self, tables: MemoryTables) -> MemoryTables:
        """Add the plans of later hops, which the views of weights and rules need."""
        members = plan_again(self.router, self.results).members
        plans = plan_rows(self.router, ROUTE_PLANS.name)
        used_ids = self.results.select(c.PLAN_ID)
        used = {}
        for name in (ROUTE_PLANS.name, ROUTE_CANDIDATES.name):
            rows = with_members(tables.spark, plan_rows(self.router, name), plans, members)
            used[name] = rows.join(used_ids, c.PLAN_ID, "left_semi")
        return MemoryTables.over(tables, used)

    def with_endings(self, tables: MemoryTables) -> MemoryTables:
        """Add what the views need to the batch's tables, and hide the hops of a topology's lake."""
        tables = _with_empty(tables, HELD_TABLES)
        if not self.has_hops:
            return _with_empty(tables, (HOPS, HOP_ENDINGS))

        endings = {
            (ending[ENDING_ID], ending[ORDINAL]): ending
            for walk in self.replay.walks
            for ending in walk.endings
        }
        # Routing a slice again need not give every ending, but a hop repeats its worst one.
        as_only_ending = {ORDINAL: 0, COPIES: 1.0, IS_EXPECTED: False}
        for ending in self._worst_endings():
            endings.setdefault((ending[ENDING_ID], 0), ending | as_only_ending)
        rows = pa.Table.from_pylist(list(endings.values()), tables.arrow_schema(HOP_ENDINGS.name))
        return MemoryTables.over(tables, {HOP_ENDINGS.name: rows})

    def _worst_endings(self) -> list[Row]:
        """Rebuild a row of `hop_endings` for each `ending_id`, from what the hops show of it."""
        rows = self._counted
        if rows is None:
            values = other_than((*FINAL, c.DEST_OBJECT), DISPOSITION)
            groups = routed_rows(self.results).groupBy(ENDING_ID, DISPOSITION)
            rows = to_arrow(groups.agg(*(F.min(name).alias(name) for name in values)))
        rows = rows.filter(pc.field(ENDING_ID).is_valid() & pc.field(DISPOSITION).is_valid())

        is_delivered = pc.equal(rows[DISPOSITION], Disposition.DELIVERED.value)
        rows = rows.append_column(
            "final_queue", pc.if_else(is_delivered, rows[c.DEST_OBJECT], None)
        )

        names = [*FINAL, "final_queue"]
        endings = rows.group_by(ENDING_ID).aggregate([(name, "min") for name in names])
        return list(endings.rename_columns({f"{name}_min": name for name in names}).to_pylist())

    def summaries(self, tables: MemoryTables) -> Summaries | None:
        """Build the gates' small tables outside the user's session, if the counts allow it."""
        if self._counted is None:
            return None
        if not must_stay_unchanged(tables.spark):
            return summarize(self._counted, tables)
        work = partial(summarize, self._counted)
        return run_privately(work, tables, may_embed=self.router.may_embed)


def routed_rows(results: DataFrame) -> DataFrame:
    return results.where(F.col(c.ERROR).isNull())


def _with_empty(source: MemoryTables, tables: Iterable[Table]) -> MemoryTables:
    empty = {table.name: source.arrow_schema(table.name).empty_table() for table in tables}
    return MemoryTables.over(source, empty)


def _highest_put_seqs(state: StateFrame) -> dict[str, int]:
    sender_states = state.sender_states()
    if sender_states is None:
        return {}

    # A state can be large, so it is parsed in Spark's tasks.
    def parse_states(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in batches:
            highest = [
                parse_state(stored, sender).highest_put_seq for sender, stored in as_tuples(batch)
            ]
            yield batch.select([c.QMGR]).append_column(c.PUT_SEQ, pa.array(highest, pa.int64()))

    rows = sender_states.mapInArrow(parse_states, f"{c.QMGR} string, {c.PUT_SEQ} bigint").collect()
    return {sender: put_seq for sender, put_seq in rows if put_seq != NO_PUT_SEQ}
