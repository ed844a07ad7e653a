"""Remember the settings in which a daily job states when its sources deliver.

Analysts and other commands do not have the job's settings, and would take a quiet weekend for a
hole. Feeds can have different quiet days, so each feed's last job is remembered too.
"""

from dataclasses import replace
from datetime import date, timedelta
from typing import Annotated, Final

from pydantic import BaseModel, Field

from clwl_spark.lakehouse.context import Context

SCHEDULE_PROPERTY: Final = "schedule@"
"""The lake's property is named by this and a feed, or by this alone for the last job of all."""


class _Schedule(BaseModel):
    """Some of the `Settings`, as the lake stores them."""

    max_dump_age: timedelta | None
    max_status_age: timedelta | None
    max_dump_lag: timedelta
    status_lists_only_trouble: bool
    volume_quiet_days: tuple[Annotated[date | str, Field(union_mode="left_to_right")], ...]
    max_empty_days: int
    feed_delay: timedelta


def store_schedule(context: Context, feed: str = "") -> None:
    """Store a starting job's settings in place of the previous job's."""
    is_stated = not context.settings.model_fields_set.isdisjoint(_Schedule.model_fields)
    if not (is_stated or feed or context.lake.read_property(SCHEDULE_PROPERTY)):
        return  # Every reader has the defaults anyway.
    schedule = _Schedule.model_validate(context.settings, from_attributes=True)
    for name in {SCHEDULE_PROPERTY, SCHEDULE_PROPERTY + feed}:
        context.lake.write_property(name, schedule.model_dump_json())


def with_stored_schedule(context: Context, feed: str = "") -> Context:
    """Return a context with the settings of a feed's last job, except those that it changes."""
    of_last_job = context.lake.read_property(SCHEDULE_PROPERTY)
    if of_last_job is None:
        return context
    settings = context.settings
    stored = _Schedule.model_validate_json(
        context.lake.read_property(SCHEDULE_PROPERTY + feed) or of_last_job
    )
    update = {
        name: getattr(stored, name)
        for name, last_value in _Schedule.model_validate_json(of_last_job)
        if name not in settings.model_fields_set or getattr(settings, name) == last_value
    }
    return replace(context, settings=settings.model_copy(update=update))
