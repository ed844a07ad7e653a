"""Caveats: what a snapshot contains that routing does not model, and that can change an answer."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import functions as F

from clwl_spark.mq.attributes import ATTRIBUTES, OBJECT_TABLES, Role, columns_of
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import TABLES, VIEWS
from clwl_spark.tables import columns as c

_MOST_IN_MEMORY: Final = 100_000
_ONLY_PUBLICATIONS: Final = frozenset({c.PSMODE, c.PSCLUS, c.PARENT})
_OBJECTS: Final = [x for x in OBJECT_TABLES if columns_of(x, Role.CAVEAT)]


@dataclass(frozen=True, slots=True)
class Caveat:
    """One reason to doubt the answers that involve an object.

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


def read_caveats(lake: TableSource, snapshot_id: str) -> list[Caveat]:
    """Read all caveats of a snapshot, ordered by queue manager and object."""
    caveats = {x for table in _OBJECTS for x in _of_attributes(lake, snapshot_id, table)}
    return sorted({*caveats, *_of_refusals(lake, snapshot_id)}, key=lambda x: (x.qmgr, x.text))


def caveats_for(
    caveats: Iterable[Caveat], objects: Collection[tuple[str, str, str]], object_type: str
) -> list[str]:
    """Select the sentences for the objects on a message's path.

    Args:
        caveats: the result of `read_caveats`.
        objects: (qmgr, kind, name) of each object, as in `Caveat`.
        object_type: QUEUE for a put, TOPIC for a publication.
    """
    relevant = (x for x in caveats if x.applies_to in (None, object_type))
    return [x.text for x in relevant if (x.qmgr, x.kind, x.name) in objects]


def _of_attributes(lake: TableSource, snapshot_id: str, table: str) -> Iterator[Caveat]:
    kind, name_column = OBJECT_TABLES[table].kind.upper(), OBJECT_TABLES[table].name
    columns = columns_of(table, Role.CAVEAT)
    names = [*dict.fromkeys((c.QMGR, name_column)), *columns]
    rows = lake.few_in_memory(table, c.SNAPSHOT_ID, [snapshot_id], _MOST_IN_MEMORY, names=names)
    if rows is None:
        every = lake.read_or_empty(table, c.SNAPSHOT_ID, [snapshot_id]).select(*names)
        flagged = every.where(F.concat_ws("", *columns) != "").distinct().collect()
        rows = pa.Table.from_pylist([x.asDict() for x in flagged], TABLES[table].arrow(names))
    for column in columns:
        attribute = ATTRIBUTES[table][column]
        applies_to = ObjectType.TOPIC if column in _ONLY_PUBLICATIONS else None
        for row in rows.filter(pc.field(column) != "").to_pylist():
            qmgr, name, value = row[c.QMGR], row[name_column], row[column]
            subject = qmgr if kind == "QMGR" else f"{kind}({name}) on {qmgr}"
            text = f"{subject} has {attribute.keyword}({value}): {attribute.effect}."
            yield Caveat(qmgr, kind, name, attribute.keyword, value, applies_to, text)


def _of_refusals(lake: TableSource, snapshot_id: str) -> Iterator[Caveat]:
    unknown: dict[tuple[str, ObjectType | None], list[str]] = {}
    for row in lake.in_memory(VIEWS.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist():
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
