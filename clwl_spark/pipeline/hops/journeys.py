"""Follow all routed messages of a lake hop by hop, and count how their paths end."""

from typing import Any, Final

from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.pipeline.hops.following import HopFollower
from clwl_spark.pipeline.hops.lakes import later_hops
from clwl_spark.routing.options import RouteOptions
from clwl_spark.tables import HOPS, REJECTED_MESSAGES
from clwl_spark.tables.journeys import ENDS, HOP

GOES_ON: Final = "GOES_ON"
REJECTED: Final = "REJECTED"


def follow_messages(
    lake: Lake, options: RouteOptions, most_hops: int, progress: OnProgress = ignore_progress
) -> None:
    """Call `HopFollower.follow` once."""
    HopFollower(lake, options, progress).follow(most_hops)


def hop_figures(lake: Lake) -> list[dict[str, Any]]:
    """Count the messages that took each hop, by how their paths end there.

    Returns:
        One document per hop. GOES_ON counts the paths that continue. REJECTED counts messages that
        were rejected at a later hop, where they have no row in `hops`.
    """
    ends = F.coalesce(ENDS, F.lit(GOES_ON)).alias(ENDS)
    figures: dict[int, dict[str, int]] = {}
    for hop, end, count in sorted(lake.read(HOPS.name).groupBy(HOP, ends).count().collect()):
        figures.setdefault(hop, {})[end] = count
    for here in later_hops(lake):
        if here.exists(REJECTED_MESSAGES.name) and (count := here.count(REJECTED_MESSAGES.name)):
            figures.setdefault(here.hop, {})[REJECTED] = count
    return [
        {HOP: hop, "messages": sum(by_end.values()), ENDS: by_end}
        for hop, by_end in figures.items()
    ]
