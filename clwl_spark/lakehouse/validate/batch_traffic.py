"""Count how a batch's messages end. Its hops have no stored paths, unlike a lake's."""

from operator import itemgetter
from typing import Final

import pyarrow as pa
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.answers.endings import final_endings, progress_of
from clwl_spark.lakehouse.answers.traffic import ends_of_outcomes, with_judgement
from clwl_spark.lakehouse.counts.counting import count_messages
from clwl_spark.lakehouse.counts.path_ids import with_path_ids
from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.counts.sums import put_key
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import ALWAYS
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.validate.outcomes import day_text
from clwl_spark.lakehouse.validate.traffic import ENDING_KEY
from clwl_spark.mq.vocabulary import Disposition, ObjectType
from clwl_spark.routing.paths.model import HARMFUL
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.spark.frames import collect_dicts, frame_from_rows, to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import HOP_ENDINGS, HOPS, MESSAGES, OUTCOMES, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import DELAYED_UNTIL
from clwl_spark.tables.counts import NOT_FOLLOWED, OUTCOME_HOP, STEP, WEIGHT
from clwl_spark.tables.hops import CAUSE, COPIES, DISPOSITION, ENDING_ID, ENDS, HAPPENS, HOP
from clwl_spark.tables.published import FINAL_COUNTS
from clwl_spark.tables.routing import OPTIONS

_PUT: Final = "put_key"
_ENDINGS: Final = (
    "day string, qmgr string, disposition string, is_harm boolean, has_arrived boolean, "
    "is_expected boolean, progress string, cause string, cause_qmgr string, cause_object string, "
    "messages double, detail string"
)
_UNFOLLOWED: Final = {
    CAUSE: NOT_FOLLOWED,
    "cause_qmgr": "",
    "cause_object": "",
    "detail": "only the first hop is known",
}


def batch_endings(counts: Counts, *, has_hops: bool) -> DataFrame:
    """Return for a batch what `open_endings` yields for a lake."""
    lake = counts.lake
    day = day_text(c.PUT_TIME, lake_zone(lake))
    ends: list[Row] = []
    if has_hops:
        endings = group_by(lake.in_memory(HOP_ENDINGS.name).to_pylist(), itemgetter(ENDING_ID))
        groups = counts.hops.groupBy(day, c.QMGR, ENDS, ENDING_ID).agg(F.sum(WEIGHT).alias(WEIGHT))
        steps = [group | {DELAYED_UNTIL: None} for group in collect_dicts(groups)]
        for step, ending in final_endings(steps, endings):
            ends.append(step | with_judgement(ending) | {"progress": progress_of(step, ending)})
    else:
        groups = counts.outcomes.groupBy(day, c.QMGR, c.REASON).agg(F.sum(WEIGHT).alias(WEIGHT))
        for step in collect_dicts(groups.withColumn(HOP, F.lit(OUTCOME_HOP))):
            ends += [step | with_judgement(end) | _UNFOLLOWED for end in ends_of_outcomes([step])]

    rows = []
    for key, alike in group_by(ends, itemgetter("day", *ENDING_KEY)).items():
        messages = sum(end[WEIGHT] * end[COPIES] for end in alike)
        rows.append(
            (*key, messages, min(filter(None, (end["detail"] for end in alike)), default=""))
        )
    return frame_from_rows(lake.spark, rows, _ENDINGS)


def counted_paths(tables: MemoryTables, *, has_hops: bool) -> dict[str, pa.Table]:
    """Return a batch's `paths` and `final_counts`, which the views read."""
    rows = tables.read_or_empty(HOPS.name if has_hops else OUTCOMES.name)
    rows = rows.withColumn(_PUT, put_key())
    paths = PATHS.arrow(PATHS.names).empty_table()
    if has_hops:
        rows = checkpoint(with_path_ids(_with_happens(rows), _PUT))
        paths = to_arrow(rows.select(*PATHS.names).distinct()).cast(paths.schema)
        rows = rows.where(F.col(HOP) == 1).withColumn(c.COPY_NUMBER, F.col(STEP) - 1)
        rows = rows.withColumn(c.OUT_OF_ORDER, F.lit(False))

    by_put = tables.read_or_empty(MESSAGES.name).groupBy(put_key().alias(_PUT))
    options = by_put.agg(*(F.max(name).alias(name) for name in OPTIONS))
    outcomes = options.join(rows.drop(*OPTIONS), _PUT, "right")
    routed = MemoryTables.over(tables, {PATHS.name: paths, OUTCOMES.name: outcomes})
    counts, new_paths = count_messages(Lake.of(routed), ALWAYS)
    return {PATHS.name: pa.concat_tables([paths, new_paths]), FINAL_COUNTS.name: counts}


def _with_happens(hops: DataFrame) -> DataFrame:
    """Fill in `happens`: a message reaches the first hop that stops it, or else all of its hops."""
    # A looping message travels on, and so can a publication of which only some copies are harmed.
    stopping = [harm.value for harm in HARMFUL if harm != Disposition.LOOPING]
    stops = F.col(DISPOSITION).isin(stopping) & (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value)
    last_hop = F.min(F.when(stops, F.col(HOP))).over(Window.partitionBy(_PUT))
    return hops.withColumn(HAPPENS, F.coalesce(F.col(HOP) <= last_hop, F.lit(True)))
