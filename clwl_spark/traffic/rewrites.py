"""Recognize a table of puts that was exported again, although its puts have no message ID.

A name proves nothing, because many sites reuse one for each day's puts. Neither does one equal row,
because two puts can share a time. So a file is compared with the loads of its own period, and
repeats one only if nearly all of their puts match.
"""

from collections.abc import Sequence
from datetime import timedelta
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.pipeline.backlogs.corrections.model import MAX_SKEW
from clwl_spark.rows import Row
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, REPEATED_PUTS, SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import (
    CONTENT,
    CONTINUES,
    FILE,
    LOAD_ID,
    WHOLE,
)
from clwl_spark.traffic.ledger import RecordTimes, current_loads, is_same_file
from clwl_spark.traffic.model import FileOptions, LoadFile, LoadWarning, Overlap
from clwl_spark.traffic.overlap import IDENTITY, lacks_message_id, read_rows_in_period
from clwl_spark.traffic.spool import table_slices

_NEARLY_ALL: Final = 0.9
_MANY: Final = 0.5
_MIN_TIMES: Final = 3
"""Consecutive exports can have equal rows at the times where they meet."""
_MIN_TIMES_OF_OTHER_FILE: Final = 10
_PUT: Final = "put"
_CALL: Final = "call"
"""The hash of a put without its object name, which a correction may have changed."""
_LACKS_ID: Final = "lacks_id"


def compare_with_loads(lake: Lake, files: Sequence[LoadFile], options: FileOptions) -> int:
    """Skip the puts of each file's earlier versions, and set its `replaces` and `overlap`.

    Returns:
        The number of skipped puts.
    """
    tables = [file for file in files if file.fields and file.rows.get(MESSAGES.name)]
    if not tables or lake.memory is not None:
        return 0
    of_puts = (MESSAGES.name, REPEATED_PUTS.name)
    loads = [load for load in current_loads(lake) if load[c.TABLE] in of_puts]
    suspects = [(file, _loads_of_period(file, loads)) for file in tables]
    suspects = [(file, earlier) for file, earlier in suspects if earlier]
    stored = _read_stored(lake, suspects)
    if stored is None or stored.empty:
        return 0

    for file, earlier in suspects:
        slices = table_slices(file.rows[MESSAGES.name])
        puts = pd.concat([_hashed(part) for _, part in slices], ignore_index=True)
        versions = [load for load in earlier if is_same_file(load[FILE], file.name)]
        # Unloading any other version would lose its puts outside the file's period.
        covered = [load for load in versions if _covers(file, load) and not options.bounds.name]
        corrected = _corrected_loads(puts, stored, covered, _CALL if options.is_daily else _PUT)
        if all(load[LOAD_ID] in corrected for load in loads if load[CONTINUES] in corrected):
            file.replaces = corrected
        min_times = 1 if covered else _MIN_TIMES
        is_skipped = _skip_earlier_puts(file, puts, _puts_of(stored, versions), min_times)
        others = [load for load in earlier if not (is_skipped and load in versions)]
        _note_overlap(file, puts, stored, others)
    return sum(file.repeated for file in tables)


def may_meet_stored_puts(lake: Lake, files: Sequence[LoadFile]) -> bool:
    """Return whether files need `compare_with_loads`, or may have puts that a channel recorded."""
    own = {file.part.content for file in files}  # A killed attempt has listed them.
    loads = [load for load in current_loads(lake) if load[CONTENT] not in own]
    of_puts = [load for load in loads if load[c.TABLE] in (MESSAGES.name, REPEATED_PUTS.name)]
    if any(_loads_of_period(file, of_puts) for file in files):
        return True
    period = RecordTimes.spanning(file.times for file in files)
    of_channels = [load for load in loads if load[c.TABLE] == SIGHTINGS.name]
    sighted = RecordTimes.spanning(map(RecordTimes.of, of_channels))
    skew = timedelta(microseconds=MAX_SKEW)
    return bool(period and sighted and period.first - skew <= sighted.last)


def _loads_of_period(file: LoadFile, loads: Sequence[Row]) -> list[Row]:
    """Return the loads that a file may repeat. On an ordinary night there are none."""
    if file.remote:
        has_ids = file.remote.puts_with_id == file.remote.puts
    else:
        has_ids = not lacks_message_id(file.rows[MESSAGES.name]).any()
    found = {}
    for load in loads:
        is_own = (load[WHOLE] or load[CONTENT]) == file.part.whole
        if is_own or load[LOAD_ID] in file.part.earlier_loads:
            continue
        times = RecordTimes.of(load)  # Earlier releases stored none.
        if times and file.times and not times.overlaps(file.times):
            continue
        if (times and not has_ids) or is_same_file(load[FILE], file.name):
            found[load[LOAD_ID]] = load
    return list(found.values())


def _read_stored(
    lake: Lake, suspects: Sequence[tuple[LoadFile, Sequence[Row]]]
) -> pd.DataFrame | None:
    """Return the hashed puts of some files' senders and earlier versions, in their period."""
    period = RecordTimes.spanning(file.times for file, _ in suspects)
    if period is None:
        return None
    senders = []
    versions = []
    for file, loads in suspects:
        senders += file.rows[MESSAGES.name][c.QMGR].unique().to_pylist()
        versions += [load[LOAD_ID] for load in loads if is_same_file(load[FILE], file.name)]
    is_needed = pc.field(c.QMGR).isin(senders)
    is_needed |= pc.field(LOAD_ID).isin(pa.array(versions, pa.string()))

    names = (*IDENTITY, LOAD_ID)
    batches = read_rows_in_period(lake, MESSAGES.name, names, period)
    parts = [_hashed(rows.filter(is_needed)) for rows in batches]
    return pd.concat(parts, ignore_index=True).astype({LOAD_ID: "category"}) if parts else None


def _hashed(puts: pa.Table) -> pd.DataFrame:
    times = puts[c.PUT_TIME].cast(pa.int64()).to_numpy()
    ids = puts[c.MESSAGE_ID].fill_null(b"").to_numpy()
    keys = pd.DataFrame({c.PUT_TIME: times, c.QMGR: puts[c.QMGR].to_numpy(), c.MESSAGE_ID: ids})
    calls = pd.util.hash_pandas_object(keys, index=False).to_numpy()
    return pd.DataFrame(
        {
            c.PUT_TIME: times,
            _CALL: calls,
            _PUT: calls ^ pd.util.hash_array(puts[c.OBJECT_NAME].to_numpy()),
            _LACKS_ID: lacks_message_id(puts),
            LOAD_ID: puts[LOAD_ID].to_pandas(),
        }
    )


def _puts_of(stored: pd.DataFrame, loads: Sequence[Row]) -> pd.DataFrame:
    return stored[stored[LOAD_ID].isin([load[LOAD_ID] for load in loads])]


def _during(puts: pd.DataFrame, others: pd.DataFrame) -> pd.DataFrame:
    return puts[puts[c.PUT_TIME].between(others[c.PUT_TIME].min(), others[c.PUT_TIME].max())]


def _shared(puts: pd.DataFrame, earlier: pd.DataFrame, key: str = _PUT) -> pd.DataFrame:
    """Return the puts that `earlier` has too. If it has two of three equal ones, two are shared."""
    copies = earlier[key].value_counts().reindex(puts[key], fill_value=0).to_numpy()
    return puts[puts.groupby(key, sort=False).cumcount() < copies]


def _covers(file: LoadFile, load: Row) -> bool:
    times = RecordTimes.of(load)
    if not (times and file.times):
        return False
    # Batches that all carry one timestamp look alike, although their puts differ.
    return file.times.first < file.times.last and file.times.covers(times)


def _corrected_loads(
    puts: pd.DataFrame, stored: pd.DataFrame, versions: Sequence[Row], key: str
) -> list[str]:
    """Return the IDs of the versions that a file's puts replace."""
    matching = []
    for load in versions:
        earlier = _puts_of(stored, [load])
        if len(_shared(_during(puts, earlier), earlier, key)) >= _NEARLY_ALL * len(earlier):
            matching.append(load)
    earlier = _puts_of(stored, matching)
    if earlier.empty:
        return []
    has_grown = puts[c.PUT_TIME].max() > earlier[c.PUT_TIME].max()
    if has_grown and len(_shared(puts, earlier)) == len(earlier):
        return []  # Replacing a cumulative export would restate all of its days, every night.
    return sorted(load[LOAD_ID] for load in matching)


def _skip_earlier_puts(
    file: LoadFile, puts: pd.DataFrame, earlier: pd.DataFrame, min_times: int
) -> bool:
    """Skip the puts of a file's earlier versions, if it repeats those. Return whether it does."""
    if earlier.empty:
        return False
    shared = _shared(puts, earlier)
    comparable = min(len(_during(earlier, puts)), len(_during(puts, earlier)))
    is_chance = shared[c.PUT_TIME].nunique() < min_times
    if is_chance or len(shared) < _NEARLY_ALL * comparable:
        return False
    # `skip_repeats` finds those with a message ID.
    is_repeat = puts.index.isin(shared.index) & puts[_LACKS_ID]
    file.skip_puts(np.where(is_repeat, puts.groupby(_PUT)[_PUT].transform("size"), 0))
    return True


def _note_overlap(
    file: LoadFile, puts: pd.DataFrame, stored: pd.DataFrame, loads: Sequence[Row]
) -> None:
    """Warn if a file seems to repeat a load, but it is not safe to skip its puts."""
    puts = puts[puts[_LACKS_ID]]
    matching = set(stored[LOAD_ID][stored[_PUT].isin(puts[_PUT])].unique())
    for load in loads:
        if load[LOAD_ID] not in matching:
            continue
        earlier = _during(_puts_of(stored, [load]), puts)
        shared = _shared(puts, earlier)
        share, times = _NEARLY_ALL, _MIN_TIMES_OF_OTHER_FILE
        if is_same_file(load[FILE], file.name):
            share, times = _MANY, _MIN_TIMES
        if len(shared) >= share * len(earlier) and shared[c.PUT_TIME].nunique() >= times:
            file.overlap = Overlap(load[LOAD_ID], load[FILE], len(shared))
            why = (
                f"{len(shared):,} puts seem to repeat those of {load[FILE]}, and count twice. If "
                f"this file replaces that one, run `clwl unload {load[LOAD_ID]}`"
            )
            file.warnings.append(LoadWarning(file.name, 0, why))
            return
