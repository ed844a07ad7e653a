"""The cluster workload exit: a function of yours that eliminates destinations after rule 2.

MQ passes structures to an exit. Your function gets a DataFrame with one row per destination:

| MQ fields | columns |
|---|---|
| MQWXP: QName, QMgrName | object_name, object_qmgr; resolved: resolved_object, resolved_qmgr |
| MQWXP: Flags (PUT_BY_CLUSTER_CHL), CLWLMRUChannels, ExitData | via, clwlmruc, second argument |
| MQWDR: QMgrName, QMgrIdentifier, QMgrFlags (repository) | dest_qmgr, qmid, qmtype |
| MQWDR: ChannelState, DestSeqNumber, DestSeqFactor | status, dest_seq_number, dest_seq_factor |
| MQWDR: the channel's MQCD | channel, conname, channel_rank, channel_prty, netprty, clwlwght |
| MQWQR: QName, QType, DefBind, InhibitPut | dest_object, qtype, defbind, put_enabled |
| MQWQR: QFlags (LOCAL_Q, CLWL_USEQ_ANY) | is_local, clwluseq |
| MQWQR: CLWLQueueRank, CLWLQueuePriority | queue_rank, queue_prty |
| MQWCR: ClusterName | instance_cluster, channel_cluster |

Each row also has snapshot_id, qmgr (the putting queue manager), object_type, kind, suspended and
status_tier. The MQWQR columns are null unless kind is QUEUE, because MQ passes no queues then.
dest_seq_number and dest_seq_factor are always null, because the exit is called once per request,
before any of its messages are routed.

Return the rows to keep. Adding a row or changing a column that identifies a destination is an
error. Changes to other columns are ignored.

Source: SEMANTICS 4, row "exit"; P26; Hughson's deck, "Workload management features".
"""

from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import ExitFunctionError
from clwl_spark.mq.algorithm.rules import EXIT
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.vocabulary import PlanKind
from clwl_spark.rules.function_references import USER_ERRORS, import_function
from clwl_spark.rules.marking import CHOICE_KEY, ROUTE_ORDER, Rule, eliminate, in_play
from clwl_spark.snapshots.views import DEFAULT_OBSERVER, VIEWER, TopologyFrames
from clwl_spark.spark.embedded import missing_jvm_hint
from clwl_spark.spark.frames import greatest_by
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.spark.session_copies import in_session, origin_of
from clwl_spark.tables import columns as c

_ROW_KEY = (*CHOICE_KEY, *ROUTE_ORDER, c.INSTANCE_CLUSTER, c.CHANNEL_CLUSTER)
_KEPT = "kept_by_exit"
_REQUEST: Final = (
    c.SNAPSHOT_ID,
    c.QMGR,
    c.OBJECT_TYPE,
    c.OBJECT_NAME,
    c.OBJECT_QMGR,
    c.VIA,
    c.RESOLVED_OBJECT,
    c.RESOLVED_QMGR,
)


def keep_what_exit_keeps(exit_function: Rule) -> Rule:
    """Wrap an exit as a rule. The exit gets the remaining candidates and returns those to keep.

    Raises:
        ExitFunctionError: when the rule runs, if the exit returns anything but input rows.
    """

    def rule(candidates: DataFrame) -> DataFrame:
        remaining = candidates.where(in_play())
        kept: object = exit_function(remaining)
        if not isinstance(kept, DataFrame) or not set(_ROW_KEY) <= set(kept.columns):
            raise ExitFunctionError(
                "your cluster workload exit must return a DataFrame with the columns "
                f"{list(_ROW_KEY)}. Return the rows that it receives, without the destinations "
                "to eliminate"
            )
        kept = in_session(kept, candidates.sparkSession)
        destinations = checkpoint(kept.select(*_ROW_KEY).distinct())
        _check_subset(destinations, remaining)
        marked = destinations.withColumn(_KEPT, F.lit(True))
        joined = candidates.join(marked, on=list(_ROW_KEY), how="left")
        return eliminate(joined, F.col(_KEPT).isNull(), EXIT).drop(_KEPT)

    return rule


def _check_subset(kept: DataFrame, offered: DataFrame) -> None:
    other = kept.join(offered.select(*_ROW_KEY), list(_ROW_KEY), "left_anti").first()
    if other is not None:
        raise ExitFunctionError(
            "your cluster workload exit returned a destination that was not in its input: "
            f"{other[c.DEST_OBJECT]} on {other[c.DEST_QMGR]}, over channel {other[c.CHANNEL]} in "
            f"cluster {other[c.CHANNEL_CLUSTER]}. An exit may only remove rows, not add or change "
            "them"
        )


def with_exit_columns(
    exit_function: Rule, plans: DataFrame, senders: DataFrame, topology: TopologyFrames
) -> Rule:
    """Wrap an exit so that its input also has request, queue manager, channel and queue attributes.

    Args:
        plans: the requests with resolved_object and resolved_qmgr, by plan_id.
        senders: the result of `describe_viewers`.
    """
    of_sender = senders.select(c.SNAPSHOT_ID, F.col(VIEWER).alias(c.QMGR), c.CLWLMRUC)
    requests = plans.select(c.PLAN_ID, *_REQUEST).join(of_sender, [c.SNAPSHOT_ID, c.QMGR], "left")
    qmgrs = _object_attributes(topology.queue_managers, {c.QMGR: c.DEST_QMGR}, (c.QMID,))
    channels = _object_attributes(
        topology.cluster_channels,
        {c.QMGR: c.DEST_QMGR, c.CHANNEL: c.CHANNEL, c.CLUSTER: c.CHANNEL_CLUSTER},
        (c.CONNAME, c.QMTYPE),
    )
    queues = _object_attributes(
        topology.queues,
        {c.QMGR: c.DEST_QMGR, c.QUEUE: c.DEST_OBJECT, c.CLUSTER: c.INSTANCE_CLUSTER},
        (c.QTYPE, c.DEFBIND, c.CLWLUSEQ),
    ).withColumn(c.KIND, F.lit(PlanKind.QUEUE.value))

    def rule(candidates: DataFrame) -> DataFrame:
        frame = candidates.join(requests, c.PLAN_ID)
        for attributes in (qmgrs, channels, queues):
            shared = among(attributes.columns, frame.columns)
            frame = frame.join(attributes, shared, "left")
        unknown = dict.fromkeys((c.DEST_SEQ_NUMBER, c.DEST_SEQ_FACTOR), F.lit(None).cast("bigint"))
        # An exit may make a view of its input, and query that in the user's session.
        return exit_function(in_session(frame.withColumns(unknown), origin_of(frame.sparkSession)))

    return rule


def load_exit(reference: str) -> Rule | None:
    """Import the exit named `module:function` or `module:function:data`; return None if blank.

    The data corresponds to CLWLDATA and is passed as the function's second argument.
    """
    function = import_function(reference, "exit", "a function DataFrame -> DataFrame")
    return None if function is None else _with_named_errors(reference, function)


def _with_named_errors(reference: str, exit_function: Rule) -> Rule:

    def rule(destinations: DataFrame) -> DataFrame:
        try:
            kept = exit_function(destinations)
            if isinstance(kept, DataFrame):
                # Connect looks for a column no sooner than this.
                kept.columns  # noqa: B018
        except USER_ERRORS as error:
            problem = f"exit '{reference}' raised {type(error).__name__}: {str(error).rstrip('.')}"
            hint = missing_jvm_hint(destinations.sparkSession)
            raise ExitFunctionError(problem + hint) from error
        return kept

    return rule


def _object_attributes(
    table: DataFrame, key: dict[str, str], columns: tuple[str, ...]
) -> DataFrame:
    """Select each MQ object's attributes from its definition, or else from any DISPLAY of it.

    Grain: one row per (snapshot_id, key), with the key's columns renamed.
    """
    best = greatest_by(F.struct(*columns), F.col(c.OBSERVER) == DEFAULT_OBSERVER, c.OBSERVER)
    return (
        table.groupBy(c.SNAPSHOT_ID, *(F.col(x).alias(name) for x, name in key.items()))
        .agg(best.alias("told"))
        .select(c.SNAPSHOT_ID, *key.values(), "told.*")
    )
