"""Find the subscriptions that get a publication on one queue manager.

Source: SEMANTICS 9, P19, P39.
"""

from collections.abc import Iterable
from dataclasses import astuple, dataclass
from operator import itemgetter
from typing import Final

from clwl_spark.routing.planning.topic_tree import receiving_subscriptions
from clwl_spark.snapshots.views import TopologyFrames
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import Materialize
from clwl_spark.tables import columns as c

_ARRIVAL_SCHEMA: Final = (
    f"{c.SNAPSHOT_ID} string, {c.QMGR} string, {c.OBJECT_NAME} string, {c.IS_LOCAL} boolean"
)


@dataclass(frozen=True, slots=True)
class Arrival:
    """A publication to a topic string at one queue manager; `is_local` = it was published there."""

    snapshot_id: str
    qmgr: str
    topic: str
    is_local: bool


@dataclass(frozen=True, slots=True)
class Subscription:
    """A subscription on `qmgr` that gets a publication.

    Attributes:
        topicstr: may have wildcards.
        dest: destination queue; None = unknown.
        dest_qmgr: None or blank = the subscription's own queue manager.
    """

    qmgr: str
    sub_name: str
    topicstr: str
    dest: str | None
    dest_qmgr: str | None


def find_subscribers(
    arrivals: Iterable[Arrival], topology: TopologyFrames, keep: Materialize
) -> dict[Arrival, list[Subscription]]:
    """Return the subscriptions that get each distinct publication, sorted by name.

    A publication without a subscriber has no key.
    """
    session = topology.subscriptions.sparkSession
    publications = frame_from_rows(session, map(astuple, arrivals), _ARRIVAL_SCHEMA)
    rows = receiving_subscriptions(publications, topology, keep).toPandas().to_dict("records")
    by_arrival: dict[Arrival, list[Subscription]] = {}
    for row in sorted(rows, key=itemgetter(c.SUB_NAME, c.TOPICSTR)):
        arrival = Arrival(row[c.SNAPSHOT_ID], row[c.QMGR], row[c.OBJECT_NAME], row[c.IS_LOCAL])
        subscription = Subscription(
            row[c.QMGR], row[c.SUB_NAME], row[c.TOPICSTR], row[c.DEST], row[c.DEST_QMGR]
        )
        by_arrival.setdefault(arrival, []).append(subscription)
    return by_arrival
