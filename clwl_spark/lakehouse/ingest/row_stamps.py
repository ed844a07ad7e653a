"""Give one time to a queue manager's rows that were stamped moments apart. Source: SEMANTICS S10.

A script that calls now() for each row spreads one poll over several times. If each of those counted
as the whole poll, a retrying channel would look idle as soon as the next channel's row came.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import groupby, pairwise
from operator import itemgetter
from typing import Final

import pyarrow as pa
import xxhash

from clwl_spark.lakehouse.ingest.table_states import LONGEST_PAUSE, Part, TableCapture
from clwl_spark.mq.text.lists import other_than
from clwl_spark.snapshots.table_gaps import StatedColumns, columns_in_stored
from clwl_spark.snapshots.table_history import content_digest
from clwl_spark.tables import Table
from clwl_spark.tables import columns as c

_JOINED: Final = " joined "
_LIKE_AN_INTERVAL: Final = 0.75
"""A pause that is this share of the interval between two polls also lies between polls."""

_History = Mapping[datetime, TableCapture]
_Key = tuple[tuple[object, ...], object]
"""A row's key without its partner, and the partner of a channel that has connected."""


def is_reusable(stored: TableCapture, fingerprint: str | None, first: datetime) -> bool:
    """Return whether a stored capture stands for the rows that a table has at its time.

    A joined one also depends on other times, so it is read again, unless the table no longer has
    them all. `first` is the table's earliest time.
    """
    since, is_joined, own = stored.fingerprint.rpartition(_JOINED)
    return own == fingerprint and not (is_joined and datetime.fromisoformat(since) >= first)


class RowStamps:
    """Joins the captures of one table that has a time column, but no end column."""

    def __init__(
        self,
        table: Table,
        stated: dict[datetime, StatedColumns],
        read: Callable[[TableCapture, str], pa.Table],
    ) -> None:
        """`stated` has the columns with values at each time that was read, and is kept current."""
        self._table = table
        self._stated = stated
        self._read = read
        # Frequent polls are mostly equal, so these are by digest.
        self._keys: dict[str, list[_Key]] = {}
        self._joined: dict[tuple[str, ...], Part] = {}

    def join(self, given: _History, stored: _History) -> dict[datetime, TableCapture]:
        """Return the given captures, with the rows of each poll or export at its last time.

        A poll's first rows may have come with an earlier job. Their stored capture stays.
        """
        history = {**stored, **given}
        changed: dict[datetime, dict[str, Part]] = {}
        since: dict[datetime, datetime] = {}
        for qmgr, run in _close_captures(history):
            for *earlier, last in self._split_at_repeats(qmgr, run):
                if not earlier:
                    continue
                whole = self._whole_part(qmgr, [*earlier, last])
                changed.setdefault(last.time, dict(last.parts))[qmgr] = whole
                since[last.time] = min(since.get(last.time, last.time), earlier[0].time)
                for capture in earlier:
                    if _is_new(capture, qmgr):
                        del changed.setdefault(capture.time, dict(capture.parts))[qmgr]

        joined = dict(given)
        for time, parts in changed.items():
            if parts:
                own = history[time].fingerprint.rpartition(_JOINED)[2]
                digests = sorted(part.digest for part in parts.values())
                joined[time] = replace(
                    history[time],
                    fingerprint=f"{since.get(time, time)}{_JOINED}{own}",
                    digest=xxhash.xxh64_hexdigest(repr(digests).encode()),
                    parts=parts,
                )
            elif time in stored:
                joined[time] = stored[time]
            else:
                # A capture without parts would state that the table was empty.
                del joined[time]
        return joined

    def _split_at_repeats(
        self, qmgr: str, run: Sequence[TableCapture]
    ) -> list[Sequence[TableCapture]]:
        """Divide close captures into polls. One ends at the longest pause before a key repeats."""
        pauses = [timedelta(), *(after.time - before.time for before, after in pairwise(run))]
        seen: dict[tuple[object, ...], dict[object, int]] = defaultdict(dict)
        starts = {0, len(run)}
        start = 0
        for position, capture in enumerate(run):
            keys = self._keys_of(capture, qmgr)
            # A channel that has not connected names no partner, so it can be any of its instances.
            repeats = [
                earlier
                for key, partner in keys
                for other, earlier in seen[key].items()
                if partner == other or not (partner and other)
            ]
            repeated = max(repeats, default=-1)
            if repeated >= start:
                start = max(range(position, repeated, -1), key=lambda at: pauses[at])
                starts.add(start)
            if repeats and repeated == position - 1:
                # These two show the interval, at which a poll can also list only other channels.
                interval = pauses[position] * _LIKE_AN_INTERVAL
                neighbours = range(repeated, min(position + 2, len(run)))
                starts.update(at for at in neighbours if pauses[at] >= interval)
            for key, partner in keys:
                seen[key][partner] = position
        return [run[first:end] for first, end in pairwise(sorted(starts))]

    def _keys_of(self, capture: TableCapture, qmgr: str) -> list[_Key]:
        digest = capture.parts[qmgr].digest
        if digest not in self._keys:
            keys = self._table.keys[1:]
            names = other_than(keys, c.REMOTE_QMGR)
            rows = self._read(capture, qmgr).select(list(keys)).to_pylist()
            self._keys[digest] = [
                (tuple(row[name] for name in names), row.get(c.REMOTE_QMGR)) for row in rows
            ]
        return self._keys[digest]

    def _whole_part(self, qmgr: str, captures: Sequence[TableCapture]) -> Part:
        """Join a queue manager's rows, and note their stated columns at the last time."""
        columns: set[str] = set()
        for capture in captures:
            stated = self._stated.get(capture.time, {}).get(qmgr)
            if stated is None:
                stated = columns_in_stored(self._table, self._read(capture, qmgr))
            columns.update(stated)
        last = captures[-1].time
        self._stated[last] = {**self._stated.get(last, {}), qmgr: columns}

        digests = tuple(capture.parts[qmgr].digest for capture in captures)
        if digests not in self._joined:
            pieces = [self._read(capture, qmgr) for capture in captures]
            rows = pa.concat_tables(pieces, promote_options="permissive").combine_chunks()
            self._joined[digests] = Part(content_digest(rows), rows)
        return self._joined[digests]


def _is_new(capture: TableCapture, qmgr: str) -> bool:
    return capture.parts[qmgr].rows is not None


def _close_captures(history: _History) -> Iterator[tuple[str, list[TableCapture]]]:
    """Yield each queue manager's runs of several captures that no long pause separates."""
    runs: list[tuple[str, list[TableCapture]]] = []
    current: dict[str, list[TableCapture]] = {}
    for time, capture in sorted(history.items()):
        # A row with only a time ends everyone's rows, and a table without times is whole.
        if not (capture.parts and capture.fingerprint):
            current = {}
            continue
        for qmgr in capture.parts:
            run = current.get(qmgr, [])
            if run and time - run[-1].time <= LONGEST_PAUSE:
                run.append(capture)
            else:
                current[qmgr] = [capture]
                runs.append((qmgr, current[qmgr]))
    for qmgr, run in runs:
        # Stored rows are slow to read, and matter only near new ones: as neighbours, or as the
        # repeat of a neighbour.
        are_new = [_is_new(capture, qmgr) for capture in run]
        are_near = [any(are_new[max(at - 2, 0) : at + 3]) for at in range(len(run))]
        for is_near, pairs in groupby(zip(are_near, run, strict=True), itemgetter(0)):
            captures = [capture for _, capture in pairs]
            if is_near and len(captures) > 1:
                yield qmgr, captures
