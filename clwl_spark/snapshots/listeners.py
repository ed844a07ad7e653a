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
from clwl_spark.rows import Row
from clwl_spark.snapshots.definitions import value_text
from clwl_spark.snapshots.qmgr_rows import Key
from clwl_spark.tables import DEFINITIONS, LISTENERS
from clwl_spark.tables import columns as c

DEFINED_COLUMNS: Final = {"PORT": c.PORT, "IPADDR": c.IPADDR, "CONTROL": c.CONTROL}
_DEFAULTS: Final = (0, 1414, "", "*")
"""The ways to write the default port, and all addresses."""


def as_defined(listeners: Sequence[Row], definitions: Iterable[Row]) -> list[Row]:
    """Return rows of `listeners` with the values of their definitions."""
    stored = {(x[c.QMGR], x[c.OBJECT]): x for x in definitions if x[c.KIND] == "listener"}
    rows = []
    for row in listeners:
        kept = json.loads(stored.get((row[c.QMGR], row[c.LISTENER]), {}).get(c.ATTRIBUTES) or "{}")
        texts = {y: unquote_value(kept[x]) for x, y in DEFINED_COLUMNS.items() if kept.get(x)}
        rows.append(row | {x: int(y) if x == c.PORT else y for x, y in texts.items()})
    return rows


def record_definitions(rows: Mapping[Key, Row], stated: Iterable[SourcedRow]) -> None:
    """Store the defined values that a status hides, in place. `stated` is oldest first."""
    defined: dict[Key, Row] = {}
    for x in stated:
        if x.table == LISTENERS.name and not x.knows(c.STATUS):
            values = defined.setdefault((x.values[c.QMGR], x.values[c.LISTENER]), {})
            values.update({y: x.values[y] for y in DEFINED_COLUMNS.values() if x.knows(y)})
    for (qmgr, name), values in defined.items():
        running = rows.get((LISTENERS.name, qmgr, name))
        if not (running and (stored := rows.get((DEFINITIONS.name, qmgr, "listener", name)))):
            continue
        kept = json.loads(stored[c.ATTRIBUTES] or "{}")
        for keyword, column in DEFINED_COLUMNS.items():
            was_hidden = kept.pop(keyword, None)
            now, later = (
                effective_value(LISTENERS.name, column, x.get(column)) for x in (running, values)
            )
            is_known = stored[c.WHOLE] or values.get(column) is not None
            if is_known and now != later and not (now in _DEFAULTS and later in _DEFAULTS):
                if running[c.STATUS]:
                    kept[keyword] = value_text(ATTRIBUTES[LISTENERS.name][column], later)
                elif was_hidden:  # The listener has stopped since.
                    running[column] = later
        stored[c.ATTRIBUTES] = attributes_json(kept)
