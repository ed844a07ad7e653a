"""Pack a sender's plans, routes and attributes into one JSON document: its routing *facts*.

The document joins the messages as one row of data, so that workers need no tables. Documents are
built with Arrow, for a bounded group of senders at a time.

Source: SEMANTICS 1 (S2, S3), 5 (CLWLMRUC, resets), 7 (transmission queues), P1.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyarrow import dataset as ds
from pydantic_core import from_json, to_json
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.transmit import TransmissionQueues
from clwl_spark.mq.vocabulary import (
    SCTQ,
    ChannelType,
    DefaultTransmissionQueue,
    QueueType,
    Usage,
)
from clwl_spark.planning.names import NAME, local_queue_definitions
from clwl_spark.snapshots.views import (
    DEFAULT_OBSERVER,
    TOPOLOGY_DEFAULTS,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    describe_viewers,
)
from clwl_spark.spark.frames import frame_from_arrow, rows_at_hand, to_arrow, where_in
from clwl_spark.tables import columns as c

FACTS: Final = "facts"
PLANS: Final = "plans"
ROUTES: Final = "routes"
SENDERS: Final = "senders"
RESETS: Final = "resets"
DEFINITIONS: Final = "definitions"
CURRENT: Final = "current"
DISABLED: Final = "disabled"
"""The sender's own QLOCALs with PUT(DISABLED). Bound puts are checked against them (P46)."""
CHOICES: Final = "choices"
BY_FACTOR: Final = "by_factor"
AVAILABLE: Final = "available"
"""Pairs of a snapshot's position and the sender's `available_channels` from there on."""
STEPS: Final = "steps"
STEP_COLUMNS: Final = (c.PLAN_ID, "since", "to")
"""From the microsecond `since` until the next step, the plan `to` replaces `plan_id`."""
PLAN_COLUMNS: Final = (
    c.PLAN_ID,
    c.SNAPSHOT_ID,
    c.OBJECT_TYPE,
    c.OBJECT_NAME,
    c.OBJECT_QMGR,
    c.VIA,
    c.KIND,
    c.REASON,
    c.RESOLVED_OBJECT,
    c.RESOLVED_QMGR,
    c.BIND_DEFAULT,
    c.XMITQ,
    CHOICES,
)
PLANNED_IN: Final = "planned_in"
ORIGIN_COLUMNS: Final = (PLANNED_IN, c.SCOPE)
"""The rest of a plan's request, if the facts have it. Its `snapshot_id` is that of the head."""
ROUTE_COLUMNS: Final = (
    c.PLAN_ID,
    c.CHOICE,
    c.DEST_QMGR,
    c.DEST_OBJECT,
    c.CHANNEL,
    c.IS_ALIAS,
    c.CHANNEL_CLUSTER,
    c.IS_LOCAL,
    c.CLWLWGHT,
    c.PUT_REASON,
)
CURRENT_COLUMNS: Final = (c.CHANNEL, c.REMOTE_QMGR, c.XMITQ)


def sender_attributes(view_keys: DataFrame, topology: TopologyFrames) -> DataFrame:
    """Return CLWLMRUC and the transmission queue settings of each (snapshot_id, viewer).

    The settings are DEFCLXQ, the queues with a CLCHNAME, and the queues that channels use now.
    """
    return add_sender_attributes(describe_viewers(view_keys, topology), topology)


def add_sender_attributes(senders: DataFrame, topology: TopologyFrames) -> DataFrame:
    """Return each sending queue manager's CLWLMRUC and transmission queue settings.

    `senders` is the result of `describe_viewers`.
    """
    queues = local_queue_definitions(senders, topology).where(
        (F.col(c.USAGE) == Usage.XMITQ.value)
        & (F.col(c.CLCHNAME) != "")
        & (F.col(c.QTYPE) != QueueType.QMODEL.value)
    )
    defined = queues.groupBy(*VIEW_KEY).agg(
        F.collect_list(F.struct(NAME, c.CLCHNAME)).alias(DEFINITIONS)
    )
    associated = topology.channel_status.where(
        (F.col(c.CHLTYPE) == ChannelType.CLUSSDR.value) & (F.col(c.XMITQ) != "")
    )
    current = associated.groupBy(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).agg(
        F.collect_list(F.struct(*CURRENT_COLUMNS)).alias(CURRENT)
    )
    return (
        senders.select(*VIEW_KEY, c.CLWLMRUC, c.DEFCLXQ)
        .join(defined, list(VIEW_KEY), "left")
        .join(current, list(VIEW_KEY), "left")
    )


def transmission_queues(sender: Mapping[str, Any]) -> TransmissionQueues:
    """Build a sender's `TransmissionQueues` from its row of DEFCLXQ, CLCHNAMEs and XMITQs."""
    return TransmissionQueues(
        defclxq=sender.get(c.DEFCLXQ) or DefaultTransmissionQueue.SCTQ.value,
        definitions=[(x[NAME], x[c.CLCHNAME]) for x in sender.get(DEFINITIONS) or ()],
        current={(x[c.CHANNEL], x[c.REMOTE_QMGR]): x[c.XMITQ] for x in sender.get(CURRENT) or ()},
    )


def parse_facts(document: str | None) -> dict[str, Any]:
    """Parse the JSON with a queue manager's possible routes that is sent to Spark workers.

    None gives empty lists. PLANS and ROUTES always have all columns.
    """
    lists: dict[str, Any] = from_json(document) if document else {}
    columns = {PLANS: PLAN_COLUMNS, ROUTES: ROUTE_COLUMNS}
    return lists | {x: lists.get(x) or {name: [] for name in names} for x, names in columns.items()}


PLANS_AT_ONCE: Final = 200_000
"""Bounds the candidates that are in memory together. Each group scans the tables again."""
SENDER_TABLES: Final = ("queue_managers", "queues", "channel_status")
"""The topology tables that facts are built from."""
CANDIDATE_COLUMNS: Final = (*ROUTE_COLUMNS, c.ELIMINATED_BY)
DOCUMENTS: Final = pa.schema([(c.QMGR, pa.string()), (FACTS, pa.string())])
_CHANNEL: Final = pa.schema([(x, pa.string()) for x in (c.QMGR, c.REMOTE_QMGR, c.CHANNEL)])
_SENDER: Final = [c.SNAPSHOT_ID, c.QMGR]
_ATTRIBUTES: Final = (c.CLWLMRUC, c.DEFCLXQ)
_IS_OWNERS_VIEW: Final = (pc.field(c.OBSERVER) == DEFAULT_OBSERVER) | (
    pc.field(c.OBSERVER) == pc.field(c.QMGR)
)
Rows = list[dict[str, Any]]
Columns = dict[str, NDArray[np.object_]]
BySender = dict[tuple[str, str], Rows]
"""Rows by (snapshot_id, qmgr)."""


def build_facts_from_frames(
    plans: DataFrame,
    candidates: DataFrame,
    topology: TopologyFrames,
    *,
    resets: Mapping[str, Sequence[str]] | None = None,
    by_factor: bool = False,
) -> DataFrame:
    """Return a DataFrame with a JSON document of possible routes per sending queue manager.

    Spark workers route messages from these documents. Candidates are read once per group of
    senders.
    """
    tables = {x: getattr(topology, x) for x in SENDER_TABLES}
    survivors = candidates.where(F.col(c.ELIMINATED_BY).isNull()).select(*CANDIDATE_COLUMNS)
    documents = []
    for group in sender_groups(to_arrow(plans.select(c.QMGR, *PLAN_COLUMNS))):
        routes = to_arrow(where_in(survivors, c.PLAN_ID, group[c.PLAN_ID].to_pylist()))
        documents.append(build_facts(group, routes, tables, resets=resets, by_factor=by_factor))
    rows = pa.concat_tables(documents) if documents else DOCUMENTS.empty_table()
    return frame_from_arrow(plans.sparkSession, rows)


def sender_groups(plans: pa.Table) -> Iterator[pa.Table]:
    """Yield a table of distinct puts in groups of bounded size, never splitting a queue manager."""
    senders: list[str] = []
    size = 0
    for count in pc.value_counts(plans[c.QMGR]).to_pylist():
        if senders and size + count["counts"] > PLANS_AT_ONCE:
            yield plans.filter(pc.field(c.QMGR).isin(senders))
            senders, size = [], 0
        senders.append(count["values"])
        size += count["counts"]
    if senders:
        yield plans if size == plans.num_rows else plans.filter(pc.field(c.QMGR).isin(senders))


def build_facts(  # noqa: PLR0913  (most are optional keywords)
    plans: pa.Table,
    candidates: pa.Table,
    topology: Mapping[str, ds.Dataset | DataFrame],
    *,
    chosen: pa.Table | None = None,
    resets: Mapping[str, Sequence[str]] | None = None,
    steps: pa.Table | None = None,
    available: Mapping[str, Any] | None = None,
    by_factor: bool = False,
) -> pa.Table:
    """Pack each sender's possible routes and attributes into a JSON document for Spark workers.

    Args:
        plans: rows of route_plans: PLAN_COLUMNS and `qmgr`.
        candidates: their rows of route_candidates: CANDIDATE_COLUMNS. The survivors are the routes.
        topology: SENDER_TABLES by name. Only the senders' rows of a DataFrame are collected.
        chosen: every (qmgr, dest_qmgr, channel) that a binding may still use. With None, the facts
            have the transmission queue of every channel, and not only of these and of the routes.
        resets: by queue manager, the snapshots that reset its history.
        steps: (qmgr, *STEP_COLUMNS).
        available: by queue manager, its `AVAILABLE`.
        by_factor: `Semantics.by_factor` of the plans.

    Grain: one row per queue manager with plans: (qmgr, facts). `facts` is a JSON document with
    BY_FACTOR, the lists SENDERS and RESETS, and PLANS, ROUTES and STEPS. These three have a list
    for each column, and so has CURRENT in SENDERS.
    """
    routes = candidates.filter(pc.is_null(candidates[c.ELIMINATED_BY])).select(ROUTE_COLUMNS)
    routes = routes.join(plans.select([c.PLAN_ID, c.QMGR]), c.PLAN_ID, join_type="inner")
    senders = _sender_rows(
        plans, None if chosen is None else _distinct_channels(routes, chosen), topology
    )
    qmgr_steps = {} if steps is None else _columns_by_qmgr(steps, STEP_COLUMNS)
    qmgr_routes = _columns_by_qmgr(routes, ROUTE_COLUMNS)
    columns = [*PLAN_COLUMNS, *(x for x in ORIGIN_COLUMNS if x in plans.column_names)]
    documents = {
        qmgr: to_json(
            {
                PLANS: qmgr_plans,
                ROUTES: qmgr_routes.get(qmgr),
                SENDERS: senders[qmgr],
                RESETS: (resets or {}).get(qmgr),
                BY_FACTOR: by_factor,
                **({STEPS: qmgr_steps[qmgr]} if qmgr in qmgr_steps else {}),
                **({AVAILABLE: available[qmgr]} if available else {}),
            },
            fallback=np.ndarray.tolist,
        )
        for qmgr, qmgr_plans in _columns_by_qmgr(plans, columns).items()
    }
    return pa.table({c.QMGR: list(documents), FACTS: list(documents.values())}, schema=DOCUMENTS)


def _distinct_channels(*used: pa.Table) -> pa.Table:
    """Return the distinct (qmgr, remote_qmgr, channel) in Arrow tables of cluster routes."""
    chosen = [x.select([c.QMGR, c.DEST_QMGR, c.CHANNEL]) for x in used]
    channels = pa.concat_tables([x.rename_columns(_CHANNEL.names).cast(_CHANNEL) for x in chosen])
    return channels.group_by(_CHANNEL.names).aggregate([])


def _sender_rows(
    plans: pa.Table, used: pa.Table | None, topology: Mapping[str, ds.Dataset | DataFrame]
) -> dict[str, Rows]:
    """Return each queue manager's CLWLMRUC and transmission queue settings, a row per snapshot."""
    senders = plans.group_by(_SENDER).aggregate([])
    tables = {name: _narrow_to_senders(table, senders) for name, table in topology.items()}
    qmgrs = _qmgr_rows(senders, tables["queue_managers"])
    definitions = _clchname_queues(senders, tables["queues"])
    disabled = disabled_queues(senders, topology)
    by_channel = (x for x, y in qmgrs.items() if y[c.DEFCLXQ] == DefaultTransmissionQueue.CHANNEL)
    with_own_xmitqs = {qmgr for _, qmgr in (*definitions, *by_channel)}
    current = _current_xmitqs(used, tables["channel_status"], with_own_xmitqs)
    by_qmgr: dict[str, Rows] = defaultdict(list)
    for sender in zip(*(senders[x].to_pylist() for x in _SENDER), strict=True):
        snapshot_id, qmgr = sender
        by_qmgr[qmgr].append(
            {
                c.SNAPSHOT_ID: snapshot_id,
                **_with_defaults(qmgrs.get(sender, {})),
                DEFINITIONS: definitions.get(sender),
                CURRENT: current.get(sender),
                DISABLED: disabled.get(sender),
            }
        )
    return by_qmgr


def _narrow_to_senders(table: ds.Dataset | DataFrame, senders: pa.Table) -> ds.Dataset | DataFrame:
    """Cheaply filter a configuration table, keeping at least the rows of some queue managers."""
    snapshots, qmgrs = (pc.unique(senders[x]) for x in _SENDER)
    if isinstance(table, DataFrame) and (rows := rows_at_hand(table)) is not None:
        table = ds.dataset(rows)
    if isinstance(table, DataFrame):
        return table.where(
            F.col(c.SNAPSHOT_ID).isin(snapshots.to_pylist()) & F.col(c.QMGR).isin(qmgrs.to_pylist())
        )
    return table.filter(pc.field(c.SNAPSHOT_ID).isin(snapshots))


def _collect_dataset(table: DataFrame, columns: Sequence[str]) -> ds.Dataset:
    """Collect some columns of a DataFrame to the driver as an Arrow dataset."""
    return ds.dataset(to_arrow(table.select(*columns)))


def _qmgr_rows(
    senders: pa.Table, table: ds.Dataset | DataFrame
) -> dict[tuple[str, str], dict[str, Any]]:
    """Return each sender's QMGR attributes, preferring its own DISPLAY to its definition (S2)."""
    columns = [*_SENDER, c.OBSERVER, *_ATTRIBUTES]
    if isinstance(table, DataFrame):
        table = _collect_dataset(
            table.where(F.col(c.OBSERVER).isin(DEFAULT_OBSERVER, F.col(c.QMGR))), columns
        )
    rows = _semi_join(table.filter(_IS_OWNERS_VIEW), senders).to_table(columns).to_pylist()
    rows.sort(key=lambda row: row[c.OBSERVER] != DEFAULT_OBSERVER)
    return {(row[c.SNAPSHOT_ID], row[c.QMGR]): row for row in rows}


def _with_defaults(row: Mapping[str, Any]) -> dict[str, Any]:
    """Select a sender's CLWLMRUC and DEFCLXQ, with MQ's defaults in place of nulls (P1)."""
    defaults = TOPOLOGY_DEFAULTS["queue_managers"]
    return {x: defaults[x] if row.get(x) is None else row[x] for x in _ATTRIBUTES}


def _clchname_queues(senders: pa.Table, table: ds.Dataset | DataFrame) -> BySender:
    """Find the senders' transmission queues with a CLCHNAME, by the lowest cluster's row (P3)."""
    names = [*_SENDER, c.QUEUE]
    columns = [*names, c.CLUSTER, c.OBSERVER, c.QTYPE, c.USAGE, c.CLCHNAME]
    if isinstance(table, DataFrame):
        with_pattern = table.where(F.col(c.CLCHNAME) != "").select(*names)
        table = _collect_dataset(table.join(with_pattern, names, "left_semi"), columns)
    defined = table.filter(_IS_OWNERS_VIEW)
    has_pattern = (pc.field(c.USAGE) == Usage.XMITQ.value) & (pc.field(c.CLCHNAME) != "")
    keys = (
        _semi_join(defined.filter(has_pattern), senders)
        .to_table(names)
        .group_by(names)
        .aggregate([])
    )
    rows = _semi_join(defined, keys).to_table(columns).to_pylist()
    by_sender: BySender = defaultdict(list)
    for row, *_ in _rows_by_queue(rows).values():
        if row[c.USAGE] == Usage.XMITQ and row[c.CLCHNAME] and row[c.QTYPE] != QueueType.QMODEL:
            definition = {NAME: row[c.QUEUE], c.CLCHNAME: row[c.CLCHNAME]}
            by_sender[row[c.SNAPSHOT_ID], row[c.QMGR]].append(definition)
    return by_sender


def _rows_by_queue(rows: Rows) -> dict[tuple[str, str, str], Rows]:
    """Return each (snapshot_id, qmgr, queue)'s row for each cluster, the lowest first (S2, P3)."""
    queues: dict[tuple[str, str, str], dict[str, Any]] = defaultdict(dict)
    for x in sorted(rows, key=lambda x: (x[c.CLUSTER] or "", x[c.OBSERVER] == DEFAULT_OBSERVER)):
        queues[x[c.SNAPSHOT_ID], x[c.QMGR], x[c.QUEUE]].setdefault(x[c.CLUSTER] or "", x)
    return {key: [*x.values()] for key, x in queues.items()}


def disabled_queues(
    senders: pa.Table, topology: Mapping[str, ds.Dataset | DataFrame]
) -> dict[tuple[str, str], list[str]]:
    """List the put-disabled QLOCALs of each (snapshot_id, qmgr) in `senders`."""
    snapshots, qmgrs = (pc.unique(senders[x]).to_pylist() for x in _SENDER)

    def read(name: str, columns: Sequence[str], matches: Callable[[Any], Any]) -> Rows:
        def is_wanted(col: Callable[[str], Any]) -> Any:  # noqa: ANN401  (Spark's or Arrow's)
            is_own = (col(c.OBSERVER) == DEFAULT_OBSERVER) | (col(c.OBSERVER) == col(c.QMGR))
            return col(c.SNAPSHOT_ID).isin(snapshots) & is_own & matches(col)

        return _read_rows(topology[name], [*_SENDER, c.OBSERVER, *columns], is_wanted)

    def is_hosted(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
        return col(c.QMGR).isin(qmgrs)

    closed = qmgrs and read("queues", [c.QUEUE], lambda col: ~col(c.PUT_ENABLED) & is_hosted(col))
    if not closed:
        return {}
    names = sorted({x[c.QUEUE] for x in closed})
    columns = [c.QUEUE, c.CLUSTER, c.QTYPE, c.PUT_ENABLED]
    queues = _rows_by_queue(
        read("queues", columns, lambda col: col(c.QUEUE).isin(names) & is_hosted(col))
    )
    disabled: dict[tuple[str, str], list[str]] = defaultdict(list)
    for (snapshot_id, qmgr, queue), rows in sorted(queues.items()):
        if all(x[c.PUT_ENABLED] is False and x[c.QTYPE] in (None, QueueType.QLOCAL) for x in rows):
            disabled[snapshot_id, qmgr].append(queue)
    return disabled


def _read_rows(
    table: ds.Dataset | DataFrame, columns: list[str], matches: Callable[[Any], Any]
) -> Rows:
    """Collect the rows that meet a condition, which is built from Spark's or Arrow's columns."""
    if isinstance(table, DataFrame):
        if (rows := rows_at_hand(table)) is None:
            return [*to_arrow(table.where(matches(F.col)).select(*columns)).to_pylist()]
        table = ds.dataset(rows)
    return [*table.filter(matches(pc.field)).to_table(columns).to_pylist()]


def _current_xmitqs(
    used: pa.Table | None, table: ds.Dataset | DataFrame, with_own_xmitqs: Collection[str]
) -> dict[tuple[str, ...], Columns]:
    """Find the transmission queue that each CLUSSDR uses now, unless it is the default one.

    Args:
        used: the result of `_distinct_channels`; None = all channels.
        table: channel_status.
        with_own_xmitqs: queue managers that may give a channel another queue than SCTQ.
    """
    # Few of the thousands of queue managers host a requested queue, so filter before the join.
    partners = None if used is None else pc.unique(used[c.REMOTE_QMGR]).to_pylist()

    def matters(col: Callable[[str], Any]) -> Any:  # noqa: ANN401  (Spark's column or Arrow's)
        is_special = col(c.XMITQ) != SCTQ
        if with_own_xmitqs:
            is_special |= col(c.QMGR).isin([*with_own_xmitqs])
        return (col(c.XMITQ) != "") & is_special

    def is_used(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
        is_sender = col(c.CHLTYPE) == ChannelType.CLUSSDR.value
        return is_sender & col(c.REMOTE_QMGR).isin(partners) if partners else is_sender

    columns = [*_SENDER, *CURRENT_COLUMNS]
    if partners == []:
        return {}
    if isinstance(table, DataFrame):
        table = _collect_dataset(table.where(matters(F.col) & is_used(F.col)), columns)
    elif not with_own_xmitqs and not table.filter(matters(pc.field)).count_rows():
        return {}  # counting reads one column, not six
    else:
        table = table.filter(matters(pc.field) & is_used(pc.field))
    rows = (table if used is None else _semi_join(table, used)).to_table(columns)
    return _columns_by_key(rows, _SENDER, CURRENT_COLUMNS)


def _semi_join(table: ds.Dataset, keys: pa.Table) -> ds.Dataset:
    """Keep the rows that match one of the keys in all of its columns."""
    return table.join(ds.dataset(keys), keys=keys.column_names, join_type="left semi")


def _columns_by_qmgr(rows: pa.Table, names: Sequence[str]) -> dict[str, Columns]:
    """Split a table by queue manager into NumPy columns."""
    return {qmgr: columns for (qmgr,), columns in _columns_by_key(rows, [c.QMGR], names).items()}


def _columns_by_key(
    rows: pa.Table, by: Sequence[str], names: Sequence[str]
) -> dict[tuple[str, ...], Columns]:
    """Split a table by some key columns into NumPy columns."""
    numbered = rows.select(by).append_column("row", pa.array(np.arange(rows.num_rows)))
    groups = numbered.group_by(by, use_threads=False).aggregate([("row", "list")])
    indexes = groups["row_list"].combine_chunks()
    columns = {name: _take_objects(rows[name], indexes.values) for name in names}
    keys = zip(*(groups[x].to_pylist() for x in by), strict=True)
    return {
        key: {name: column[start:end] for name, column in columns.items()}
        for key, (start, end) in zip(keys, pairwise(indexes.offsets.to_pylist()), strict=True)
    }


def _take_objects(column: pa.ChunkedArray, indexes: pa.Array) -> NDArray[np.object_]:
    """Take Arrow cells by index as a NumPy object array; equal cells share one object."""
    coded = column.combine_chunks().dictionary_encode(null_encoding="encode")
    distinct = np.array(coded.dictionary.to_pylist(), dtype=np.object_)
    cells: NDArray[np.object_] = distinct[coded.indices.take(indexes).to_numpy()]
    return cells
