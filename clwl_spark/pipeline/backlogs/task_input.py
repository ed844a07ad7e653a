"""Turn the rows that the backlog's Spark task receives into one row for each message.

The task receives two kinds of rows: a row of `hops` for each hop of a message, and a row with the
message's put options. The hops show which path the message took.

The rows arrive in any order, so all of them have to be kept. To save memory, the names and message
IDs stay compressed, and a message refers to them by the number of its row.

*Twins* are identical puts, which have the same KEY. Their hops are mixed up, and have to be divided
into paths again.

KEY is a hash that a message's hops have in common, and PUT one that they share with its options.
`hashes` has the hashes of each path's hops, by path ID.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import FIRST_NAMES, MESSAGE_KEY, OPTIONS
from clwl_spark.tables.counts import PATH_ID

PUT: Final = "put_key"
"""The hash that a message's hops have in common with its row of `messages`."""
KEY: Final = "message_key"
"""The hash that a message's hops have in common. It is null in a row of options."""
HOP_HASH: Final = "hop_hash"
OWN_COLUMNS: Final = (*MESSAGE_KEY, *FIRST_NAMES)
"""These are set only on a first hop."""
FIRST_HOP: Final = "first_hop"
"""The number of a message's row among the first hops. Identical puts share one."""
_OPTIONS: Final = (c.GROUP_ID, c.LOGICAL_ORDER, c.RECORDED_ROUTE, *OPTIONS)
_PUT_ORDER: Final = (c.PUT_TIME, c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, PATH_ID)
_LARGE_PRIME: Final = 1_000_000_007

PathHashes = Mapping[int, Sequence[int]]
"""By path, the hashes of its hops."""


class CompressedRows:
    """Rows that are kept compressed in memory, and are read a few times from start to end."""

    def __init__(self) -> None:
        self._parts: list[bytes] = []
        self.num_rows = 0

    def append(self, batch: pa.RecordBatch) -> None:
        # Empty batches are skipped, except that the first is kept for the columns' types.
        if self._parts and not batch.num_rows:
            return
        self.num_rows += batch.num_rows
        sink = pa.BufferOutputStream()
        options = pa.ipc.IpcWriteOptions(compression="zstd", use_threads=False)
        with pa.ipc.new_stream(sink, batch.schema, options=options) as writer:
            writer.write_batch(batch)
        self._parts.append(sink.getvalue().to_pybytes())

    def __iter__(self) -> Iterator[pa.RecordBatch]:
        options = pa.ipc.IpcReadOptions(use_threads=False)
        for part in self._parts:
            yield pa.ipc.open_stream(part, options=options).read_next_batch()

    def column(self, name: str) -> pa.ChunkedArray:
        return pa.chunked_array([batch[name] for batch in self])

    def take(self, rows: NDArray[np.int32]) -> Iterator[tuple[slice, pa.RecordBatch]]:
        """Yield the rows whose numbers are in `rows`, which must be in ascending order.

        They come in batches. Each batch is paired with the slice of `rows` that it covers.
        """
        start = 0
        first_row_of_batch = 0
        for batch in self:
            # `rows[start:end]` are the wanted rows that are in this batch.
            end = int(rows.searchsorted(np.int32(first_row_of_batch + batch.num_rows)))
            if end > start:
                yield slice(start, end), batch.take(rows[start:end] - first_row_of_batch)
            start = end
            first_row_of_batch += batch.num_rows


class Affected(NamedTuple):
    """The messages that a backlog can touch.

    Attributes:
        messages: in the order of the puts, with FIRST_HOP, PUT, put_time, path_id and the options.
        first_hops: their OWN_COLUMNS.
    """

    messages: pa.Table
    first_hops: CompressedRows


def read_affected(hashes: PathHashes, batches: Iterable[pa.RecordBatch]) -> Affected | None:
    """Read the task's input, and return its messages with their paths and options.

    The result is None if no message is on one of the paths in `hashes`.
    """
    hops = CompressedRows()
    first_hops = CompressedRows()
    options = CompressedRows()
    for batch in batches:
        # Only a hop has a KEY, and only a first hop has a queue manager.
        hops.append(batch.select([KEY, HOP_HASH]).drop_null())
        first_hops.append(batch.select([KEY, PUT, *OWN_COLUMNS]).filter(batch[c.QMGR].is_valid()))
        options.append(batch.select([PUT, *_OPTIONS]).filter(batch[KEY].is_null()))
    if not first_hops.num_rows:
        return None

    rows, paths = _match_paths(hashes, first_hops, hops)
    del hops  # This frees their memory before the messages are sorted.
    if not len(rows):
        return None
    messages = _in_put_order(first_hops, rows, paths)
    return Affected(_with_options(messages, options), first_hops)


def _match_paths(
    hashes: PathHashes, first_hops: CompressedRows, hops: CompressedRows
) -> tuple[NDArray[np.int32], NDArray[np.int64]]:
    """Find each message's path by comparing the sum of its hops' hashes with those of the paths.

    Returns:
        Two arrays with an item for each message: its row in `first_hops`, in ascending order, and
            the ID of its path. A message that is on none of the paths is left out.
    """
    # Each distinct key is represented by the first row that has it.
    all_keys = pd.Index(first_hops.column(KEY).to_numpy())
    rows = np.flatnonzero(~all_keys.duplicated()).astype(np.int32)
    keys = all_keys[rows]
    del all_keys  # This has an item for each of millions of messages.

    is_matched, paths = _paths_with_sums(hashes, _hash_sums(keys, hops))
    if is_matched.all():
        return rows, paths

    # The other keys can be those of twins, whose hops add up to several paths.
    twins = _separate_twins(hashes, _unmatched_hops(keys, rows, is_matched, hops))
    twin_rows, twin_paths = np.fromiter(twins, (np.int64, 2)).T
    rows = np.append(rows[is_matched], twin_rows.astype(np.int32))
    paths = np.append(paths, twin_paths)
    order = np.argsort(rows, kind="stable")
    return rows[order], paths[order]


def _hash_sums(keys: pd.Index, hops: CompressedRows) -> NDArray[np.int64]:
    """Return, for each message in `keys`, the sum of its hops' hashes.

    That sum identifies the message's path, in whatever order its hops have arrived.
    """
    sums = np.zeros(len(keys), np.int64)
    for key_numbers, hop_hashes in _numbered_hops(keys, hops):
        np.add.at(sums, key_numbers, hop_hashes)
    return sums


def _paths_with_sums(
    hashes: PathHashes, sums: NDArray[np.int64]
) -> tuple[NDArray[np.bool_], NDArray[np.int64]]:
    """Look up each message's path by the sum of its hops' hashes.

    Return a mask of the `sums` that match a path, and the path ID of each of those.
    """
    path_by_sum = {np.array(hashes[path], np.int64).sum(): path for path in sorted(hashes)}
    # This is each sum's index in `path_by_sum`, or -1 if no path has it.
    path_numbers = pd.Index(list(path_by_sum)).get_indexer(pd.Index(sums))
    is_matched = path_numbers >= 0
    path_ids = np.array(list(path_by_sum.values()), np.int64)
    return is_matched, path_ids[path_numbers[is_matched]]


def _unmatched_hops(
    keys: pd.Index, rows: NDArray[np.int32], is_matched: NDArray[np.bool_], hops: CompressedRows
) -> dict[int, Counter[int]]:
    """Collect the hops of the keys that match no single path.

    `rows` and `is_matched` have an item for each of `keys`. The result maps a key's row in the
    first hops to how often each hop's hash occurs.
    """
    hashes_by_row: dict[int, Counter[int]] = defaultdict(Counter)
    for key_numbers, hop_hashes in _numbered_hops(keys, hops):
        is_unmatched = ~is_matched[key_numbers]
        unmatched_rows = rows[key_numbers[is_unmatched]].tolist()
        for row, hop_hash in zip(unmatched_rows, hop_hashes[is_unmatched].tolist(), strict=True):
            hashes_by_row[row][hop_hash] += 1
    return hashes_by_row


def _numbered_hops(
    keys: pd.Index, hops: CompressedRows
) -> Iterator[tuple[NDArray[np.intp], NDArray[np.int64]]]:
    """Yield two arrays for each batch of hops: the index of each hop's key in `keys`, and its hash.

    A hop whose key is not in `keys` is skipped.
    """
    for batch in hops:
        key_numbers = keys.get_indexer(pd.Index(batch[KEY].to_numpy()))
        has_first_hop = key_numbers >= 0
        yield key_numbers[has_first_hop], batch[HOP_HASH].to_numpy()[has_first_hop]


def _separate_twins(
    hashes: PathHashes, hashes_by_row: Mapping[int, Counter[int]]
) -> Iterator[tuple[int, int]]:
    """Divide the mixed hops of twins into whole paths, and yield (row, path) for each twin.

    For example, the hops A, A, B and C are those of two twins with the paths A-B and A-C.

    `hashes_by_row` has, for the twins that share a row of the first hops, how often each hop's hash
    occurs.
    """
    # Each path is listed under its smallest hash, so that only a few are tried for a row. Within a
    # list, the longer paths come first.
    paths_by_smallest_hash = defaultdict(list)
    for path in sorted(hashes, key=lambda path: (-len(hashes[path]), path)):
        paths_by_smallest_hash[min(hashes[path])].append((path, Counter(hashes[path])))
    for row, unassigned_hops in hashes_by_row.items():
        for hop_hash in sorted(unassigned_hops):
            for path, hops_of_path in paths_by_smallest_hash[hop_hash]:
                while hops_of_path <= unassigned_hops:  # All of the path's hops are still there.
                    unassigned_hops.subtract(hops_of_path)
                    yield row, path


def _in_put_order(
    first_hops: CompressedRows, rows: NDArray[np.int32], paths: NDArray[np.int64]
) -> pa.Table:
    """Return a table with each message's FIRST_HOP, PUT, put_time and path_id, in put order.

    `rows` and `paths` are the result of `_match_paths`.
    """
    # Message IDs take much memory, and affect the order only between puts with the same time and
    # sequence number. So they are collected only for the puts that may tie in this way.
    may_tie = _may_tie(first_hops, rows)
    parts = []
    for places, batch in first_hops.take(rows):
        columns = {name: batch[name] for name in (PUT, c.PUT_TIME, c.QMGR, c.PUT_SEQ)}
        null_unless_tied = pa.array(np.arange(batch.num_rows), mask=~may_tie[places])
        columns[c.MESSAGE_ID] = batch[c.MESSAGE_ID].take(null_unless_tied)
        parts.append(pa.record_batch(columns | {FIRST_HOP: rows[places], PATH_ID: paths[places]}))
    messages = pa.Table.from_batches(parts)
    order = pc.sort_indices(messages, [(name, "ascending") for name in _PUT_ORDER])
    return messages.select([FIRST_HOP, PUT, c.PUT_TIME, PATH_ID]).take(order)


def _may_tie(first_hops: CompressedRows, rows: NDArray[np.int32]) -> NDArray[np.bool_]:
    """Return a mask of the `rows` that may share their put time and put_seq with another one.

    Only these need their message ID to be sorted. Hashes are compared, so a few more may be marked.
    """
    hashes = np.empty(len(rows), np.int64)
    for places, batch in first_hops.take(rows):
        times = batch[c.PUT_TIME].cast(pa.int64()).to_numpy()
        put_seqs = batch[c.PUT_SEQ].fill_null(0).to_numpy()
        hashes[places] = times * _LARGE_PRIME + put_seqs
    return pd.Index(hashes).duplicated(keep=False)


def _with_options(messages: pa.Table, options: CompressedRows) -> pa.Table:
    """Add each message's put options, such as its bind option and length, as columns.

    If several rows of options have the same PUT, the greatest value of each option applies.
    `recount` makes the same choice.
    """
    puts = options.column(PUT)
    greatest_options = _greatest_of_shared_puts(options, puts)
    if greatest_options is not None:
        # `index_in` finds the first match, so the combined rows are put before the original ones.
        puts = pa.chunked_array([*greatest_options[PUT].chunks, *puts.chunks])

    option_rows = pc.index_in(messages[PUT], puts)
    for name in _OPTIONS:
        values = options.column(name)
        if greatest_options is not None:
            # The values need the same order as `puts`.
            values = pa.chunked_array([*greatest_options[f"{name}_max"].chunks, *values.chunks])
        messages = messages.append_column(name, values.take(option_rows))
    return messages


def _greatest_of_shared_puts(options: CompressedRows, puts: pa.ChunkedArray) -> pa.Table | None:
    """Return one row of options for each PUT that several messages share; None if none is shared.

    Nothing shows which row belongs to which of those messages, so all get the greatest value of
    each option. `puts` is the column PUT of `options`.
    """
    is_shared = pa.array(pd.Index(puts.to_numpy()).duplicated(keep=False))
    shared_rows = np.flatnonzero(is_shared).astype(np.int32)
    if not len(shared_rows):
        return None
    shared = pa.Table.from_batches(batch for _, batch in options.take(shared_rows))
    return shared.group_by(PUT).aggregate([(name, "max") for name in _OPTIONS])
