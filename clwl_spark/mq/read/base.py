"""Convert stored rows back into definitions, so that a script can change them.

The stored snapshot is called the base. Its objects get line 0. Attributes that have no column are
called uninterpreted. They are stored as JSON in the table `definitions`, and a definition holds
them under keywords that start with `values.PREFIX`.
"""

from collections.abc import Iterable, Mapping
from operator import itemgetter
from typing import Final

from clwl_spark.mq.attributes import KEYWORDS, OBJECT_TABLES, TABLE_OF
from clwl_spark.mq.read import values
from clwl_spark.mq.read.display import parse_attribute_pairs
from clwl_spark.mq.read.records import Attributes, Definition, FileState
from clwl_spark.mq.read.rows import EVERYONE
from clwl_spark.mq.read.security import AUTHORITIES_TABLE, earlier_authorities, earlier_rules
from clwl_spark.mq.syntax import unquote_list, unquote_value
from clwl_spark.rows import group_by

_INITIAL_MQSC: Final = {
    "queue": """ACCTQ(QMGR) BOTHRESH(0) CAPEXPRY(NOLIMIT) DEFPRESP(SYNC) DEFPRTY(0) DEFPSIST(NO)
        DEFREADA(NO) DEFSOPT(SHARED) DEFTYPE(TEMPDYN) DISTL(NO) HARDENBO(TRUE) IMGRCOVQ(QMGR)
        MAXFSIZE(DEFAULT) MONQ(QMGR) MSGDLVSQ(PRIORITY) NPMCLASS(NORMAL) OTELPCTL(QMGR)
        OTELTRAC(QMGR) PROPCTL(COMPAT) QDEPTHHI(80) QDEPTHLO(20) QDPHIEV(DISABLED) QDPLOEV(DISABLED)
        QDPMAXEV(ENABLED) QSVCIEV(NONE) QSVCINT(999999999) RETINTVL(999999999) SCOPE(QMGR)
        SHARE(TRUE) STATQ(QMGR) TRIGDPTH(1) TRIGMPRI(0) TRIGTYPE(FIRST)""",
    "channel": """BATCHHB(0) BATCHINT(0) BATCHLIM(5000) BATCHSZ(50) COMPHDR(NONE) COMPMSG(NONE)
        CONVERT(NO) DISCINT(6000) HBINT(300) KAINT(AUTO) LONGRTY(999999999) LONGTMR(1200)
        MAXINST(999999999) MAXINSTC(999999999) MAXMSGL(4194304) MONCHL(QMGR) MRRTY(10) MRTMR(1000)
        NPMSPEED(FAST) PROPCTL(COMPAT) PUTAUT(DEF) SEQWRAP(999999999) SHARECNV(10) SHORTRTY(10)
        SHORTTMR(60) SSLCAUTH(REQUIRED) STATCHL(QMGR) TRPTYPE(TCP) USEDLQ(YES)
        MCATYPE(PROCESS)""",
    "topic": "PROXYSUB(FIRSTUSE) WILDCARD(PASSTHRU)",
    "sub": f"""DESTCLAS(PROVIDED) EXPIRY(UNLIMITED) PSPROP(MSGPROP) PUBPRTY(ASPUB) REQONLY(NO)
        SUBLEVEL(1) VARUSER(ANY) DESTCORL({"0" * 48}) PUBACCT({"0" * 64})""",
    "qmgr": """CHLAUTH(ENABLED) MAXHANDS(256) MAXPROPL(NOLIMIT) MAXUMSGS(10000) SCHINIT(QMGR)
        SSLFIPS(NO) SUITEB(NONE) CLWLLEN(100)""",
    "listener": "BACKLOG(0) CONTROL(MANUAL)",
    # These types differ from the others of their kind.
    "QMODEL": "DEFSOPT(EXCL) SHARE(FALSE)",
    "CLUSRCVR": "MCATYPE(THREAD)",
    "CLUSSDR": "MCATYPE(THREAD)",
    "SVRCONN": "DISCINT(0)",
}
"""The values of MQ's default objects on AIX, Linux and Windows, for uninterpreted attributes.

They distinguish a spelled-out default from a setting when a dump has no SYSTEM.DEFAULT objects. A
value that is not listed counts as a setting.
"""
_INITIAL: Final = {name: dict(parse_attribute_pairs(text)) for name, text in _INITIAL_MQSC.items()}


def is_initial(kind: str, subtype: str, keyword: str, value: object) -> bool:
    """Return whether an attribute's MQSC value or flag is the one in MQ's default objects."""
    text = unquote_value(str(value))
    # A blank or ASPARENT is taken as the default without a lookup, except on the queue manager.
    is_blank = text in ("", "ASPARENT") and kind != "qmgr"
    return is_blank or (bool(text) and text == initial_value(kind, subtype, keyword))


def initial_value(kind: str, subtype: str, keyword: str) -> str:
    """Return an attribute's unquoted value in MQ's default objects; '' if blank or unknown."""
    return _INITIAL.get(subtype, {}).get(keyword) or _INITIAL.get(kind, {}).get(keyword, "")


Values = Mapping[str, object]

_CLUSTER_LIST_NAME: Final = "(clusters of {})"
"""The name of a stand-in namelist for an object's clusters. No real name has parentheses."""

_SUBTYPES: Final = {"cluster_channels": "CLUSRCVR", "cluster_senders": "CLUSSDR"}
_DERIVED: Final = frozenset({"suspended", "qmtype", "status"})
"""Columns that an object's definition does not set."""


def restore_definitions(base: Mapping[str, Iterable[Values]], qmgr: str, source: str) -> FileState:
    """Rebuild a queue manager's MQSC object definitions from the rows of a stored snapshot.

    Only its own definitions (observer `*`) count, and not other members' DISPLAY output. They
    appear to come from line 0 of the file `source`.

    Source: CONTRACT, 9.
    """
    rows = {
        table: [
            row
            for row in base.get(table, ())
            if row["qmgr"] == qmgr and row.get("observer", EVERYONE) == EVERYONE
        ]
        for table in (*OBJECT_TABLES, values.DEFINITIONS_TABLE)
    }
    state = FileState(qmgr, source)
    definition_rows = {
        (str(row["kind"]), str(row["object"])): row for row in rows.pop(values.DEFINITIONS_TABLE)
    }
    state.rules.extend(earlier_rules(definition_rows.values()))
    # Namelists, processes and channels such as a SVRCONN have no row in any other table.
    for (kind, name), row in definition_rows.items():
        if kind in ("namelist", "process", "channel") and (kind, row["subtype"]) not in TABLE_OF:
            attributes = values.restore_uninterpreted(row)
            # A namelist's NAMES is also interpreted, so it is needed under its plain keyword too.
            if kind == "namelist":
                attributes["NAMES"] = attributes.get(f"{values.PREFIX}NAMES", "")
            state.objects[kind, name] = Definition(kind, str(row["subtype"]), name, attributes, 0)
    for table, table_rows in rows.items():
        declared = OBJECT_TABLES[table]
        # An object has one row for each of its clusters.
        for name, object_rows in group_by(table_rows, itemgetter(declared.name)).items():
            kept = values.restore_uninterpreted(definition_rows.get((declared.kind, name), {}))
            _restore_object(state, table, name, object_rows, kept)
    _restore_memberships(state, rows["cluster_channels"])
    state.authorities.extend(earlier_authorities(base.get(AUTHORITIES_TABLE, ()), qmgr))
    return state


def _restore_object(
    state: FileState, table: str, name: str, rows: list[Values], kept: Attributes
) -> None:
    """Rebuild one object's definition from its stored rows, and add it to `state`.

    `rows` has one row for each of the object's clusters. `kept` has the attributes that have no
    column, from the table `definitions`.
    """
    kind = OBJECT_TABLES[table].kind
    keyword_by_column = KEYWORDS[table]
    first_row = rows[0]
    attributes = kept | {
        keyword: values.to_mqsc_value(column, first_row[column])
        for column, keyword in keyword_by_column.items()
        if first_row.get(column) is not None and column not in _DERIVED
    }
    # With its date, the stored queue manager is not mistaken for a script's ALTER QMGR.
    if kind == "qmgr" and first_row.get("altered"):
        attributes["ALTDATE"] = str(first_row["altered"])
    clusters = [str(row["cluster"]) for row in rows if row.get("cluster")]
    attributes.update(
        _restore_clusters(state, f"{kind} {name}", clusters, ("CLUSTER", "CLUSNL"), kept)
    )
    subtype = _SUBTYPES.get(table) or str(first_row.get("chltype") or first_row.get("qtype") or "")
    state.objects[kind, name] = Definition(kind, subtype, name, attributes, 0)


def _restore_clusters(
    state: FileState, owner: str, clusters: list[str], keywords: tuple[str, str], kept: Attributes
) -> Attributes:
    """Return the attribute that puts an object in these clusters, such as CLUSTER(CL1).

    `keywords` is CLUSTER and CLUSNL, or REPOS and REPOSNL. The object's original namelist, which
    `kept` names, is used if it still lists exactly these clusters. Otherwise several clusters need
    a stand-in namelist, which is named after `owner` and added to `state`.
    """
    _, namelist_keyword = keywords
    original_name = unquote_value(kept.get(values.PREFIX + namelist_keyword, ""))
    namelist = state.objects.get(("namelist", original_name))
    if namelist and set(unquote_list(namelist.attributes["NAMES"])) == set(clusters):
        return {namelist_keyword: namelist.name}
    if len(clusters) <= 1:
        # This gives {"CLUSTER": name} for one cluster, and {} for none.
        return dict(zip(keywords, clusters, strict=False))
    name = _CLUSTER_LIST_NAME.format(owner)
    names = ",".join(f"'{cluster}'" for cluster in clusters)
    state.objects["namelist", name] = Definition("namelist", "", name, {"NAMES": names}, 0)
    return {namelist_keyword: name}


def _restore_memberships(state: FileState, channels: list[Values]) -> None:
    clusters = sorted(repository_clusters(channels))
    key = ("qmgr", state.qmgr)
    old = state.objects.get(key)
    kept = old.attributes if old else {}
    repositories = _restore_clusters(state, "REPOS", clusters, ("REPOS", "REPOSNL"), kept)
    if old or repositories:
        attributes = kept | repositories
        # If the snapshot has no row for the queue manager, this definition must not create one.
        implied = old is None
        state.objects[key] = Definition("qmgr", "", state.qmgr, attributes, 0, implied=implied)
    for row in channels:
        if row.get("suspended") is not None:
            state.suspensions["CLUSTER", str(row["cluster"])] = (bool(row["suspended"]), 0)


def repository_clusters(receivers: Iterable[Values]) -> set[str]:
    """Return the clusters of which a queue manager is a full repository, by its CLUSRCVR rows."""
    return {str(row["cluster"]) for row in receivers if row.get("qmtype") == "REPOS"}
