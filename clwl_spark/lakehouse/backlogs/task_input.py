"""Turn the rows that a slice's task receives into one row for each message.

The task receives two kinds of rows: each message's outcome, and its row of `messages` with the
options that `outcomes` lacks.
"""

from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import FIRST_NAMES, MESSAGE_KEY
from clwl_spark.tables.counts import PATH_ID
from clwl_spark.tables.routing import OPTIONS

PUT: Final = "put_key"
"""The hash that a message's outcome has in common with its row of `messages`."""
KEY: Final = "message_key"
"""The hash by which a held message is found. It is null in a row of `messages`."""
OWN_COLUMNS: Final = (*MESSAGE_KEY, *FIRST_NAMES, *OPTIONS, PATH_ID)
"""The columns of `held_messages` that come from the outcome."""
_OF_MESSAGES: Final = (c.GROUP_ID, c.LOGICAL_ORDER, c.RECORDED_ROUTE)
_PUT_ORDER: Final = (c.PUT_TIME, c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, PATH_ID, KEY)


def read_affected(rows: pa.Table) -> pa.Table:
    """Return the messages in the order of their puts, with KEY, PUT and all their options."""
    messages = rows.select([KEY, PUT, *OWN_COLUMNS]).filter(rows[KEY].is_valid())
    messages = messages.sort_by([(name, "ascending") for name in _PUT_ORDER])

    # If several rows of `messages` have the same PUT, nothing shows which belongs to which outcome.
    # So all get the greatest value of each option.
    options = rows.select([PUT, *_OF_MESSAGES]).filter(rows[KEY].is_null())
    greatest = [(name, "max") for name in _OF_MESSAGES]
    options = options.group_by(PUT, use_threads=False).aggregate(greatest)
    options = options.take(pc.index_in(messages[PUT], options[PUT]))
    for name in _OF_MESSAGES:
        messages = messages.append_column(name, options[f"{name}_max"])
    return messages
