"""Match the routes that MQ recorded for a message with those of its plans.

Source: SEMANTICS P52.
"""

from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.compiled import inlined

NO_RECORD = -1
BLANK = 0
"""The number of a name that was not recorded."""
_QMGR, _DESTINATION, _CHANNEL = range(3)
"""The columns of `Records.puts` and `Records.routes`."""
_NONE = np.zeros(0, np.int64)


class Records(NamedTuple):
    """The distinct records of some messages. Names are numbers. All is empty if there are none.

    Attributes:
        record: (messages,) the index of each one's record, or NO_RECORD.
        is_open: (messages,) its first put is ON_OPEN, whether or not it has an open_id.
        first_put: (records + 1,) each one's range in `puts`.
        puts: (puts, 3) the queue manager, destination and channel of each recorded put.
        routes: (routes, 3) the same for each route.
        succeeds: (planned routes,) a put on the route does not fail.
    """

    record: NDArray[np.int64] = _NONE
    is_open: NDArray[np.bool_] = np.zeros(0, np.bool_)
    first_put: NDArray[np.int64] = _NONE
    puts: NDArray[np.int64] = _NONE.reshape(0, 3)
    routes: NDArray[np.int64] = _NONE.reshape(0, 3)
    succeeds: NDArray[np.bool_] = np.zeros(0, np.bool_)


NO_RECORDS = Records()


@inlined
def shows_route(records: Records, record: int, route: int) -> bool:
    """Return whether a record shows that its message took a route.

    The put on the route's sender decides. If that was not recorded, a delivery on the route's
    destination is enough.
    """
    if route < 0:
        return False
    sender = records.routes[route, _QMGR]
    destination = records.routes[route, _DESTINATION]
    channel = records.routes[route, _CHANNEL]
    puts = records.puts

    has_sender_put = False
    has_arrived = False
    for put in range(records.first_put[record], records.first_put[record + 1]):
        has_destination = puts[put, _DESTINATION] == destination
        if puts[put, _QMGR] == sender:
            has_sender_put = True
            if has_destination and puts[put, _CHANNEL] in (BLANK, channel):
                return True
        elif has_destination and puts[put, _QMGR] == destination:
            has_arrived = True
    return has_arrived and not has_sender_put


@inlined
def shows_usable_route(records: Records, record: int, route: int) -> bool:
    """Return whether a record shows a planned route, and a put on that route succeeds."""
    return route >= 0 and records.succeeds[route] and shows_route(records, record, route)


@inlined
def has_reopened(records: Records, record: int, bound_route: int, begin: int, end: int) -> bool:
    """Return whether a record shows a route in `range(begin, end)` instead of the bound one."""
    if shows_route(records, record, bound_route):
        return False
    for route in range(begin, end):  # noqa: SIM110 - numba has no `any` of a generator
        if shows_usable_route(records, record, route):
            return True
    return False
