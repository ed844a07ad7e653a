"""The view `puts` of a lake that keeps columns of the user's.

`messages.kept_values` holds each put's values as text, in one JSON object, and the table
`kept_columns` has their names and types. So a new column changes no table, and the values are
written, unloaded and expired in the same commits as their messages.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.definitions import View, all_views, shown_view
from clwl_spark.tables.loading import KEPT_COLUMNS, KEPT_NAME, KEPT_TYPE
from clwl_spark.tables.routing import KEPT_VALUES

PUTS: Final = "puts"
_MESSAGES: Final = "shown_messages"
KeptTypes = Mapping[str, str]
"""The name of each kept column, and its type as Spark writes it."""


class Dialect(NamedTuple):
    """How an engine reads a field of a JSON object, quotes a name, and calls Spark's types."""

    json_field: str
    quote: str
    types: Mapping[str, str]


SPARK: Final = Dialect("get_json_object", "`", {})
DUCKDB: Final = Dialect("json_extract_string", '"', {"timestamp": "timestamptz"})

_PUT: Final = "coalesce(qmgr, ''), coalesce(put_seq, -1), put_time, coalesce(object_name, '')"
_QUERY: Final = """\
SELECT
  {columns}
FROM (
  SELECT
    *,
    row_number() OVER (
      PARTITION BY {put}, coalesce(message_id, '')
      ORDER BY subscription, final_qmgr, dest_qmgr, disposition
    ) - 1 AS kept_place
  FROM (
{puts}
  ) AS b
) AS p
-- Puts can tie in all these columns. They are paired with their rows in turn, so that none is lost.
LEFT JOIN (
  SELECT
    qmgr, put_seq, put_time, object_name, hex(message_id) AS message_id, kept_values,
    row_number() OVER (
      PARTITION BY {put}, coalesce(hex(message_id), '')
      ORDER BY kept_values
    ) - 1 AS place,
    count(*) OVER (PARTITION BY {put}, coalesce(hex(message_id), '')) AS ties
  FROM shown_messages
) AS k
  ON coalesce(k.qmgr, '') = coalesce(p.qmgr, '') AND k.put_time = p.put_time
  AND coalesce(k.put_seq, -1) = coalesce(p.put_seq, -1)
  AND coalesce(k.object_name, '') = coalesce(p.object_name, '')
  AND coalesce(k.message_id, '') = coalesce(p.message_id, '') AND k.place = p.kept_place % k.ties
-- If MQ's record or another export has supplied the message, the user's row is a repeat.
LEFT JOIN (
  SELECT
    qmgr, put_time, object_name, hex(message_id) AS message_id,
    {repeated}
  FROM repeated_puts
  WHERE kept_values IS NOT NULL AND copies = 1
  GROUP BY qmgr, put_time, object_name, message_id
) AS r
  ON r.qmgr = p.qmgr AND r.put_time = p.put_time AND r.object_name = p.object_name
  AND r.message_id = p.message_id"""


def read_kept_types(lake: Lake) -> dict[str, str]:
    """Return the columns that a lake keeps, in the order of their names."""
    return kept_types_in(lake.in_memory(KEPT_COLUMNS.name))


def kept_types_in(rows: pa.Table) -> dict[str, str]:
    """Convert the rows of `kept_columns` to {name: type}, in the order of the names."""
    return dict(sorted((row[KEPT_NAME], row[KEPT_TYPE]) for row in rows.to_pylist()))


def views_with(kept: KeptTypes, dialect: Dialect = SPARK) -> Mapping[str, View]:
    """Return the built-in views by name, with the kept columns at the end of `puts`."""
    views = all_views()
    if not kept:
        return views
    puts = views[PUTS]
    columns = [f"p.{name}" for name in puts.columns]
    repeated = []
    # Each value comes from the put's row of `messages` (k), or else from its repeat (r).
    for position, (name, sql_type) in enumerate(kept.items()):
        path = f"'$.{name.lower()}'"
        repeated.append(f"min({dialect.json_field}(kept_values, {path})) AS value_{position}")
        text = f"coalesce({dialect.json_field}(k.kept_values, {path}), r.value_{position})"
        value = _cast(text, dialect.types.get(sql_type, sql_type).upper())
        columns.append(f"{value} AS {dialect.quote}{name}{dialect.quote}")

    # The query joins the usual `puts` (p) to those two, and selects the columns built above.
    sql = _QUERY.format(
        columns=",\n  ".join(columns), put=_PUT, puts=puts.sql, repeated=",\n    ".join(repeated)
    )
    meanings = dict.fromkeys(kept, "Your own column, from --keep-columns; null = not supplied")
    messages = shown_view(_MESSAGES, [*views[_MESSAGES].columns, KEPT_VALUES])
    puts = replace(puts, columns={**puts.columns, **meanings}, sql=sql)
    return {**views, _MESSAGES: messages, PUTS: puts}


def _cast(text: str, sql_type: str) -> str:
    """Return the SQL that converts a kept value from text to its type.

    `text` is a SQL expression. A value that another writer has damaged becomes null.
    """
    if sql_type == "BINARY":
        return f"unhex({text})"
    cast = f"TRY_CAST({text} AS {sql_type})"
    if not sql_type.startswith("DECIMAL"):
        return cast
    # A tiny decimal is written like 1E-8, which the embedded engine reads only as a double.
    return f"coalesce({cast}, TRY_CAST(TRY_CAST({text} AS DOUBLE) AS {sql_type}))"
