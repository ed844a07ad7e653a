"""Bindings: which messages share one choice, and the route that they are bound to.

Each queue manager's bindings form a *log*, least recently used first. It begins with the stored
ones, and each window of messages appends those that it used, which replace their earlier rows. A
`BindingIndex` finds a key's route and row. So the log is read only to match the stored bindings
with a batch, and to store it again.

Source: SEMANTICS 6, P15.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import cached_property, partial
from itertools import pairwise
from typing import Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NO_KEY, NOT_CHOSEN
from clwl_spark.planning.name_classes import QUEUE_PLACEHOLDER
from clwl_spark.routing.choice.binding_index import NO_ROW, BindingIndex, IdFilter, key_digests
from clwl_spark.routing.plans.bucket_plans import BY_GROUP, BY_OPEN, NO_BINDING, BucketPlans
from clwl_spark.routing.plans.classes import without_placeholders
from clwl_spark.routing.results.answers import dictionary_encode
from clwl_spark.routing.state import (
    CODED_BINDINGS,
    IDS,
    ROUTE,
    Route,
    StoredBindings,
    as_tuples,
    coded_bindings,
    cut_into_parts,
    factorize_rows,
)
from clwl_spark.routing.transport.blocks import NAMES
from clwl_spark.routing.transport.scratch import ArrayFile, Extent, TableFile
from clwl_spark.routing.transport.window import Spool
from clwl_spark.tables import columns as c

EFFECTIVE_BINDING = np.array([NO_BINDING, BY_OPEN, NO_BINDING, BY_GROUP], dtype=np.int8)
_SENDER: Final = "sender"
_ROUTE: Final = "route"
_KEY: Final = (*IDS, c.OBJECT_NAME, c.OBJECT_QMGR)
_KEYS: Final = pa.schema([(_SENDER, pa.int32()), *(CODED_BINDINGS.field(x) for x in _KEY)])
BoundTo = tuple[NDArray[np.int64], NDArray[np.int64]]
"""The route of each key, or NOT_CHOSEN, and its greatest put_time in microseconds."""


@dataclass(frozen=True, slots=True)
class BindingRules:
    """The settings that decide which messages are bound to an earlier message's route.

    Attributes:
        ttl: `binding_ttl`, in microseconds.
        shares_null_opens: messages put ON_OPEN without an open_id share one open. Otherwise each is
            a separate open.
        follows_records: they are bound where MQ recorded them.
    """

    ttl: int
    shares_null_opens: bool = False
    follows_records: bool = True


def requested_binding(
    plans: BucketPlans, bind: NDArray[np.int8], plan: NDArray[np.int32]
) -> NDArray[np.int8]:
    """Return NO_BINDING, BY_OPEN or BY_GROUP for each put, whether or not it has the ID."""
    kind = np.where(bind == 0, plans.bind_default.take(plan), EFFECTIVE_BINDING.take(bind))
    kind[plans.is_publication.take(plan)] = NO_BINDING
    return kind


class _LogPart(NamedTuple):
    """Consecutive rows of a log. Row numbers run through the logs of all queue managers."""

    first_row: int
    read: Callable[[], pa.Table]


class Bindings:
    """The bindings of a bucket's queue managers during a batch."""

    def __init__(
        self,
        plans: BucketPlans,
        stored: Sequence[StoredBindings],
        restored: Mapping[str, Sequence[Route]],
        *,
        shares_null_opens: bool,
    ) -> None:
        """Start with each sender's `stored` bindings, and their routes as given to `read_facts`."""
        self._plans = plans
        self._shares_null_opens = shares_null_opens
        self._files, self._rows = ExitStack(), 0
        self._logs = [[self._log_part(y.count, y.rows) for y in x.parts] for x in stored]
        self._has_several = np.diff(plans.first_route[plans.first_choice]) > 1
        self._keys = _KEYS.empty_table()
        # The kernel numbers a sender's routes: first those of its plans, then the restored ones.
        planned = np.diff(plans.first_planned_route).tolist()
        self._numbers = [
            {route: number for number, route in enumerate(restored[qmgr], first)}
            for qmgr, first in zip(plans.qmgrs, planned, strict=True)
        ]

    def match_stored(self, batch: Spool) -> None:
        """Index the stored bindings that a batch's messages may use. Call this first."""
        if not self._rows:
            return
        blocks = map(batch.read_keys, range(len(batch.blocks)))
        ids = IdFilter(blocks, sum(x.messages for x in batch.blocks))
        for sender, part in ((at, y) for at, x in enumerate(self._logs) for y in x):
            rows = part.read()
            if not len(used := np.flatnonzero(ids.may_use(rows))):
                continue
            rows = rows.take(used)
            codes, routes = factorize_rows(rows.select(ROUTE))
            numbers = np.array([self._numbers[sender][x] for x in as_tuples(routes)])
            slots = self._index.slots(key_digests(np.full(len(used), sender, np.int32), rows))
            entries, time = self._index.entries, rows[c.PUT_TIME].to_numpy()
            entries["route"][slots], entries["time"][slots] = numbers[codes], time
            entries["row"][slots] = part.first_row + used

    def close(self) -> None:
        self._logs.clear()
        self._files.close()

    def number_keys(
        self, slices: Sequence[pa.Table], plans: Sequence[NDArray[np.int32]]
    ) -> tuple[NDArray[np.int32], list[int]]:
        """Give each message the number of the MQOPEN or message group that binds it to one route.

        Returns:
            (messages,) the index of each message's key, or NO_KEY if it always chooses. And for
            each slice, how many messages with several routes are put ON_OPEN without an open_id
            and are therefore separate opens.
        """
        kinds, separate_opens = zip(*map(self.binding_kinds, slices, plans), strict=True)
        kind = np.concatenate(kinds)
        result = np.full(len(kind), NO_KEY, dtype=np.int32)
        self._keys = _KEYS.empty_table()
        for by, name in ((BY_OPEN, c.OPEN_ID), (BY_GROUP, c.GROUP_ID)):
            bound = kind == by
            if bound.any():
                id_type = _KEYS.field(name).type
                ids = pa.concat_arrays(
                    [
                        x[name].combine_chunks().filter(y == by).cast(id_type)
                        for x, y in zip(slices, kinds, strict=True)
                    ]
                )
                result[bound] = self._add_keys(name, ids, *self._opened(slices, plans, bound))
        return result, [*separate_opens]

    @contextmanager
    def lend_to_kernel(self, key: NDArray[np.int32]) -> Iterator[BoundTo]:
        """Lend out the routes that MQOPENs and message groups are bound to, for a `with` block.

        The block gets arrays of routes and last put times, and its changes are stored afterwards.
        `key` has each message's open or group, in routing order.
        """
        route = np.full(self._keys.num_rows, NOT_CHOSEN, dtype=np.int64)
        time = np.zeros(self._keys.num_rows, dtype=np.int64)
        # In order of last use, which does not depend on where windows and batches end.
        used = pd.unique(key[key != NO_KEY][::-1])[::-1] if len(route) else key[:0]
        if not len(used):
            yield route, time
            return
        keys = self._keys.take(used)
        slots = self._index.slots(key_digests(keys[_SENDER].to_numpy(), keys))
        entries = self._index.entries.take(slots)
        route[used], time[used] = entries["route"], entries["time"]
        yield route, time
        self._is_replaced.cells[entries["row"][entries["row"] != NO_ROW]] = True
        entries["route"], entries["time"] = route[used], time[used]
        is_bound = entries["route"] != NOT_CHOSEN
        entries["row"] = np.where(is_bound, self._rows + np.cumsum(is_bound) - 1, NO_ROW)
        self._index.entries.put(slots, entries)
        if is_bound.any():
            self._append(keys.filter(is_bound), route[used[is_bound]], time[used[is_bound]])

    def remaining(self, sender: int, oldest: int) -> StoredBindings:
        """Return a queue manager's bindings, except those whose last put is before `oldest`."""
        parts, self._logs[sender] = self._logs[sender], []

        def current_rows() -> Iterator[pa.Table]:
            for part in parts:
                rows = part.read()
                is_kept = rows[c.PUT_TIME].to_numpy() >= max(oldest, np.iinfo(np.int64).min)
                is_kept &= ~self._is_replaced.cells[part.first_row :][: rows.num_rows]
                if is_kept.any():
                    self._logs[sender].append(part)
                    yield rows if is_kept.all() else rows.filter(is_kept)

        return StoredBindings(cut_into_parts(current_rows()) if parts else ())

    def binding_kinds(
        self, keys: pa.Table, plan: NDArray[np.int32]
    ) -> tuple[NDArray[np.int8], int]:
        """Return whether each message is bound by its MQOPEN, its group or not at all.

        Also count the BIND_ON_OPEN messages with several routes that have no open_id.
        """
        kind = requested_binding(self._plans, keys[c.BIND].to_numpy(), plan)
        separate_opens = 0
        for by, name in ((BY_OPEN, c.OPEN_ID), (BY_GROUP, c.GROUP_ID)):
            if not keys[name].null_count or (by == BY_OPEN and self._shares_null_opens):
                continue
            lacks_id = kind == by
            if keys[name].null_count < len(plan):
                lacks_id &= keys[name].is_null().to_numpy(zero_copy_only=False)
            if by == BY_OPEN:
                separate_opens = int(np.count_nonzero(self._has_several.take(plan[lacks_id])))
            kind[lacks_id] = NO_BINDING
        return kind, separate_opens

    def _opened(
        self,
        slices: Sequence[pa.Table],
        plans: Sequence[NDArray[np.int32]],
        bound: NDArray[np.bool_],
    ) -> tuple[NDArray[np.int64], pa.Table]:
        """Return each bound put's index among the distinct (names, sender), and those rows."""
        plan = np.concatenate(plans)[bound]
        request, requests = self._requests
        if c.OBJECT_NAME not in slices[0].column_names:
            return request[plan], requests
        names = pa.concat_tables(x.select(NAMES) for x in slices).filter(bound)
        rows = names.append_column(_SENDER, pa.array(self._plans.sender[plan]))
        codes, distinct = factorize_rows(rows)
        return codes, distinct.cast(requests.schema)

    def _add_keys(
        self, name: str, ids: pa.Array, request: NDArray[np.int64], requests: pa.Table
    ) -> NDArray[np.int64]:
        """Number the distinct MQOPENs or message groups of some messages; return each message's."""
        values = ids.dictionary_encode(null_encoding="encode")
        combined = values.indices.to_numpy().astype(np.int64) * requests.num_rows + request
        codes, unique = pd.factorize(combined)
        of_id, of_request = np.divmod(unique, requests.num_rows)
        keys = requests.take(of_request).append_column(name, values.dictionary.take(of_id))
        first = self._keys.num_rows
        self._keys = pa.concat_tables([self._keys, keys], promote_options="default")
        return np.asarray(first + codes, dtype=np.int64)

    @cached_property
    def _requests(self) -> tuple[NDArray[np.int64], pa.Table]:
        """Each put's index among the distinct (queue manager, opened names), and those rows."""
        names = self._plans.plans.select([c.OBJECT_NAME, c.OBJECT_QMGR])
        rows = names.append_column(_SENDER, pa.array(self._plans.sender, pa.int32()))
        codes, first = factorize_rows(rows)
        return codes, first.cast(pa.schema(map(_KEYS.field, first.column_names)))

    @cached_property
    def _index(self) -> BindingIndex:
        return self._files.enter_context(closing(BindingIndex()))

    @cached_property
    def _is_replaced(self) -> ArrayFile:
        """Whether a later message has used the key of each row of the logs."""
        return self._files.enter_context(closing(ArrayFile(np.bool_)))

    @cached_property
    def _appended(self) -> TableFile:
        return self._files.enter_context(closing(TableFile()))

    def _log_part(self, count: int, read: Callable[[], pa.Table]) -> _LogPart:
        self._rows += count
        self._is_replaced.reserve(self._rows)
        return _LogPart(self._rows - count, read)

    def _append(self, keys: pa.Table, route: NDArray[np.int64], time: NDArray[np.int64]) -> None:
        """Add bindings, which are ordered by sender, to the logs."""
        sender = keys[_SENDER].to_numpy()
        rows = {x: keys[x] for x in _KEY}
        rows |= {_ROUTE: self._plans.route_indexes(sender, route), c.PUT_TIME: time}
        extent = self._appended.write(pa.table(rows))
        ends = np.flatnonzero(sender[1:] != sender[:-1]) + 1
        for start, end in pairwise([0, *ends.tolist(), len(sender)]):
            read = partial(self._read_appended, extent, slice(start, end))
            self._logs[sender[start]].append(self._log_part(end - start, read))

    def _read_appended(self, extent: Extent, own: slice) -> pa.Table:
        rows = self._appended.read(extent)[0][own]
        all_routes, is_of_class = self._routes
        routes = all_routes.take(rows[_ROUTE]).columns
        if is_of_class[rows[_ROUTE].to_numpy()].any():
            at = ROUTE.index(c.DEST_OBJECT)
            routes[at] = without_placeholders(routes[at], rows[c.OBJECT_NAME])
        return coded_bindings([*rows.select(_KEY).columns, *routes, rows[c.PUT_TIME]])

    @cached_property
    def _routes(self) -> tuple[pa.Table, NDArray[np.bool_]]:
        """All routes, and whether each has a placeholder as its destination object."""
        routes = self._plans.routes
        is_of_class = pc.match_substring_regex(routes[c.DEST_OBJECT], QUEUE_PLACEHOLDER)
        return dictionary_encode(routes), np.array(is_of_class, np.bool_)
