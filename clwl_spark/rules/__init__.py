"""The elimination rules of MQ's workload algorithm, in the order of each version.

Each rule is a function from candidates to candidates. `elimination` has the rules, `marking` what
they are written with, and `exit` the user's workload exit. Their numbers and names are in
`mq.algorithm.rules`.

Source: SEMANTICS 4 (IBM's algorithm page for `v9`, Hughson's deck for `v7`).
"""

from collections.abc import Sequence
from functools import reduce
from itertools import chain
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import Algorithm
from clwl_spark.rules.elimination import (
    keep_best_status,
    keep_channels_of_instance_cluster,
    keep_highest_netprty,
    keep_highest_priorities,
    keep_highest_priorities_of_v7,
    keep_highest_ranks,
    keep_local_queue,
    keep_put_enabled,
    keep_resumed,
    keep_resumed_when_remote,
    keep_shared_clusters,
)
from clwl_spark.rules.exit import keep_what_exit_keeps
from clwl_spark.rules.marking import CHOICE_KEY, ROUTE_ORDER, Rule, keep_one_row_per_route
from clwl_spark.spark.materialize import constant_columns
from clwl_spark.tables import columns as c

BEFORE_EXIT: Final[dict[Algorithm, tuple[Rule, ...]]] = {
    Algorithm.V9: (keep_shared_clusters, keep_channels_of_instance_cluster),
    Algorithm.V7: (keep_put_enabled, keep_shared_clusters, keep_channels_of_instance_cluster),
}
AFTER_EXIT: Final[dict[Algorithm, tuple[Rule, ...]]] = {
    Algorithm.V9: (
        keep_highest_ranks,
        keep_put_enabled,
        keep_local_queue,
        keep_resumed,
        keep_best_status,
        keep_highest_netprty,
        keep_highest_priorities,
        keep_one_row_per_route,
    ),
    Algorithm.V7: (
        keep_local_queue,
        keep_highest_ranks,
        keep_resumed_when_remote,
        keep_best_status,
        keep_highest_netprty,
        keep_highest_priorities_of_v7,
        keep_one_row_per_route,
    ),
}


COMPARED_COLUMNS: Final[dict[Rule, tuple[str, ...]]] = {
    keep_highest_ranks: (c.CHANNEL_RANK, c.QUEUE_RANK),
    keep_local_queue: (c.USES_LOCAL,),
    keep_resumed: (c.SUSPENDED,),
    keep_resumed_when_remote: (c.SUSPENDED,),
    keep_best_status: (c.STATUS_TIER,),
    keep_highest_netprty: (c.NETPRTY,),
    keep_highest_priorities: (c.CHANNEL_PRTY, c.QUEUE_PRTY),
    keep_highest_priorities_of_v7: (c.CHANNEL_PRTY, c.QUEUE_PRTY),
    keep_one_row_per_route: (c.CHANNEL_CLUSTER,),
}
"""The columns that each window rule compares. If all rows agree in them, it eliminates nothing."""
COMPARED_WITHIN: Final[dict[Rule, tuple[str, ...]]] = {
    keep_highest_netprty: (c.DEST_QMGR,),
    keep_one_row_per_route: (c.DEST_QMGR, c.CHANNEL),
}
"""Rules that compare rows only within these groups. Such small groups make the slowest windows."""


def apply_rules(
    candidates: DataFrame, algorithm: Algorithm, exit_function: Rule | None = None
) -> DataFrame:
    """Apply MQ's workload rules to candidate routes in order, marking losers in `eliminated_by`.

    The frame is shuffled and sorted only once. On 2 million rows, one sort per window doubled the
    time. Most clusters use few of the attributes, so rules that cannot act are skipped.

    Args:
        candidates: the columns of `tables.ROUTE_CANDIDATES`, and `kind`.
        exit_function: the workload exit. It takes the remaining rows, and returns those to keep.
    """
    exit_rule = () if exit_function is None else (keep_what_exit_keeps(exit_function),)
    active = _without_idle_rules(AFTER_EXIT[algorithm], candidates)
    rules = (*BEFORE_EXIT[algorithm], *exit_rule, *active)
    if not COMPARED_COLUMNS.keys().isdisjoint(active):
        # This order suits the windows of all rules.
        candidates = candidates.repartition(*CHOICE_KEY)
        candidates = candidates.sortWithinPartitions(*CHOICE_KEY, *ROUTE_ORDER)
    unmarked = candidates.withColumn(c.ELIMINATED_BY, F.lit(None).cast("int"))
    return reduce(lambda frame, rule: frame.transform(rule), rules, unmarked)


def _without_idle_rules(rules: Sequence[Rule], candidates: DataFrame) -> list[Rule]:
    same = constant_columns(candidates, sorted(set(chain.from_iterable(COMPARED_COLUMNS.values()))))

    def is_idle(rule: Rule) -> bool:
        names = COMPARED_COLUMNS[rule]
        if same.issuperset(names):
            return True
        return rule in COMPARED_WITHIN and constant_columns(
            candidates, names, COMPARED_WITHIN[rule]
        ).issuperset(names)

    return [x for x in rules if x not in COMPARED_COLUMNS or not is_idle(x)]
