"""Keep a running listener's definition apart from its status.

A row of `listeners` has the values that the listener runs with. Where its definition differs, its
row of `definitions` has the defined value, which applies from the next start.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from clwl_spark.mq.attributes import ATTRIBUTES, effective_value
from clwl_spark.mq.read.records import SourcedRow
from clwl_spark.mq.read.values import attributes_json
from clwl_spark.mq.syntax import unquote_value
from clwl_spark.rows import Row, pick
from clwl_spark.snapshots.definitions import value_text
from clwl_spark.snapshots.qmgr_rows import RowKey, make_key
from clwl_spark.tables import DEFINITIONS, LISTENERS
from clwl_spark.tables import columns as c

DEFINED_COLUMNS: Final = {"PORT": c.PORT, "IPADDR": c.IPADDR, "CONTROL": c.CONTROL}
_DEFAULTS: Final = (0, 1414, "", "*")
"""The ways to write the default port, and all addresses."""


def as_defined(listeners: Sequence[Row], definitions: Iterable[Row]) -> list[Row]:
    """Return rows of `listeners` with the values of their definitions."""
    stored = {
        (row[c.QMGR], row[c.OBJECT]): row.get(c.ATTRIBUTES)
        for row in definitions
        if row[c.KIND] == "listener"
    }
    rows = []
    for listener in listeners:
        attributes = json.loads(stored.get((listener[c.QMGR], listener[c.LISTENER])) or "{}")
        row = dict(listener)
        for keyword, column in DEFINED_COLUMNS.items():
            if attributes.get(keyword):
                text = unquote_value(attributes[keyword])
                row[column] = int(text) if column == c.PORT else text
        rows.append(row)
    return rows


def record_definitions(rows: Mapping[RowKey, Row], stated: Iterable[SourcedRow]) -> None:
    """Store the defined values that a status hides, in place. `stated` is oldest first."""
    defined_values: dict[tuple[str, str], Row] = {}
    for row in stated:
        if row.table == LISTENERS.name and not row.knows(c.STATUS):
            key = (str(row.values[c.QMGR]), str(row.values[c.LISTENER]))
            known = pick(row.values, filter(row.knows, DEFINED_COLUMNS.values()))
            defined_values.setdefault(key, {}).update(known)

    for (qmgr, name), defined in defined_values.items():
        listener = rows.get(make_key(LISTENERS.name, qmgr, name))
        definition = rows.get(make_key(DEFINITIONS.name, qmgr, "listener", name))
        if listener and definition:
            _record_definition(listener, definition, defined)


def _record_definition(listener: Row, definition: Row, defined: Row) -> None:
    """Keep in a listener's row of `definitions` the defined values that it does not run with."""
    attributes = json.loads(definition[c.ATTRIBUTES] or "{}")
    for keyword, column in DEFINED_COLUMNS.items():
        was_hidden = attributes.pop(keyword, None)
        current = effective_value(LISTENERS.name, column, listener.get(column))
        at_next_start = effective_value(LISTENERS.name, column, defined.get(column))
        is_known = definition[c.WHOLE] or defined.get(column) is not None
        are_defaults = current in _DEFAULTS and at_next_start in _DEFAULTS
        if not is_known or current == at_next_start or are_defaults:
            continue
        if listener[c.STATUS]:
            attributes[keyword] = value_text(ATTRIBUTES[LISTENERS.name][column], at_next_start)
        elif was_hidden:  # The listener has stopped since.
            listener[column] = at_next_start
    definition[c.ATTRIBUTES] = attributes_json(attributes)
