"""Apply channel events to all waiting messages, and store the results."""

import json
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.analyses.reallocate.events import (
    ChannelEvent,
    LakeEvent,
    place_events,
    senders_frame,
)
from clwl_spark.analyses.reallocate.explain import none_waits, some_are_missing
from clwl_spark.analyses.reallocate.plans import (
    ASKED,
    SITUATIONS,
    PriorHistory,
    direct_plans,
    judge,
    pasts,
    plans_for_one,
    situation_facts,
    situations,
)
from clwl_spark.analyses.reallocate.redrive import Redrive
from clwl_spark.analyses.reallocate.waiting import (
    ORDER,
    SYSTEM_PREFIX,
    is_publication,
    sorted_by,
    waiting_messages,
)
from clwl_spark.planning.facts import FACTS
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.blocks import from_ipc
from clwl_spark.snapshots.snapshot import consistent_topology
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import checkpoint, fitting, persisted
from clwl_spark.spark.parallel import cores
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    OUTCOMES,
    REALLOCATION_CHOICES,
    REALLOCATION_EVENTS,
    REALLOCATIONS,
    ROUTE_PLANS,
)
from clwl_spark.tables import analyses as w
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import moment_at, moment_text

# MERGED blocks:
# All that waits meets events: queue managers side by side, each in one task, in order.
#
# Rows come out in blocks, Arrow streams of many rows, so that a hot queue manager's rows are spread
# over all cores again before they are written.


EVENTS: Final = "events"
PAST: Final = "past"
DATA: Final = "data"
FIGURES: Final = "figures"
_DOCUMENTS: Final = (FACTS, SITUATIONS, EVENTS, PAST)
_BLOCK_SCHEMA: Final = "qmgr string, data binary, figures string"
_BLOCK_ARROW: Final = pa.schema(
    [(c.QMGR, pa.string()), (DATA, pa.binary()), (FIGURES, pa.string())]
)
_TIMESTAMP: Final = pa.timestamp("us", tz="UTC")


def redriven(lake: Lake, events: Sequence[LakeEvent], ladder: RuleSet) -> DataFrame:
    """Let all that waits meet the events; nothing is written.

    Grain: one row per block of at most 100,000 reallocations: (qmgr, data, figures).
    """
    spark = lake.spark
    channels = _channels(spark, events)
    plans = _plans_of_waiting(lake, channels)
    stops = situations(lake, events)
    keep = fitting(plans.join(F.broadcast(stops), c.QMGR).count())
    published = plans.where(is_publication())
    ids = {event.snapshot_id for event in events}
    ids |= {row[0] for row in published.select(c.SNAPSHOT_ID).distinct().collect()}
    topology = consistent_topology(lake, sorted(ids), checkpoint)
    direct = direct_plans(published, topology, ladder, keep)
    named = keep(direct.union(plans_for_one(lake, plans, ladder.semantics)).distinct())
    is_systems = F.startswith(c.OBJECT_NAME, F.lit(SYSTEM_PREFIX))
    choosing = plans.where(~is_systems).join(F.broadcast(named), c.PLAN_ID, "left_anti")
    requests = choosing.select(*ASKED).distinct()
    judged = judge(lake, requests, stops, topology, ladder, keep)
    facts = situation_facts(judged, topology, ladder)
    own = _documents(spark, events, pasts(lake, events, checkpoint))
    documents = own.join(facts, c.QMGR, "left").select(c.QMGR, *_DOCUMENTS)
    messages = waiting_messages(lake, channels, named)
    return _side_by_side(messages, checkpoint(documents))


def unpack(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """One row per block in, one row of `reallocations` per message and event out."""
    for batch in batches:
        for qmgr, data in zip(batch.column(c.QMGR), batch.column(DATA), strict=True):
            rows = from_ipc(data.as_buffer())
            at = rows.schema.get_field_index(w.AT)
            rows = rows.set_column(at, w.AT, rows[w.AT].cast(_TIMESTAMP))
            rows = rows.append_column(c.QMGR, pa.repeat(qmgr, rows.num_rows))
            yield from rows.select(REALLOCATIONS.names).to_batches()


def reallocation_rows(blocks: DataFrame) -> DataFrame:
    """The blocks as rows of `reallocations`."""
    spread = blocks.select(c.QMGR, DATA).repartition(cores(blocks.sparkSession))
    return spread.mapInArrow(unpack, REALLOCATIONS.schema)


def _channels(spark: SparkSession, events: Sequence[LakeEvent]) -> DataFrame:
    """The channels of the events, (qmgr, channel)."""
    return senders_frame(spark, [x.what.sender for x in events])


def _plans_of_waiting(lake: Lake, channels: DataFrame) -> DataFrame:
    """The plans of the first puts of all messages that may wait for the channels."""
    pairs = F.broadcast(channels)
    routed = lake.read(OUTCOMES.name).join(pairs, [c.QMGR, c.CHANNEL], "left_semi")
    moved = (
        lake.read(REALLOCATIONS.name)
        .withColumn(c.CHANNEL, F.col(w.TO_CHANNEL))
        .join(pairs, [c.QMGR, c.CHANNEL], "left_semi")
    )
    ids = routed.select(c.PLAN_ID).union(moved.select(c.PLAN_ID)).distinct()
    return checkpoint(lake.read(ROUTE_PLANS.name).join(ids, c.PLAN_ID, "left_semi"))


def _documents(
    spark: SparkSession, events: Sequence[LakeEvent], past: dict[str, PriorHistory]
) -> DataFrame:
    """(qmgr, events, past): what a worker has to know beside the plans."""
    rows = []
    for qmgr, before in past.items():
        own = [
            {
                w.EVENT_ID: x.event_id,
                "number": x.number,
                c.CHANNEL: x.what.channel,
                c.STATUS: x.what.status,
                w.AT: x.what.at,
                c.SNAPSHOT_ID: x.snapshot_id,
                w.PUT_FROM: x.waits.put_from,
                c.BACKLOG: x.waits.last,
            }
            for x in events
            if x.what.qmgr == qmgr
        ]
        rows.append((qmgr, json.dumps(own), json.dumps(before.to_json())))
    return frame_from_rows(spark, rows, f"qmgr string, {EVENTS} string, {PAST} string")


def _side_by_side(messages: DataFrame, documents: DataFrame) -> DataFrame:
    """Each queue manager's messages and its documents, in one task."""
    documented = messages.withColumns({x: F.lit(None).cast("string") for x in _DOCUMENTS})
    nothing = {
        x.name: F.lit(None).cast(x.dataType)
        for x in messages.schema
        if x.name not in documents.columns
    }
    together = documented.unionByName(documents.withColumns(nothing))
    return together.groupBy(c.QMGR).applyInArrow(_redrive, _BLOCK_SCHEMA)


def _redrive(rows: pa.Table) -> pa.Table:
    """One queue manager's messages, in order, meet its events; runs in `applyInArrow`."""
    is_message = pc.is_null(rows[EVENTS])
    (documents,) = rows.filter(pc.invert(is_message)).select(_DOCUMENTS).to_pylist()
    messages = rows.filter(is_message).drop_columns(list(_DOCUMENTS))
    in_order = sorted_by(messages, *(messages[x] for x in ORDER))
    qmgr = rows[c.QMGR][0].as_py()
    blocks = Redrive(qmgr, in_order, documents).run()
    cells = ([[qmgr], [block.data], [block.figures]] for block in blocks)
    return pa.Table.from_batches(
        [pa.record_batch(row, schema=_BLOCK_ARROW) for row in cells], _BLOCK_ARROW
    )


# MERGED run:
# Run channel events over all that waits, queue managers side by side, and write what came of it.
#
# An event counts when its row says DONE, which is written last: rows of a run that was killed are
# taken away by the next one, which so begins where the killed one began.


WRITTEN: Final = (REALLOCATIONS, REALLOCATION_EVENTS, REALLOCATION_CHOICES)
_COUNTS: Final = (w.WAITING, w.MOVED, w.STILL_FAVOURED, w.FAILED, w.NOT_ELIGIBLE)


@dataclass(frozen=True, slots=True)
class EventSummary:
    """What became of the messages that waited at one event.

    `reasons` counts NOT_ELIGIBLE messages by reason, `rules` STILL_FAVOURED ones by deciding rule.
    Of an event that does not count all counts are 0, and nothing is written.
    """

    event: LakeEvent
    counts: dict[str, int]
    choices_made: int
    reasons: dict[str, int]
    rules: dict[str, int]
    choices: list[list[Any]]

    @property
    def note(self) -> str | None:
        """A sentence on who waits, where the counts do not say it all."""
        what = self.event.what
        where = f"{moment_text(moment_at(what.at))}: channel {what.channel} on {what.qmgr}"
        if not self.event.counts:
            return none_waits(where, self.event.snapshot_id)
        if self.missing:
            return some_are_missing(where, self.missing, self.counts[w.WAITING])
        return None

    @property
    def missing(self) -> int:
        """Messages of the backlog that the lake does not know."""
        return max((self.event.waits.last or 0) - self.counts[w.WAITING], 0)

    def to_json(self) -> dict[str, Any]:
        """An element of `events` in the document of `clwl reallocate --json`."""
        what, waits = self.event.what, self.event.waits
        return {
            w.EVENT_ID: self.event.event_id or None,
            c.QMGR: what.qmgr,
            c.CHANNEL: what.channel,
            c.STATUS: what.status,
            w.AT: moment_at(what.at).isoformat(),
            c.SNAPSHOT_ID: self.event.snapshot_id,
            w.WAITING_BY: waits.by.value,
            w.SINCE: _iso(what.since),
            w.PUT_FROM: _iso(waits.put_from) if waits.by is w.WaitingBy.TIER else None,
            c.BACKLOG: waits.last,
            "missing": self.missing,
            "note": self.note,
            **self.counts,
            "not_eligible_by_reason": self.reasons,
            "still_favoured_by_rule": self.rules,
        }


@dataclass(frozen=True, slots=True)
class ReallocationSummary:
    """What a run did."""

    events: tuple[EventSummary, ...]
    seconds: float = 0.0

    def to_json(self) -> dict[str, Any]:
        """The document of `clwl reallocate --json`."""
        totals = {name: sum(x.counts[name] for x in self.events) for name in _COUNTS}
        return {
            EVENTS: [x.to_json() for x in self.events],
            **totals,
            "seconds": self.seconds,
        }


def reallocate(lake: Lake, wanted: Sequence[ChannelEvent], ladder: RuleSet) -> ReallocationSummary:
    """Run events, in order for each queue manager, and write what became of each waiting message.

    Of an event for which nothing says that messages wait, nothing is written: the channel was up.

    Args:
        lake: routed; its tables `reallocations` and `reallocation_*` are written.
        wanted: the events, in any order.
        ladder: the lake's rules.

    Raises:
        UnknownEventError: no such queue manager or channel, or no snapshot in force yet.
        EarlierEventError: an event before the last one of its queue manager.
        UsageError: a status that channels do not have.
        MissingLakeError: nothing was routed yet.
    """
    started = time.monotonic()
    lake.read(OUTCOMES.name)
    lake.create(WRITTEN)
    _take_back_killed_runs(lake)
    placed = place_events(lake, wanted, ladder.semantics.edition)
    events = [x for x in placed if x.counts]
    done: list[EventSummary] = []
    if events:
        with persisted(redriven(lake, events, ladder)) as blocks:
            done.extend(_summaries(blocks, events))
            _write(lake, blocks, done)
    by_id = {x.event.event_id: x for x in done}
    summaries = tuple(by_id.get(x.event_id) or _empty_summary(x) for x in placed)
    return ReallocationSummary(summaries, round(time.monotonic() - started, 3))


def _iso(moment: int | None) -> str | None:
    return None if moment is None else moment_at(moment).isoformat()


def _empty_summary(event: LakeEvent) -> EventSummary:
    """Of an event that does not count."""
    return EventSummary(event, dict.fromkeys(_COUNTS, 0), 0, {}, {}, [])


def _summaries(blocks: DataFrame, events: Sequence[LakeEvent]) -> Iterator[EventSummary]:
    """What the blocks say of themselves, by event, in order."""
    documents = blocks.where(F.col(FIGURES) != "").select(FIGURES).collect()
    figures = {row[w.EVENT_ID]: row for row in (json.loads(x[0]) for x in documents)}
    for event in events:
        totals = figures[event.event_id]
        counts = {name: totals[name] for name in _COUNTS}
        yield EventSummary(
            event,
            counts,
            totals[w.CHOICES_MADE],
            totals["reasons"],
            totals["rules"],
            totals["choices"],
        )


def _write(lake: Lake, blocks: DataFrame, done: Sequence[EventSummary]) -> None:
    """Write the rows between two rows of each event: RUNNING, and DONE, from which on it counts."""
    lake.append(REALLOCATION_EVENTS.name, _event_rows(lake, done, w.Progress.RUNNING))
    lake.append(REALLOCATIONS.name, reallocation_rows(blocks))
    chosen = [(x.event.event_id, *row) for x in done for row in x.choices]
    if chosen:
        rows = lake.arrow_rows(REALLOCATION_CHOICES.name, chosen)
        lake.append(REALLOCATION_CHOICES.name, rows)
    lake.merge(REALLOCATION_EVENTS.name, _event_rows(lake, done, w.Progress.DONE))


def _event_rows(lake: Lake, done: Sequence[EventSummary], progress: w.Progress) -> pa.Table:
    rows = [
        (
            x.event.event_id,
            x.event.number,
            x.event.what.qmgr,
            x.event.what.channel,
            x.event.what.status,
            moment_at(x.event.what.at),
            x.event.snapshot_id,
            progress.value,
            *(x.counts[name] for name in _COUNTS),
            x.choices_made,
            x.event.waits.by.value,
            None if x.event.waits.put_from is None else moment_at(x.event.waits.put_from),
            x.event.waits.last,
        )
        for x in done
    ]
    return lake.arrow_rows(REALLOCATION_EVENTS.name, rows)


def _take_back_killed_runs(lake: Lake) -> None:
    """Delete what events left that were not DONE; one run at a time works on a lake."""
    events = lake.read_or_empty(REALLOCATION_EVENTS.name)
    killed = events.where(F.col(w.PROGRESS) != w.Progress.DONE.value).select(w.EVENT_ID).collect()
    if not killed:
        return
    ids = ", ".join(f"'{row[0]}'" for row in killed)
    for table in (REALLOCATIONS, REALLOCATION_CHOICES, REALLOCATION_EVENTS):
        where = f"{w.EVENT_ID} IN ({ids})"
        lake.spark.sql(f"DELETE FROM {lake.sql_name(table.name)} WHERE {where}")  # noqa: S608
