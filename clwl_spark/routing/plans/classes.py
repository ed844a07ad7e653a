"""Route by class of names: plan a class once, and carry each message's real names as data.

A message uses its own plan if there is one, and otherwise the plan of its class. Its results get
the real names and their plan ID back, so they are the same either way.

Source: SEMANTICS 2 (classes of names).
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
import xxhash
from numpy.typing import NDArray
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F
from pyspark.sql.types import StringType, StructField, StructType

from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.paths.model import ANY_QUEUE
from clwl_spark.planning.facts import PLANNED_IN, PLANS, parse_facts
from clwl_spark.planning.name_classes import (
    OTHER_QMGR,
    OTHER_QUEUE,
    QUEUE_PLACEHOLDER,
    SYSTEM,
    NameClasses,
)
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.plans.plan_maker import index_requests
from clwl_spark.routing.state import as_tuples, table_from_tuples
from clwl_spark.routing.transport.blocks import CLASS_ID, NAMES, REQUESTED, ROW
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import distinct_rows, to_arrow
from clwl_spark.spark.materialize import persisted
from clwl_spark.tables import ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import ENDING_COLUMNS

FEW_NAMES: Final = 100
"""Up to this many puts with one placeholder are planned by name. That costs next to nothing, and
the explanation of a misspelled name can then suggest the right one."""
COUNT: Final = "count"
LEAST: Final = "least_value"
GREATEST: Final = "greatest_value"
_AGGREGATES: Final = {COUNT: "sum", LEAST: "min", GREATEST: "max"}
REQUEST_SCHEMA: Final = ROUTE_PLANS.arrow(REQUEST)
OTHER_SENDER: Final = "<sender>"
"""In a stream's plans, it stands for every queue manager that the snapshots do not mention."""
MEMBER_SCHEMA: Final = pa.schema(
    [(c.PLAN_ID, pa.int64()), (CLASS_ID, pa.int64()), *((x, pa.string()) for x in NAMES)]
)
"""A put that was routed with the plan of its class."""
RENAMED: Final = {
    c.OBJECT_NAME: (c.OBJECT_NAME, c.DEST_OBJECT, ENDING_COLUMNS["object"]),
    c.OBJECT_QMGR: (c.OBJECT_QMGR, c.DEST_QMGR, ENDING_COLUMNS["object"], ENDING_COLUMNS["qmgr"]),
}
"""For each name of a first put, the columns of its results that can repeat it."""

ROWS_AT_ONCE: Final = 50_000
_PLACEHOLDER: Final = "placeholder"
_ROLE: Final = "role"
_OWN, _MEMBER, _CLASS = "own", "member", "class"


class DistinctPuts(NamedTuple):
    """The puts to plan for a batch, and the classes if any of them stands for one.

    `rows` has the columns of a request, any others that tell puts apart, and COUNT. If
    `is_ahead`, they were listed without reading the messages, and COUNT means nothing.
    """

    rows: pa.Table
    classes: NameClasses | None = None
    is_ahead: bool = False

    @property
    def requests(self) -> dict[int, Request]:
        return index_requests(requests_in(self.rows))

    def class_map(self, *, has_hops: bool = False) -> "ClassMap | None":
        """Return what finds each message's plan among these; None if all have their own."""
        if not (self.classes or self.is_ahead):
            return None
        return ClassMap.of(self.classes, self.requests, is_ahead=self.is_ahead, has_hops=has_hops)


def requests_in(rows: pa.Table) -> Iterator[Request]:
    return map(Request._make, as_tuples(rows.select(REQUEST)))


def collect_puts(counted: DataFrame, source: TableSource, rules: RuleSet) -> DistinctPuts:
    """Collect a DataFrame of distinct puts with COUNT. Many names never reach the driver."""
    if rules.exit_function:  # An exit sees the name.
        return DistinctPuts(to_arrow(counted))
    rows = to_arrow(counted.limit(ROWS_AT_ONCE))
    if rows.num_rows < ROWS_AT_ONCE:
        return combine_puts(lambda: [rows], source, rules)
    # Caching would slow the usual batch down, but here it saves a scan of all messages.
    with persisted(counted) as cached:
        return _collect_by_class(cached, source, rules)


def _collect_by_class(counted: DataFrame, source: TableSource, rules: RuleSet) -> DistinctPuts:
    snapshots = [x for (x,) in distinct_rows(counted, c.SNAPSHOT_ID)]
    classes = NameClasses.read(source, snapshots, rules.semantics.dynamic_prefixes)

    def classify(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        return (y for x in _classify(classes, map(pa.table, batches)) for y in x.to_batches())

    fields = [StructField(x.name, x.dataType) for x in counted.schema]
    added = [StructField(x, StringType()) for x in (_PLACEHOLDER, _ROLE)]
    return _choose(classes, to_arrow(counted.mapInArrow(classify, StructType(fields + added))))


def combine_puts(
    read: Callable[[], Iterable[pa.Table]], source: TableSource, rules: RuleSet
) -> DistinctPuts:
    """Combine one or more tables of distinct puts with COUNT, holding one at a time."""
    rows, snapshots = 0, set[str]()
    for table in read():
        rows += table.num_rows
        snapshots.update(table[c.SNAPSHOT_ID].unique().to_pylist())
    if rules.exit_function or rows <= FEW_NAMES:
        return DistinctPuts(_summed(pa.concat_tables(read())))
    classes = NameClasses.read(source, snapshots, rules.semantics.dynamic_prefixes)
    return _choose(classes, pa.concat_tables(_classify(classes, read())))


def _classify(classes: NameClasses, tables: Iterable[pa.Table]) -> Iterator[pa.Table]:
    """Yield the puts with placeholders, and just over FEW_NAMES of the members behind each."""
    members: dict[str, set[Request]] = {}
    for part in (pa.table(y) for x in tables for y in x.to_batches(ROWS_AT_ONCE) if len(y)):
        cells: list[tuple[object, ...]] = []
        numbered = part.select(REQUEST).append_column(ROW, pa.array(np.arange(len(part))))
        distinct = numbered.group_by(REQUEST, use_threads=False).aggregate([(ROW, "list")])
        for at, own in enumerate(requests_in(distinct)):
            if (common := classes.of(own)) == own:
                cells.append((at, own.object_name, own.object_qmgr, "", _OWN))
                continue
            key = f"{common.object_qmgr == OTHER_QMGR:d}{common.object_name}"
            cells.append((at, common.object_name, common.object_qmgr, key, _CLASS))
            if len(seen := members.setdefault(key, set())) <= FEW_NAMES:
                seen.add(own)
                cells.append((at, own.object_name, own.object_qmgr, key, _MEMBER))
        taken, *changed = map(pa.array, zip(*cells, strict=True))
        positions = distinct.columns[-1].combine_chunks().take(taken)
        rows = part.take(positions.flatten())
        changed = [x.take(positions.value_parent_indices()) for x in changed]
        columns = {x: rows[x] for x in rows.column_names}
        columns.update(zip((*NAMES, _PLACEHOLDER, _ROLE), changed, strict=True))
        yield _summed(pa.table(columns))


def _choose(classes: NameClasses, rows: pa.Table) -> DistinctPuts:
    """Keep the members of a placeholder if they are few, and otherwise its classes."""
    role = pc.field(_ROLE)
    members = rows.filter(role == _MEMBER).group_by([_PLACEHOLDER, *REQUEST]).aggregate([])
    many = [x for x, n in Counter(members[_PLACEHOLDER].to_pylist()).items() if n > FEW_NAMES]
    kept = rows.filter((role == _CLASS) == pc.field(_PLACEHOLDER).isin(pa.array(many, pa.string())))
    return DistinctPuts(
        _summed(kept.drop_columns([_PLACEHOLDER, _ROLE])), classes if many else None
    )


def _summed(rows: pa.Table) -> pa.Table:
    values = {x: y for x, y in _AGGREGATES.items() if x in rows.column_names}
    keys = [x for x in rows.column_names if x not in values]
    totals = rows.group_by(keys, use_threads=False).aggregate([*values.items()])
    return totals.rename_columns([*keys, *values]).select(rows.column_names)


@dataclass(frozen=True, slots=True)
class ClassMap:
    """Finds the plan for each message in the tasks that pack them.

    Attributes:
        classes: None if every message needs its own plan.
        planned: the IDs of the plans that exist, ascending.
        is_ahead: they are those of `list_possible_requests`. A name that has no plan there cannot
            matter on the first hop.
        has_hops: such a name can matter on a later hop, which the walk's `Cases` allow for.
    """

    classes: NameClasses | None
    planned: NDArray[np.int64]
    is_ahead: bool = False
    has_hops: bool = False

    @classmethod
    def of(
        cls,
        classes: NameClasses | None,
        planned: Collection[int],
        *,
        is_ahead: bool = False,
        has_hops: bool = False,
    ) -> "ClassMap":
        return cls(classes, np.sort(np.fromiter(planned, np.int64)), is_ahead, has_hops)

    def __call__(self, messages: pa.Table) -> pa.Table:
        """Add their NAMES and CLASS_ID to valid messages that have the REQUESTED columns.

        CLASS_ID is the plan to use. If there is none, it is the message's own, which routing
        reports as missing, or else null if `is_ahead`.
        """
        codes, ids = pd.factorize(messages[c.PLAN_ID].to_numpy())
        lacking = np.flatnonzero(~np.isin(ids, self.planned))
        first = np.empty(len(ids), np.int64)
        first[codes] = np.arange(len(codes))
        requested = messages.select([*REQUESTED.values()]).rename_columns([*REQUESTED])
        is_unplanned, found = np.zeros(len(ids), np.bool_), dict[Request, int | None]()
        for start in range(0, len(lacking), ROWS_AT_ONCE):
            part = lacking[start : start + ROWS_AT_ONCE]
            rows = requested.take(first[part]).cast(REQUEST_SCHEMA)
            for at, own in zip(part.tolist(), requests_in(rows), strict=True):
                common = self.classes.of(own) if self.classes else own
                if common not in found:
                    found[common] = self._plan_for(common)
                if (plan := found[common]) is None:
                    is_unplanned[at] = self.is_ahead
                else:
                    ids[at] = plan
        messages = messages.append_column(CLASS_ID, pa.array(ids, mask=is_unplanned).take(codes))
        for name in NAMES:
            messages = messages.append_column(name, requested[name].cast(pa.string()))
        return messages

    def _plan_for(self, common: Request) -> int | None:
        if self.classes is None:
            return None
        options = [common]
        if self.is_ahead and common.object_type == ObjectType.TOPIC:
            names = (common.object_name, self.classes.topic_like(common.object_name))
            qmgr = common.object_qmgr if self.has_hops else ""
            options += (common._replace(object_name=x, object_qmgr=qmgr) for x in names)
        elif self.is_ahead and self.has_hops:
            names = (self.classes.unknown_as(common.object_name), OTHER_QUEUE)
            options += (common._replace(object_name=x) for x in names)
        elif self.is_ahead:
            names = (ANY_QUEUE, self.classes.unknown_as(common.object_name))
            options += (common._replace(object_name=x) for x in names)
            if not common.object_qmgr.startswith(SYSTEM):
                options.append(common._replace(object_name=ANY_QUEUE, object_qmgr=OTHER_QMGR))
        is_other = self.is_ahead and common.qmgr not in self.classes.qmgrs
        for option in options:
            if self._has(option) or (is_other and self._has(with_sender(option, OTHER_SENDER))):
                return spark_hash(option)
        return None

    def _has(self, request: Request) -> bool:
        at = np.searchsorted(self.planned, plan := spark_hash(request))
        return bool(at < len(self.planned) and self.planned[at] == plan)


def with_sender(request: Request, qmgr: str) -> Request:
    """Move a put to another sender. If it names its own queue manager, it still does."""
    is_own = request.object_qmgr == request.qmgr
    return request._replace(qmgr=qmgr, object_qmgr=qmgr if is_own else request.object_qmgr)


def with_real_names(rows: pa.Table, placeholders: pa.Table, names: pa.Table) -> pa.Table:
    """Put messages' names into the rows that were made for their classes, and fix `plan_id`.

    All three tables have the same length. The last two have the NAMES of the first put, in its
    plan and in its message. `rows` needs the whole request, with PLANNED_IN for its snapshot.
    """
    columns = {x: rows[x] for x in rows.column_names}
    is_changed = pa.repeat(False, rows.num_rows)
    for name, targets in RENAMED.items():
        placeholder, real = (x[name].cast(pa.string()) for x in (placeholders, names))
        is_other = pc.not_equal(placeholder, real)
        for target in (x for x in targets if x in columns and pc.any(is_other).as_py()):
            cells = columns[target].cast(pa.string())
            replaces = pc.and_(pc.equal(cells, placeholder), is_other).fill_null(False)
            columns[target] = pc.if_else(replaces, real, cells).cast(rows[target].type)
            is_changed = pc.or_(is_changed, replaces) if target == name else is_changed
    at, ids = np.flatnonzero(is_changed), rows[c.PLAN_ID].to_numpy().copy()
    requests = pa.table([columns[x] for x in (PLANNED_IN, *REQUEST[1:])], REQUEST).take(at)
    ids[at] = _plan_ids(requests)
    columns[CLASS_ID], columns[c.PLAN_ID] = pc.if_else(is_changed, rows[c.PLAN_ID], None), ids
    return pa.table(columns)


def placeholders_of(legs: pa.Table, first: pa.Table) -> pa.Table:
    """Return the NAMES that stand for a message's own on some legs, given their first legs.

    In a walk that is planned ahead, a later hop can narrow the placeholder, such as to `AMQ.*`.
    """
    names = legs[c.OBJECT_NAME].combine_chunks()
    is_class = pc.match_substring_regex(names.dictionary, QUEUE_PLACEHOLDER).take(names.indices)
    is_own = pc.and_(is_class, pc.equal(legs[c.OBJECT_TYPE], ObjectType.QUEUE.value))
    return pa.table([pc.if_else(is_own, names, first[c.OBJECT_NAME]), first[c.OBJECT_QMGR]], NAMES)


def _plan_ids(requests: pa.Table) -> NDArray[np.int64]:
    """Return the `spark_hash` of each row. Rows share the work for their equal first columns."""
    hashes, prefix = [spark_hash(())], np.zeros(requests.num_rows, np.int64)
    for column in requests.columns:
        coded = (
            column.cast(pa.string()).cast(pa.binary()).combine_chunks().dictionary_encode("encode")
        )
        texts = coded.dictionary.to_numpy(zero_copy_only=False)
        prefix, pairs = pd.factorize(prefix * len(texts) + coded.indices.to_numpy())
        seeds, codes = np.divmod(pairs, max(len(texts), 1))
        hashes = [
            hashes[x] if text is None else xxhash.xxh64_intdigest(text, hashes[x])
            for x, text in zip(seeds.tolist(), texts[codes], strict=True)
        ]
    return np.array(hashes, np.uint64).view(np.int64)[prefix]


def split_by_name(
    codes: NDArray[np.integer], keys: pa.Table, row: NDArray[np.int32]
) -> tuple[NDArray[np.int32], NDArray[np.int64], pa.Table]:
    """Divide results with the same code by their messages' own plans.

    `row` has each result's row of `keys`. Return the new codes, and for each of these its old code
    and its real NAMES.
    """
    plans = keys[c.PLAN_ID].combine_chunks()
    size = len(plans.dictionary)
    new, pairs = pd.factorize(codes.astype(np.int64) * size + plans.indices.to_numpy()[row])
    first = np.empty(len(pairs), np.int32)
    first[new] = row
    return new.astype(np.int32), pairs // size, keys.select(NAMES).take(first)


def without_placeholders(dest_object: pa.ChunkedArray, name: pa.ChunkedArray) -> pa.ChunkedArray:
    """Replace the placeholders among bound routes' destination objects by the opened names."""
    objects, names = dest_object.cast(pa.string()), name.cast(pa.string())
    is_placeholder = pc.match_substring_regex(objects, QUEUE_PLACEHOLDER)
    return pc.if_else(is_placeholder, names, objects).cast(dest_object.type)


def facts_for_other_sender(facts: str, qmgr: str) -> dict[str, Any]:
    """Adapt the facts of OTHER_SENDER, whose plans have no routes, to one queue manager."""
    document = parse_facts(facts)
    plans = document[PLANS]
    cells = zip(plans[c.SNAPSHOT_ID], *(plans[x] for x in REQUEST[2:]), strict=True)
    requests = [with_sender(Request(x[0], OTHER_SENDER, *x[1:]), qmgr) for x in cells]
    plans[c.PLAN_ID] = [*map(spark_hash, requests)]
    plans[c.OBJECT_QMGR] = [x.object_qmgr for x in requests]
    return document


def class_members(answers: pa.Table) -> pa.Table:
    """Return the rows of MEMBER_SCHEMA in a block's answers."""
    members = answers.select(MEMBER_SCHEMA.names).filter(answers[CLASS_ID].is_valid())
    return members.cast(MEMBER_SCHEMA)


def distinct_members(members: DataFrame) -> DataFrame:
    return members.groupBy(c.PLAN_ID, *NAMES).agg(F.min(CLASS_ID).alias(CLASS_ID))


def new_members(members: DataFrame, plans: DataFrame) -> DataFrame:
    """Return the distinct members that have no plan of their own."""
    return distinct_members(members).join(plans.select(c.PLAN_ID), c.PLAN_ID, "left_anti")


def copy_for_members(rows: DataFrame, plans: DataFrame, members: DataFrame) -> DataFrame:
    """Copy the classes' rows of `route_plans` or `route_candidates` for each distinct member."""
    classes = plans.select(c.PLAN_ID, *(F.col(x).alias(f"class_{x}") for x in NAMES))
    named = members.select(*(F.col(x).alias(f"real_{x}") for x in MEMBER_SCHEMA.names))
    both = named.join(rows.join(classes, c.PLAN_ID), F.col(f"real_{CLASS_ID}") == F.col(c.PLAN_ID))
    (name, real_name), (qmgr, real_qmgr) = (
        (F.col(f"class_{x}"), F.col(f"real_{x}")) for x in NAMES
    )

    def renamed(text: Column) -> Column:
        return F.when(text == name, real_name).when(text == OTHER_QMGR, real_qmgr).otherwise(text)

    # Only a topic string can contain a line break, and its path has one step.
    lines = F.concat(F.lit("\n"), F.array_join(c.RESOLUTION_PATH, "\n"))
    lines = F.replace(lines, *(F.concat(F.lit("\n"), x) for x in (name, real_name)))
    path = F.split(F.substr(F.replace(lines, qmgr, real_qmgr), F.lit(2)), "\n")
    is_topic = F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value
    texts = (c.RESOLVED_OBJECT, c.RESOLVED_QMGR, c.FAILED_OBJECT, c.DEST_OBJECT)
    changed = {
        **{x: renamed(F.col(x)) for x in texts},
        **{x: F.col(f"real_{x}") for x in (c.PLAN_ID, *NAMES)},
        c.RESOLUTION_PATH: F.when(is_topic, F.array(real_name)).otherwise(path),
    }
    return both.select(*(changed.get(x, F.col(x)).alias(x) for x in rows.columns))


def counted_requests(requests: Collection[Request]) -> pa.Table:
    """Build a table of distinct puts for `combine_puts`."""
    rows = table_from_tuples([*requests], REQUEST_SCHEMA)
    return rows.append_column(COUNT, pa.repeat(1, rows.num_rows))
