"""Convert definitions and displayed objects to table rows."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from clwl_spark.mq.attributes import (
    ATTRIBUTES,
    CLUSTER_CHANNEL_TYPES,
    MESSAGE_CHANNEL_TYPES,
    RECEIVING,
    STORED_CHANNEL_TYPES,
    TABLE_OF,
    Role,
)
from clwl_spark.mq.read import values
from clwl_spark.mq.read.keywords import BASE_TOPIC, DEFAULT_OBJECTS
from clwl_spark.mq.read.records import (
    Attributes,
    Definition,
    DisplayObject,
    PieceRefusedError,
    SourcedRow,
)

# MERGED rows:
# Definitions of a queue manager's own objects to rows, observer '*'.


EVERYONE: Final = "*"
"""Observer of definitions: what the full repositories see."""

_ROUTING_OF_QUEUES: Final = {"CLUSTER", "CLUSNL"} | {
    x.keyword for x in ATTRIBUTES["queues"].values() if x.role is not Role.DELIVERY
}
_BLANK_TOPICS: Final = {BASE_TOPIC: "", "SYSTEM.DEFAULT.TOPIC": ""}


@dataclass(frozen=True, slots=True)
class Surroundings:
    """What a definition refers to, from all texts of its queue manager.

    Args:
        namelists: name list -> its names.
        repositories: clusters that the queue manager is a full repository of; None where no text
            tells it.
        suspended: cluster -> whether the queue manager is suspended in it, where a command says so.
        topics: topic object -> its topic string.
    """

    qmgr: str
    namelists: Mapping[str, list[str]]
    repositories: frozenset[str] | None
    suspended: Mapping[str, bool]
    topics: Mapping[str, str]


def definition_rows(
    definition: Definition, around: Surroundings, file: str
) -> Iterator[SourcedRow]:
    """Give the rows of one definition.

    Grain: one row per (object, cluster) for queues and channels, else one per object; none for
    other channels and channels in no cluster.

    Raises:
        PieceRefusedError: a value, name or reference that cannot be used.

    Source: CONTRACT, "What MQ's texts become", 1, 4, 5 and 7.
    """
    if definition.implied and not _is_altered_for_routing(definition):
        return
    build = _BUILDERS__from_rows.get(definition.kind)
    changed = values.stamp(definition.attributes, "ALT")
    for table, row in build(definition, around) if build else ():
        shown = _stated_columns__from_rows(definition, table, row, around)
        yield SourcedRow(table, row, file, definition.line, changed, definition.shown, shown)
    if not definition.name.startswith("(clusters of "):  # See `base._CLUSTER_LIST_NAME`.
        yield values.definition_row(definition, around.qmgr, file, changed)


def _is_altered_for_routing(definition: Definition) -> bool:
    """Check whether a script changes how the base topic or one of MQ's own queues routes."""
    stated = definition.attributes.keys()
    if definition.kind == "topic":
        return definition.name == BASE_TOPIC
    return (
        definition.kind == "queue"
        and definition.name.startswith("SYSTEM.")
        and definition.name not in DEFAULT_OBJECTS.values()
        and not stated.isdisjoint(_ROUTING_OF_QUEUES)
    )


def _stated_columns__from_rows(
    definition: Definition, table: str, row: Mapping[str, object], around: Surroundings
) -> frozenset[str] | None:
    """The columns that a definition tells; None = all, as a DEFINE does.

    That a queue manager is suspended, and what it is a repository of, is not said by the
    definition of its channel.
    """
    if not (definition.shown or definition.is_change or definition.implied):
        if table not in ("cluster_channels", "listeners"):
            return None
        columns = set(row)
    else:
        attributes = definition.attributes
        columns = values.stated_columns(table, attributes) | values.NAMES
        if not definition.subtype:
            columns.discard("qtype")
        if attributes.keys() & {"CLUSTER", "CLUSNL"}:
            columns.add("cluster")
    columns -= {"suspended", "qmtype", "status"}
    if row.get("suspended") is not None:
        columns.add("suspended")
    if around.repositories is not None:
        columns.add("qmtype")
    return values.shared(frozenset(columns & row.keys()))


def clusters_of(definition: Definition, around: Surroundings) -> Sequence[str | None]:
    """Clusters of an object, name lists resolved; '' = none, None = DISPLAY did not show it.

    Raises:
        PieceRefusedError: the name list is not known, or both attributes are set.
    """
    cluster = definition.attributes.get("CLUSTER")
    namelist = definition.attributes.get("CLUSNL")
    if cluster is None and namelist is None:
        return [None if definition.shown else ""]
    if not namelist:
        return [cluster or ""]
    values.check_clusters(definition.attributes)
    return resolve(namelist, "CLUSNL", around) or [""]


def resolve(namelist: str, keyword: str, around: Surroundings) -> list[str]:
    """Names of a name list.

    Raises:
        PieceRefusedError: no text of the queue manager defines it.
    """
    names = around.namelists.get(namelist)
    if names is None:
        raise no_namelist(namelist, keyword, around.qmgr)
    return names


def no_namelist(namelist: str, keyword: str, qmgr: str) -> PieceRefusedError:
    """The refusal of a name list that is not known."""
    return PieceRefusedError(
        f"{keyword}({namelist}) refers to a namelist that none of the files for {qmgr} defines. "
        "Add its DEFINE NAMELIST command, or ingest a full dmpmqcfg dump"
    )


Built = Iterator[tuple[str, dict[str, object]]]


def _queue_manager(definition: Definition, around: Surroundings) -> Built:
    table = "queue_managers"
    keys = {"observer": EVERYONE, "qmgr": around.qmgr}
    yield table, {**keys, **values.convert(table, definition.attributes)}


def _queue(definition: Definition, around: Surroundings) -> Built:
    table = "queues"
    clusters = clusters_of(definition, around)
    queue = values.name(table, "queue", definition.name)
    own = values.convert(table, definition.attributes)
    qtype = {"qtype": values.value_of(table, "qtype", definition.subtype)}
    for cluster in clusters:
        if cluster:
            values.name(table, "cluster", cluster)
        keys = {"observer": EVERYONE, "qmgr": around.qmgr, "queue": queue, "cluster": cluster}
        yield table, {**keys, **qtype, **own}


def _channel(definition: Definition, around: Surroundings) -> Built:
    if definition.subtype in MESSAGE_CHANNEL_TYPES:
        yield _message_channel(definition, around)
        return
    table = TABLE_OF.get(("channel", definition.subtype))
    if table is None:
        return
    for cluster in clusters_of(definition, around):
        if not cluster:
            continue
        channel = values.name(table, "channel", definition.name)
        values.name(table, "cluster", cluster)
        keys = {"observer": EVERYONE, "qmgr": around.qmgr, "channel": channel, "cluster": cluster}
        row = {**keys, **values.convert(table, definition.attributes)}
        if table == "cluster_channels":
            full = cluster in (around.repositories or ())
            row["qmtype"] = "REPOS" if full else "NORMAL"
            row["suspended"] = around.suspended.get(cluster)
        yield table, row


def _message_channel(definition: Definition, around: Surroundings) -> tuple[str, dict[str, object]]:
    """Build the one row of a channel that is outside clusters."""
    table = "message_channels"
    channel = values.name(table, "channel", definition.name)
    keys = {"qmgr": around.qmgr, "channel": channel, "chltype": definition.subtype}
    return table, {**keys, **values.convert(table, definition.attributes)}


def _topic(definition: Definition, around: Surroundings) -> Built:
    table = "topics"
    topic = values.name(table, "topic", definition.name)
    for cluster in clusters_of(definition, around):
        if cluster:
            values.name(table, "cluster", cluster)
        keys = {"observer": EVERYONE, "qmgr": around.qmgr, "topic": topic, "cluster": cluster}
        yield table, {**keys, **values.convert(table, definition.attributes)}


def _subscription(definition: Definition, around: Surroundings) -> Built:
    table = "subscriptions"
    row = values.convert(table, definition.attributes)
    topic = definition.attributes.get("TOPICOBJ")
    # DISPLAY SUB shows the whole topic string, unless it is asked for DISTYPE(DEFINED).
    if topic and not (definition.attributes.get("DISTYPE") == "RESOLVED" and row["topicstr"]):
        string = around.topics.get(topic, _BLANK_TOPICS.get(topic))
        if string is None:
            reason = (
                f"the subscription's TOPICOBJ({topic}) is not defined in any file for "
                f"{around.qmgr}, nor in its clusters. Add its DEFINE TOPIC command"
            )
            raise PieceRefusedError(reason)
        own = str(row["topicstr"] or "")
        may_be_resolved = definition.shown and "DISTYPE" not in definition.attributes
        if not (may_be_resolved and f"{own}/".startswith(f"{string}/")):
            row["topicstr"] = "/".join(filter(None, (string, own)))
    if row["subtype"] is None and not definition.shown:
        row["subtype"] = "USER"
    yield table, {"qmgr": around.qmgr, "sub_name": definition.name, **row}


def _listener(definition: Definition, around: Surroundings) -> Built:
    table = "listeners"
    keys = {"qmgr": around.qmgr, "listener": values.name(table, "listener", definition.name)}
    yield table, {**keys, **values.convert(table, definition.attributes)}


_BUILDERS__from_rows: Final = {
    "qmgr": _queue_manager,
    "queue": _queue,
    "channel": _channel,
    "topic": _topic,
    "listener": _listener,
    "sub": _subscription,
}


# MERGED views:
# Objects of the cluster as one queue manager sees them, and its channels' status, to rows.


TEMPORARY_NAMES: Final = ("SYSTEM.TEMPQMGR.", "SYSTEM.TEMPUUID.")
"""MQ's placeholders until a manually defined CLUSSDR has reached its queue manager."""

_OF_A_MOMENT: Final = frozenset(
    {"channel_status", "message_channel_status", "listeners", "queue_status", "application_status"}
)
"""Tables of what is so at one moment: nothing of it is altered, and a blank is not known."""

_OTHER_QMIDS: Final = "(other QMIDs)"


def with_current_qmids(views: Sequence[DisplayObject]) -> Iterator[DisplayObject]:
    """Resolve the records of a recreated queue manager, which is shown with several QMIDs.

    A QMID ends with its creation time, so the greatest is the current one. A record with an older
    QMID is dropped if the current queue manager has the same object.
    """
    qmids: dict[str, set[str]] = defaultdict(set)
    for shown in views:
        if shown.attributes.get("QMID"):
            qmids[shown.attributes.get("CLUSQMGR", "")].add(shown.attributes["QMID"])
    recreated = {name: sorted(x) for name, x in qmids.items() if name and len(x) > 1}
    present = {(_identity(x), x.attributes.get("QMID")) for x in views} if recreated else set()
    for shown in views:
        qmid, name = shown.attributes.get("QMID"), shown.attributes.get("CLUSQMGR", "")
        if not qmid or name not in recreated:
            yield shown
            continue
        *older, current = recreated[name]
        if qmid == current or (_identity(shown), current) not in present:
            resolved = {"QMID": current, _OTHER_QMIDS: ",".join(older)}
            yield replace(shown, attributes=shown.attributes | resolved)


def _identity(shown: DisplayObject) -> tuple[str | None, ...]:
    return tuple(map(shown.attributes.get, ("CLUSQMGR", "CLUSTER", "CHANNEL", "QUEUE", "TOPIC")))


def view_rows(shown: DisplayObject, viewer: str, file: str) -> Iterator[SourcedRow]:
    """Give the rows of one displayed object.

    Grain: one row per (object, cluster) and table; a CLUSQMGR gives up to three rows.

    Raises:
        PieceRefusedError: a value or name that cannot be used; then none of its rows is.

    Source: CONTRACT, "What MQ's texts become", 1-3.
    """
    changed = values.stamp(shown.attributes, "CLUS", "ALT")
    for table, row in _BUILDERS[shown.kind](shown.attributes, viewer):
        stamp = "" if table in _OF_A_MOMENT else changed
        columns = _stated_columns(table, row, shown.attributes)
        filtered = shown.filtered if "cluster" in row and row["qmgr"] != viewer else ""
        yield SourcedRow(
            table, row, file, shown.line, stamp, partial=True, shown=columns, filtered=filtered
        )


def _stated_columns(
    table: str, row: Mapping[str, object], attributes: Attributes
) -> frozenset[str]:
    """The columns that a display tells."""
    columns = {"cluster", "other_qmids"} | values.NAMES | values.stated_columns(table, attributes)
    if row.get("qtype") is None:
        columns.discard("qtype")
    if table in _OF_A_MOMENT or table == "queue_managers":
        columns -= {column for column, value in row.items() if value is None}
    elif row.get("rname") is not None:
        columns.add("rname")
    return values.shared(frozenset(columns & row.keys()))


def _cluster_queue_manager(attributes: Attributes, viewer: str) -> Built:
    qmgr = attributes.get("CLUSQMGR", "")
    if qmgr.startswith(TEMPORARY_NAMES):
        yield from _unknown_queue_manager(attributes, viewer)
        return
    table = "cluster_channels"
    keys: dict[str, object] = {
        "observer": viewer,
        "qmgr": values.name(table, "qmgr", qmgr),
        "channel": values.name(table, "channel", attributes.get("CHANNEL", "")),
        "cluster": values.name(table, "cluster", attributes.get("CLUSTER", "")),
    }
    manual = attributes.get("DEFTYPE") == "CLUSSDR"
    channel = values.convert(table, attributes)
    status = _status(attributes)
    if not manual:
        yield table, {**keys, **channel}
    if attributes.get("QMID"):
        identity = values.convert("queue_managers", {"QMID": attributes["QMID"]})
        identity["other_qmids"] = attributes.get(_OTHER_QMIDS)
        yield "queue_managers", {"observer": viewer, "qmgr": qmgr, **identity}
    remote = attributes.get("DEFTYPE") != "CLUSRCVR" and qmgr != viewer
    if remote and status["status"]:
        yield (
            "channel_status",
            {
                "qmgr": viewer,
                "channel": keys["channel"],
                "chltype": "CLUSSDR",
                "remote_qmgr": qmgr,
                **status,
            },
        )


def _unknown_queue_manager(attributes: Attributes, viewer: str) -> Built:
    """A CLUSSDR that has never reached its queue manager: its status tells of it."""
    table = "channel_status"
    status = _status(attributes)
    if status["status"]:
        channel = values.name(table, "channel", attributes.get("CHANNEL", ""))
        keys = {"qmgr": viewer, "channel": channel, "chltype": "CLUSSDR"}
        yield table, {**keys, "remote_qmgr": attributes["CLUSQMGR"], **status}


def _status(attributes: Attributes, table: str = "channel_status") -> dict[str, object]:
    """Status, transmission queue and backlog; a blank one is not known rather than none."""
    row = values.convert(table, attributes)
    return {column: None if value == "" else value for column, value in row.items()}


def _channel_status(attributes: Attributes, viewer: str) -> Built:
    if attributes.get("CHLTYPE") not in STORED_CHANNEL_TYPES or "SAVED" in attributes:
        # Saved status describes an instance that no longer runs.
        return
    is_clustered = attributes["CHLTYPE"] in CLUSTER_CHANNEL_TYPES
    table = "channel_status" if is_clustered else "message_channel_status"
    channel = attributes.get("CHANNEL") or attributes.get("CHSTATUS", "")
    row = _status(attributes, table)
    if attributes["CHLTYPE"] in RECEIVING:
        row["xmitq"] = row["backlog"] = None
    yield (
        table,
        {
            "qmgr": viewer,
            "channel": values.name(table, "channel", channel),
            "chltype": attributes["CHLTYPE"],
            "remote_qmgr": attributes.get("RQMNAME", ""),
            **row,
        },
    )


def _listener_status(attributes: Attributes, viewer: str) -> Built:
    table = "listeners"
    name = values.name(table, "listener", attributes.get("LISTENER", ""))
    row = values.convert(table, attributes)
    if row["ipaddr"] == "*":
        row["ipaddr"] = ""
    yield table, {"qmgr": viewer, "listener": name, **row}


def _cluster_queue(attributes: Attributes, viewer: str) -> Built:
    table = "queues"
    qtype = attributes.get("CLUSQT") or attributes.get("TYPE", "").replace("QCLUSTER", "")
    row = values.convert(table, attributes)
    queue = values.name(table, "queue", attributes.get("QUEUE", ""))
    if qtype == "QMGR":
        qtype, row["rname"] = "QREMOTE", ""
    elif qtype == "QREMOTE" and not row["rname"]:
        # DISPLAY does not show it, and a blank one would make a queue manager alias of it.
        row["rname"] = queue
    yield (
        table,
        {
            "observer": viewer,
            "qmgr": values.name(table, "qmgr", attributes["CLUSQMGR"]),
            "queue": queue,
            "cluster": values.name(table, "cluster", attributes.get("CLUSTER", "")),
            "qtype": values.value_of(table, "qtype", qtype),
            **row,
        },
    )


def _queue_status(attributes: Attributes, viewer: str) -> Built:
    table = "queue_status"
    name = attributes.get("QUEUE") or attributes.get("QSTATUS", "")
    keys = {"qmgr": viewer, "queue": values.name(table, "queue", name)}
    yield table, {**keys, **values.convert(table, attributes)}


def _application_status(attributes: Attributes, viewer: str) -> Built:
    table, of_type = "application_status", attributes["TYPE"].upper()
    if of_type not in values.SUBJECTS or not attributes.get("APPLNAME"):
        reason = "the DISPLAY APSTATUS record needs APPLNAME and a TYPE of APPL, QMGR or LOCAL"
        raise PieceRefusedError(reason)
    keys = {
        "qmgr": viewer,
        "applname": attributes["APPLNAME"],
        "status_type": of_type,
        "subject": attributes.get(values.SUBJECTS[of_type], ""),
    }
    yield table, {**keys, **values.convert(table, attributes)}


def _cluster_topic(attributes: Attributes, viewer: str) -> Built:
    table = "topics"
    yield (
        table,
        {
            "observer": viewer,
            "qmgr": values.name(table, "qmgr", attributes["CLUSQMGR"]),
            "topic": values.name(table, "topic", attributes.get("TOPIC", "")),
            "cluster": values.name(table, "cluster", attributes.get("CLUSTER", "")),
            **values.convert(table, attributes),
        },
    )


def _nothing(attributes: Attributes, _viewer: str) -> Built:
    reason = (
        f"the displayed cluster object on {attributes['CLUSQMGR']} is neither a queue nor a topic"
    )
    raise PieceRefusedError(reason)


_BUILDERS: Final = {
    "clusqmgr": _cluster_queue_manager,
    "status": _channel_status,
    "queue": _cluster_queue,
    "lsstatus": _listener_status,
    "listener": _nothing,
    "qstatus": _queue_status,
    "apstatus": _application_status,
    "topic": _cluster_topic,
    "qmgr": _nothing,
    "channel": _nothing,
    "namelist": _nothing,
    "sub": _nothing,
    "": _nothing,
}
