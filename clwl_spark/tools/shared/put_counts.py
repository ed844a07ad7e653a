"""Count a lake's messages by put."""

from collections import Counter, defaultdict
from dataclasses import replace
from functools import partial
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.context import TRAFFIC_TABLES, Context
from clwl_spark.lakehouse.counts.sums import length_class
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import Bind, Persistence
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.plans.class_counts import Collect, by_class
from clwl_spark.routing.plans.classes import COUNT, GREATEST
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tools.shared.weighted_puts import weighted_from_counts, weighted_from_messages

PART: Final = "part"


def count_puts(
    lake: TableSource, paths: Paths | None = None, *, by_persistence: bool = True
) -> Counter[Put]:
    """Count a lake's valid messages by sender, target, put options and size class.

    A size class spans a factor of 16, and is represented by its longest message. Many names that
    `paths` treats alike, such as dynamic queues, are counted as one. Rejected duplicates are left
    out.

    Without `by_persistence`, persistent and non-persistent messages are counted together.
    """
    if not lake.exists(MESSAGES.name):
        return Counter()
    # The stored counts are cheaper to read, where they can stand for the messages.
    messages = weighted_from_counts(lake, paths) or weighted_from_messages(lake)
    messages = messages.withColumn(PART, F.lit("all"))
    collect = by_class(paths.network.snapshot, paths.rule_set) if paths else to_arrow
    return count_parts(messages, collect, by_persistence=by_persistence)["all"]


def recorded_puts(
    context: Context, paths: Paths | None = None, *, by_persistence: bool = False
) -> Counter[Put]:
    """Count a lake's messages by put, as `count_puts` does, and cache the result.

    `paths` must be those of a stored, unedited snapshot, because the cache key has only its ID.
    """
    count = partial(count_puts, context.source, paths, by_persistence=by_persistence)
    key = ("puts", by_persistence, paths and (paths.network.snapshot_id, context.settings.exit))
    return context.cached(key, TRAFFIC_TABLES, count)


def count_parts(
    messages: DataFrame, collect: Collect, *, by_persistence: bool = True
) -> dict[str, Counter[Put]]:
    """Count messages as `count_puts` does, for each value of their column `part`.

    `collect` brings the groups to the driver, and may merge the names of one class.
    """
    length = F.greatest(F.coalesce(c.MSG_LENGTH, F.lit(0)), F.lit(0))
    size = length_class(length).alias("size")
    grouped = messages.groupBy(PART, *REQUEST, c.BIND, c.PERSISTENT, size)
    rows = collect(grouped.agg(F.max(length).alias(GREATEST), F.sum(WEIGHT).alias(COUNT)))
    groups = []
    for part, *request, bind, persistent, _, longest, count in as_tuples(rows):
        put = Put.of(Request(*request), bind or Bind.AS_Q_DEF.value, longest)
        persistence = Persistence.of(persistent if by_persistence else None)
        groups.append((replace(put, persistence=persistence), part, count))

    parts: dict[str, Counter[Put]] = defaultdict(Counter)
    # Engines return groups in any order, and a finding shows its first put as the example.
    for put, part, count in sorted(groups):
        # Rejected duplicates can cancel a whole group.
        if count > 0:
            parts[part][put] += count
    return parts
