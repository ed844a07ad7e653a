"""Find the rows of a batch that correct routing cannot have produced.

Each kind of difference belongs to a gate in `conf/gates/batch.yml`.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Final

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.validate.batch import (
    CHOICES_GATE,
    FOLLOWED_GATE,
    MESSAGE_KEY,
    OWN_COLUMNS,
    PATHS_GATE,
    PUTS_GATE,
    ROUTES_GATE,
    Batch,
    routed_rows,
)
from clwl_spark.lakehouse.validate.reconcile import row_hash
from clwl_spark.lakehouse.validate.row_matching import (
    DETAIL,
    Example,
    first_examples,
    mismatches,
    rows_in,
    rows_not_in,
)
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.text.plurals import counted, plural
from clwl_spark.mq.vocabulary import Disposition, End, ObjectType
from clwl_spark.routing.links.legs import NO_STATUS
from clwl_spark.routing.results.answers import decode_dictionaries, possible_answers
from clwl_spark.routing.router import Router
from clwl_spark.routing.transport.blocks import NAMES
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import HOPS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import (
    AT_QMGR,
    AT_SEQ,
    CAUSE,
    COPIES,
    DECIDING_RULE,
    DISPOSITION,
    ENDING_ID,
    ENDS,
    FINAL,
    FIRST_PLAN_ID,
    HOP,
)
from clwl_spark.tables.portable import nullif

_ROUTE: Final = (c.REASON, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CLUSTER, c.XMITQ, c.IS_LOCAL)
_VARIES_WITHIN_CLASS: Final = (
    c.PLAN_ID,
    *NAMES,
    c.DEST_QMGR,
    c.DEST_OBJECT,
    "final_qmgr",
    "cause_object",
)
"""The columns in which a put can differ from the class that it was planned with."""
_UNKNOWN_QMGR: Final = "?"


@dataclass(frozen=True)
class BatchComparison:
    """Compares a batch's rows with the results of routing its messages again."""

    batch: Batch

    def differences(self) -> DataFrame:
        """Return the first rows that fail each batch gate: (gate, qmgr, put_seq, detail)."""
        batch = self.batch
        examples_by_gate = {CHOICES_GATE: batch.other_choices}
        if batch.has_hops:
            examples_by_gate[FOLLOWED_GATE] = self._doubts()
        if not batch.equals_replay:
            examples_by_gate[PUTS_GATE] = first_examples(self._other_puts())
            examples_by_gate[ROUTES_GATE] = first_examples(self._impossible_routes())
        if batch.has_hops and not batch.equals_replay:
            examples_by_gate[PATHS_GATE] = first_examples(self._broken_paths())
            if not batch.may_lack_rows and batch.is_determined:
                examples_by_gate[PATHS_GATE] += first_examples(self._lost_copies())

        rows = [
            (gate, *example) for gate, examples in examples_by_gate.items() for example in examples
        ]
        schema = f"gate string, {c.QMGR} string, {c.PUT_SEQ} bigint, {DETAIL} string"
        return frame_from_rows(batch.results.sparkSession, rows, schema)

    def notes(self) -> Iterator[str]:
        """Yield a note if the routes of some hops cannot be checked."""
        if not self.batch.has_hops or self.batch.equals_replay:
            return
        skipped = self.batch.facts.routed_rows - self._checkable_rows.count()
        if skipped:
            their = plural(skipped, "its", "their")
            yield (
                f"{ROUTES_GATE} skipped {counted(skipped, 'hop')}, because {their} first put or "
                f"{their} binding is not known. Pass the messages and the state that cw.route had."
            )

    def _doubts(self) -> list[Example]:
        """Return the first messages whose path is in doubt, although they have an ending."""
        replay = self.batch.replay
        # A doubt holds no copies of a message, so the counts of dispositions leave it out.
        # NO_STATUS only notes that channels without a status are assumed to run.
        doubts = {
            ending[ENDING_ID]: ending[DETAIL]
            for walk in replay.walks
            for ending in walk.endings
            if ending[DISPOSITION] == Disposition.UNKNOWN
            and not ending[COPIES]
            and ending[CAUSE] != NO_STATUS
        }
        if not doubts:
            return []
        schema = f"{ENDING_ID} bigint, {DETAIL} string"
        details = frame_from_rows(replay.results.sparkSession, list(doubts.items()), schema)
        in_doubt = replay.results.join(broadcast(details), ENDING_ID)
        return first_examples(rows_in(in_doubt, self.batch.results, MESSAGE_KEY))

    def _other_puts(self) -> DataFrame:
        batch = self.batch
        columns = [c.PUT_TIME, c.SNAPSHOT_ID, c.ERROR, c.OBJECT_TYPE, *NAMES]
        found = batch.comparable_results
        expected = batch.replay.results
        if batch.has_hops:
            # The names change along the path, so they are blanked on later hops. A copy of each
            # expected first hop, as hop 2, stands for all of those.
            names_of_first_hop = {
                name: F.when(F.col(HOP) == 1, F.col(name)) for name in (c.OBJECT_TYPE, *NAMES)
            }
            expected = batch.first_hops(expected)
            expected = expected.union(expected.withColumn(HOP, F.lit(2)))
            expected = expected.withColumns(names_of_first_hop)
            found = found.withColumns(names_of_first_hop)
            columns += batch.comparable_columns([FIRST_PLAN_ID])
        if batch.given is None:  # A slice can have the first hop of only one of two tied puts.
            found = batch.first_hops(found)
        with_message = rows_in(found, expected, MESSAGE_KEY)
        return mismatches(with_message, expected, MESSAGE_KEY, columns)

    def _impossible_routes(self) -> DataFrame:
        rows = self._checkable_rows
        put_and_route = [c.OBJECT_TYPE, *NAMES, *_ROUTE, c.BOUND]
        if self.batch.has_hops:
            ending = self.batch.comparable_columns([ENDS, DECIDING_RULE, *FINAL])
            columns = [HOP, AT_QMGR, *put_and_route, *ending]
            # A loop shows only in a message's own path. Among the possible rows, it is MORE_HOPS.
            loop_as_more_hops = F.when(F.col(ENDS) == End.LOOP.value, End.MORE_HOPS.value)
            rows = rows.withColumn(ENDS, F.coalesce(loop_as_more_hops, ENDS))
        else:
            columns = [c.QMGR, *put_and_route]

        # The detail lists each value that is not blank, such as "reason 0, dest_qmgr QM1".
        labelled_values = [
            F.concat(F.lit(f"{name} "), nullif(F.col(name).cast("string"), F.lit("")))
            for name in other_than(columns, c.QMGR, c.OBJECT_TYPE)
        ]
        detail = F.concat_ws(", ", *labelled_values)
        return self._not_possible(rows, columns).withColumn(DETAIL, detail)

    @cached_property
    def _possible_rows(self) -> DataFrame:
        """Every row that the puts can have under any history, without the messages' columns."""
        batch = self.batch
        spark = batch.results.sparkSession
        if not batch.has_hops:
            list_outcomes = partial(_possible_outcomes, batch.replanned.requests)
            return frame_from_arrow(spark, batch.router.privately(list_outcomes))

        # A slice can have rows of several batches, and so of several hop limits.
        walks = batch.replay.walks
        if batch.other_choices and batch.alternative:
            walks = walks + batch.alternative.replay.walks
        legs = pa.concat_tables(decode_dictionaries(walk.legs) for walk in walks)
        return frame_from_arrow(spark, legs).withColumn(AT_QMGR, F.col(c.QMGR))

    @cached_property
    def _checkable_rows(self) -> DataFrame:
        """The rows that `_possible_rows` covers. A binding can be from an unknown topology."""
        batch = self.batch
        rows = routed_rows(batch.results)
        if not batch.has_hops:
            return rows.where(~F.col(c.BOUND).eqNullSafe(True))
        if batch.given is None:  # A message without its first hop was not routed again.
            rows = rows_in(rows, batch.first_hops(rows), (*MESSAGE_KEY, FIRST_PLAN_ID))
        if batch.facts.has_bound_rows and not batch.is_determined:
            bound_earlier = self._not_possible(rows.where(c.BOUND), [AT_QMGR, c.BOUND, *_ROUTE])
            rows = checkpoint(rows_not_in(rows, bound_earlier, MESSAGE_KEY))
        return rows

    def _not_possible(self, rows: DataFrame, columns: Sequence[str]) -> DataFrame:
        """Return the rows whose values in these columns are in no row of their plan or class."""
        possible = self._possible_rows
        with_own_plan = rows_in(rows, possible, [c.PLAN_ID])
        wrong_for_plan = rows_not_in(with_own_plan, possible, [c.PLAN_ID, *columns])

        # Similar puts are planned once, as a class. They can be compared only in what they share.
        planned_as_class = rows_not_in(rows, possible, [c.PLAN_ID])
        shared_columns = other_than(columns, *_VARIES_WITHIN_CLASS)
        wrong_for_class = rows_not_in(planned_as_class, possible, shared_columns)
        return wrong_for_plan.union(wrong_for_class)

    def _lost_copies(self) -> DataFrame:
        """Return the arrivals of publications that have only some of their copies."""
        is_copy = (F.col(HOP) > 1) & (F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value)
        key = (*MESSAGE_KEY, HOP, AT_QMGR)
        found = self.batch.results.where(is_copy).select(*key, F.lit(1).alias("found"))
        expected = self.batch.replay.results.where(is_copy).select(*key, F.lit(0).alias("found"))
        arrivals = (
            found.union(expected)
            .groupBy(*key)
            .agg(F.sum("found").alias("copies"), F.sum(1 - F.col("found")).alias("due"))
        )
        detail = F.format_string("hop %s on %s has %s of %s copies", HOP, AT_QMGR, "copies", "due")
        copies = F.col("copies")
        return arrivals.where((copies > 0) & (copies < F.col("due"))).withColumn(DETAIL, detail)

    def _broken_paths(self) -> DataFrame:
        links = _links_between_hops(routed_rows(self.batch.results))
        sent_to = F.col("to")
        arrived_at = F.regexp_replace("at", r"#\S*", "")  # This drops the `at_seq` of copies.
        is_elsewhere = (sent_to != arrived_at) & ~sent_to.contains(_UNKNOWN_QMGR)
        is_broken = F.col("is_uneven") | is_elsewhere
        if self.batch.may_lack_rows:  # One end of the link, or some copies, may be left out.
            is_broken &= (sent_to != "") & (arrived_at != "") & ~F.col("is_copy")

        detail = F.concat_ws(
            " ",
            F.lit("hop"),
            F.col(HOP).cast("string"),
            F.lit("is on"),
            F.when(arrived_at != "", arrived_at).otherwise("no queue manager"),
            F.lit("but was sent to"),
            F.when(sent_to != "", sent_to).otherwise("no queue manager"),
        )
        return links.where(is_broken).withColumn(DETAIL, detail)


def _links_between_hops(hops: DataFrame) -> DataFrame:
    """Return a row for each message and later hop, with where it was sent and where it arrived.

    `to` and `at` list those queue managers as sorted text. `is_uneven` means that their numbers
    differ, and `is_copy` that the message is a publication.
    """
    hop = F.col(HOP)
    key = (*MESSAGE_KEY, c.PUT_TIME, FIRST_PLAN_ID)
    is_copy = F.col(c.OBJECT_TYPE).eqNullSafe(ObjectType.TOPIC.value)
    user_columns = row_hash(hops, (*HOPS.names, c.ERROR)).alias(OWN_COLUMNS)
    common = (*key, user_columns, hop, is_copy.alias("is_copy"))

    # Without a channel, `dest_qmgr` is only the name in the transmission header.
    sent_to = F.when(F.col(c.CHANNEL).isNotNull(), F.col(c.DEST_QMGR)).otherwise(_UNKNOWN_QMGR)
    sent = hops.where(F.col(ENDS).isNull()).withColumn(HOP, hop + 1)
    sent = sent.select(*common, sent_to.alias("to"))

    # The copies of a publication with the same `at_seq` are one arrival.
    copy_at = F.when(is_copy, F.concat_ws("#", AT_QMGR, F.col(AT_SEQ).cast("string")))
    single_at = F.when(~is_copy, F.col(AT_QMGR))
    arrived = hops.where(hop > 1).select(*common, single_at.alias("at"), copy_at.alias("copy_at"))

    both = sent.unionByName(arrived, allowMissingColumns=True)
    links = both.groupBy(*key, OWN_COLUMNS, HOP).agg(
        F.collect_list("to").alias("to"),
        F.collect_list("at").alias("at"),
        F.collect_set("copy_at").alias("copy_at"),
        F.max("is_copy").alias("is_copy"),
    )
    destinations = F.col("to")
    arrivals = F.concat("at", "copy_at")
    links = links.withColumn("is_uneven", F.size(destinations) != F.size(arrivals))
    return links.withColumns(
        {
            "to": F.concat_ws(" ", F.sort_array(destinations)),
            "at": F.concat_ws(" ", F.sort_array(arrivals)),
        }
    )


def _possible_outcomes(requests: Mapping[int, Request], router: Router) -> pa.Table:
    facts = router.plans().facts(requests, router.refs, has_state=False)
    return possible_answers(facts, [ref.snapshot_id for ref in router.refs])
