"""List what routing does not model in a snapshot: attributes, and DISPLAY commands that failed."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import functions as F

from clwl_spark.mq.attributes import ATTRIBUTES, OBJECT_TABLES, Role, columns_with_role
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import collect_dicts
from clwl_spark.tables import TABLES, VIEWS
from clwl_spark.tables import columns as c

_MAX_CAVEAT_ROWS: Final = 100_000
_ONLY_PUBLICATIONS: Final = frozenset({c.PSMODE, c.PSCLUS, c.PARENT})
_TABLES_WITH_CAVEATS: Final = [
    table for table in OBJECT_TABLES if columns_with_role(table, Role.CAVEAT)
]


@dataclass(frozen=True, slots=True)
class Caveat:
    """Something that routing does not model, and that can change the answers about an object.

    Attributes:
        qmgr: the queue manager that owns the object.
        kind: QMGR, QUEUE, TOPIC, SUB or CHANNEL.
        name: the object's name; for QMGR, the queue manager's.
        attribute: the MQSC keyword, or DISPLAY for a command that MQ refused.
        value: the attribute's value; for DISPLAY, the tables that the commands would have filled.
        applies_to: TOPIC if it affects only publications, else None.
        text: a sentence for the user.
    """

    qmgr: str
    kind: str
    name: str
    attribute: str
    value: str
    applies_to: ObjectType | None
    text: str


def read_caveats(source: TableSource, snapshot_id: str) -> list[Caveat]:
    """List a snapshot's warnings about unmodelled attributes and refused DISPLAY commands."""
    caveats: set[Caveat] = set()
    for table in _TABLES_WITH_CAVEATS:
        caveats.update(_attribute_caveats(source, snapshot_id, table))
    caveats.update(_refusal_caveats(source, snapshot_id))
    return sorted(caveats, key=lambda caveat: (caveat.qmgr, caveat.text))


def caveats_for(
    caveats: Iterable[Caveat], objects: Collection[tuple[str, str, str]], object_type: str
) -> list[str]:
    """Return the warnings about unmodelled attributes of the objects on a message's path.

    Args:
        objects: (qmgr, kind, name) of each object, as in `Caveat`.
        object_type: QUEUE for a put, TOPIC for a publication.
    """
    return [
        caveat.text
        for caveat in caveats
        if caveat.applies_to in (None, object_type)
        and (caveat.qmgr, caveat.kind, caveat.name) in objects
    ]


def _attribute_caveats(source: TableSource, snapshot_id: str, table: str) -> Iterator[Caveat]:
    kind = OBJECT_TABLES[table].kind.upper()
    name_column = OBJECT_TABLES[table].name
    rows = _read_unmodelled_attributes(source, snapshot_id, table)
    for column in columns_with_role(table, Role.CAVEAT):
        if rows[column].null_count == rows.num_rows:
            continue
        attribute = ATTRIBUTES[table][column]
        applies_to = ObjectType.TOPIC if column in _ONLY_PUBLICATIONS else None
        for row in rows.filter(pc.field(column) != "").to_pylist():
            qmgr = row[c.QMGR]
            name = row[name_column]
            value = row[column]
            subject = qmgr if kind == "QMGR" else f"{kind}({name}) on {qmgr}"
            text = f"{subject} has {attribute.keyword}({value}): {attribute.effect}."
            yield Caveat(qmgr, kind, name, attribute.keyword, value, applies_to, text)


def _read_unmodelled_attributes(source: TableSource, snapshot_id: str, table: str) -> pa.Table:
    attributes = columns_with_role(table, Role.CAVEAT)
    # In `queue_managers`, the owner is also the name.
    columns = list(dict.fromkeys((c.QMGR, OBJECT_TABLES[table].name, *attributes)))
    rows = source.few_in_memory(
        table, c.SNAPSHOT_ID, [snapshot_id], _MAX_CAVEAT_ROWS, names=columns
    )
    if rows is not None:
        return rows

    # The table is large, so collect only the objects that set one of the attributes.
    objects = source.read_or_empty(table, c.SNAPSHOT_ID, [snapshot_id]).select(*columns)
    flagged = objects.where(F.concat_ws("", *attributes) != "").distinct()
    return pa.Table.from_pylist(collect_dicts(flagged), TABLES[table].arrow(columns))


def _refusal_caveats(source: TableSource, snapshot_id: str) -> Iterator[Caveat]:
    unknown: dict[tuple[str, ObjectType | None], list[str]] = {}
    for row in source.in_memory(VIEWS.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist():
        if row[c.WHOLE] is False:
            applies_to = ObjectType.TOPIC if row[c.TABLE] in ("topics", "subscriptions") else None
            unknown.setdefault((row[c.OBSERVER], applies_to), []).append(row[c.TABLE])
    for (qmgr, applies_to), tables in unknown.items():
        names = ", ".join(sorted(tables))
        text = (
            f"{qmgr} refused a DISPLAY or did not answer, so clwl does not know which "
            f"{names.replace('_', ' ')} it sees. Repeat the command with authority to display "
            "them, and ingest the output."
        )
        yield Caveat(qmgr, "QMGR", qmgr, "DISPLAY", names, applies_to, text)
