"""All that routing needs to know of one queue manager, as one row of data that joins the stream.

This module defines that document and reads it. `facts_in_memory` builds it.

Source: SEMANTICS 5 (CLWLMRUC, resets), 7 (transmission queues).
"""

from collections.abc import Mapping
from typing import Any, Final

from pydantic_core import from_json
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.transmit import TransmissionQueues
from clwl_spark.mq.vocabulary import ChannelType, DefaultTransmissionQueue, QueueType, Usage
from clwl_spark.planning.names import NAME, own_definitions
from clwl_spark.snapshots.views import VIEW_KEY, VIEWER, TopologyFrames, viewers
from clwl_spark.tables import columns as c

FACTS: Final = "facts"
PLANS: Final = "plans"
ROUTES: Final = "routes"
SENDERS: Final = "senders"
RESETS: Final = "resets"
DEFINITIONS: Final = "definitions"
CURRENT: Final = "current"
CHOICES: Final = "choices"
BY_FACTOR: Final = "by_factor"
AVAILABLE: Final = "available"
"""Pairs of a snapshot's position and the sender's `available_channels` from there on."""
STEPS: Final = "steps"
STEP_COLUMNS: Final = (c.PLAN_ID, "since", "to")
"""Another plan takes a plan's place from a microsecond on, until the next one does."""
PLAN_COLUMNS: Final = (
    c.PLAN_ID,
    c.SNAPSHOT_ID,
    c.OBJECT_TYPE,
    c.OBJECT_NAME,
    c.OBJECT_QMGR,
    c.KIND,
    c.REASON,
    c.RESOLVED_OBJECT,
    c.RESOLVED_QMGR,
    c.BIND_DEFAULT,
    c.XMITQ,
    CHOICES,
)
ROUTE_COLUMNS: Final = (
    c.PLAN_ID,
    c.CHOICE,
    c.DEST_QMGR,
    c.DEST_OBJECT,
    c.CHANNEL,
    c.IS_ALIAS,
    c.CHANNEL_CLUSTER,
    c.IS_LOCAL,
    c.CLWLWGHT,
    c.PUT_REASON,
)
CURRENT_COLUMNS: Final = (c.CHANNEL, c.REMOTE_QMGR, c.XMITQ)


def senders(view_keys: DataFrame, topology: TopologyFrames) -> DataFrame:
    """What each queue manager has to do with routes beyond the plans.

    Args:
        view_keys: (snapshot_id, viewer), distinct.
        topology: the tables.

    Grain: one row per (snapshot_id, viewer): CLWLMRUC, DEFCLXQ, the transmission queues with a
    CLCHNAME, and the transmission queues that channels are associated with now.
    """
    return senders_among(viewers(view_keys, topology), topology)


def senders_among(known: DataFrame, topology: TopologyFrames) -> DataFrame:
    """As `senders`, of queue managers of which `viewers` is known."""
    queues = own_definitions(known, topology).where(
        (F.col(c.USAGE) == Usage.XMITQ.value)
        & (F.col(c.CLCHNAME) != "")
        & (F.col(c.QTYPE) != QueueType.QMODEL.value)
    )
    defined = queues.groupBy(*VIEW_KEY).agg(
        F.collect_list(F.struct(NAME, c.CLCHNAME)).alias(DEFINITIONS)
    )
    associated = topology.channel_status.where(
        (F.col(c.CHLTYPE) == ChannelType.CLUSSDR.value) & (F.col(c.XMITQ) != "")
    )
    current = associated.groupBy(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).agg(
        F.collect_list(F.struct(*CURRENT_COLUMNS)).alias(CURRENT)
    )
    return (
        known.select(*VIEW_KEY, c.CLWLMRUC, c.DEFCLXQ)
        .join(defined, list(VIEW_KEY), "left")
        .join(current, list(VIEW_KEY), "left")
    )


def transmission_queues(sender: Mapping[str, Any]) -> TransmissionQueues:
    """What a row of `senders` says of transmission queues."""
    return TransmissionQueues(
        defclxq=sender.get(c.DEFCLXQ) or DefaultTransmissionQueue.SCTQ.value,
        definitions=[(x[NAME], x[c.CLCHNAME]) for x in sender.get(DEFINITIONS) or ()],
        current={(x[c.CHANNEL], x[c.REMOTE_QMGR]): x[c.XMITQ] for x in sender.get(CURRENT) or ()},
    )


def read_document(document: str | None) -> dict[str, Any]:
    """The lists of a document of `facts_in_memory`; None = of a queue manager without plans.

    PLANS and ROUTES are there always, with all their columns.
    """
    lists: dict[str, Any] = from_json(document) if document else {}
    columns = {PLANS: PLAN_COLUMNS, ROUTES: ROUTE_COLUMNS}
    return lists | {x: lists.get(x) or {name: [] for name in names} for x, names in columns.items()}
