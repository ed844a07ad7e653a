"""Apply channel events to all waiting messages, and store the results.

Each queue manager is one task. It returns its rows in blocks (Arrow streams), so that a busy
queue manager's rows can be spread over all cores before they are written.

An event takes effect when its row says DONE, which is written last. The next run deletes the rows
of a killed run, and so starts from the same state.
"""

import json
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.analyses.reallocate.account import HELD_UNTIL
from clwl_spark.analyses.reallocate.events import (
    ChannelEvent,
    LakeEvent,
    missing_backlog_note,
    no_backlog_note,
    resolve_events,
    senders_frame,
)
from clwl_spark.analyses.reallocate.history import PriorHistory, prior_histories
from clwl_spark.analyses.reallocate.plans import (
    REQUEST_COLUMNS,
    SITUATIONS,
    direct_topic_plans,
    named_qmgr_plans,
    plan_situations,
    situation_facts,
    situations_frame,
)
from clwl_spark.analyses.reallocate.redrive import Reallocator
from clwl_spark.analyses.reallocate.waiting import (
    SYSTEM_PREFIX,
    XMITQ_ORDER,
    is_publication,
    messages_to_reallocate,
    outcomes_on_channels,
    sort_nulls_first,
)
from clwl_spark.planning.facts import FACTS
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.blocks import from_ipc
from clwl_spark.snapshots.snapshot import read_checked_topology
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import checkpoint, materializer_for, persisted
from clwl_spark.spark.parallel import session_cores
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    OUTCOMES,
    REALLOCATION_CHOICES,
    REALLOCATION_EVENTS,
    REALLOCATIONS,
    ROUTE_PLANS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import waiting as w
from clwl_spark.tables.hops import CLASS_ID
from clwl_spark.tables.timestamps import from_epoch_micros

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


def reallocation_blocks(lake: Lake, events: Sequence[LakeEvent], rules: RuleSet) -> DataFrame:
    """Simulate the reallocation of stopped channels' messages, and return it without storing it.

    Grain: one row per serialized Arrow stream of at most 100,000 results: (qmgr, data, figures).
    """
    spark = lake.spark
    channels = senders_frame(spark, [x.what.sender for x in events])
    plans = _original_plans(lake, channels)
    stops = situations_frame(
        spark, [(x.what.qmgr, x.snapshot_id, x.what.channel, x.what.status) for x in events]
    )
    materialize = materializer_for(plans.join(F.broadcast(stops), c.QMGR).count())
    published = plans.where(is_publication() & F.col(c.KIND).isNotNull())
    ids = {event.snapshot_id for event in events}
    ids |= {row[0] for row in published.select(c.SNAPSHOT_ID).distinct().collect()}
    topology = read_checked_topology(lake, sorted(ids), checkpoint)
    direct = direct_topic_plans(published, topology, rules, materialize)
    bound_plans = materialize(
        direct.union(named_qmgr_plans(lake, plans, rules.semantics)).distinct()
    )
    is_system_queue = F.startswith(c.OBJECT_NAME, F.lit(SYSTEM_PREFIX))
    choosing = plans.where(~is_system_queue).join(F.broadcast(bound_plans), c.PLAN_ID, "left_anti")
    requests = choosing.select(*REQUEST_COLUMNS).distinct()
    planned = plan_situations(lake, requests, stops, topology, rules, materialize)
    facts = situation_facts(planned, topology, rules)
    inputs = _worker_inputs(spark, events, prior_histories(lake, events, checkpoint))
    documents = inputs.join(facts, c.QMGR, "left").select(c.QMGR, *_DOCUMENTS)
    messages = messages_to_reallocate(lake, channels, bound_plans)
    return _reallocate_by_qmgr(messages, checkpoint(documents))


def _unpack_blocks(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """Unpack serialized Arrow streams into `reallocations` rows, one per message and stop."""
    for batch in batches:
        for qmgr, data in zip(batch.column(c.QMGR), batch.column(DATA), strict=True):
            rows = from_ipc(data.as_buffer())
            at = rows.schema.get_field_index(w.AT)
            rows = rows.set_column(at, w.AT, rows[w.AT].cast(_TIMESTAMP))
            rows = rows.append_column(c.QMGR, pa.repeat(qmgr, rows.num_rows))
            yield from rows.select(REALLOCATIONS.names).to_batches()


def reallocation_rows(blocks: DataFrame) -> DataFrame:
    """Unpack serialized reallocation results into rows of `reallocations`, using all cores."""
    spread = blocks.select(c.QMGR, DATA).repartition(session_cores(blocks.sparkSession))
    return spread.mapInArrow(_unpack_blocks, REALLOCATIONS.schema)


def _original_plans(lake: Lake, channels: DataFrame) -> DataFrame:
    """Read the `route_plans` rows of all messages routed or reallocated to these channels."""
    rows = outcomes_on_channels(lake, channels).withColumn(
        c.PLAN_ID, F.coalesce(CLASS_ID, c.PLAN_ID)
    )
    # The plan of a later hop can be that of a class of names.
    requests = rows.select(c.PLAN_ID, *REQUEST_COLUMNS).distinct()
    return checkpoint(
        requests.join(lake.read(ROUTE_PLANS.name).drop(*REQUEST_COLUMNS), c.PLAN_ID, "left")
    )


def _worker_inputs(
    spark: SparkSession, events: Sequence[LakeEvent], histories: dict[str, PriorHistory]
) -> DataFrame:
    """Return (qmgr, events, past): each qmgr's channel stops and balancing counters, as JSON."""
    rows = []
    for qmgr, history in histories.items():
        qmgr_events = [
            {
                w.EVENT_ID: x.event_id,
                "number": x.number,
                c.CHANNEL: x.what.channel,
                c.STATUS: x.what.status,
                w.AT: x.what.at,
                c.SNAPSHOT_ID: x.snapshot_id,
                w.PUT_FROM: x.waits.put_from,
                c.BACKLOG: x.waits.last,
                HELD_UNTIL: x.waits.is_stored,
                c.INDOUBT: x.in_doubt,
            }
            for x in events
            if x.what.qmgr == qmgr
        ]
        rows.append((qmgr, json.dumps(qmgr_events), json.dumps(history.to_json())))
    return frame_from_rows(spark, rows, f"qmgr string, {EVENTS} string, {PAST} string")


def _reallocate_by_qmgr(messages: DataFrame, documents: DataFrame) -> DataFrame:
    """Reallocate in one Spark task per queue manager, given its messages and its JSON inputs."""
    documented = messages.withColumns({x: F.lit(None).cast("string") for x in _DOCUMENTS})
    nulls = {
        x.name: F.lit(None).cast(x.dataType)
        for x in messages.schema
        if x.name not in documents.columns
    }
    together = documented.unionByName(documents.withColumns(nulls))
    return together.groupBy(c.QMGR).applyInArrow(_reallocate_qmgr, _BLOCK_SCHEMA)


def _reallocate_qmgr(rows: pa.Table) -> pa.Table:
    """Reallocate one queue manager's messages at each of its channel stops, in `applyInArrow`."""
    is_message = pc.is_null(rows[EVENTS])
    (documents,) = rows.filter(pc.invert(is_message)).select(_DOCUMENTS).to_pylist()
    messages = rows.filter(is_message).drop_columns(list(_DOCUMENTS))
    in_order = sort_nulls_first(messages, *(messages[x] for x in XMITQ_ORDER))
    qmgr = rows[c.QMGR][0].as_py()
    blocks = Reallocator(qmgr, in_order, documents).run()
    cells = ([[qmgr], [block.data], [block.figures]] for block in blocks)
    return pa.Table.from_batches(
        [pa.record_batch(row, schema=_BLOCK_ARROW) for row in cells], _BLOCK_ARROW
    )


REALLOCATION_TABLES: Final = (REALLOCATIONS, REALLOCATION_EVENTS, REALLOCATION_CHOICES)
_COUNTS: Final = (w.WAITING, w.MOVED, w.STILL_FAVOURED, w.FAILED, w.NOT_ELIGIBLE)


@dataclass(frozen=True, slots=True)
class EventSummary:
    """The counts of one event's results.

    `reasons` counts NOT_ELIGIBLE messages by reason, and `rules` STILL_FAVOURED ones by deciding
    rule. All counts are 0 for an event without effect.
    """

    event: LakeEvent
    counts: dict[str, int]
    choices_made: int
    reasons: dict[str, int]
    rules: dict[str, int]
    choices: list[list[Any]]

    @property
    def note(self) -> str | None:
        """A warning if a stopped channel has no backlog, or some of it was not loaded; or None."""
        if not self.event.counts:
            return no_backlog_note(self.event.what, self.event.snapshot_id)
        if self.missing:
            return missing_backlog_note(self.event.what, self.missing, self.counts[w.WAITING])
        if moved := self.event.waits.moved:
            return (
                f"{moved:,} more messages were reallocated from {self.event.what.channel} earlier "
                "in this outage; see `clwl ask outages`"
            )
        return None

    @property
    def missing(self) -> int:
        """The number of messages in the backlog that are not in the lake."""
        return self.event.waits.missing(self.counts[w.WAITING])

    def to_json(self) -> dict[str, Any]:
        """Return an element of `events` in `clwl reallocate --json`."""
        what, waits = self.event.what, self.event.waits
        return {
            w.EVENT_ID: self.event.event_id or None,
            c.QMGR: what.qmgr,
            c.CHANNEL: what.channel,
            c.STATUS: what.status,
            w.AT: from_epoch_micros(what.at).isoformat(),
            c.SNAPSHOT_ID: self.event.snapshot_id,
            w.WAITING_BY: waits.by.value,
            w.SINCE: _iso_timestamp(what.since),
            w.PUT_FROM: _iso_timestamp(waits.put_from) if waits.by is w.WaitingBy.TIER else None,
            c.BACKLOG: waits.last,
            "missing": self.missing,
            "note": self.note,
            **self.counts,
            "not_eligible_by_reason": self.reasons,
            "still_favoured_by_rule": self.rules,
        }


@dataclass(frozen=True, slots=True)
class ReallocationSummary:
    """The results of all events of one `clwl reallocate` run, and its duration."""

    events: tuple[EventSummary, ...]
    seconds: float = 0.0

    def to_json(self) -> dict[str, Any]:
        """Return the output of `clwl reallocate --json`."""
        totals = {name: sum(x.counts[name] for x in self.events) for name in _COUNTS}
        return {
            EVENTS: [x.to_json() for x in self.events],
            **totals,
            "seconds": self.seconds,
        }


def reallocate(
    lake: Lake, wanted: Sequence[ChannelEvent], rule_set: RuleSet
) -> ReallocationSummary:
    """Simulate channel stops in time order, and store where each waiting message is reallocated.

    Nothing is stored for a stop whose channel was up and has no specified backlog.

    Raises:
        MissingLakeError: nothing has been routed yet. See `resolve_events` for invalid events.
    """
    started = time.monotonic()
    lake.read(OUTCOMES.name)
    lake.create(REALLOCATION_TABLES)
    _delete_unfinished_events(lake)
    resolved = resolve_events(lake, wanted, rule_set.semantics.edition)
    events = [x for x in resolved if x.counts]
    done: list[EventSummary] = []
    if events:
        with persisted(reallocation_blocks(lake, events, rule_set)) as blocks:
            done.extend(_event_summaries(blocks, events))
            _store_results(lake, blocks, done)
    by_id = {x.event.event_id: x for x in done}
    summaries = tuple(by_id.get(x.event_id) or _empty_summary(x) for x in resolved)
    return ReallocationSummary(summaries, round(time.monotonic() - started, 3))


def _iso_timestamp(microseconds: int | None) -> str | None:
    """Format microseconds since 1970 as ISO 8601; None stays None."""
    return None if microseconds is None else from_epoch_micros(microseconds).isoformat()


def _empty_summary(event: LakeEvent) -> EventSummary:
    """Return zero reallocation counts, for a channel stop at which no message was waiting."""
    return EventSummary(event, dict.fromkeys(_COUNTS, 0), 0, {}, {}, [])


def _event_summaries(blocks: DataFrame, events: Sequence[LakeEvent]) -> Iterator[EventSummary]:
    """Collect each channel stop's counts of moved, unmoved and failed messages, in order."""
    documents = blocks.where(F.col(FIGURES) != "").select(FIGURES).collect()
    by_event = {row[w.EVENT_ID]: row for row in (json.loads(x[0]) for x in documents)}
    for event in events:
        totals = by_event[event.event_id]
        counts = {name: totals[name] for name in _COUNTS}
        yield EventSummary(
            event,
            counts,
            totals[w.CHOICES_MADE],
            totals["reasons"],
            totals["rules"],
            totals["choices"],
        )


def _store_results(lake: Lake, blocks: DataFrame, done: Sequence[EventSummary]) -> None:
    """Write reallocation results to the lake, marking their stops RUNNING first and DONE last."""
    lake.append(REALLOCATION_EVENTS.name, _event_rows(lake, done, w.Progress.RUNNING))
    lake.append(REALLOCATIONS.name, reallocation_rows(blocks))
    chosen = [(x.event.event_id, *row) for x in done for row in x.choices]
    if chosen:
        rows = lake.arrow_rows(REALLOCATION_CHOICES.name, chosen)
        lake.append(REALLOCATION_CHOICES.name, rows)
    lake.merge(REALLOCATION_EVENTS.name, _event_rows(lake, done, w.Progress.DONE))


def _event_rows(lake: Lake, done: Sequence[EventSummary], progress: w.Progress) -> pa.Table:
    """Build a `reallocation_events` row for each channel stop, with its counts and progress."""
    rows = [
        (
            x.event.event_id,
            x.event.number,
            x.event.what.qmgr,
            x.event.what.channel,
            x.event.what.status,
            from_epoch_micros(x.event.what.at),
            x.event.snapshot_id,
            progress.value,
            *(x.counts[name] for name in _COUNTS),
            x.choices_made,
            x.event.waits.by.value,
            None if x.event.waits.put_from is None else from_epoch_micros(x.event.waits.put_from),
            x.event.waits.last,
        )
        for x in done
    ]
    return lake.arrow_rows(REALLOCATION_EVENTS.name, rows)


def _delete_unfinished_events(lake: Lake) -> None:
    """Delete the reallocation rows that a killed run left. Only one run at a time uses a lake."""
    events = lake.read_or_empty(REALLOCATION_EVENTS.name)
    killed = events.where(F.col(w.PROGRESS) != w.Progress.DONE.value).select(w.EVENT_ID).collect()
    if not killed:
        return
    for table in (REALLOCATIONS, REALLOCATION_CHOICES, REALLOCATION_EVENTS):
        lake.delete(table.name, w.EVENT_ID, *(row[0] for row in killed))
