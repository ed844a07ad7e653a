"""Convert definitions and displayed objects to table rows.

A definition gets the observer '*'. A displayed cluster object gets the queue manager that shows it.

Source: CONTRACT, 1-5 and 7.
"""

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
    SourcedRow,
    StatementError,
)
from clwl_spark.rows import without_nulls

EVERYONE: Final = "*"
"""Observer of definitions: what the full repositories see."""

_ROUTING_OF_QUEUES: Final = {"CLUSTER", "CLUSNL"} | {
    attribute.keyword
    for attribute in ATTRIBUTES["queues"].values()
    if attribute.role is not Role.DELIVERY
}
_BLANK_TOPICS: Final = {BASE_TOPIC: "", "SYSTEM.DEFAULT.TOPIC": ""}


@dataclass(frozen=True, slots=True)
class QmgrContext:
    """The objects and settings that definitions refer to, from all files of a queue manager.

    Attributes:
        repositories: the clusters that it is a full repository of; None = not stated.
        suspended: cluster -> whether it is suspended there, if a command says so.
        topics: topic object -> its topic string.
    """

    qmgr: str
    namelists: Mapping[str, list[str]]
    repositories: frozenset[str] | None
    suspended: Mapping[str, bool]
    topics: Mapping[str, str]


def definition_rows(
    definition: Definition, context: QmgrContext, file: str
) -> Iterator[SourcedRow]:
    """Yield the snapshot rows of a definition. Raise `StatementError` for an invalid value.

    A queue, topic or cluster channel has one row for each of its clusters. A cluster channel in no
    cluster has none, and other objects have at most one. A row of `definitions` follows, with the
    attributes that have no column.
    """
    if definition.implied and not _is_altered_for_routing(definition):
        return
    build = _DEFINITION_BUILDERS.get(definition.kind)
    altered_at = values.alteration_time(definition.attributes, "ALT")
    for table, row in build(definition, context) if build else ():
        stated_columns = _defined_columns(definition, table, row, context)
        yield SourcedRow(
            table, row, file, definition.line, altered_at, definition.shown, stated_columns
        )
    # A stand-in namelist only lists the clusters of an object that was restored from a snapshot. It
    # is not a real object, so it is not stored.
    if not definition.name.startswith("(clusters of "):  # See `base._CLUSTER_LIST_NAME`.
        yield values.definition_row(definition, context.qmgr, file, altered_at)


def _is_altered_for_routing(definition: Definition) -> bool:
    """Return whether an ALTER of a SYSTEM object affects routing, and so needs a row.

    MQ creates these objects itself, so a file may alter one without defining it. That matters for
    the base topic, and for a queue's routing attributes. The SYSTEM.DEFAULT queues do not count,
    because they are only templates for other queues.
    """
    stated = definition.attributes.keys()
    if definition.kind == "topic":
        return definition.name == BASE_TOPIC
    return (
        definition.kind == "queue"
        and definition.name.startswith("SYSTEM.")
        and definition.name not in DEFAULT_OBJECTS.values()
        and not stated.isdisjoint(_ROUTING_OF_QUEUES)
    )


def _defined_columns(
    definition: Definition, table: str, row: Mapping[str, object], context: QmgrContext
) -> frozenset[str] | None:
    """Return the columns of a row whose values the definition states, or None for all of them.

    A DEFINE states every attribute, because an omitted one has its default. DISPLAY output and an
    ALTER state only those that they mention. Neither shows a listener's status, or whether a
    CLUSRCVR's queue manager is suspended or a full repository.
    """
    if not (definition.shown or definition.is_change or definition.implied):
        if table not in ("cluster_channels", "listeners"):
            return None
        columns = set(row)
    else:
        attributes = definition.attributes
        # `values.NAMES` are the columns that identify the object, which are always known.
        columns = values.stated_columns(table, attributes) | values.NAMES
        if not definition.subtype:
            columns.discard("qtype")
        if attributes.keys() & {"CLUSTER", "CLUSNL"}:
            columns.add("cluster")
    columns -= {"suspended", "qmtype", "status"}
    # These two can be known from other commands: SUSPEND or RESUME QMGR, and ALTER QMGR.
    if row.get("suspended") is not None:
        columns.add("suspended")
    if context.repositories is not None:
        columns.add("qmtype")
    return values.intern_columns(frozenset(columns & row.keys()))


def definition_clusters(definition: Definition, context: QmgrContext) -> Sequence[str | None]:
    """Return the clusters of an object, from its CLUSTER or its CLUSNL's namelist.

    The result is [''] for an object in no cluster, and [None] if DISPLAY output does not show it.
    """
    cluster = definition.attributes.get("CLUSTER")
    namelist = definition.attributes.get("CLUSNL")
    if cluster is None and namelist is None:
        return [None if definition.shown else ""]
    if not namelist:
        return [cluster or ""]
    values.check_clusters(definition.attributes)
    return resolve_namelist(namelist, "CLUSNL", context) or [""]


def resolve_namelist(namelist: str, keyword: str, context: QmgrContext) -> list[str]:
    """Return the names in a namelist. Raise `StatementError` if no file defines it.

    `keyword` is the attribute that names the list, CLUSNL or REPOSNL. It is used only in the error.
    """
    names = context.namelists.get(namelist)
    if names is None:
        raise missing_namelist_error(namelist, keyword, context.qmgr)
    return names


def missing_namelist_error(namelist: str, keyword: str, qmgr: str) -> StatementError:
    return StatementError(
        f"{keyword}({namelist}) refers to a namelist that none of the files for {qmgr} defines. "
        "Add its DEFINE NAMELIST command, or ingest a full dmpmqcfg dump"
    )


BuiltRows = Iterator[tuple[str, dict[str, object]]]


def _qmgr_rows(definition: Definition, context: QmgrContext) -> BuiltRows:
    table = "queue_managers"
    keys = {"observer": EVERYONE, "qmgr": context.qmgr}
    yield table, {**keys, **values.convert_attributes(table, definition.attributes)}


def _queue_rows(definition: Definition, context: QmgrContext) -> BuiltRows:
    table = "queues"
    clusters = definition_clusters(definition, context)
    queue = values.check_name(table, "queue", definition.name)
    columns = values.convert_attributes(table, definition.attributes)
    qtype = {"qtype": values.to_column_value(table, "qtype", definition.subtype)}
    for cluster in clusters:
        if cluster:
            values.check_name(table, "cluster", cluster)
        keys = {"observer": EVERYONE, "qmgr": context.qmgr, "queue": queue, "cluster": cluster}
        yield table, {**keys, **qtype, **columns}


def _channel_rows(definition: Definition, context: QmgrContext) -> BuiltRows:
    """Yield a channel definition's table rows: one per cluster, or one for an SDR, RCVR etc.

    A CLUSRCVR or CLUSSDR that is in no cluster gives no row.
    """
    if definition.subtype in MESSAGE_CHANNEL_TYPES:
        table = "message_channels"
        channel = values.check_name(table, "channel", definition.name)
        keys = {"qmgr": context.qmgr, "channel": channel, "chltype": definition.subtype}
        yield table, {**keys, **values.convert_attributes(table, definition.attributes)}
        return
    table = TABLE_OF.get(("channel", definition.subtype), "")
    # Channels of other types, such as SVRCONN, have no table of their own.
    if not table:
        return
    for cluster in definition_clusters(definition, context):
        if not cluster:
            continue
        channel = values.check_name(table, "channel", definition.name)
        values.check_name(table, "cluster", cluster)
        keys = {"observer": EVERYONE, "qmgr": context.qmgr, "channel": channel, "cluster": cluster}
        row = {**keys, **values.convert_attributes(table, definition.attributes)}
        # A CLUSRCVR's row also describes its queue manager's membership of the cluster.
        if table == "cluster_channels":
            full = cluster in (context.repositories or ())
            row["qmtype"] = "REPOS" if full else "NORMAL"
            row["suspended"] = context.suspended.get(cluster)
        yield table, row


def _topic_rows(definition: Definition, context: QmgrContext) -> BuiltRows:
    table = "topics"
    topic = values.check_name(table, "topic", definition.name)
    for cluster in definition_clusters(definition, context):
        if cluster:
            values.check_name(table, "cluster", cluster)
        keys = {"observer": EVERYONE, "qmgr": context.qmgr, "topic": topic, "cluster": cluster}
        yield table, {**keys, **values.convert_attributes(table, definition.attributes)}


def _subscription_rows(definition: Definition, context: QmgrContext) -> BuiltRows:
    """Yield a subscription's row, with its TOPICOBJ resolved into the topic string.

    The whole topic string is that of the topic object, a slash, and the subscription's TOPICSTR.
    """
    table = "subscriptions"
    row = values.convert_attributes(table, definition.attributes)
    # DISPLAY SUB shows the whole topic string, unless it is asked for DISTYPE(DEFINED).
    is_resolved = definition.attributes.get("DISTYPE") == "RESOLVED" and row["topicstr"]
    if definition.attributes.get("TOPICOBJ") and not is_resolved:
        row["topicstr"] = _whole_topic_string(definition, row["topicstr"], context)
    # A subscription that a script defines is a user's, and never a proxy subscription.
    if row["subtype"] is None and not definition.shown:
        row["subtype"] = "USER"
    yield table, {"qmgr": context.qmgr, "sub_name": definition.name, **row}


def _whole_topic_string(subscription: Definition, topicstr: object, context: QmgrContext) -> object:
    """Put the string of a subscription's TOPICOBJ before its `topicstr`; raise if it is unknown."""
    topic = subscription.attributes["TOPICOBJ"]
    # Two of MQ's own topic objects have a blank string, and need no definition in the files.
    prefix = context.topics.get(topic, _BLANK_TOPICS.get(topic))
    if prefix is None:
        raise StatementError(
            f"the subscription's TOPICOBJ({topic}) is not defined in any file for "
            f"{context.qmgr}, nor in its clusters. Add its DEFINE TOPIC command"
        )
    suffix = str(topicstr or "")
    # If the output omits DISTYPE, a string that already starts with the topic's is complete.
    may_be_resolved = subscription.shown and "DISTYPE" not in subscription.attributes
    if may_be_resolved and f"{suffix}/".startswith(f"{prefix}/"):
        return topicstr
    return "/".join(filter(None, (prefix, suffix)))


def _listener_rows(definition: Definition, context: QmgrContext) -> BuiltRows:
    table = "listeners"
    keys = {"qmgr": context.qmgr, "listener": values.check_name(table, "listener", definition.name)}
    yield table, {**keys, **values.convert_attributes(table, definition.attributes)}


_DEFINITION_BUILDERS: Final = {
    "qmgr": _qmgr_rows,
    "queue": _queue_rows,
    "channel": _channel_rows,
    "topic": _topic_rows,
    "listener": _listener_rows,
    "sub": _subscription_rows,
}


TEMPORARY_NAMES: Final = ("SYSTEM.TEMPQMGR.", "SYSTEM.TEMPUUID.")
"""MQ's placeholders until a manually defined CLUSSDR has reached its queue manager."""

_STATUS_TABLES: Final = frozenset(
    {"channel_status", "message_channel_status", "listeners", "queue_status", "application_status"}
)
"""Tables of current status. Their rows have no alteration time, and a blank means unknown."""

_OTHER_QMIDS: Final = "(other QMIDs)"


def with_current_qmids(views: Sequence[DisplayObject]) -> Iterator[DisplayObject]:
    """Yield displayed objects, giving those of a recreated queue manager its current QMID.

    A queue manager that is created again under the same name gets a new QMID, and the cluster may
    still have records of the old one. A QMID ends with its creation time, so the greatest is the
    current one. An old record is dropped if the current queue manager has the same object. The
    records that remain also list the older QMIDs.
    """
    qmids: dict[str, set[str]] = defaultdict(set)
    for view in views:
        if view.attributes.get("QMID"):
            qmids[view.attributes.get("CLUSQMGR", "")].add(view.attributes["QMID"])
    recreated = {name: sorted(ids) for name, ids in qmids.items() if name and len(ids) > 1}
    if not recreated:
        yield from views
        return
    objects_with_qmid = {(_object_identity(view), view.attributes.get("QMID")) for view in views}
    for displayed in views:
        qmid = displayed.attributes.get("QMID")
        name = displayed.attributes.get("CLUSQMGR", "")
        if not qmid or name not in recreated:
            yield displayed
            continue
        *older, current = recreated[name]
        # Keep the current queue manager's records, and old ones for which it has no counterpart.
        if qmid == current or (_object_identity(displayed), current) not in objects_with_qmid:
            resolved = {"QMID": current, _OTHER_QMIDS: ",".join(older)}
            yield replace(displayed, attributes=displayed.attributes | resolved)


def _object_identity(displayed: DisplayObject) -> tuple[str | None, ...]:
    """Return a displayed cluster object's names, which stay the same when its QMID changes."""
    return tuple(
        map(displayed.attributes.get, ("CLUSQMGR", "CLUSTER", "CHANNEL", "QUEUE", "TOPIC"))
    )


def view_rows(displayed: DisplayObject, observer: str, file: str) -> Iterator[SourcedRow]:
    """Yield the rows of a displayed cluster object or status, as `observer` sees it.

    Most give one row, but a DISPLAY CLUSQMGR record gives up to three. Raise `StatementError` if
    the object cannot be used.
    """
    build = _VIEW_BUILDERS.get(displayed.kind)
    if build is None:
        raise StatementError(
            f"the displayed cluster object on {displayed.attributes['CLUSQMGR']} is neither a "
            "queue nor a topic"
        )
    # A cluster object's time is its CLUSDATE and CLUSTIME, or else its ALTDATE and ALTTIME.
    altered_at = values.alteration_time(displayed.attributes, "CLUS", "ALT")
    for table, row in build(displayed.attributes, observer):
        stamp = "" if table in _STATUS_TABLES else altered_at
        # The cluster, the older QMIDs and the identifying columns are always known.
        stated = {"cluster", "other_qmids"} | values.NAMES
        stated |= values.stated_columns(table, displayed.attributes)
        if row.get("qtype") is None:
            stated.discard("qtype")
        # In these tables, a null means unknown even if its keyword was displayed.
        if table in _STATUS_TABLES or table == "queue_managers":
            stated &= without_nulls(row).keys()
        # DISPLAY QCLUSTER does not show RNAME, but `_cluster_queue_rows` may have derived it.
        elif row.get("rname") is not None:
            stated.add("rname")
        columns = values.intern_columns(frozenset(stated & row.keys()))
        # Only another queue manager's cluster objects are marked as coming from a filtered DISPLAY.
        filtered = displayed.filtered if "cluster" in row and row["qmgr"] != observer else ""
        yield SourcedRow(
            table, row, file, displayed.line, stamp, partial=True, shown=columns, filtered=filtered
        )


def _clusqmgr_rows(attributes: Attributes, observer: str) -> BuiltRows:
    qmgr = attributes.get("CLUSQMGR", "")
    # MQ uses such a name until a manually defined CLUSSDR has reached its queue manager.
    if qmgr.startswith(TEMPORARY_NAMES):
        status = _status_columns(attributes)
        if status["status"]:
            channel = values.check_name("channel_status", "channel", attributes.get("CHANNEL", ""))
            names = {"qmgr": observer, "channel": channel, "chltype": "CLUSSDR"}
            yield "channel_status", {**names, "remote_qmgr": qmgr, **status}
        return
    table = "cluster_channels"
    keys: dict[str, object] = {
        "observer": observer,
        "qmgr": values.check_name(table, "qmgr", qmgr),
        "channel": values.check_name(table, "channel", attributes.get("CHANNEL", "")),
        "cluster": values.check_name(table, "cluster", attributes.get("CLUSTER", "")),
    }
    # DEFTYPE(CLUSSDR) is only the observer's own definition, and not the other member's CLUSRCVR.
    is_only_manual = attributes.get("DEFTYPE") == "CLUSSDR"
    channel_columns = values.convert_attributes(table, attributes)
    status = _status_columns(attributes)
    if not is_only_manual:
        yield table, {**keys, **channel_columns}
    if attributes.get("QMID"):
        identity = values.convert_attributes("queue_managers", {"QMID": attributes["QMID"]})
        identity["other_qmids"] = attributes.get(_OTHER_QMIDS)
        yield "queue_managers", {"observer": observer, "qmgr": qmgr, **identity}
    # Another member's record shows the status of the observer's CLUSSDR to that member.
    is_other_member = attributes.get("DEFTYPE") != "CLUSRCVR" and qmgr != observer
    if is_other_member and status["status"]:
        sender = {"qmgr": observer, "channel": keys["channel"], "chltype": "CLUSSDR"}
        yield "channel_status", {**sender, "remote_qmgr": qmgr, **status}


def _status_columns(attributes: Attributes, table: str = "channel_status") -> dict[str, object]:
    row = values.convert_attributes(table, attributes)
    return {column: None if value == "" else value for column, value in row.items()}


def _channel_status_rows(attributes: Attributes, observer: str) -> BuiltRows:
    if attributes.get("CHLTYPE") not in STORED_CHANNEL_TYPES or "SAVED" in attributes:
        # Saved status describes an instance that no longer runs.
        return
    is_clustered = attributes["CHLTYPE"] in CLUSTER_CHANNEL_TYPES
    table = "channel_status" if is_clustered else "message_channel_status"
    channel = attributes.get("CHANNEL") or attributes.get("CHSTATUS", "")
    row = _status_columns(attributes, table)
    # A receiving channel has no transmission queue, so no messages wait for it.
    if attributes["CHLTYPE"] in RECEIVING:
        row["xmitq"] = None
        row["backlog"] = None
    keys = {
        "qmgr": observer,
        "channel": values.check_name(table, "channel", channel),
        "chltype": attributes["CHLTYPE"],
        "remote_qmgr": attributes.get("RQMNAME", ""),
    }
    yield table, {**keys, **row}


def _listener_status_rows(attributes: Attributes, observer: str) -> BuiltRows:
    table = "listeners"
    name = values.check_name(table, "listener", attributes.get("LISTENER", ""))
    row = values.convert_attributes(table, attributes)
    # The status shows * for a listener on all addresses, where its definition has a blank.
    if row["ipaddr"] == "*":
        row["ipaddr"] = ""
    yield table, {"qmgr": observer, "listener": name, **row}


def _cluster_queue_rows(attributes: Attributes, observer: str) -> BuiltRows:
    table = "queues"
    # The queue's real type is in CLUSQT. TYPE(QCLUSTER) does not reveal it, and gives ''.
    qtype = attributes.get("CLUSQT") or attributes.get("TYPE", "").replace("QCLUSTER", "")
    row = values.convert_attributes(table, attributes)
    queue = values.check_name(table, "queue", attributes.get("QUEUE", ""))
    # CLUSQT(QMGR) is a queue manager alias, which is a QREMOTE with a blank RNAME.
    if qtype == "QMGR":
        qtype = "QREMOTE"
        row["rname"] = ""
    elif qtype == "QREMOTE" and not row["rname"]:
        # DISPLAY QCLUSTER does not show RNAME. Use the queue's own name, because a blank RNAME
        # would turn the queue into a queue manager alias.
        row["rname"] = queue
    keys = _cluster_object_keys(table, "queue", attributes, observer)
    yield table, {**keys, "qtype": values.to_column_value(table, "qtype", qtype), **row}


def _queue_status_rows(attributes: Attributes, observer: str) -> BuiltRows:
    table = "queue_status"
    name = attributes.get("QUEUE") or attributes.get("QSTATUS", "")
    keys = {"qmgr": observer, "queue": values.check_name(table, "queue", name)}
    yield table, {**keys, **values.convert_attributes(table, attributes)}


def _application_status_rows(attributes: Attributes, observer: str) -> BuiltRows:
    table = "application_status"
    status_type = attributes["TYPE"].upper()
    if status_type not in values.SUBJECTS or not attributes.get("APPLNAME"):
        reason = "the DISPLAY APSTATUS record needs APPLNAME and a TYPE of APPL, QMGR or LOCAL"
        raise StatementError(reason)
    # An application can have several records of one TYPE. `subject` distinguishes them: it is the
    # QMNAME or the CONNTAG, and blank for TYPE(APPL).
    keys = {
        "qmgr": observer,
        "applname": attributes["APPLNAME"],
        "status_type": status_type,
        "subject": attributes.get(values.SUBJECTS[status_type], ""),
    }
    yield table, {**keys, **values.convert_attributes(table, attributes)}


def _cluster_topic_rows(attributes: Attributes, observer: str) -> BuiltRows:
    keys = _cluster_object_keys("topics", "topic", attributes, observer)
    yield "topics", {**keys, **values.convert_attributes("topics", attributes)}


def _cluster_object_keys(
    table: str, name_column: str, attributes: Attributes, observer: str
) -> dict[str, str]:
    name = attributes.get(name_column.upper(), "")
    return {
        "observer": observer,
        "qmgr": values.check_name(table, "qmgr", attributes["CLUSQMGR"]),
        name_column: values.check_name(table, name_column, name),
        "cluster": values.check_name(table, "cluster", attributes.get("CLUSTER", "")),
    }


_VIEW_BUILDERS: Final = {
    "clusqmgr": _clusqmgr_rows,
    "status": _channel_status_rows,
    "queue": _cluster_queue_rows,
    "lsstatus": _listener_status_rows,
    "qstatus": _queue_status_rows,
    "apstatus": _application_status_rows,
    "topic": _cluster_topic_rows,
}
