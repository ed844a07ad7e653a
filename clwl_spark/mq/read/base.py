"""Rows of an earlier state turned back into the definitions that they came of.

Commands of a later text are carried out on these.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from clwl_spark.mq.attributes import KEYWORDS, OBJECT_TABLES, TABLE_OF
from clwl_spark.mq.quoting import cook, cook_list
from clwl_spark.mq.read import other_attributes, values
from clwl_spark.mq.read.authorities import TABLE, earlier_authorities
from clwl_spark.mq.read.channel_rules import earlier_rules
from clwl_spark.mq.read.records import Attributes, Definition, TextState
from clwl_spark.mq.read.rows import EVERYONE

Values = Mapping[str, object]

_LISTED: Final = "(clusters of {})"
"""Name of the name list that stands for an object's clusters: no name of MQ's has parentheses."""

_SUBTYPES: Final = {"cluster_channels": "CLUSRCVR", "cluster_senders": "CLUSSDR"}
_DERIVED: Final = frozenset({"suspended", "qmtype", "status"})
"""Columns that an object's definition does not set."""


def _rows_before(base: Mapping[str, Iterable[Values]], qmgr: str) -> dict[str, list[Values]]:
    """The definitions of a queue manager among the rows of a state."""
    return {
        table: [
            row
            for row in base.get(table, ())
            if row["qmgr"] == qmgr and row.get("observer", EVERYONE) == EVERYONE
        ]
        for table in (*OBJECT_TABLES, other_attributes.TABLE)
    }


def earlier_state(base: Mapping[str, Iterable[Values]], qmgr: str, source: str) -> TextState:
    """Turn the rows of a queue manager back into the definitions that give them.

    Args:
        base: table -> rows of the earlier state; definitions (observer `*`) count.
        qmgr: the queue manager.
        source: name of the text that the definitions seem to come of, at line 0.

    Source: CONTRACT, "What MQ's texts become", 9.
    """
    rows = _rows_before(base, qmgr)
    state = TextState(qmgr, source)
    stored = {(str(x["kind"]), str(x["object"])): x for x in rows.pop(other_attributes.TABLE)}
    state.rules.extend(earlier_rules(stored.values()))
    for (kind, name), row in stored.items():
        # Objects that have no row in another table, such as namelists and SVRCONN channels.
        if kind in ("namelist", "channel") and (kind, row["subtype"]) not in TABLE_OF:
            attributes = other_attributes.restored(row)
            if kind == "namelist":
                attributes["NAMES"] = attributes.get(f"{other_attributes.PREFIX}NAMES", "")
            state.objects[kind, name] = Definition(kind, str(row["subtype"]), name, attributes, 0)
    for table, table_rows in rows.items():
        grouped: dict[str, list[Values]] = {}
        for row in table_rows:
            grouped.setdefault(str(row[OBJECT_TABLES[table].name]), []).append(row)
        for name, of_object in grouped.items():
            kept = other_attributes.restored(stored.get((OBJECT_TABLES[table].kind, name)))
            _define(state, table, name, of_object, kept)
    _restore_memberships(state, rows["cluster_channels"])
    state.authorities.extend(earlier_authorities(base.get(TABLE, ()), qmgr))
    return state


def _define(state: TextState, table: str, name: str, rows: list[Values], kept: Attributes) -> None:
    """Add the definition of one object; its clusters become a name list where they are many."""
    kind, mapping = OBJECT_TABLES[table].kind, KEYWORDS[table]
    first = rows[0]
    attributes = kept | {
        keyword: values.word_of(column, first[column])
        for column, keyword in mapping.items()
        if first.get(column) is not None and column not in _DERIVED
    }
    if kind == "qmgr" and first.get("altered"):
        attributes["ALTDATE"] = str(first["altered"])
    clusters = [str(row["cluster"]) for row in rows if row.get("cluster")]
    attributes.update(_clusters(state, f"{kind} {name}", clusters, ("CLUSTER", "CLUSNL"), kept))
    subtype = _SUBTYPES.get(table) or str(first.get("chltype") or first.get("qtype") or "")
    state.objects[kind, name] = Definition(kind, subtype, name, attributes, 0)


def _clusters(
    state: TextState, owner: str, clusters: list[str], keywords: tuple[str, str], kept: Attributes
) -> Attributes:
    """CLUSTER or CLUSNL, REPOS or REPOSNL of an object."""
    listed = state.objects.get(
        ("namelist", cook(kept.get(other_attributes.PREFIX + keywords[1], "")))
    )
    if listed and set(cook_list(listed.attributes["NAMES"])) == set(clusters):
        return {keywords[1]: listed.name}
    if not clusters[1:]:
        return dict(zip(keywords, clusters, strict=False))
    name = _LISTED.format(owner)
    names = ",".join(f"'{cluster}'" for cluster in clusters)
    state.objects["namelist", name] = Definition("namelist", "", name, {"NAMES": names}, 0)
    return {keywords[1]: name}


def _restore_memberships(state: TextState, channels: list[Values]) -> None:
    """What the queue manager's channels tell of it: suspended in, and repository of, clusters."""
    full = sorted({str(row["cluster"]) for row in channels if row.get("qmtype") == "REPOS"})
    key = ("qmgr", state.qmgr)
    old = state.objects.get(key)
    repositories = _clusters(
        state, "REPOS", full, ("REPOS", "REPOSNL"), old.attributes if old else {}
    )
    if old or repositories:
        attributes = {**(old.attributes if old else {}), **repositories}
        implied = old is None
        state.objects[key] = Definition("qmgr", "", state.qmgr, attributes, 0, implied=implied)
    for row in channels:
        if row.get("suspended") is not None:
            state.suspensions["CLUSTER", str(row["cluster"])] = (bool(row["suspended"]), 0)
