"""Bindings: which messages share one choice, and the route that they are bound to.

Each queue manager's bindings form a *log*, least recently used first. It begins with the stored
ones, and each window of messages appends those that it used, which replace their earlier rows. A
`BindingIndex` finds a key's route and row. So the log is read only to match the stored bindings
with a batch, and to store it again.

Source: SEMANTICS 6, P15.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NO_KEY, NOT_CHOSEN
from clwl_spark.routing.arrow_rows import as_tuples, columns_of, factorize_rows, numbered
from clwl_spark.routing.choice.binding_index import NO_ROW, BindingIndex, IdFilter, key_digests
from clwl_spark.routing.planning.name_classes import QUEUE_PLACEHOLDER
from clwl_spark.routing.plans.bucket_plans import (
    BY_GROUP,
    BY_OPEN,
    EFFECTIVE_BINDING,
    NO_BINDING,
    BucketPlans,
)
from clwl_spark.routing.plans.classes import without_placeholders
from clwl_spark.routing.results.answers import dictionary_encode
from clwl_spark.routing.stored_bindings import (
    CODED_BINDINGS,
    IDS,
    ROUTE,
    Route,
    StoredBindings,
    coded_bindings,
    cut_into_parts,
)
from clwl_spark.routing.transport.blocks import BIND_CODES, NAMES, equal_runs
from clwl_spark.routing.transport.scratch import ArrayFile, Extent, TableFile
from clwl_spark.tables import columns as c

LATEST_KEPT: Final = 10_000
"""An idle binding is stored only while it is among this many that its sender has used last."""

_ID_COLUMNS: Final = {BY_OPEN: c.OPEN_ID, BY_GROUP: c.GROUP_ID}
_SENDER: Final = "sender"
_ROUTE: Final = "route"
_KEY: Final = (*IDS, c.OBJECT_NAME, c.OBJECT_QMGR)
_KEYS: Final = pa.schema([(_SENDER, pa.int32()), *map(CODED_BINDINGS.field, _KEY)])


class BoundTo(NamedTuple):
    """The route of each key, or NOT_CHOSEN, and its greatest put_time in microseconds."""

    route: NDArray[np.int64]
    time: NDArray[np.int64]


class BindingKinds(NamedTuple):
    """How some messages are bound.

    Attributes:
        kind: (messages,) NO_BINDING, BY_OPEN or BY_GROUP.
        separate_opens: how many are put ON_OPEN without an open_id, and have several routes.
    """

    kind: NDArray[np.int8]
    separate_opens: int


class _Targets(NamedTuple):
    """The `distinct` senders and names that some puts open, and each put's row among them."""

    row: NDArray[np.int64]
    distinct: pa.Table

    @classmethod
    def of(cls, names: pa.Table, sender: NDArray[np.int32]) -> "_Targets":
        row, distinct = factorize_rows(names.append_column(_SENDER, pa.array(sender, pa.int32())))
        return cls(row, distinct.cast(pa.schema(map(_KEYS.field, distinct.column_names))))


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
    uses_default = bind == BIND_CODES["AS_Q_DEF"]
    kind = np.where(uses_default, plans.bind_default.take(plan), EFFECTIVE_BINDING.take(bind))
    kind[plans.is_publication.take(plan)] = NO_BINDING
    return kind


class _LogPart(NamedTuple):
    """Consecutive rows of a log. Row numbers run through the logs of all queue managers."""

    first_row: int
    row_count: int
    read: Callable[[], pa.Table]


class Bindings:
    """The bindings of a bucket's queue managers during a batch.

    Call `match_stored` once. Then, for each window, call `number_keys` and `lend_to_kernel`.
    `remaining` returns what is to be stored.
    """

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
        self._has_several_routes = np.diff(plans.first_route[plans.first_choice]) > 1
        self._files = ExitStack()
        self._window_keys = _KEYS.empty_table()
        """The keys that the latest `number_keys` found. A key's number is its row."""

        self._log_rows = 0
        self._logs = [
            [self._new_log_part(part.count, part.rows) for part in bindings.parts]
            for bindings in stored
        ]

        # The kernel numbers a sender's routes: first those of its plans, then the restored ones.
        planned_counts = np.diff(plans.first_planned_route).tolist()
        self._restored_numbers = [
            numbered(restored[qmgr], start=planned_count)
            for qmgr, planned_count in zip(plans.qmgrs, planned_counts, strict=True)
        ]

    def match_stored(self, keys: Iterable[pa.Table], messages: int) -> None:
        """Index the stored bindings that a batch may use. `keys` has its open and group IDs."""
        if not self._log_rows:
            return
        ids = IdFilter(keys, messages)
        for sender, log in enumerate(self._logs):
            for part in log:
                rows = part.read()
                used = np.flatnonzero(ids.may_use(rows))
                if len(used):
                    self._index_stored(sender, rows.take(used), part.first_row + used)

    def _index_stored(self, sender: int, rows: pa.Table, log_row: NDArray[np.int64]) -> None:
        route_code, routes = factorize_rows(rows.select(ROUTE))
        numbers = np.array([self._restored_numbers[sender][route] for route in as_tuples(routes)])
        slots = self._index.slots(key_digests(np.full(len(rows), sender, np.int32), rows))
        entries = self._index.entries
        entries["route"][slots] = numbers[route_code]
        entries["time"][slots] = rows[c.PUT_TIME].to_numpy()
        entries["row"][slots] = log_row

    def close(self) -> None:
        self._logs.clear()
        self._files.close()

    def number_keys(
        self, slices: Sequence[pa.Table], plans: Sequence[NDArray[np.int32]]
    ) -> tuple[NDArray[np.int32], Sequence[int]]:
        """Give each message the number of the MQOPEN or message group that binds it to one route.

        Args:
            slices: the keys of a window's messages, by block.
            plans: their plans, by block.

        Returns:
            (messages,) the number of each message's key, or NO_KEY if it always chooses. And each
            slice's `BindingKinds.separate_opens`.
        """
        by_slice = [
            self.binding_kinds(keys, plan) for keys, plan in zip(slices, plans, strict=True)
        ]
        kinds, separate_opens = zip(*by_slice, strict=True)
        kind = np.concatenate(kinds)
        key = np.full(len(kind), NO_KEY, dtype=np.int32)
        self.forget_keys()

        for bound_by, id_column in _ID_COLUMNS.items():
            is_bound = kind == bound_by
            if not is_bound.any():
                continue
            id_type = _KEYS.field(id_column).type
            ids = [
                keys[id_column].combine_chunks().filter(own_kind == bound_by).cast(id_type)
                for keys, own_kind in zip(slices, kinds, strict=True)
            ]
            plan = np.concatenate(plans)[is_bound]
            if c.OBJECT_NAME in slices[0].column_names:
                # The plans are for classes of names, so only the messages have the real ones.
                names = pa.concat_tables(keys.select(NAMES) for keys in slices).filter(is_bound)
                targets = _Targets.of(names, self._plans.sender[plan])
            else:
                targets = _Targets(self._plan_targets.row[plan], self._plan_targets.distinct)
            key[is_bound] = self._add_keys(id_column, pa.concat_arrays(ids), targets)
        return key, separate_opens

    def forget_keys(self) -> None:
        """Start a window that has no keys yet."""
        self._window_keys = _KEYS.empty_table()

    @contextmanager
    def lend_to_kernel(self, key: NDArray[np.int32]) -> Iterator[BoundTo]:
        """Provide the bindings of the window's keys as arrays, and store their changes afterwards.

        `key` has the number of each message's key, in routing order.
        """
        key_count = self._window_keys.num_rows
        bound = BoundTo(np.full(key_count, NOT_CHOSEN, np.int64), np.zeros(key_count, np.int64))
        # The order of their last use does not depend on where windows end.
        used = pd.unique(key[key != NO_KEY][::-1])[::-1] if key_count else key[:0]
        if not len(used):
            yield bound
            return

        keys = self._window_keys.take(used)
        slots = self._index.slots(key_digests(keys[_SENDER].to_numpy(), keys))
        entries = self._index.entries.take(slots)
        bound.route[used] = entries["route"]
        bound.time[used] = entries["time"]

        yield bound

        # Each used key leaves its row of the log. If it is now bound, it gets one at the end.
        old_rows = entries["row"]
        self._is_replaced.cells[old_rows[old_rows != NO_ROW]] = True
        route = bound.route[used]
        time = bound.time[used]
        is_bound = route != NOT_CHOSEN
        entries["route"] = route
        entries["time"] = time
        entries["row"] = np.where(is_bound, self._log_rows + np.cumsum(is_bound) - 1, NO_ROW)
        self._index.entries.put(slots, entries)
        if is_bound.any():
            self._append(keys.filter(is_bound), route[is_bound], time[is_bound])

    def remaining(self, sender: int, oldest: int, idle_before: int) -> StoredBindings:
        """Return a queue manager's bindings, except those whose last put is before `oldest`.

        One whose last put is before `idle_before` must also be among the LATEST_KEPT.
        """
        if not self._logs[sender]:
            return StoredBindings()
        oldest = max(oldest, np.iinfo(np.int64).min)
        idle_before = max(idle_before, oldest)
        return StoredBindings(cut_into_parts(self._current_rows(sender, oldest, idle_before)))

    def _current_rows(self, sender: int, oldest: int, idle_before: int) -> Iterator[pa.Table]:
        """Yield the rows of a log that are neither replaced nor expired. Drop its dead parts."""
        live_parts = []
        unread = sum(np.count_nonzero(self._is_current(part)) for part in self._logs[sender])
        for part in self._logs[sender]:
            rows = part.read()
            is_current = self._is_current(part)
            used_later = unread - np.cumsum(is_current)
            unread -= np.count_nonzero(is_current)
            kept_from = np.where(used_later < LATEST_KEPT, oldest, idle_before)
            is_kept = (rows[c.PUT_TIME].to_numpy() >= kept_from) & is_current
            if is_kept.any():
                live_parts.append(part)
                yield rows if is_kept.all() else rows.filter(is_kept)
        self._logs[sender] = live_parts

    def _is_current(self, part: _LogPart) -> NDArray[np.bool_]:
        """Return for each row of a part whether it is still the latest one of its key."""
        return ~self._is_replaced.cells[part.first_row : part.first_row + part.row_count]

    def binding_kinds(self, keys: pa.Table, plan: NDArray[np.int32]) -> BindingKinds:
        """Return whether each message is bound by its MQOPEN, by its group or not at all.

        A message that lacks the ID for its bind option is not bound.
        """
        kind = requested_binding(self._plans, keys[c.BIND].to_numpy(), plan)

        separate_opens = 0
        if keys[c.OPEN_ID].null_count and not self._shares_null_opens:
            lacks_open_id = _where_null(keys[c.OPEN_ID], among=kind == BY_OPEN)
            has_choice = self._has_several_routes.take(plan[lacks_open_id])
            separate_opens = int(np.count_nonzero(has_choice))
            kind[lacks_open_id] = NO_BINDING
        kind[_where_null(keys[c.GROUP_ID], among=kind == BY_GROUP)] = NO_BINDING
        return BindingKinds(kind, separate_opens)

    @cached_property
    def _plan_targets(self) -> _Targets:
        return _Targets.of(self._plans.plans.select(NAMES), self._plans.sender)

    def _add_keys(self, id_column: str, ids: pa.Array, targets: _Targets) -> NDArray[np.int64]:
        """Add a key for each distinct pair of ID and target, and return each message's number."""
        coded_ids = ids.dictionary_encode(null_encoding="encode")
        target_count = targets.distinct.num_rows
        pairs = coded_ids.indices.to_numpy().astype(np.int64) * target_count + targets.row
        pair_number, distinct_pairs = pd.factorize(pairs)

        id_row, target_row = np.divmod(distinct_pairs, target_count)
        keys = targets.distinct.take(target_row)
        keys = keys.append_column(id_column, coded_ids.dictionary.take(id_row))
        first_number = self._window_keys.num_rows
        self._window_keys = pa.concat_tables([self._window_keys, keys], promote_options="default")
        return np.asarray(first_number + pair_number, dtype=np.int64)

    # Most batches have no bindings, so the files are created only when they are needed.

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

    def _new_log_part(self, count: int, read: Callable[[], pa.Table]) -> _LogPart:
        """Give the next row numbers to `count` bindings, which `read` returns."""
        first_row = self._log_rows
        self._log_rows += count
        self._is_replaced.reserve(self._log_rows)
        return _LogPart(first_row, count, read)

    def _append(self, keys: pa.Table, route: NDArray[np.int64], time: NDArray[np.int64]) -> None:
        """Add bindings, which are ordered by sender, to the logs."""
        sender = keys[_SENDER].to_numpy()
        columns = columns_of(keys.select(_KEY))
        columns[_ROUTE] = self._plans.route_indexes(sender, route)
        columns[c.PUT_TIME] = time
        extent = self._appended.write(pa.table(columns))
        for rows in equal_runs(sender):
            read = partial(self._read_appended, extent, rows)
            part = self._new_log_part(rows.stop - rows.start, read)
            self._logs[sender[rows.start]].append(part)

    def _read_appended(self, extent: Extent, selected: slice) -> pa.Table:
        """Read rows that `_append` wrote as CODED_BINDINGS, with names for their route indexes."""
        (table,) = self._appended.read(extent)
        rows = table[selected]
        routes = self._coded_routes.take(rows[_ROUTE]).columns
        if self._has_placeholder[rows[_ROUTE].to_numpy()].any():
            position = ROUTE.index(c.DEST_OBJECT)
            routes[position] = without_placeholders(routes[position], rows[c.OBJECT_NAME])
        return coded_bindings([*rows.select(_KEY).columns, *routes, rows[c.PUT_TIME]])

    @cached_property
    def _coded_routes(self) -> pa.Table:
        return dictionary_encode(self._plans.routes)

    @cached_property
    def _has_placeholder(self) -> NDArray[np.bool_]:
        matches = pc.match_substring_regex(self._plans.routes[c.DEST_OBJECT], QUEUE_PLACEHOLDER)
        return np.array(matches, np.bool_)


def _where_null(column: pa.ChunkedArray, among: NDArray[np.bool_]) -> NDArray[np.bool_]:
    """Narrow some flags to the rows where a column is null."""
    if column.null_count == len(column):  # This is common, and needs no work.
        return among
    is_null: NDArray[np.bool_] = column.is_null().to_numpy(zero_copy_only=False)
    return among & is_null
