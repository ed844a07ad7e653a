"""Compare a batch of outcomes or hops with its messages and topology, for `cw.check`.

Some facts hold for every row, whatever came before it. The choices also depend on the starting
state and on every other message, so a different choice is a fault only if both are known.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from types import EllipsisType
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.checks.gates.batch_counts import (
    Summaries,
    count_results,
    plan_first_hops,
    summarize,
)
from clwl_spark.checks.gates.outcomes import KEPT_OFFENCES, row_hash
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.walk import MAX_HOPS
from clwl_spark.mq.vocabulary import (
    ChannelHandles,
    Disposition,
    Duplicates,
    End,
    ObjectType,
    RejectError,
)
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.intake.user_frame import UserFrame
from clwl_spark.routing.links.transitions import WalkPlan
from clwl_spark.routing.replan import Replanned, plan_again, plan_rows, with_members
from clwl_spark.routing.results.answers import decode_dictionaries, possible_answers
from clwl_spark.routing.router import Router
from clwl_spark.routing.state import NO_PUT_SEQ, parse_state
from clwl_spark.routing.state_frames import StateFrame
from clwl_spark.routing.transport.blocks import NAMES, NOT_PLANNED
from clwl_spark.rows import Row
from clwl_spark.snapshots.private_source import run_privately
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.spark.conf import must_stay_unchanged
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, to_arrow
from clwl_spark.spark.materialize import checkpoint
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
from clwl_spark.tables import hops as j
from clwl_spark.tables.require import conform_to_table, message_columns
from clwl_spark.tables.routing import OUTCOME_RESULTS

_PUTS, _ROUTES, _PATHS, _CHOICES = "batch.puts", "batch.routes", "batch.paths", "batch.choices"
_SHARES, _BINDING, _LOST = "outcomes.shares", "outcomes.binding", "outcomes.lost"
_KEY: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID)
_ROUTE: Final = (c.REASON, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CLUSTER, c.XMITQ, c.IS_LOCAL)
_OF_CLASS: Final = (c.PLAN_ID, *NAMES, c.DEST_QMGR, c.DEST_OBJECT, "final_qmgr", "cause_object")
"""The columns in which a put can differ from the class that it was planned with."""
_OWN_COLUMNS: Final = "own_columns"
"""A hash of the user's columns, which can be all that distinguishes two tied puts."""
_DETAIL: Final = "detail"
_UNSEEN_HOPS: Final = 8
"""If no row of a slice was cut off, messages are followed this far beyond its last hop."""


class _Numbering(NamedTuple):
    """Whether the puts are numbered without gaps, and also follow the starting state directly."""

    is_gapless: bool
    continues: bool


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

    @property
    def may_lack_rows(self) -> bool:
        return self.is_partial or self.given is None

    @property
    def has_history(self) -> bool:
        """Whether messages may have been routed before these."""
        if self._earlier is not None and not self._earlier.isEmpty():
            return True
        is_first = self._is_determined or self._numbering.continues
        return isinstance(self.state, DataFrame) or self.is_partial or not is_first

    def as_routed(self) -> "Batch":
        """Return the batch with the hop limit and the rules that reproduce its rows, if any do."""
        if not (self._alternatives and self._other_choices):
            return self
        return next((x for x in self._alternatives if not x._other_choices), self)  # noqa: SLF001

    @cached_property
    def _alternatives(self) -> list["Batch"]:
        """Other ways in which correct hops can have been routed, which their rows do not record."""
        router = self.router
        if not self._has_hops or router.semantics.has_earlier_hops:
            return []
        (walk,), found = self._replay[1], []
        forwards = walk.legs.filter(pc.field(c.IS_LOCAL) & pc.field(j.ENDS).is_null()).num_rows
        # At the hop limit, a topic host's own publication ends without being marked as cut off.
        if forwards and not self.hops and 0 < (self._facts["hops"] or 0) < self._hop_limit:
            found.append(replace(self, hops=self._facts["hops"]))
        is_required = router.options.wanted.channel_handles == ChannelHandles.KEPT
        if (forwards or walk.transitions.has_handle.any()) and not is_required:
            semantics = replace(router.semantics, has_earlier_hops=True)
            found.append(replace(self, router=replace(router, semantics=semantics)))
        return found

    def tables(self) -> MemoryTables:
        """Return the batch as the tables of a lake, with only the plans that it uses."""
        source, (requests, members) = self.router.plans().tables, self._replanned
        names = (ROUTE_PLANS.name, ROUTE_CANDIDATES.name)
        tables = {x: source.in_memory(x, c.PLAN_ID, [*requests]) for x in names}
        if members is not None:
            rows = {x: frame_from_arrow(source.spark, y) for x, y in tables.items()}
            tables = {x: with_members(y, rows[ROUTE_PLANS.name], members) for x, y in rows.items()}
        # The user's own columns could have any name that the built-in gates use.
        ours = self.results.select(*self._table.names, c.ERROR, c.ROUTE_SOURCE)
        # The hops of a topology's lake are not the batch's.
        tables[HOPS.name] = source.arrow_schema(HOPS.name).empty_table()
        tables |= self._as_tables(ours)
        first = self._first(self.results)
        rejected = conform_to_table(first.where(F.col(c.ERROR).isNotNull()), MESSAGES, [c.ERROR])
        messages = self._messages.withColumn(_OWN_COLUMNS, row_hash(self._messages, MESSAGES.names))
        tables |= {
            MESSAGES.name: checkpoint(conform_to_table(messages, MESSAGES, [_OWN_COLUMNS])),
            REJECTED_MESSAGES.name: rejected.select(
                *MESSAGES.names, c.ERROR, F.lit(None).cast("timestamp").alias(c.REJECTED_AT)
            ),
        }
        if self._facts["routed"] == self._facts["rows"]:
            empty = source.arrow_schema(REJECTED_MESSAGES.name).empty_table()
            tables[REJECTED_MESSAGES.name] = empty
        return MemoryTables.over(source, tables)

    def with_own_columns(self, tables: MemoryTables) -> MemoryTables:
        """Add the user's columns to the outcomes and hops, for the user's own gates."""
        whole = self._as_tables(self.results)
        if self._is_expected:  # `with_endings` hides these hops.
            del whole[HOPS.name]
        return MemoryTables.over(tables, whole)

    def _as_tables(self, results: DataFrame) -> dict[str, DataFrame]:
        routed = _routed(results).drop(c.ERROR)
        if not self._has_hops:
            return {OUTCOMES.name: routed}
        absent = {c.OUT_OF_ORDER: F.lit(False), c.RUN_ID: F.lit(None).cast("string")}
        return {HOPS.name: routed, OUTCOMES.name: self._first(routed).withColumns(absent)}

    def with_later_plans(self, tables: MemoryTables) -> MemoryTables:
        """Add the plans of later hops, which the views of weights and rules need."""
        members = plan_again(self.router, self.results).members
        names, used = (ROUTE_PLANS.name, ROUTE_CANDIDATES.name), self.results.select(c.PLAN_ID)
        rows = {x: frame_from_arrow(tables.spark, plan_rows(self.router, x)) for x in names}
        rows = {x: with_members(y, rows[ROUTE_PLANS.name], members) for x, y in rows.items()}
        return MemoryTables.over(
            tables, {x: y.join(used, c.PLAN_ID, "left_semi") for x, y in rows.items()}
        )

    def with_endings(self, tables: MemoryTables) -> MemoryTables:
        """Add what the views need to the batch's tables, and hide the hops of a topology's lake."""
        tables = MemoryTables.over(
            tables, {x.name: tables.arrow_schema(x.name).empty_table() for x in HELD_TABLES}
        )
        if not self._has_hops or self._is_expected:
            empty = {x.name: tables.arrow_schema(x.name).empty_table() for x in (HOPS, HOP_ENDINGS)}
            return MemoryTables.over(tables, empty)
        rows = {(x[j.ENDING_ID], x[j.ORDINAL]): x for y in self._replay[1] for x in y.endings}
        # Routing a slice again need not give every ending, but a hop repeats its worst one.
        single = {j.ORDINAL: 0, j.COPIES: 1.0, j.IS_EXPECTED: False}
        for x in self._worst_endings():
            rows.setdefault((x[j.ENDING_ID], 0), x | single)
        endings = pa.Table.from_pylist([*rows.values()], tables.arrow_schema(HOP_ENDINGS.name))
        return MemoryTables.over(tables, {HOP_ENDINGS.name: endings})

    def _worst_endings(self) -> list[dict[str, object]]:
        names, rows = [*j.FINAL, c.DEST_OBJECT], self._counted
        if rows is None:
            groups = _routed(self.results).groupBy(j.ENDING_ID, j.DISPOSITION)
            rows = to_arrow(groups.agg(*(F.min(x).alias(x) for x in names if x != j.DISPOSITION)))
        rows = rows.filter(pc.field(j.ENDING_ID).is_valid() & pc.field(j.DISPOSITION).is_valid())
        is_delivered = pc.equal(rows[j.DISPOSITION], Disposition.DELIVERED.value)
        names[-1] = "final_queue"
        rows = rows.append_column(names[-1], pc.if_else(is_delivered, rows[c.DEST_OBJECT], None))
        least = rows.group_by(j.ENDING_ID).aggregate([(x, "min") for x in names])
        return [*least.rename_columns({f"{x}_min": x for x in names}).to_pylist()]

    def summaries(self, tables: MemoryTables) -> Summaries | None:
        """Build the gates' small tables outside the user's session, if the counts allow it."""
        if self._counted is None or self._is_expected:
            return None
        work = partial(summarize, self._counted)
        if not must_stay_unchanged(tables.spark):
            return work(tables)
        return run_privately(work, tables, may_embed=self.router.may_embed)

    def differences(self) -> DataFrame:
        """Return the first rows that fail each batch gate: (gate, qmgr, put_seq, detail)."""
        found = {_CHOICES: self._other_choices}
        if not self._equals_replay:
            found[_PUTS] = _examples(self._other_puts())
            found[_ROUTES] = _examples(self._impossible_routes())
        if self._has_hops:
            found[_PATHS] = _examples(self._broken_paths())
            if not (self._equals_replay or self.may_lack_rows) and self._is_determined:
                found[_PATHS] += _examples(self._lost_copies())
        schema = f"gate string, {c.QMGR} string, {c.PUT_SEQ} bigint, {_DETAIL} string"
        rows = [(gate, *x) for gate, examples in found.items() for x in examples]
        return frame_from_rows(self.results.sparkSession, rows, schema)

    def left_out(self) -> dict[str, str]:
        """Return why each gate cannot be evaluated; blank if it is not needed for this batch."""
        about_a_lake = ("outcomes.waiting", "outcomes.stale", "outcomes.progress")
        gates = dict.fromkeys(about_a_lake, "")
        if self.is_partial:
            totals = (_LOST, "outcomes.reasons", "outcomes.routed", "outcomes.volume")
            gates |= dict.fromkeys(totals, "The results are only a part of the batch.")
        if self.given is None:
            names = [_LOST, "outcomes.orphan", *([] if self._knows_bindings else [_BINDING])]
            gates |= dict.fromkeys(names, "Pass the input of cw.route as messages.")
        elif self.is_partial and not self._knows_bindings:
            gates[_BINDING] = gates[_LOST]
        if not self._has_hops:
            gates[_PATHS] = ""
        why = ""
        if self._other_choices and not self._is_determined:
            why = gates[_CHOICES] = (
                "The choices and weights depend on puts that may be missing here. Pass the "
                "messages and the state that cw.route had, or state=None if it had none."
            )
        # Equal choices prove more than the bounds on the shares do.
        return gates if self._has_all_turns else gates | {_SHARES: why}

    def notes(self) -> Iterator[str]:
        """Yield what the gates that did run could not cover."""
        if not self._facts["rows"]:
            yield "There are no outcomes to check."
        if self.router.semantics.has_earlier_hops:
            yield (
                "The hops follow the rules of release 1.3.0 for channels' handles and topic hosts. "
                "Pass channel_handles='kept' to require the current rules."
            )
        if self._is_expected:
            yield "The dispositions were not checked, because they are a stream's expected ones."
        may_skip = self._has_hops and not self._equals_replay
        if may_skip and (count := self._facts["routed"] - self._traceable.count()):
            yield (
                f"{_ROUTES} skipped {count:,} hops, because their first put or their binding is "
                "not known. Pass the messages and the state that cw.route had."
            )

    @cached_property
    def _has_hops(self) -> bool:
        return j.AT_QMGR in self.results.columns

    @property
    def _table(self) -> Table:
        return HOP_RESULTS if self._has_hops else OUTCOME_RESULTS

    def _first(self, rows: DataFrame) -> DataFrame:
        return rows.where(F.col(j.HOP) == 1) if self._has_hops else rows

    @cached_property
    def _facts(self) -> Row:
        """Summarize the results in one pass."""
        time, error = F.unix_micros(c.PUT_TIME), F.col(c.ERROR)
        facts = {
            "rows": F.count(F.lit(1)),
            "routed": F.count(F.when(error.isNull(), 1)),
            "span": F.max(time) - F.min(time),
            "bound": F.max(c.BOUND),
            "duplicates": F.max(error == RejectError.DUPLICATE.value),
            "checksum": self._checksum,
            "unplanned": F.max(error == NOT_PLANNED),
        }
        if self._has_hops:
            is_cut_off = F.col(j.ENDS).isin([x.value for x in j.CUT_OFF])
            facts |= {
                "hops": F.max(j.HOP),
                "cut_off": F.max(is_cut_off),
                "at_limit": F.max(F.col(j.CAUSE) == "HOP_LIMIT"),
            }
        else:
            facts |= {"late": F.max(c.OUT_OF_ORDER), "of_lake": F.count(c.RUN_ID)}
        return self.results.agg(*(y.alias(x) for x, y in facts.items())).collect()[0].asDict()

    @property
    def _checksum(self) -> Column:
        """An aggregate that is equal for the same rows in any order."""
        ignored = {c.RUN_ID, j.ENDING_ID}
        names = [x for x in (*self._table.names, c.ERROR) if x not in ignored]
        return F.sum(_digest(names).cast("decimal(28,0)"))

    @cached_property
    def _equals_replay(self) -> bool:
        """Whether routing again gave exactly these rows, so that none needs to be compared."""
        return bool(self._replayed.agg(self._checksum).collect()[0][0] == self._facts["checksum"])

    @cached_property
    def _counted(self) -> pa.Table | None:
        return count_results(_routed(self.results), self._table)

    @property
    def _hop_limit(self) -> int:
        if not self._has_hops:
            return 0
        beyond = _UNSEEN_HOPS if self.is_partial else 1
        last = max(self._facts["hops"] or 1, 1) + (0 if self._facts["cut_off"] else beyond)
        return 1 if self._is_expected else self.hops or min(last, MAX_HOPS)

    @property
    def _is_expected(self) -> bool:
        """Whether these are a stream's hops, which have a disposition although they continue."""
        facts = self._facts
        return bool(facts.get("hops") == 1 and facts["cut_off"] and not facts["at_limit"])

    @cached_property
    def _replanned(self) -> Replanned:
        if self._counted is None:
            return plan_again(self.router, self._first(self.results))
        requests, rows = self.router.privately(partial(plan_first_hops, self._counted))
        spark = self.results.sparkSession
        return Replanned(requests, None if rows is None else frame_from_arrow(spark, rows))

    @cached_property
    def _messages(self) -> DataFrame:
        """The input, or else the messages that the first hops describe."""
        if self.given is not None:
            return self.given
        first = self._first(self.results)
        own = row_hash(first, (*self._table.names, c.ERROR)).alias(_OWN_COLUMNS)
        rows = first.select(*sorted(message_columns(first)), own, c.ERROR)
        rows = _routed(rows).distinct().union(rows.where(F.col(c.ERROR).isNotNull()))
        return checkpoint(rows.drop(c.ERROR))

    @cached_property
    def _input(self) -> UserFrame:
        """The messages to route again. Those that a stream had not planned took no turn."""
        added = {*self._table.names, c.ERROR} - {*MESSAGES.names}
        frame = UserFrame.of(self._messages.drop(*added), self._table)
        if not self._facts["unplanned"]:
            return frame
        unplanned = self.results.where(F.col(c.ERROR) == NOT_PLANNED)
        key = (*_KEY, c.OBJECT_NAME)
        planned = _matching(frame.messages, unplanned, key, "left_anti")
        return replace(frame, typed=planned, unnormalized=frozenset())

    @cached_property
    def _start(self) -> StateFrame:
        state = None if isinstance(self.state, EllipsisType) else self.state
        return StateFrame(self.results.sparkSession, state, is_returned=False)

    @cached_property
    def _earlier(self) -> DataFrame | None:
        """The keys that were rejected as duplicates of another batch's; None without duplicates."""
        if not self._facts["duplicates"]:
            return None
        repeated = self.results.where(F.col(c.ERROR) == RejectError.DUPLICATE.value)
        routed = _routed(self.results)
        if self.is_partial:  # The original may have been filtered out.
            routed = self._input.messages.groupBy(*_KEY).count().where("count > 1")
        return _matching(repeated, routed, _KEY, "left_anti").select(*_KEY)

    @property
    def _replayed(self) -> DataFrame:
        return self._replay[0]

    @cached_property
    def _replay(self) -> tuple[DataFrame, list[WalkPlan]]:
        """The results of routing the messages again, and with hops the plan of that walk."""
        options, earlier = self.router.options, self._earlier
        if earlier is not None:
            options = replace(options, duplicates=Duplicates.REJECT)
        if self.state is ...:  # An exit can have side effects, so it is called only on request.
            options = replace(options, message_exit="")
        router, walks = replace(self.router, options=options), list[WalkPlan]()
        rows = router.route_batch(
            self._input, self._hop_limit, self._start, earlier, on_walk=walks.append
        )
        return checkpoint(rows.select(*self._table.names, c.ERROR)), walks

    @cached_property
    def _numbering(self) -> _Numbering:
        """Look for gaps in `put_seq`, which can count each sender's puts or those of all."""
        puts = self._input.messages.where(F.col(c.PUT_SEQ).isNotNull())
        figures = (F.min(c.PUT_SEQ), F.max(c.PUT_SEQ), F.count_distinct(c.PUT_SEQ), F.count("*"))
        before = _highest_put_seqs(self._start)
        each = [(before.get(x), *y) for x, *y in puts.groupBy(c.QMGR).agg(*figures).collect()]
        counters = [each]
        if len(each) > 1:
            counters += [[(max(before.values(), default=None), *puts.agg(*figures).collect()[0])]]
        gapless = [x for x in counters if all(b - a + 1 == n == m for _, a, b, n, m in x)]
        if self._facts.get("late") and self.state is ...:
            gapless = []
        continues = (
            all(first in (0, 1) if last is None else first == last + 1 for last, first, *_ in x)
            for x in gapless
        )
        return _Numbering(bool(gapless), any(continues))

    @cached_property
    def _is_determined(self) -> bool:
        """Whether all the messages and the starting state are known."""
        if self.state is not ...:
            return self.given is not None or (not self.is_partial and self._numbering.continues)
        if self.given is None or self.router.options.message_exit or self._facts.get("of_lake"):
            return False
        return self._numbering.continues and not (self._has_hops and self._had_earlier_arrivals())

    def _had_earlier_arrivals(self) -> bool:
        """Whether `at_seq` has counted more forwarded puts than this batch has."""
        found, replayed = (x.where(F.col(j.HOP) > 1) for x in (self.results, self._replayed))
        counters = found.groupBy(j.AT_QMGR).agg(F.max(j.AT_SEQ)).collect()
        return bool(sum(x or 0 for _, x in counters) > max(found.count(), replayed.count()))

    @property
    def _has_all_turns(self) -> bool:
        """Whether no choice is missing between two of these, as the bounds on shares require."""
        lacks_hops = self._facts.get("of_lake") and not self.router.snapshots.is_complete
        if self.is_partial or self.router.options.message_exit or lacks_hops:
            return False
        return self._is_determined or (not self._has_hops and self._numbering.is_gapless)

    @property
    def _knows_bindings(self) -> bool:
        """Whether the rows name their opens, and none that renewed a binding can be missing."""
        if not self._facts["bound"]:
            return True
        has_keys = {c.OPEN_ID, c.GROUP_ID} & self._input.columns
        can_expire = self._facts["span"] / 1e6 >= self.router.options.binding_ttl.total_seconds()
        is_named = bool(has_keys or self.router.semantics.shares_null_opens)
        return is_named and (self._has_all_turns or not can_expire)

    @property
    def _comparable(self) -> DataFrame:
        """The results to compare. A rejected row does not keep the values that were invalid."""
        if self.given is None:
            return _routed(self.results)
        return self.results.where(~F.col(c.ERROR).eqNullSafe(NOT_PLANNED))

    def _compared(self, columns: Iterable[str]) -> list[str]:
        """Leave out the columns in which correct results can differ."""
        # An ending's ID also hashes its explanation, which can quote other messages of the batch.
        ignored = {c.RUN_ID, j.ENDING_ID}
        if self._is_expected:
            ignored |= {j.ENDS, j.DECIDING_RULE, *j.FINAL}
        if any(x.continues for x in self.router.refs):  # Only a batch shares plans on a timeline.
            ignored |= {c.PLAN_ID, j.FIRST_PLAN_ID}
        return [x for x in columns if x not in ignored]

    def _other_puts(self) -> DataFrame:
        """Return the results whose message exists, but is another put."""
        columns = [c.PUT_TIME, c.SNAPSHOT_ID, c.ERROR, c.OBJECT_TYPE, *NAMES]
        found, expected = self._comparable, self._replayed
        if self._has_hops:  # The names change along the path.
            first = {x: F.when(F.col(j.HOP) == 1, F.col(x)) for x in (c.OBJECT_TYPE, *NAMES)}
            expected = self._first(expected)
            expected = expected.union(expected.withColumn(j.HOP, F.lit(2))).withColumns(first)
            found = found.withColumns(first)
            columns += self._compared([j.FIRST_PLAN_ID])
        if self.given is None:  # A slice can have the first hop of only one of two tied puts.
            found = self._first(found)
        return _mismatches(_matching(found, expected, _KEY, "left_semi"), expected, _KEY, columns)

    @cached_property
    def _other_choices(self) -> list[tuple[object, ...]]:
        if self._equals_replay:
            return []
        key, found = (*_KEY, j.HOP) if self._has_hops else _KEY, self._comparable
        columns = self._compared(x for x in (*self._table.names, c.ERROR) if x not in key)
        if self.state is ... and self.given is not None:  # `outcomes.orphan` reports the others.
            found = _matching(found, self._replayed, _KEY, "left_semi")
        return _examples(_mismatches(found, self._replayed, key, columns, counts=True))

    @cached_property
    def _possible(self) -> DataFrame:
        """Every row that the puts can have under any history, without the messages' columns."""
        router, spark = self.router, self.results.sparkSession
        if self._has_hops:
            # A slice can have rows of several batches, and so of several releases.
            ways = [self, *self._alternatives] if self._other_choices else [self]
            walks = (y for x in ways for y in x._replay[1])  # noqa: SLF001
            legs = pa.concat_tables(decode_dictionaries(x.legs) for x in walks)
            return frame_from_arrow(spark, legs).withColumn(j.AT_QMGR, F.col(c.QMGR))
        answers = router.privately(partial(_possible_outcomes, self._replanned.requests))
        return frame_from_arrow(spark, answers)

    @cached_property
    def _traceable(self) -> DataFrame:
        """The rows that `_possible` covers. A binding can be from a topology that is not known."""
        rows = _routed(self.results)
        if not self._has_hops:
            return rows.where(~F.col(c.BOUND).eqNullSafe(True))
        if self.given is None:
            rows = _matching(rows, self._first(rows), (*_KEY, j.FIRST_PLAN_ID), "left_semi")
        if self._facts["bound"] and not self._is_determined:
            unknown = self._not_possible(rows.where(c.BOUND), [j.AT_QMGR, c.BOUND, *_ROUTE])
            rows = checkpoint(_matching(rows, unknown, _KEY, "left_anti"))
        return rows

    def _not_possible(self, rows: DataFrame, columns: Sequence[str]) -> DataFrame:
        """Return the rows whose values in these columns are in no row of their plan or class."""
        possible, of_class = self._possible, [x for x in columns if x not in _OF_CLASS]
        own, others = (
            _matching(rows, possible, [c.PLAN_ID], x) for x in ("left_semi", "left_anti")
        )
        wrong = _matching(own, possible, [c.PLAN_ID, *columns], "left_anti")
        return wrong.union(_matching(others, possible, of_class, "left_anti"))

    def _impossible_routes(self) -> DataFrame:
        rows, columns = self._traceable, [c.QMGR, c.OBJECT_TYPE, *NAMES, *_ROUTE, c.BOUND]
        if self._has_hops:
            columns[:1] = [j.HOP, j.AT_QMGR]
            columns += self._compared([j.ENDS, j.DECIDING_RULE, *j.FINAL])
            ends = F.when(F.col(j.ENDS) == End.LOOP.value, End.MORE_HOPS.value)
            rows = rows.withColumn(j.ENDS, F.coalesce(ends, j.ENDS))
        cells = (
            F.concat(F.lit(f"{x} "), F.nullif(F.col(x).cast("string"), F.lit("")))
            for x in columns
            if x not in (c.QMGR, c.OBJECT_TYPE)
        )
        return self._not_possible(rows, columns).withColumn(_DETAIL, F.concat_ws(", ", *cells))

    def _lost_copies(self) -> DataFrame:
        """Return the arrivals of publications that have only some of their copies."""
        is_copy = (F.col(j.HOP) > 1) & (F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value)
        key = (*_KEY, j.HOP, j.AT_QMGR)
        found, expected = (
            x.where(is_copy).select(*key, F.lit(y).alias("found"))
            for x, y in ((self.results, 1), (self._replayed, 0))
        )
        sums = (F.sum("found").alias("copies"), F.sum(1 - F.col("found")).alias("due"))
        arrivals = found.union(expected).groupBy(*key).agg(*sums)
        text = F.format_string("hop %s on %s has %s of %s copies", *key[-2:], "copies", "due")
        return arrivals.where("copies > 0 AND copies < due").withColumn(_DETAIL, text)

    def _broken_paths(self) -> DataFrame:
        """Compare the queue managers that each message was sent to with those of its next hop."""
        rows, hop = _routed(self.results), F.col(j.HOP)
        # Without a channel, `dest_qmgr` is only the name in the transmission header.
        to = F.when(F.col(c.CHANNEL).isNotNull(), F.col(c.DEST_QMGR)).otherwise("?")
        own = row_hash(rows, (*HOPS.names, c.ERROR)).alias(_OWN_COLUMNS)
        key = (*_KEY, c.PUT_TIME, j.FIRST_PLAN_ID)
        is_copy = F.col(c.OBJECT_TYPE).eqNullSafe(ObjectType.TOPIC.value)
        # The copies of a publication are one arrival.
        copy_at = F.when(
            is_copy, F.concat_ws("#", j.AT_QMGR, F.col(j.AT_SEQ).cast("string"))
        ).alias("copy_at")
        single_at = F.when(~is_copy, F.col(j.AT_QMGR)).alias("at")
        sent = rows.where(F.col(j.ENDS).isNull()).withColumn(j.HOP, hop + 1)
        common = (*key, own, hop, is_copy.alias("is_copy"))
        arrived = rows.where(hop > 1).select(*common, single_at, copy_at)
        both = sent.select(*common, to.alias("to")).unionByName(arrived, allowMissingColumns=True)
        links = both.groupBy(*key, _OWN_COLUMNS, j.HOP).agg(
            *(F.collect_list(x).alias(x) for x in ("to", "at")),
            F.collect_set("copy_at").alias("copy_at"),
            F.max("is_copy").alias("is_copy"),
        )
        places = {"to": F.col("to"), "at": F.concat("at", "copy_at")}
        links = links.withColumn("is_uneven", F.size(places["to"]) != F.size(places["at"]))
        links = links.withColumns({x: F.concat_ws(" ", F.sort_array(y)) for x, y in places.items()})
        to, at = F.col("to"), F.regexp_replace("at", r"#\S*", "")
        is_broken = F.col("is_uneven") | ((to != at) & ~to.contains("?"))
        if self.may_lack_rows:
            is_broken &= (to != "") & (at != "") & ~F.col("is_copy")
        at, to = (F.when(x != "", x).otherwise("no queue manager") for x in (at, to))
        words = (F.lit("hop"), hop.cast("string"), F.lit("is on"), at, F.lit("but was sent to"), to)
        return links.where(is_broken).withColumn(_DETAIL, F.concat_ws(" ", *words))


def _possible_outcomes(requests: Mapping[int, Request], router: Router) -> pa.Table:
    facts = router.plans().facts(requests, router.refs, has_state=False)
    return possible_answers(facts, [x.snapshot_id for x in router.refs])


def _routed(rows: DataFrame) -> DataFrame:
    return rows.where(F.col(c.ERROR).isNull())


def _digest(columns: Sequence[str]) -> Column:
    # xxhash64 skips nulls, so a value could otherwise be mistaken for one in the next column.
    return F.xxhash64(*columns, *(F.col(x).isNull() for x in columns))


def _matching(rows: DataFrame, others: DataFrame, columns: Sequence[str], how: str) -> DataFrame:
    """Do a semi or anti join in which nulls are equal."""
    digests = others.select(_digest(columns).alias("other_digest"))
    return rows.join(digests, _digest(columns) == F.col("other_digest"), how)


def _mismatches(
    found: DataFrame,
    expected: DataFrame,
    key: Sequence[str],
    columns: Sequence[str],
    *,
    counts: bool = False,
) -> DataFrame:
    """Describe how each unexpected row differs from the most similar expected row of its key.

    With `counts`, a row is also unexpected if it occurs too often.
    """
    names = [*key, *columns]
    found, expected = found.select(*names), expected.select(*names)
    if counts:
        signed = found.withColumn("sign", F.lit(1)).union(expected.withColumn("sign", F.lit(-1)))
        extra = signed.groupBy(*names).agg(F.sum("sign").alias("extra")).where("extra > 0")
    else:
        extra = _matching(found, expected, names, "left_anti")
    others = expected.select(_digest(key).alias("key"), *(F.col(x).alias(f"_{x}") for x in columns))

    def difference(name: str) -> Column:
        a, b = (F.coalesce(F.col(x).cast("string"), F.lit("null")) for x in (name, f"_{name}"))
        return F.when(a != b, F.concat(F.lit(f"{name} is "), a, F.lit(" instead of "), b))

    text = F.when(F.col("key").isNotNull(), F.concat_ws(", ", *map(difference, columns)))
    pairs = extra.orderBy(*key).limit(KEPT_OFFENCES)
    pairs = pairs.join(others, _digest(key) == F.col("key"), "left").withColumn(_DETAIL, text)
    closest = pairs.groupBy(*names).agg(F.min_by(_DETAIL, F.length(_DETAIL)).alias(_DETAIL))
    text = F.when(F.col(_DETAIL) != "", F.col(_DETAIL)).otherwise("an extra row")
    if j.HOP in key:
        text = F.concat(F.lit("hop "), F.col(j.HOP).cast("string"), F.lit(": "), text)
    return closest.withColumn(_DETAIL, text)


def _examples(rows: DataFrame) -> list[tuple[object, ...]]:
    columns = (c.QMGR, c.PUT_SEQ, _DETAIL)
    return [*map(tuple, rows.select(*columns).orderBy(*columns).take(KEPT_OFFENCES))]


def _highest_put_seqs(state: StateFrame) -> dict[str, int]:
    """Return the highest `put_seq` that a state has seen of each sender. Tasks parse it."""
    if (states := state.sender_states()) is None:
        return {}

    def read(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in batches:
            highest = [parse_state(y, x).highest_put_seq for x, y in as_tuples(batch)]
            yield batch.select([c.QMGR]).append_column(c.PUT_SEQ, pa.array(highest, pa.int64()))

    rows = states.mapInArrow(read, f"{c.QMGR} string, {c.PUT_SEQ} bigint").collect()
    return {x: y for x, y in rows if y != NO_PUT_SEQ}
