"""Which of a lake's messages have their whole paths in `hops`.

A `HopGap` says that from some put time on, only a certain number of hops is stored.

A restatement can close gaps. A RESTATING change in `data_changes` says that the hops from its put
time on are incomplete until then. Put times are in microseconds, and LAST stands for never.
"""

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

import pyarrow.compute as pc

from clwl_spark.lakehouse.counts.dispositions import DispositionCounts
from clwl_spark.lakehouse.runs.runs import finished_runs
from clwl_spark.lakehouse.runs.staleness import recorded_changes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import Period
from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.rows import Row
from clwl_spark.tables import HOP_ENDINGS, OUTCOMES, PATHS, RUNS
from clwl_spark.tables.hops import ENDS, HOP
from clwl_spark.tables.runs import CUT_OFF_PATHS, HOP_LIMIT, OLDEST_PUT_TIME, RESTATES, ChangeKind
from clwl_spark.tables.timestamps import FIRST, LAST, to_epoch_micros

HOP_TABLES: Final = (PATHS, HOP_ENDINGS)
GOES_ON: Final = "GOES_ON"


class HopGap(NamedTuple):
    """From a put time on, paths are cut off after some hops; 0 = hops are missing or stale."""

    since: int
    stored_hops: int


def hop_limit(lake: Lake) -> int:
    """Return the highest `--hops` with which the lake was routed; 0 if it never was."""
    highest = pc.max(lake.in_memory(RUNS.name, names=[HOP_LIMIT])[HOP_LIMIT]).as_py()
    return highest or 0


def kept_hop_limit(lake: Lake) -> int:
    """Return the limit for a run that specifies none: the lake's own, or else the default."""
    is_routed = lake.count(RUNS.name)
    return hop_limit(lake) if is_routed else DAILY_HOPS


def hops_missing_from(lake: Lake, limit: int) -> int:
    """Return the earliest put time whose path lacks hops up to `limit`; LAST if none does."""
    gaps: list[HopGap] = []
    names = (OUTCOMES.name, OLDEST_PUT_TIME, RESTATES, HOP_LIMIT, CUT_OFF_PATHS)
    for run in finished_runs(lake, *names):
        gaps = _gaps_after(run, gaps)
    for restatement in recorded_changes(lake, ChangeKind.RESTATING):
        gaps.append(HopGap(to_epoch_micros(restatement.put_time), stored_hops=0))
    return min((gap.since for gap in gaps if gap.stored_hops < limit), default=LAST)


def _gaps_after(run: Row, gaps: list[HopGap]) -> list[HopGap]:
    """Return the gaps that are left after a finished run.

    A restatement closes gaps. A run adds one if it cut paths off, or followed no hops.
    """
    # `runs` counts each run's outcomes in a column that has the name of that table.
    has_messages = run[OUTCOMES.name]
    stored_hops = run[HOP_LIMIT] or 0
    if run[RESTATES] and stored_hops:
        start = Period.from_text(run[RESTATES]).start
        # A restatement to more hops starts early enough to close every gap with fewer, unless the
        # gap's messages are deleted. Such a gap is therefore dropped whatever its time.
        gaps = [
            gap
            for gap in gaps
            if gap.stored_hops >= stored_hops and start is not None and gap.since < start
        ]

    lacks_hops = run[CUT_OFF_PATHS] or not stored_hops
    if has_messages and lacks_hops:
        oldest = run[OLDEST_PUT_TIME]
        gaps = [*gaps, HopGap(FIRST if oldest is None else to_epoch_micros(oldest), stored_hops)]
    return gaps


def count_hops(counted: DispositionCounts) -> list[dict[str, Any]]:
    """Return a dict for each hop number, with its messages counted by how their paths end there.

    GOES_ON counts the paths that continue.
    """
    return hop_figures(counted.by_hop)


def hop_figures(by_hop: Mapping[tuple[int, str | None], int]) -> list[dict[str, Any]]:
    """Convert message counts by (hop, ends) to a dict for each hop number.

    For example, {(1, None): 5} gives [{"hop": 1, "messages": 5, "ends": {"GOES_ON": 5}}].

    An end of None means that the path continues with the next hop.
    """
    rows = [(hop, end or GOES_ON, count) for (hop, end), count in by_hop.items()]
    counts: dict[int, dict[str, int]] = {}
    for hop, end, count in sorted(rows):
        counts.setdefault(hop, {})[end] = count
    return [
        {HOP: hop, "messages": sum(by_end.values()), ENDS: by_end} for hop, by_end in counts.items()
    ]
