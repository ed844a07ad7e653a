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
from clwl_spark.mq.vocabulary import Persistence
from clwl_spark.routing.plans.classes import COUNT, REQUEST_SCHEMA, ClassMap
from clwl_spark.routing.transport.blocks import BIND_CODES, CLASS_ID, FOR_WALK, START, TRAITS
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables import columns as c

POSITION: Final = "position"
"""Of the snapshot in force among all valid ones. Null stands for that of the request."""
OPTIONS: Final = "options"
"""The bind code, plus these flags."""
HAS_OPEN, IN_GROUP, NONPERSISTENT, PERSISTENT = 4, 8, 16, 32
"""The last two exclude each other, so `options // NONPERSISTENT` is a `Persistence`."""
SHORTEST, LONGEST = "shortest", "longest"
START_SCHEMA: Final = pa.schema(
    [*REQUEST_SCHEMA, *((x, pa.int64()) for x in (POSITION, OPTIONS, SHORTEST, LONGEST, COUNT))]
)
_MAGNITUDE: Final = "magnitude"


def persistence_column() -> Column:
    """Return each message's `Persistence`."""
    flag = F.col(c.PERSISTENT)
    return F.when(flag, Persistence.YES.value).when(~flag, Persistence.NO.value).otherwise(0)


def count_starts(
    requests: DataFrame,
    refs: Sequence[SnapshotRef],
    columns: Collection[str],
    also: Sequence[str] = (),
) -> DataFrame:
    """Group valid rows of `with_requests` into starts. `columns` are those that can have values.

    Grain: (*REQUEST, POSITION, OPTIONS, *also, SHORTEST, LONGEST, COUNT).
    """
    flags: dict[str, Column] = {
        c.BIND: F.coalesce(*(F.when(F.col(c.BIND) == x, y) for x, y in BIND_CODES.items())),
        c.OPEN_ID: F.when(F.col(c.OPEN_ID).isNotNull(), HAS_OPEN).otherwise(0),
        c.GROUP_ID: F.when(F.col(c.GROUP_ID).isNotNull(), IN_GROUP).otherwise(0),
        c.PERSISTENT: persistence_column() * NONPERSISTENT,
    }
    has_steps = any(x.continues for x in refs)
    rows = requests.select(
        *REQUEST,
        (F.unix_micros(c.PUT_TIME) if has_steps else F.lit(None).cast("bigint")).alias(POSITION),
        sum((y for x, y in flags.items() if x in columns), F.lit(0)).alias(OPTIONS),
        F.greatest(F.coalesce(c.MSG_LENGTH, F.lit(0)), F.lit(0)).alias(c.MSG_LENGTH),
        *also,
    )
    if has_steps:  # A day can have thousands, which is too many for a Spark expression.
        since, at = _valid_from(refs), len(REQUEST)

        def locate(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
            for x in batches:
                yield x.set_column(at, x.field(at), pa.array(_positions(since, x[at].fill_null(0))))

        rows = rows.mapInArrow(locate, rows.schema)
    magnitude = F.floor(F.log2(F.col(c.MSG_LENGTH) + 1.0)).alias(_MAGNITUDE)
    groups = rows.select("*", magnitude).groupBy(*REQUEST, POSITION, OPTIONS, *also, _MAGNITUDE)
    lengths = F.min(c.MSG_LENGTH).alias(SHORTEST), F.max(c.MSG_LENGTH).alias(LONGEST)
    return groups.agg(*lengths, F.count(F.lit(1)).alias(COUNT)).drop(_MAGNITUDE)


def possible_options(columns: Collection[str]) -> list[int]:
    """List the OPTIONS that messages with these columns can have."""
    flags = {
        c.OPEN_ID: [HAS_OPEN],
        c.GROUP_ID: [IN_GROUP],
        c.PERSISTENT: [NONPERSISTENT, PERSISTENT],
    }
    binds = sorted({*BIND_CODES.values()}) if c.BIND in columns else [0]
    return [*map(sum, product(binds, *((0, *y) for x, y in flags.items() if x in columns)))]


def count_packed_starts(messages: pa.Table, refs: Sequence[SnapshotRef]) -> pa.Table:
    """Do the same for messages that are about to be packed, with `plan_id` for the request."""
    length = _lengths(messages)
    keys = {
        c.PLAN_ID: messages[c.PLAN_ID],
        POSITION: _positions(_valid_from(refs), messages[c.PUT_TIME]),
        OPTIONS: _option_codes(messages),
        _MAGNITUDE: np.frexp(length + 1.0)[1],
    }
    groups = pa.table({**keys, c.MSG_LENGTH: length}).group_by([*keys], use_threads=False)
    rows = groups.aggregate([(c.MSG_LENGTH, x) for x in ("min", "max", "count")])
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
        """Add START to valid messages. It is NO_NODE if the transition table lacks their put."""
        if self.class_map is not None:
            messages = self.class_map(messages)
        options = _option_codes(messages)
        exceeded = np.searchsorted(self.limits, _lengths(messages))
        if self.names is not None:
            traits = self._name_numbers(self.names, messages) * PAIR + exceeded * OPTION_CODES
            plan = pc.if_else(exceeded < self.planned_lengths, messages[CLASS_ID], None)
            messages = messages.drop_columns(CLASS_ID).append_column(CLASS_ID, plan)
            messages = messages.append_column(TRAITS, pa.array(traits + options))
            options[:] = exceeded[:] = 0
        own = self._codes(
            messages[CLASS_ID if self.class_map else c.PLAN_ID].fill_null(0).to_numpy(),
            _positions(self.since, messages[c.PUT_TIME]),
            options,
            exceeded,
        )
        at = pd.Index(self._codes(*self.starts.T[:-1])).get_indexer(pd.Index(own))
        nodes = np.append(self.starts[:, -1], NO_NODE).astype(np.int32)
        return messages.append_column(START, pa.array(nodes[at]))

    def _name_numbers(self, numbers: Mapping[str, int], messages: pa.Table) -> NDArray[np.int64]:
        """Return the number of each message's queue name, or else that of its placeholder."""
        if not (classes := self.class_map and self.class_map.classes):
            return np.zeros(messages.num_rows, np.int64)
        names = messages[c.OBJECT_NAME].combine_chunks().dictionary_encode()
        distinct = names.dictionary.to_pylist()
        found = [numbers.get(x) or numbers.get(classes.unknown_as(x), 0) for x in distinct]
        return np.array(found, np.int64).take(np.asarray(names.indices))

    def _codes(self, plan_id: NDArray[np.int64], *others: NDArray[Any]) -> NDArray[np.int64]:
        """Combine the parts of starts into one number each; negative for an unknown plan."""
        codes = pd.Index(np.unique(self.starts[:, 0])).get_indexer(pd.Index(plan_id))
        sizes = (len(self.since), OPTION_CODES, len(self.limits) + 1)
        for part, size in zip(others, sizes, strict=True):
            codes = codes * size + part
        return codes


def _valid_from(refs: Sequence[SnapshotRef]) -> NDArray[np.int64]:
    return np.array([x.valid_from for x in refs], np.int64)


def _positions(since: NDArray[np.int64], put_time: pa.Array) -> NDArray[np.int64]:
    return np.searchsorted(since, np.asarray(put_time), side="right") - 1


def _lengths(messages: pa.Table) -> NDArray[np.int32]:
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
