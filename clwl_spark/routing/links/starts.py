"""The distinct first puts of a walk, with everything about a message that can change its path.

A path depends on a message's length only through the MAXMSGL limits that it exceeds. Those are read
after the messages, so lengths are first summarized as a range for each power of two.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.algorithm.walk import NO_NODE, OPTION_CODES, PAIR
from clwl_spark.routing.plans.classes import COUNT, LONGEST, REQUEST_SCHEMA, SHORTEST, ClassMap
from clwl_spark.routing.transport.blocks import BIND_CODES, CLASS_ID, FOR_WALK, START, TRAITS
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables import columns as c

POSITION: Final = "position"
"""Of the snapshot in force among all valid ones. Null stands for that of the request."""
OPTIONS: Final = "options"
"""The bind code in the two lowest bits, plus these flags."""
HAS_OPEN: Final = 4
IN_GROUP: Final = 8
NONPERSISTENT: Final = 16
PERSISTENT: Final = 32
"""The last two exclude each other, so `options // NONPERSISTENT` is a `Persistence`."""
START_SCHEMA: Final = pa.schema(
    [
        *REQUEST_SCHEMA,
        *((name, pa.int64()) for name in (POSITION, OPTIONS, SHORTEST, LONGEST, COUNT)),
    ]
)
_MAGNITUDE: Final = "magnitude"


def count_starts(
    requests: DataFrame,
    refs: Sequence[SnapshotRef],
    columns: Collection[str],
    also: Sequence[str] = (),
) -> DataFrame:
    """Group valid rows of `with_requests` into starts. `columns` are those that can have values.

    Grain: (*REQUEST, POSITION, OPTIONS, *also, SHORTEST, LONGEST, COUNT).
    """
    # Within a timeline, the request names only the head, so the put time must find the snapshot.
    has_steps = any(ref.continues for ref in refs)
    put_time = F.unix_micros(c.PUT_TIME) if has_steps else F.lit(None).cast("bigint")
    length = F.greatest(F.coalesce(c.MSG_LENGTH, F.lit(0)), F.lit(0))
    rows = requests.select(
        *REQUEST,
        put_time.alias(POSITION),
        _options_column(columns).alias(OPTIONS),
        length.alias(c.MSG_LENGTH),
        *also,
    )
    if has_steps:
        rows = _times_to_positions(rows, valid_from_times(refs))

    magnitude = F.floor(F.log2(F.col(c.MSG_LENGTH) + 1.0)).alias(_MAGNITUDE)
    groups = rows.select("*", magnitude).groupBy(*REQUEST, POSITION, OPTIONS, *also, _MAGNITUDE)
    starts = groups.agg(
        F.min(c.MSG_LENGTH).alias(SHORTEST),
        F.max(c.MSG_LENGTH).alias(LONGEST),
        F.count(F.lit(1)).alias(COUNT),
    )
    return starts.drop(_MAGNITUDE)


def _options_column(columns: Collection[str]) -> Column:
    bind_codes = [F.when(F.col(c.BIND) == bind, code) for bind, code in BIND_CODES.items()]
    persistent = F.col(c.PERSISTENT)
    parts = {
        c.BIND: F.coalesce(*bind_codes),
        c.OPEN_ID: F.when(F.col(c.OPEN_ID).isNotNull(), HAS_OPEN).otherwise(0),
        c.GROUP_ID: F.when(F.col(c.GROUP_ID).isNotNull(), IN_GROUP).otherwise(0),
        c.PERSISTENT: F.when(persistent, PERSISTENT).when(~persistent, NONPERSISTENT).otherwise(0),
    }
    return sum((part for name, part in parts.items() if name in columns), F.lit(0))


def _times_to_positions(rows: DataFrame, since: NDArray[np.int64]) -> DataFrame:
    # A day can have thousands of snapshots, which is too many for a Spark expression.

    def locate(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in batches:
            index = batch.schema.get_field_index(POSITION)
            positions = _positions(since, batch[index].fill_null(0))
            yield batch.set_column(index, batch.field(index), pa.array(positions))

    return rows.mapInArrow(locate, rows.schema)


def possible_options(columns: Collection[str]) -> list[int]:
    values_by_column = {
        c.BIND: sorted(set(BIND_CODES.values())),
        c.OPEN_ID: [0, HAS_OPEN],
        c.GROUP_ID: [0, IN_GROUP],
        c.PERSISTENT: [0, NONPERSISTENT, PERSISTENT],
    }
    varying = [values for name, values in values_by_column.items() if name in columns]
    return [sum(combination) for combination in product(*varying)]


def count_packed_starts(messages: pa.Table, refs: Sequence[SnapshotRef]) -> pa.Table:
    """Group an Arrow table of messages as `count_starts` does, with `plan_id` for the request."""
    length = _lengths(messages)
    _, binary_exponent = np.frexp(length + 1.0)
    keys = {
        c.PLAN_ID: messages[c.PLAN_ID],
        POSITION: _positions(valid_from_times(refs), messages[c.PUT_TIME]),
        OPTIONS: _option_codes(messages),
        _MAGNITUDE: binary_exponent,
    }
    groups = pa.table({**keys, c.MSG_LENGTH: length}).group_by(list(keys), use_threads=False)
    rows = groups.aggregate([(c.MSG_LENGTH, function) for function in ("min", "max", "count")])
    return rows.rename_columns([*keys, SHORTEST, LONGEST, COUNT]).drop_columns(_MAGNITUDE)


@dataclass(frozen=True, slots=True)
class StartMap:
    """Finds each message's first node, in the tasks that pack them.

    Attributes:
        since: the microsecond from which each valid snapshot is in force.
        limits: the `length_limits`.
        starts: (starts, 5) plan ID, position, options, limits exceeded, and then the node.
        names: if the walk was planned ahead, the numbers of queue names in its `Cases`. The starts
            then have no options and exceed no limits.
        planned_lengths: the number of classes of lengths that were planned ahead.
    """

    class_map: ClassMap | None
    since: NDArray[np.int64]
    limits: Sequence[int]
    starts: NDArray[np.int64]
    names: Mapping[str, int] | None = None
    planned_lengths: int = 0

    def __call__(self, messages: pa.Table) -> pa.Table:
        if self.class_map is not None:
            messages = self.class_map(messages)
        options = _option_codes(messages)
        exceeded = np.searchsorted(self.limits, _lengths(messages))
        if self.names is not None:
            # The walk was planned ahead, so these choose among its cases and not among its starts.
            messages = self._with_traits(messages, self.names, options, exceeded)
            options[:] = 0
            exceeded[:] = 0

        plan_id = messages[CLASS_ID if self.class_map else c.PLAN_ID].fill_null(0).to_numpy()
        position = _positions(self.since, messages[c.PUT_TIME])
        message_codes = self._codes(plan_id, position, options, exceeded)
        *start_keys, start_nodes = self.starts.T
        start = pd.Index(self._codes(*start_keys)).get_indexer(pd.Index(message_codes))
        # A message without a start gets the index -1, which selects the appended NO_NODE.
        nodes = np.append(start_nodes, NO_NODE).astype(np.int32)
        return messages.append_column(START, pa.array(nodes[start]))

    def _with_traits(
        self,
        messages: pa.Table,
        names: Mapping[str, int],
        options: NDArray[np.int32],
        exceeded: NDArray[np.int64],
    ) -> pa.Table:
        """Add TRAITS, and clear the CLASS_ID of messages that are longer than was planned."""
        traits = self._name_numbers(names, messages) * PAIR + exceeded * OPTION_CODES + options
        class_id = pc.if_else(exceeded < self.planned_lengths, messages[CLASS_ID], None)
        messages = messages.drop_columns(CLASS_ID).append_column(CLASS_ID, class_id)
        return messages.append_column(TRAITS, pa.array(traits))

    def _name_numbers(self, numbers: Mapping[str, int], messages: pa.Table) -> NDArray[np.int64]:
        classes = self.class_map.classes if self.class_map else None
        if not classes:
            return np.zeros(messages.num_rows, np.int64)
        names = messages[c.OBJECT_NAME].combine_chunks().dictionary_encode()
        distinct_numbers = [
            numbers.get(name) or numbers.get(classes.unknown_as(name), 0)
            for name in names.dictionary.to_pylist()
        ]
        return np.array(distinct_numbers, np.int64).take(np.asarray(names.indices))

    def _codes(
        self,
        plan_id: NDArray[np.int64],
        position: NDArray[np.integer[Any]],
        options: NDArray[np.integer[Any]],
        exceeded: NDArray[np.integer[Any]],
    ) -> NDArray[np.int64]:
        """Pack the parts of starts into one number each; negative for an unknown plan."""
        known_plans = pd.Index(np.unique(self.starts[:, 0]))
        codes = known_plans.get_indexer(pd.Index(plan_id))
        codes = codes * len(self.since) + position
        codes = codes * OPTION_CODES + options
        return codes * (len(self.limits) + 1) + exceeded


def valid_from_times(refs: Sequence[SnapshotRef]) -> NDArray[np.int64]:
    return np.array([ref.valid_from for ref in refs], np.int64)


def _positions(since: NDArray[np.int64], put_time: pa.Array) -> NDArray[np.int64]:
    return np.searchsorted(since, np.asarray(put_time), side="right") - 1


def _lengths(messages: pa.Table) -> NDArray[np.int32]:
    """Return each message's length; 0 if it is unknown or negative."""
    if FOR_WALK[c.MSG_LENGTH] not in messages.column_names:
        return np.zeros(messages.num_rows, np.int32)
    return np.asarray(messages[FOR_WALK[c.MSG_LENGTH]].fill_null(0)).clip(0)


def _option_codes(messages: pa.Table) -> NDArray[np.int32]:
    flags = {HAS_OPEN: messages[c.OPEN_ID].is_valid(), IN_GROUP: messages[c.GROUP_ID].is_valid()}
    if FOR_WALK[c.PERSISTENT] in messages.column_names:
        flags[NONPERSISTENT] = pc.invert(messages[FOR_WALK[c.PERSISTENT]]).fill_null(False)
        flags[PERSISTENT] = messages[FOR_WALK[c.PERSISTENT]].fill_null(False)
    codes = np.array(messages[c.BIND], np.int32)
    for flag, is_set in flags.items():
        codes[np.asarray(is_set)] += flag
    return codes
