"""Decide which time zones a call uses, and store the lake's.

The first zone that is stated to a writer becomes the lake's, and every date is a day of that zone.
A later call can state another zone for the local times in its input, but only `clwl init
--time-zone` changes the lake's.

Source: CONTRACT, "Dates and time zones".
"""

from dataclasses import dataclass
from typing import Self
from zoneinfo import ZoneInfo

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import TIME_ZONE, lake_zone
from clwl_spark.lakehouse.views.stored import update_stored_views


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
    """Make a zone the lake's. No put changes, and the next publishing corrects all dates."""
    is_new = lake_zone(lake) != ZoneInfo(name)
    lake.write_property(TIME_ZONE, name)
    if is_new:
        update_stored_views(lake)
