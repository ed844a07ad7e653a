"""A hop's new outcomes become rows of `hops`, and messages of the next hop; exactly once.

In folders of this machine, table `hop_batches` says which outcomes were followed
(`routing.hops.hop_batches`). Elsewhere it is the checkpoint of a stream of Spark's over the
outcomes, and the table says whose. All tables of a batch are appended with the batch as
transaction.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import reduce

import pyarrow as pa
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.history import commits_after
from clwl_spark.delta.lake import Lake
from clwl_spark.delta.offsets import Offsets
from clwl_spark.delta.periods import Period
from clwl_spark.errors import LakeStateError
from clwl_spark.pipeline.hops.hop_batches import (
    HopBatch,
    claim,
    from_checkpoint,
    has_more,
    last_batch,
    newest_claim,
    next_batch,
    not_followed,
    not_written,
    other_checkpoint,
    outcomes_of,
    write_again,
)
from clwl_spark.pipeline.hops.lakes import lake_at
from clwl_spark.pipeline.hops.stored_outcomes import follow_stored
from clwl_spark.pipeline.ledger.one_runner import one_runner
from clwl_spark.pipeline.ledger.run_record import UNKNOWN
from clwl_spark.pipeline.output.staged_files import append_staged
from clwl_spark.pipeline.state.saved_states import chains, last_before
from clwl_spark.planning.plans import Ladder
from clwl_spark.routing.hops.arrivals import arrivals
from clwl_spark.routing.hops.followed import Followed, HopReader, PathsOf, paths_by_snapshot
from clwl_spark.snapshots.semantics import semantics_of
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.frames import rows_at_hand
from clwl_spark.spark.materialize import (
    FEW,
    inline,
    releasing,
    select_at_hand,
)
from clwl_spark.spark.streams import run_batches
from clwl_spark.tables import (
    HOP_BATCHES,
    HOP_ENDINGS,
    HOPS,
    MESSAGES,
    OUTCOMES,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import ENDING_ID
from clwl_spark.tables.moments import FIRST


def replace_hops(followers: Sequence["HopFollower"], period: Period) -> None:
    """Replace a period of `hops` in one commit, so that readers never see half of a path."""
    lake = followers[0].lake
    with queries_released(lake.spark), releasing():
        hops = (x.period_rows(period).rows.select(*HOPS.names) for x in followers)
        lake.replace_period(HOPS.name, reduce(DataFrame.union, hops), period)


@dataclass(frozen=True, slots=True)
class HopFollower:
    """What follows one hop's outcomes.

    Attributes:
        lake: of the first hop; has the tables of hops.
        here: of this hop.
        hop: its number.
        is_last: whether ways are cut off after it.
        hop_limit: the value of --hops, which a restatement uses again.
        paths_of: the snapshots, with the lake's rules; None = without a workload exit.
    """

    lake: Lake
    here: Lake
    hop: int
    is_last: bool
    hop_limit: int | None = None
    paths_of: PathsOf | None = None

    def run(self) -> None:
        """Follow the outcomes that are new.

        Raises:
            LakeStateError: the outcomes, or the checkpoint, do not belong to the lake, or another
                run is faster.
        """
        with one_runner(self.here), queries_released(self.lake.spark):
            if self.lake.backend.shows_files:
                self._follow_commits()
            else:
                self.follow_stream()

    def _follow_commits(self) -> None:
        """Go on with a batch that was killed; then take what has come since."""
        after = newest_claim(self.lake)
        last = self._finished(last_batch(self.lake, self.hop))
        batch = next_batch(self.here, self.hop, last)
        if has_more(self.here, batch):
            claim(self.lake, replace(batch, hop_limit=self.hop_limit), after)
            self._follow(batch)
            self.lake.backend.compact_small_files(HOP_BATCHES.name)

    def _finished(self, last: HopBatch | None) -> HopBatch | None:
        """Write any rows that are missing from the batches so far, and return the last batch."""
        if last is not None and last.upto is None:
            return self._taken_over(last)
        for batch in not_written(self.lake, self.hop, last):
            self._follow(batch)
        return last

    def _taken_over(self, last: HopBatch) -> HopBatch:
        """The newest batch of an earlier version's stream, from now on one of the table's alone."""
        last, done = from_checkpoint(self.lake, last)
        if not done:
            self._follow(last)
        write_again(self.lake, last)
        return last

    def _follow(self, batch: HopBatch) -> None:
        outcomes = outcomes_of(self.lake, self.here, batch)
        if outcomes is not None:
            self._write(outcomes, batch)
        elif batch.upto is not None and batch.upto.version != UNKNOWN:
            self.lake.add_files(HOPS.name, [], batch.once(HOPS.name))  # marks the batch as done

    def replace_arrivals(self, period: Period) -> None:
        """Replace the next hop's messages in a period whose outcomes were restated."""
        self.run()  # moves past the restatement's commit
        after = lake_at(self.lake, self.hop + 1)
        with queries_released(self.lake.spark), releasing():
            found = self.period_rows(period)
            going = arrivals(found.rows, 0)
            if not after.exists(MESSAGES.name) and not found.continues:
                return
            after.create([MESSAGES])
            # The numbers continue from the messages that stay, and are below any later batch's.
            is_kept = F.unix_micros(c.PUT_TIME) < F.lit(period.since).cast("bigint")
            ((last,),) = after.read(MESSAGES.name).where(is_kept).agg(F.max(c.PUT_SEQ)).collect()
            numbers = [last or 0]
            if period.since is not None:  # those messages may have expired
                states = (x[last_before(x, period.since)] for x in chains(after).values())
                numbers += (x.put_seq for x in states if x.span.newest > FIRST)
            going = going.withColumn(c.PUT_SEQ, F.col(c.PUT_SEQ) + max(numbers))
            after.replace_period(MESSAGES.name, going, period)

    def period_rows(self, period: Period) -> Followed:
        """Return the followed outcomes of a period."""
        return self._followed(self.here.read_period(OUTCOMES.name, period))

    def follow_stream(self) -> None:
        """Follow what Spark's stream over the outcomes hands out.

        Raises:
            LakeStateError: the checkpoint is that of other outcomes.
        """
        try:
            run_batches(self.here.stream(OUTCOMES.name), self._take, self._checkpoint)
        except PySparkException as error:
            if "DIFFERENT_DELTA_TABLE" not in str(error):
                raise
            raise LakeStateError(
                f"the Spark checkpoint {self._checkpoint} was created for another table, not for "
                f"{self.here.name_of(OUTCOMES.name)} of lake {self.lake.root}. Give each new or "
                "recreated lake its own checkpoint folder with --set checkpoints=URI"
            ) from error

    @property
    def _checkpoint(self) -> str:
        return f"{self.lake.checkpoint_root}/hops-{self.hop}"

    def _take(self, outcomes: DataFrame, batch_id: int) -> None:
        """Write a batch of the stream.

        Raises:
            LakeStateError: another checkpoint has followed a batch of this number.
        """
        batch = HopBatch(self.hop, batch_id, Offsets(self._checkpoint, self.lake.spark).query_id())
        batch = replace(batch, hop_limit=self.hop_limit)
        newest = last_batch(self.lake, self.hop)
        if newest is None or newest.batch_id < batch_id:
            self.lake.append(
                HOP_BATCHES.name, self.lake.arrow_rows(HOP_BATCHES.name, [batch.cells])
            )
        elif newest != batch:
            raise other_checkpoint(self.lake, self.hop, newest.batch_id)
        if batch_id and self._may_repeat(batch_id):
            outcomes = not_followed(self.lake, outcomes, self.hop)
        self._write(outcomes, batch)

    def _may_repeat(self, batch_id: int) -> bool:
        """Whether a batch of the stream may have old outcomes, which a RESTORE adds again."""
        offsets = Offsets(self._checkpoint, self.lake.spark)
        before, upto = offsets.whole_end(batch_id - 1), offsets.whole_end(batch_id)
        if before is None or upto is None:
            return True
        commits = commits_after(self.here, OUTCOMES.name, before[1], upto[1])
        return commits is None or any(x.hides_rows for x in commits)

    def _write(self, outcomes: DataFrame, batch: HopBatch) -> None:
        """Write the batch's tables; each write is done once, however often it is tried."""
        with releasing():
            few = rows_at_hand(outcomes)
            most = few.num_rows if few is not None and few.num_rows <= FEW else None
            found = self._followed(outcomes)
            rows = found.rows if most is None else inline(found.rows)

            def append(lake: Lake, table: Table, new: DataFrame) -> None:
                if few is None:
                    append_staged(lake, table, new, batch.once(table.name))
                else:
                    lake.append(table.name, new, batch.once(table.name), most)

            if found.continues:  # The last hop leaves no tables.
                after = lake_at(self.lake, self.hop + 1)
                after.create([MESSAGES])
                append(after, MESSAGES, arrivals(rows, batch.batch_id))
            append(self.lake, HOPS, select_at_hand(rows, HOPS.names))

    def _followed(self, outcomes: DataFrame) -> Followed:
        """Follow outcomes, and store their endings before any row of `hops` refers to them."""
        lake, table = self.lake, HOP_ENDINGS.name
        paths_of = self.paths_of or paths_by_snapshot(lake, Ladder(semantics_of(lake)))
        found = follow_stored(
            self.here, HopReader(self.here, paths_of, self.hop, self.is_last), outcomes
        )
        stored = {*lake.in_memory(table, names=[ENDING_ID])[ENDING_ID].to_pylist()}
        if new := [x for x in found.endings if x[ENDING_ID] not in stored]:
            lake.create([HOP_ENDINGS])
            lake.merge(table, pa.Table.from_pylist(new, lake.arrow_schema(table)))
        return found
