"""The message exit: a user's function that sees each choice and may pick another destination.

The function takes an Arrow table and returns which rows to take. The table has a row for each
destination of each choice. A row has the message's columns, the destination's, the sequence number
and factor of its channel, and whether the algorithm chose it.

Source: Hughson's deck, "Workload management features"; SEMANTICS 5 (DestSeqNumber, DestSeqFactor).
"""

import re
from collections.abc import Callable, Sequence
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.errors import ExitFunctionError
from clwl_spark.routing.arrow_rows import columns_of, names_in
from clwl_spark.routing.choice.exit_rounds import ChoiceRows
from clwl_spark.routing.plans.bucket_plans import BucketPlans
from clwl_spark.routing.plans.classes import with_real_names
from clwl_spark.routing.transport.blocks import BIND_CODES, EXIT_ONLY_COLUMNS, NAMES
from clwl_spark.routing.transport.window import Payloads, Slice, Window, in_window_order
from clwl_spark.rules.function_references import USER_ERRORS, import_function
from clwl_spark.tables import columns as c

CHOICE: Final = "choice"
IS_DEFAULT: Final = "is_default"
DESTINATIONS: Final = pa.schema(
    [
        (CHOICE, pa.int64()),
        (c.QMGR, pa.string()),
        (c.PUT_SEQ, pa.int64()),
        (c.MESSAGE_ID, pa.binary()),
        (c.PUT_TIME, pa.timestamp("us", "UTC")),
        (c.OBJECT_TYPE, pa.string()),
        (c.OBJECT_NAME, pa.string()),
        (c.OBJECT_QMGR, pa.string()),
        (c.BIND, pa.string()),
        (c.OPEN_ID, pa.int64()),
        (c.GROUP_ID, pa.binary()),
        (c.LOGICAL_ORDER, pa.bool_()),
        (c.VIA, pa.string()),
        (c.PERSISTENT, pa.bool_()),
        (c.MSG_LENGTH, pa.int32()),
        (c.SCOPE, pa.string()),
        (c.SNAPSHOT_ID, pa.string()),
        (c.PLAN_ID, pa.int64()),
        (c.DEST_QMGR, pa.string()),
        (c.DEST_OBJECT, pa.string()),
        (c.CHANNEL, pa.string()),
        (c.CHANNEL_CLUSTER, pa.string()),
        (c.IS_LOCAL, pa.bool_()),
        (c.CLWLWGHT, pa.int64()),
        (c.DEST_SEQ_NUMBER, pa.int64()),
        (c.DEST_SEQ_FACTOR, pa.int64()),
        (IS_DEFAULT, pa.bool_()),
    ]
)
"""An exit's input: a row per destination of a choice. Choices count from 0 in each table."""

_PLAN: Final = "plan_index"
_OF_MESSAGE: Final = (
    c.PUT_SEQ,
    c.PUT_TIME,
    c.MESSAGE_ID,
    c.OPEN_ID,
    c.GROUP_ID,
    *EXIT_ONLY_COLUMNS,
)
_OF_KEYS: Final = pa.schema(
    [(c.BIND, pa.int64()), *map(DESTINATIONS.field, (c.OPEN_ID, c.GROUP_ID, *NAMES))]
)
_OF_PLAN: Final = (c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.SNAPSHOT_ID, c.PLAN_ID)
_OF_ROUTE: Final = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CHANNEL_CLUSTER, c.IS_LOCAL)
_NO_COLUMN: Final = re.compile(r'Field "(.*)" does not exist in schema')
_BIND_NAMES: Final = sorted(BIND_CODES, key=BIND_CODES.__getitem__)
"""The name of each bind option, at the position of its code."""


class ExitInput:
    """Looks up the columns of a window's messages for a message exit."""

    def __init__(self, slices: Sequence[Slice], payloads: Payloads) -> None:
        self._slices = {part.block: part for part in slices}
        self._payloads = payloads

    def of(self, window: Window) -> pa.Table:
        """Return a row per message, with the columns that a message exit needs."""
        groups = window.indexes_by_block()
        keys = in_window_order([self._bind_columns(window, group) for group in groups], groups)
        carried = self._payloads.lookup_columns(window, [c.MESSAGE_ID, *EXIT_ONLY_COLUMNS])
        put_time = pa.array(window.put_time).cast(pa.timestamp("us", "UTC"))
        columns = {c.PUT_SEQ: window.put_seq, c.PUT_TIME: put_time, _PLAN: window.plan}
        return pa.table(columns | columns_of(carried) | columns_of(keys))

    def _bind_columns(self, window: Window, indexes: NDArray[np.int64]) -> pa.Table:
        """Read the bind keys, and any real names, of some messages that are in one block."""
        part = self._slices[int(window.block[indexes[0]])]
        schema = pa.schema(map(_OF_KEYS.field, names_in(part.keys, _OF_KEYS.names)))
        rows = window.row[indexes] - part.start
        return part.keys.select(schema.names).take(pa.array(rows)).cast(schema)


def at_later_hops(
    messages: pa.Table, plans: BucketPlans, plan: NDArray[np.int64], at_seq: NDArray[np.int64]
) -> pa.Table:
    """Turn rows of `ExitInput` into the puts that channels make for those messages.

    Args:
        plan: the plan of each row's put.
        at_seq: the number of its arrival; 0 for a first put, whose row stays as it is.
    """
    first_plans = plans.plans.take(messages[_PLAN])
    later_plans = plans.plans.take(plan)
    columns = columns_of(messages)
    columns[_PLAN] = plan

    channel_put = {
        c.PUT_SEQ: at_seq,
        c.BIND: BIND_CODES["AS_Q_DEF"],
        c.OPEN_ID: None,
        c.VIA: later_plans[c.VIA],
        c.SCOPE: None,
    }
    for name, value in channel_put.items():
        columns[name] = pc.if_else(at_seq == 0, columns[name], value)

    # A name that has not changed since the first put may be a placeholder for the real one.
    for name in names_in(messages, NAMES):
        is_unchanged = pc.equal(first_plans[name], later_plans[name])
        columns[name] = pc.if_else(is_unchanged, columns[name], later_plans[name])
    return pa.table(columns)


class MessageExit:
    """A user's message exit, and the name by which errors refer to it."""

    def __init__(self, reference: str, function: Callable[[pa.Table], Any]) -> None:
        self._reference = reference
        self._function = function

    def choose(
        self, plans: BucketPlans, sender: int, puts: pa.Table, offered: ChoiceRows
    ) -> NDArray[np.bool_]:
        """Return whether the exit takes each destination on offer to one sender's `puts`."""
        messages = puts.take(offered.message)
        route_index = offered.route + int(plans.first_planned_route[sender])
        planned = pa.table(
            {
                c.QMGR: pa.repeat(plans.qmgrs[sender], len(route_index)),
                **columns_of(plans.plans.select(_OF_PLAN).take(messages[_PLAN])),
                **columns_of(plans.routes.select(_OF_ROUTE).take(route_index)),
            }
        )
        if c.OBJECT_NAME in messages.column_names:  # The plans are for classes of names.
            planned = plans.with_requests(planned)
            planned = with_real_names(planned, planned, messages)

        begins_message = np.diff(offered.message, prepend=-1) != 0
        begins_copy = np.diff(offered.copy, prepend=-1) != 0
        columns = {
            **columns_of(planned),
            **columns_of(messages.select(_OF_MESSAGE)),
            CHOICE: np.cumsum(begins_message | begins_copy) - 1,
            c.BIND: pa.array(_BIND_NAMES).take(messages[c.BIND]),
            c.CLWLWGHT: plans.weight[route_index],
            c.DEST_SEQ_NUMBER: offered.number,
            c.DEST_SEQ_FACTOR: offered.factor,
            IS_DEFAULT: offered.is_default,
        }
        return self.answer(pa.table(columns).select(DESTINATIONS.names).cast(DESTINATIONS))

    def answer(self, destinations: pa.Table) -> NDArray[np.bool_]:
        """Call the user's message exit, and return whether it selects each destination.

        Raises:
            ExitFunctionError: it raises, or does not take one destination of each choice.
        """
        try:
            returned = self._function(destinations)
        except USER_ERRORS as error:
            problem = f"raised {type(error).__name__}: {error}"
            if isinstance(error, KeyError) and (missing := _NO_COLUMN.search(str(error))):
                available = destinations.column_names
                problem = f"asks for column '{missing[1]}': the available columns are {available}"
            raise ExitFunctionError(
                f"your message exit '{self._reference}' {problem}. Correct the function, then run "
                "`clwl route` again"
            ) from error
        if returned is None:
            return np.array(destinations[IS_DEFAULT], dtype=np.bool_)
        return self._validate_result(returned, destinations)

    def _validate_result(self, returned: Any, destinations: pa.Table) -> NDArray[np.bool_]:  # noqa: ANN401
        column = returned.combine_chunks() if isinstance(returned, pa.ChunkedArray) else returned
        try:
            taken = np.array(pc.fill_null(pa.array(column), False), dtype=np.bool_)
        except (pa.ArrowException, TypeError, ValueError) as error:
            raise self._invalid_result_error(
                f"returned {type(returned).__name__} instead of an array of booleans"
            ) from error
        if len(taken) != destinations.num_rows:
            raise self._invalid_result_error(
                f"returned {len(taken)} booleans for a table of {destinations.num_rows} rows"
            )
        choice = destinations[CHOICE].to_numpy()
        counts = np.bincount(choice[taken], minlength=int(choice[-1]) + 1)
        if (counts != 1).any():
            wrong_choice = int(np.flatnonzero(counts != 1)[0])
            raise self._invalid_result_error(
                f"selected {int(counts[wrong_choice])} destinations instead of one for a message "
                f"(choice = {wrong_choice})"
            )
        return taken

    def _invalid_result_error(self, what: str) -> ExitFunctionError:
        return ExitFunctionError(
            f"your message exit '{self._reference}' {what}. It must return one boolean for each "
            "row of its input table, true for exactly one destination of each message, or None "
            "to accept MQ's choices"
        )


def load_message_exit(reference: str) -> MessageExit | None:
    """Import the user's per-message exit, `module:function[:data]`; return None if blank."""
    function = import_function(reference, "message exit", "a function of an Arrow table")
    return None if function is None else MessageExit(reference, function)
