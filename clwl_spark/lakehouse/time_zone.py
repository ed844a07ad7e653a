"""Decide which time zones a call uses, and store the lake's.

The first zone that is stated to a writer becomes the lake's, and every date is a day of that zone.
A later call can state another zone for the local times in its input, but only `clwl init
--time-zone` changes the lake's.

Source: CONTRACT, "Dates and time zones".
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final, Self
from zoneinfo import ZoneInfo

from pyspark.sql import functions as F

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import Mark, current_versions, read_mark, write_mark
from clwl_spark.lakehouse.store.time_ranges import ALWAYS
from clwl_spark.lakehouse.store.zone import TIME_ZONE, lake_zone
from clwl_spark.lakehouse.views.stored import update_stored_views
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.tables import COUNT_MARKS, PATH_COUNTS, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_COUNTS, HELD_MARKS, RECORDED_COUNTS
from clwl_spark.tables.counts import PUT_DATE
from clwl_spark.tables.days import date_sql

_DATED: Final = (PATH_COUNTS, HELD_COUNTS, RECORDED_COUNTS)
"""These store `put_date`, so that a query for one day can skip the files of the others."""


@dataclass(frozen=True, slots=True)
class CallZones:
    """The zone that a writer was told, by option or setting, and the one that its lake has."""

    stated: str | None = None
    stored: str | None = None

    @classmethod
    def of(cls, context: Context, option: str | None = None) -> Self:
        """Combine --time-zone, the setting and the lake's zone."""
        # A lake that has been open for long may have been given another zone since.
        return cls(
            context.settings.stated_zone(option),
            context.lake.read_property(TIME_ZONE, is_fresh=True),
        )

    @property
    def of_input(self) -> str | None:
        """The zone of the local times in the input; None = unknown."""
        return self.stated or self.stored

    @property
    def of_dates(self) -> ZoneInfo:
        """The zone of the dates in the options: the one that the lake has, or is about to get."""
        return ZoneInfo(self.stored or self.stated or "UTC")

    def remember(self, lake: Lake) -> None:
        """Store the stated zone if the lake has none.

        Call it once the input is accepted, so that a zone which the input disproves is not kept.
        """
        if self.stated and not self.stored:
            set_zone(lake, self.stated)


def set_zone(lake: Lake, name: str) -> None:
    """Make a zone the lake's, and correct the dates that it has stored. No put changes."""
    if lake_zone(lake) == ZoneInfo(name):
        lake.write_property(TIME_ZONE, name)
        return
    with releasing():
        dated = [table for table in _DATED if lake.count(table.name)]
        marks = list(_marks_covering(lake, dated))
        for table in dated:
            date = F.expr(date_sql(c.PUT_TIME, ZoneInfo(name)))
            rows = checkpoint(lake.read(table.name).withColumn(PUT_DATE, date), on_disk=True)
            lake.replace_times(table.name, rows.orderBy(c.PUT_TIME), ALWAYS)
        lake.write_property(TIME_ZONE, name)
        # The marks come last. After a kill they show the counts as changed, which are then made
        # again in whichever zone the lake has.
        for mark_table, mark, covered in marks:
            versions = {**mark.versions, **current_versions(lake, covered)}
            write_mark(lake, mark_table, replace(mark, versions=versions, number=mark.number + 1))
    update_stored_views(lake)


def _marks_covering(lake: Lake, tables: list[Table]) -> Iterator[tuple[Table, Mark, list[Table]]]:
    """Yield each mark with its own table, and those of `tables` that have not changed since it."""
    for mark_table in (COUNT_MARKS, HELD_MARKS):
        mark = read_mark(lake, mark_table)
        watched = [table for table in tables if table.name in mark.versions]
        covered = [table for table in watched if mark.only([table]).outdated(lake) == mark.pending]
        if covered:
            yield mark_table, mark, covered
