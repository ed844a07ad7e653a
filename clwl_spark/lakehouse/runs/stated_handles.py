"""Remember what the user has stated about puts without an open_id: the setting `null_open_id`.

Until it is stated, each such put is routed as a separate open, as with `own`.
"""

from dataclasses import replace
from typing import Final

import pyarrow.compute as pc

from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.runs.runs import imported_before, imported_semantics
from clwl_spark.lakehouse.runs.staleness import credible_from, first_midnight_from, record_stale
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.rules import SemanticsOptions
from clwl_spark.mq.vocabulary import NullOpenId
from clwl_spark.snapshots.catalog import lake_semantics
from clwl_spark.tables import RUNS
from clwl_spark.tables.runs import OLDEST_PUT_TIME
from clwl_spark.tables.timestamps import to_epoch_micros

_PROPERTY: Final = "null_open_id"


def stated_handles(lake: Lake) -> NullOpenId | None:
    """Return the value of `null_open_id` that the user has stated for a lake, if any."""
    if lake_semantics(lake).shares_null_opens:
        return NullOpenId.SHARED
    stored = lake.read_property(_PROPERTY)
    return NullOpenId(stored) if stored else None


def are_handles_stated(lake: Lake) -> bool:
    return stated_handles(lake) is not None


def own_opens_notes(lake: Lake, count: int | None = None) -> list[str]:
    """Return the warning about ON_OPEN messages without an open_id, until that has been stated.

    `count` is that of one run; None = all that the lake has routed.
    """
    if count is None:
        count = sum(lake.in_memory(RUNS.name)["own_opens"].drop_null().to_pylist())
    if not count or are_handles_stated(lake):
        return []
    warning = (
        f"ON_OPEN messages without an open_id: {count:,}. Each was treated as a separate open. "
        "If that is right, route once with --set null_open_id=own. If an application keeps a "
        "handle open, give its messages the same open_id, or route with --set null_open_id=shared"
    )
    return [warning]


def with_stated_handles(lake: Lake, wanted: SemanticsOptions) -> SemanticsOptions:
    """Store a first statement of `null_open_id`, and return the options with the lake's value.

    A statement that contradicts the lake is not stored, and `begin_run` rejects it.
    """
    stored = lake.read_property(_PROPERTY)
    stated = wanted.null_open_id
    if stated is None:
        return replace(wanted, null_open_id=NullOpenId(stored)) if stored else wanted
    if stated == stored:
        return wanted

    if not lake.count(RUNS.name):
        imported = imported_semantics(lake)
        if imported and imported.null_open_id != stated:
            return wanted
    elif are_handles_stated(lake):
        return wanted
    elif stated == NullOpenId.SHARED:
        if imported_before(lake):  # The puts before the import cannot be routed again.
            return wanted
        # This comes first, so that a kill cannot leave the statement with the old results.
        _mark_all_stale(lake)
    lake.write_property(_PROPERTY, stated.value)
    return wanted


def _mark_all_stale(lake: Lake) -> None:
    """Mark the results of all puts that can still be routed again as stale."""
    first_put = pc.min(lake.in_memory(RUNS.name)[OLDEST_PUT_TIME]).as_py()
    if first_put is None:
        return
    oldest_kept = horizon(lake)
    starts = [to_epoch_micros(first_put), credible_from(lake, oldest_kept)]
    if oldest_kept:
        starts.append(first_midnight_from(to_epoch_micros(oldest_kept)))
    record_stale(lake, [max(starts)], "null_open_id was set to shared")
