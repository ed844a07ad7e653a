"""List the changes of choice that a job reports. They do not affect its verdict."""

from dataclasses import replace
from datetime import datetime

from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange, list_choice_changes
from clwl_spark.lakehouse.context import Context
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.time_options import TimeSpan


def choice_changes_of_job(
    context: Context, period: TimeSpan, last_job: datetime | None
) -> list[ChoiceChange]:
    """Return the changes of choice in a job's period, and in the snapshots since `last_job`."""
    # A change between the previous job's last put and this one's first is in neither period.
    if period.since and last_job:
        columns = (c.VALID_FROM, c.LOADED_AT)
        times = column_tuples(context.lake.in_memory(SNAPSHOTS.name, names=columns), *columns)
        starts = [start for start, loaded in times if start and loaded and loaded > last_job]
        period = replace(period, since=min([period.since, *starts]))
    return list_choice_changes(context.lake.during(period), context.routed_rule_set)
