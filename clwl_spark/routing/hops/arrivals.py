"""The outcomes of one hop that continue, as the messages of the next hop.

Order: what one queue manager sends arrives in the order of its put_seq there; between senders, the
greatest put_time that a sender has reached decides. Transit takes no time: a message keeps its
put_time, which picks its snapshot among those that are valid when the hop is routed. It is put with
the DEFBIND of what it meets, since the channel and not the application opens the queue. No arrival
has an open_id: each is an open of its own, or where these are shared (`Semantics.null_open_id`),
arrivals to one object are of one that the queue manager's channels keep. A group stays one.
A message that was bound on open or on its group arrives with its destination as the object queue
manager, so the destination does not choose again (SEMANTICS 6).
"""

from collections.abc import Sequence

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import Bind
from clwl_spark.routing.hops.followed import NEXT_ARRIVAL, NEXT_PUT, Followed
from clwl_spark.routing.hops.tickets import ARRIVAL, ORIGIN, no_trail
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import AT_QMGR, AT_SEQ


def arrivals(found: Followed, after: int, passed: Sequence[str] = ()) -> DataFrame:
    """Return the next hop's `messages` with their `ORIGIN`, numbered from `after` + 1."""
    # Equal put_seq, which only a first put has: by message_id (SEMANTICS P25), then as routed.
    in_order = (AT_SEQ, F.coalesce(F.col(c.MESSAGE_ID), no_trail()), c.PUT_TIME, c.PLAN_ID)
    of_sender = Window.partitionBy(AT_QMGR).orderBy(*in_order)
    arrived = F.max(c.PUT_TIME).over(of_sender.rowsBetween(Window.unboundedPreceding, 0))
    going = found.rows.where(F.col(NEXT_PUT[c.QMGR]).isNotNull())
    going = going.withColumns({"arrived": arrived, "sent": F.row_number().over(of_sender)})
    order = Window.partitionBy(NEXT_PUT[c.QMGR]).orderBy("arrived", AT_QMGR, "sent")
    columns = {
        **{x.name: F.lit(None).cast(x.type) for x in MESSAGES.columns},
        **{name: F.col(x) for name, x in NEXT_PUT.items()},
        # Options without values stay out of the sorts, where a null costs as much as a value.
        **{x: F.col(x) for x in (c.PUT_TIME, *found.options, *passed)},
        c.PUT_SEQ: F.lit(after).cast("bigint") + F.row_number().over(order),
        **{y: F.col(NEXT_ARRIVAL if x == ARRIVAL else x) for x, y in ORIGIN.items()},
        c.BIND: F.lit(Bind.AS_Q_DEF.value),
    }
    return going.select(*(x.alias(name) for name, x in columns.items()))
