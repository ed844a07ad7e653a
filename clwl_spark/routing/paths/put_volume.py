"""A put with its number of messages, as the user states it."""

from dataclasses import dataclass

from clwl_spark.mq import jms
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import ObjectType, Via


@dataclass(frozen=True, slots=True)
class PutVolume:
    """A number of messages that are put to one object on one queue manager.

    Attributes:
        object_name: a queue name, a topic string or a JMS URI.
        via: LOCAL if an application puts them, CLUSTER if they arrive over a cluster channel.
        messages: in any unit that is the same for all puts.
    """

    qmgr: str
    object_name: str
    object_qmgr: str = ""
    object_type: str = ObjectType.QUEUE.value
    via: str = Via.LOCAL.value
    messages: float = 1.0

    def __post_init__(self) -> None:
        # Replace a JMS URI in `object_name` by the name, queue manager and type that it gives.
        jms.expand_uri(self)

    def request(self, snapshot_id: str) -> Request:
        return Request(
            snapshot_id, self.qmgr, self.object_type, self.object_name, self.object_qmgr, self.via
        )
