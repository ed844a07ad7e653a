"""Traffic as requests with how many messages each has: what questions about load are asked of."""

from dataclasses import dataclass
from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq import jms
from clwl_spark.mq.algorithm.request import REQUEST, Request
from clwl_spark.mq.vocabulary import Bind, ObjectType, RejectError, Via
from clwl_spark.planning.plans import plan_id
from clwl_spark.routing.intake.by_spark import with_requests
from clwl_spark.routing.intake.duplicates import KEY
from clwl_spark.snapshots.catalog import Pin
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import MESSAGES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c

MESSAGES_OF: Final = "messages"
AS_Q_DEF: Final = "as_q_def"
"""Those of the messages whose binding is left to the queue's DEFBIND."""
_EVER: Final = -(2**62)
_PLACE: Final = "place"


@dataclass(frozen=True, slots=True)
class PutVolume:
    """So many messages that a queue manager's applications put to an object.

    Attributes:
        qmgr: where they are put.
        object_name: queue name, or topic string.
        object_qmgr: object queue manager; blank = none named.
        object_type: QUEUE or TOPIC.
        via: LOCAL = put by an application, CLUSTER = received over a cluster channel.
        messages: how many, in any unit that is the same for all.
    """

    qmgr: str
    object_name: str
    object_qmgr: str = ""
    object_type: str = ObjectType.QUEUE.value
    via: str = Via.LOCAL.value
    messages: float = 1.0

    def __post_init__(self) -> None:
        jms.expand_uri(self)

    def request(self, snapshot_id: str) -> Request:
        """What is asked for in a snapshot."""
        return Request(
            snapshot_id, self.qmgr, self.object_type, self.object_name, self.object_qmgr, self.via
        )


def traffic_of_lake(lake: TableSource, snapshot_id: str) -> DataFrame:
    """All messages of the lake as if they were put while a snapshot is in force.

    Grain: one row per distinct request: (plan_id, *REQUEST, messages, as_q_def). Messages that
    routing would reject are left out, and so are the copies that it has set aside as duplicates.
    """
    counted = routable_messages(lake, snapshot_id).groupBy(*REQUEST)
    by_default = F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value)) == Bind.AS_Q_DEF.value
    sums = {MESSAGES_OF: F.count(F.lit(1)), AS_Q_DEF: F.count_if(by_default)}
    summed = counted.agg(*(x.cast("double").alias(name) for name, x in sums.items()))
    return summed.select(plan_id().alias(c.PLAN_ID), *REQUEST, *sums)


def routable_messages(lake: TableSource, snapshot_id: str) -> DataFrame:
    """Return the messages that `traffic_of_lake` counts, each with its request."""
    messages = with_requests(lake.read(MESSAGES.name), [Pin(snapshot_id, _EVER)])
    return _once(lake, messages.where(F.col(c.ERROR).isNull()))


def copies_set_aside(lake: TableSource) -> DataFrame:
    """The rows of `rejected_messages` that routing has set aside as duplicates."""
    rejected = lake.read_or_empty(REJECTED_MESSAGES.name)
    return rejected.where(F.col(c.ERROR) == RejectError.DUPLICATE.value)


def _once(lake: TableSource, messages: DataFrame) -> DataFrame:
    """Messages, with one row of each of which a copy was set aside."""
    again = copies_set_aside(lake)
    if again.isEmpty():
        return messages
    message_id = F.coalesce(c.MESSAGE_ID, F.lit(b""))
    named = messages.withColumn(c.MESSAGE_ID, message_id)
    keys = again.withColumn(c.MESSAGE_ID, message_id).select(*KEY)
    place = F.row_number().over(Window.partitionBy(*KEY).orderBy(c.PUT_TIME, *REQUEST, c.BIND))
    copies = named.join(keys, list(KEY), "left_semi").withColumn(_PLACE, place)
    first = copies.where(F.col(_PLACE) == 1).drop(_PLACE)
    return named.join(keys, list(KEY), "left_anti").unionByName(first)
