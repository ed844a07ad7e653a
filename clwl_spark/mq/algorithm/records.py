"""Match the routes that MQ recorded for a message with those of its plans.

Source: SEMANTICS P52.
"""

from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.compiled import internal

NO_RECORD = -1
BLANK = 0
"""The number of a name that was not recorded."""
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


@internal
def shows_route(records: Records, record: int, route: int) -> bool:
    """Return whether a record shows a route. Without a put on its sender, a delivery does."""
    if route < 0:
        return False
    puts, routes, first = records.puts, records.routes, records.first_put[record]
    is_traced = has_arrived = False
    for at in range(first, records.first_put[record + 1]):
        if puts[at, 0] == routes[route, 0]:
            is_traced = True
            if puts[at, 1] == routes[route, 1] and puts[at, 2] in (BLANK, routes[route, 2]):
                return True
        elif puts[at, 0] == puts[at, 1] == routes[route, 1]:
            has_arrived = True
    return has_arrived and not is_traced


@internal
def shown_routes(records: Records, record: int, begin: int, end: int) -> NDArray[np.int64]:
    """Return the routes in a range that a record shows, and on which a put succeeds."""
    routes, count = np.empty(end - begin, np.int64), 0
    for route in range(begin, end):
        if records.succeeds[route] and shows_route(records, record, route):
            routes[count] = route
            count += 1
    return routes[:count]


@internal
def has_reopened(records: Records, record: int, bound: int, begin: int, end: int) -> bool:
    """Return whether a record shows one of a range of routes instead of the bound one."""
    if shows_route(records, record, bound):
        return False
    return len(shown_routes(records, record, begin, end)) > 0
