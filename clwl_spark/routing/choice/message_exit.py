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
from clwl_spark.routing.choice.sender import ChoiceRows
from clwl_spark.routing.plans.bucket_plans import BucketPlans
from clwl_spark.routing.plans.classes import with_real_names
from clwl_spark.routing.transport.blocks import BIND_CODES, EXIT_ONLY_COLUMNS, NAMES
from clwl_spark.routing.transport.window import Payloads, Slice, Window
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

_PLAN: Final = "place of the plan"
_OF_MESSAGE: Final = (
    c.PUT_SEQ,
    c.PUT_TIME,
    c.MESSAGE_ID,
    c.OPEN_ID,
    c.GROUP_ID,
    *EXIT_ONLY_COLUMNS,
)
_OF_KEYS: Final = (
    pa.field(c.BIND, pa.int64()),
    *map(DESTINATIONS.field, (c.OPEN_ID, c.GROUP_ID, *NAMES)),
)
_OF_PLAN: Final = (c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.SNAPSHOT_ID, c.PLAN_ID)
_OF_ROUTE: Final = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CHANNEL_CLUSTER, c.IS_LOCAL)
_NO_COLUMN: Final = re.compile(r'Field "(.*)" does not exist in schema')
_BIND_NAMES: Final = {code: word for word, code in BIND_CODES.items()}


class ExitInput:
    """Looks up the columns of a window's messages for a message exit."""

    def __init__(self, slices: Sequence[Slice], payloads: Payloads) -> None:
        self._slices = {x.block: x for x in slices}
        self._payloads = payloads

    def of(self, window: Window) -> pa.Table:
        """Return an Arrow table of messages, with the columns that a user's message exit needs."""
        order = np.argsort(window.block, kind="stable")
        starts = np.flatnonzero(np.diff(window.block[order], prepend=-1))
        parts = [self._bind_columns(window, rows) for rows in np.split(order, starts[1:])]
        back = np.empty(len(order), dtype=np.int64)
        back[order] = np.arange(len(order))
        keys = pa.concat_tables(parts).take(pa.array(back))
        passed = self._payloads.lookup_columns(window, [c.MESSAGE_ID, *EXIT_ONLY_COLUMNS])
        times = pa.array(window.put_time).cast(pa.timestamp("us", "UTC"))
        put_seq = pa.array(window.put_seq)
        names = [c.PUT_SEQ, c.PUT_TIME, _PLAN, *passed.column_names, *keys.column_names]
        plan = pa.array(window.plan)
        return pa.table([put_seq, times, plan, *passed.columns, *keys.columns], names=names)

    def _bind_columns(self, window: Window, rows: NDArray[np.int64]) -> pa.Table:
        """Read the bind keys, and any real names, of some messages that are in one block."""
        block = self._slices[int(window.block[rows[0]])]
        schema = pa.schema([x for x in _OF_KEYS if x.name in block.keys.column_names])
        keys = block.keys.select(schema.names).take(pa.array(window.row[rows] - block.start))
        return keys.cast(schema)


def at_later_hops(
    messages: pa.Table, plans: BucketPlans, plan: NDArray[np.int64], at_seq: NDArray[np.int64]
) -> pa.Table:
    """Turn rows of `ExitInput` into the puts that channels make for them, where `at_seq` > 0."""
    first, later = plans.plans.take(messages[_PLAN]), plans.plans.take(plan)
    columns = {x: messages[x] for x in messages.column_names}
    of_channel = {
        c.PUT_SEQ: at_seq,
        c.BIND: BIND_CODES["AS_Q_DEF"],
        c.OPEN_ID: None,
        c.VIA: later[c.VIA],
        c.SCOPE: None,
    }
    columns |= {x: pc.if_else(at_seq == 0, columns[x], y) for x, y in of_channel.items()}
    for name in (x for x in NAMES if x in columns):
        columns[name] = pc.if_else(pc.equal(first[name], later[name]), columns[name], later[name])
    return pa.table({**columns, _PLAN: plan})


class MessageExit:
    """A user's message exit, and the name by which errors refer to it."""

    def __init__(self, reference: str, function: Callable[[pa.Table], Any]) -> None:
        self._reference = reference
        self._function = function

    def of(self, plans: BucketPlans, sender: int, messages: pa.Table) -> "_ExitChooser":
        """Return a callable that asks the user's exit to route one queue manager's messages."""
        return _ExitChooser(self, plans, sender, messages)

    def answer(self, destinations: pa.Table) -> NDArray[np.bool_]:
        """Call the user's message exit, and return whether it selects each destination.

        Raises:
            ExitFunctionError: it raises, or does not take one destination of each choice.
        """
        try:
            returned = self._function(destinations)
        except USER_ERRORS as error:
            what = f"raised {type(error).__name__}: {error}"
            if isinstance(error, KeyError) and (missing := _NO_COLUMN.search(str(error))):
                what = (
                    f"asks for column '{missing[1]}': the available columns are "
                    f"{destinations.column_names}"
                )
            raise ExitFunctionError(
                f"your message exit '{self._reference}' {what}. Correct the function, then run "
                "`clwl route` again"
            ) from error
        if returned is None:
            return np.array(destinations[IS_DEFAULT], dtype=np.bool_)
        return self._validate_result(returned, destinations)

    def _validate_result(self, returned: Any, destinations: pa.Table) -> NDArray[np.bool_]:  # noqa: ANN401
        """Convert the exit's result to flags, and check that it selects one route per message."""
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
            at = int(np.flatnonzero(counts != 1)[0])
            raise self._invalid_result_error(
                f"selected {int(counts[at])} destinations instead of one for a message (choice = "
                f"{at})"
            )
        return taken

    def _invalid_result_error(self, what: str) -> ExitFunctionError:
        """Build the error for a user's message exit that returned an invalid selection."""
        return ExitFunctionError(
            f"your message exit '{self._reference}' {what}. It must return one boolean for each "
            "row of its input table, true for exactly one destination of each message, or None "
            "to accept MQ's choices"
        )


class _ExitChooser:
    """A `sender.Chooser` that asks a message exit about one sender's messages."""

    def __init__(
        self, exit_: MessageExit, plans: BucketPlans, sender: int, messages: pa.Table
    ) -> None:
        self._exit = exit_
        self._plans = plans
        self._sender = sender
        self._messages = messages

    def __call__(self, offered: ChoiceRows) -> NDArray[np.bool_]:
        """Return whether the exit takes each destination."""
        return self._exit.answer(self._build_input(offered))

    def _build_input(self, offered: ChoiceRows) -> pa.Table:
        """Build the message exit's input table: a row per message and possible destination."""
        plans = self._plans
        messages = self._messages.take(pa.array(offered.message))
        of_plan = plans.plans.take(messages[_PLAN].combine_chunks())
        index = offered.route + int(plans.first_planned_route[self._sender])
        routes = plans.routes.take(pa.array(index))
        begins = (np.diff(offered.message, prepend=-1) != 0) | (
            np.diff(offered.copy, prepend=-1) != 0
        )
        binds = pa.array([_BIND_NAMES.get(x) for x in range(max(_BIND_NAMES) + 1)])
        columns = {
            CHOICE: pa.array(np.cumsum(begins) - 1),
            c.QMGR: pa.repeat(plans.qmgrs[self._sender], len(index)),
            **{x: messages[x] for x in _OF_MESSAGE},
            c.BIND: binds.take(messages[c.BIND].combine_chunks()),
            **{x: of_plan[x] for x in _OF_PLAN},
            **{x: routes[x] for x in _OF_ROUTE},
            c.CLWLWGHT: pa.array(plans.weight[index]),
            c.DEST_SEQ_NUMBER: pa.array(offered.number),
            c.DEST_SEQ_FACTOR: pa.array(offered.factor),
            IS_DEFAULT: pa.array(offered.is_default),
        }
        if c.OBJECT_NAME in messages.column_names:
            planned = plans.with_requests(
                pa.table({x: columns[x] for x in (c.QMGR, *_OF_PLAN, *_OF_ROUTE)})
            )
            named = with_real_names(planned, planned, messages)
            columns |= {x: named[x] for x in (*_OF_PLAN, *_OF_ROUTE)}
        return pa.table([columns[x] for x in DESTINATIONS.names], names=DESTINATIONS.names).cast(
            DESTINATIONS
        )


def load_message_exit(reference: str) -> MessageExit | None:
    """Import the user's per-message exit, `module:function[:data]`; return None if blank."""
    function = import_function(reference, "message exit", "a function of an Arrow table")
    return None if function is None else MessageExit(reference, function)
