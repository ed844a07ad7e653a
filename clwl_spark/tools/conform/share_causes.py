"""Find out which causes of a differing share the records rule out.

The SEEN columns of `pairs` are the recorded ones. `choices` has the pairs that show a choice of the
split.
"""

from statistics import median_low
from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.checks.splits import Split, as_shares
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tools.conform.match import (
    IS_CHOICE,
    SEEN,
    WHY_NOT,
    RecordFilter,
    compare_channel_counts,
)

_MAX_WAIT: Final = 4
"""A host that waits for more than this many of its average turns may have been unavailable."""
_MIN_TURNS: Final = 20
_TOLERANCE: Final = 0.05
"""The difference between a channel's counter and its trace that is too small to skew a share."""


def ruled_out_causes(lake: Lake, pairs: DataFrame, split: Split) -> set[str]:
    """Return the causes that cannot explain why a split differs from the prediction.

    This narrows the list of possible causes that the user sees. A wrong weight is never ruled out,
    and nothing is if the split cannot be examined.
    """
    is_rare = min(split.recorded[host] for host in split.weights) < _MIN_TURNS
    # The checks below need enough turns of each host, and exactly one channel to each.
    if split.is_end or is_rare or len(split.channels) != len(split.weights):
        return set()

    # Select the split's successful choices. A record without a channel gets that of its host.
    dest = F.col(SEEN[c.DEST_QMGR])
    implied = (F.when(dest == route.dest_qmgr, route.channel) for route in split.channels)
    choices = (
        pairs.where((F.col(c.QMGR) == split.put.qmgr) & F.col(WHY_NOT).isNull())
        .where(F.coalesce(SEEN[c.REASON], F.lit(0)) == 0)
        .withColumn(c.CHANNEL, F.coalesce(F.col(SEEN[c.CHANNEL]), *implied))
        .where(F.col(IS_CHOICE) & F.col(c.PLAN_ID).isin(split.plan_ids))
    )
    causes = set()
    # Regular turns show that no host was unavailable for a while.
    if _is_steady(choices, split):
        causes.add("STATUS_KNOWN_LATE")
        # No bind option was assumed if the message of every choice has one.
        key = [c.QMGR, c.PUT_SEQ]
        stated = lake.read_or_empty(MESSAGES.name).where(F.col(c.BIND).isNotNull())
        if choices.join(stated.select(*key), key, "left_anti").isEmpty():
            causes.add("BINDING")
    # A split is skewed if the known puts on its channels already move it away from the weights.
    # Other puts cannot be ruled out then.
    if not split.is_skewed and _is_all_traffic(lake, choices, split):
        causes.add("OTHER_PUTTERS")
    return causes


def _is_steady(choices: DataFrame, split: Split) -> bool:
    """Return whether every host had regular turns, from the first choice to the last.

    A host that was unavailable for a while shows as a long wait between its turns, or after its
    last one.
    """
    number = F.row_number().over(Window.partitionBy(c.QMGR).orderBy(c.PUT_SEQ))
    turns = choices.select(c.CHANNEL, number.alias("turn"))
    before = F.lag("turn", 1, 0).over(Window.partitionBy(c.CHANNEL).orderBy("turn"))
    waits = turns.withColumn("wait", F.col("turn") - before).groupBy(c.CHANNEL)
    rows = waits.agg(F.max("wait"), F.max("turn"), F.count("turn")).collect()
    total = split.recorded.total()
    # A host's average wait is `total / count` turns. Its longest may be _MAX_WAIT times that.
    return all(
        max(wait, total - last) * count <= _MAX_WAIT * total for _, wait, last, count in rows
    )


def _is_all_traffic(lake: Lake, choices: DataFrame, split: Split) -> bool:
    """Return whether MQ's channel counters show that the traced choices are nearly all the traffic.

    For each channel, the counted intervals must cover its choices, and count about as many
    messages. Untraced puts then cannot have skewed the split.
    """
    # In these counts, "counted" is MQ's channel counter and "predicted" is the number of `choices`
    # in the same interval.
    counts = compare_channel_counts(lake, RecordFilter(qmgr=split.put.qmgr), choices)
    for route in split.channels:
        if route.is_local:
            continue
        during = [
            count for count in counts if count[c.CHANNEL] == route.channel and count["predicted"]
        ]
        counted = sum(count["counted"] for count in during)
        traced = sum(count["predicted"] for count in during)
        uncovered = split.recorded[route.dest_qmgr] - traced
        if max(uncovered, abs(counted - traced)) > _TOLERANCE * traced:
            return False
    return True


def fitting_weights(split: Split) -> dict[str, int]:
    """Return the CLWLWGHT of each host that would give the recorded shares.

    The records show only the ratio, so the weights are scaled to be near the defined ones.
    """
    shares = as_shares(split.recorded)
    # Each host gives a scale at which its weight is the defined one. The median is used.
    scale = median_low(route.clwlwght / shares[route.dest_qmgr] for route in split.channels)
    return {host: round(share * scale) for host, share in sorted(shares.items())}
