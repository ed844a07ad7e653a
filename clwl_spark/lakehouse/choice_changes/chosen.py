"""Sum a period's messages by the choices that were made for them."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clwl_spark.lakehouse.answers.choices import find_choices, plan_ids_of
from clwl_spark.lakehouse.answers.final_counts import IS_REROUTED, Path, as_paths
from clwl_spark.lakehouse.answers.reading import final_days
from clwl_spark.lakehouse.answers.standings import read_plans
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.rows import Row
from clwl_spark.tables import PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_PATHS
from clwl_spark.tables.counts import PATH_ID, WEIGHT

_KEY: Final = (
    *("sender", c.OBJECT_NAME, c.QMGR, c.OBJECT_TYPE, "at_object_name", "at_object_qmgr", c.VIA),
    *(c.SNAPSHOT_ID, "host", "is_bound", c.PLAN_ID),
)


def sum_choices(lake: Lake, snapshot_ids: Sequence[str]) -> list[Row]:
    """Return a row for each sender, chooser, snapshot, host and plan, with its `messages`.

    The first of the period's `snapshot_ids` is the one before it. Its choices get rows even without
    messages in the period, to show what the period's first change has replaced.
    """
    sums: Counter[tuple[Any, ...]] = Counter()
    for _, final in final_days(lake, is_current=True):
        by_path = final.counts.group_by(PATH_ID).aggregate([(WEIGHT, "sum")])
        _add_choices(sums, lake, final.paths, dict(as_tuples(by_path)))
    earlier = lake.in_memory(PATHS.name, c.SNAPSHOT_ID, snapshot_ids[:1])
    no_held_paths = lake.arrow_schema(HELD_PATHS.name).empty_table()
    _add_choices(sums, lake, as_paths(earlier, no_held_paths), {})
    return [{**dict(zip(_KEY, key, strict=True)), WEIGHT: total} for key, total in sums.items()]


def _add_choices(
    sums: Counter[tuple[Any, ...]],
    lake: Lake,
    paths: Mapping[int, Path],
    messages: Mapping[int, int],
) -> None:
    for choice in find_choices(paths, {}, read_plans(lake, plan_ids_of(paths))):
        step = choice.step
        if choice.happens:
            row = {
                **choice.chooser._asdict(),
                "sender": step[c.QMGR],
                c.SNAPSHOT_ID: step[c.SNAPSHOT_ID],
                "host": choice.host,
                "is_bound": bool(step[c.BOUND]),
                # A message that has waited can have the plan of a later snapshot.
                c.PLAN_ID: None if step[IS_REROUTED] else step[c.PLAN_ID],
            }
            sums[tuple(row[name] for name in _KEY)] += messages.get(step[PATH_ID], 0)
