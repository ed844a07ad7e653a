"""The MQ attributes that clwl interprets, each declared once.

Table schemas, parsing, defaults, comparisons, caveats and export are all derived from
`ATTRIBUTES`. To add an attribute, append its declaration to its table.

The second half declares what a change of each attribute, and each command, can do to messages.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from clwl_spark.mq import vocabulary as v
from clwl_spark.mq.syntax import LONGEST_MESSAGE

Value = bool | int | str
Words = Mapping[str, Value | None]
"""A value as MQ writes it -> the stored value."""


class Role(Enum):
    """How clwl uses an attribute."""

    RULE = auto()
    """Planning reads it, with its default in place of null."""
    SETTING = auto()
    """Planning can read it, and interprets null itself."""
    DELIVERY = auto()
    """It decides whether a message gets through, but not its route. Null = not captured."""
    CAVEAT = auto()
    """Planning ignores it. Harmless values are stored as blank, and others give a warning."""
    COUNT = auto()
    """It changes from moment to moment, so the later of two files wins."""


class Text(Enum):
    """The syntax of a value that is neither a number nor one of a few words."""

    FREE = auto()
    NAME = auto()
    CHANNEL_PATTERN = auto()
    LIST = auto()


@dataclass(frozen=True, slots=True)
class Attribute:
    """One attribute of one type of object.

    Attributes:
        keyword: its MQSC keyword; '' if the value is derived from something else.
        values: the values that the column can hold. `syntax` has those that commands can set.
        default: the value that null is equal to when rows are compared.
        comment: the column's description.
        effect: for a caveat, how it can change an answer.
        optional: tables of other programs may lack the column.
        checked: the table has a CHECK constraint for `values`.
    """

    column: str
    keyword: str
    values: range | Words | Text
    default: Value
    role: Role
    comment: str
    effect: str = ""
    optional: bool = True
    checked: bool = True

    @property
    def words(self) -> Words:
        """The enumerated values that MQ accepts; empty for numbers and text."""
        return self.values if isinstance(self.values, dict) else {}

    @property
    def null_equals(self) -> Value | None:
        """The value that null is equivalent to. ASPARENT has none, as it depends on the parent."""
        return None if "ASPARENT" in self.words and self.role is not Role.CAVEAT else self.default

    def effective(self, value: object) -> object:
        """Return a stored value of the attribute, with null replaced by its default."""
        return self.null_equals if value is None else value


def _declare(
    role: Role, name: str, values: range | Words | Text, default: Value, comment: str
) -> Attribute:
    """Declare an MQ attribute and its table column; `name` is `KEYWORD` or `KEYWORD:column`."""
    keyword, _, column = name.partition(":")
    return Attribute(column or keyword.lower(), keyword, values, default, role, comment)


def _rule(name: str, values: range | Words | Text, default: Value, comment: str) -> Attribute:
    """Declare an MQ attribute that the workload algorithm reads; null means its default."""
    return _declare(Role.RULE, name, values, default, comment)


def _setting(name: str, values: range | Words | Text, default: Value, comment: str) -> Attribute:
    """Declare an MQ attribute that routing can read, with no default substituted for null."""
    return _declare(Role.SETTING, name, values, default, comment)


def _delivery(name: str, values: range | Words | Text, default: Value, comment: str) -> Attribute:
    """Declare an attribute that decides whether a message gets through, but not its route."""
    return _declare(Role.DELIVERY, name, values, default, f"{comment}; null = not captured")


def _count(name: str, values: range | Text, comment: str) -> Attribute:
    """Declare an MQ status attribute that changes over time, such as CURDEPTH, and its column."""
    return _declare(Role.COUNT, name, values, -1 if isinstance(values, range) else "", comment)


def _caveat(
    name: str, values: Words | Text, comment: str, effect: str, use: str = "Not modelled"
) -> Attribute:
    """Declare an MQ attribute that routing ignores, and that gives a warning if it is set."""
    comment = f"{comment}; otherwise blank. {use}"
    return replace(_declare(Role.CAVEAT, name, values, "", comment), effect=effect, checked=False)


def _required(*attributes: Attribute) -> tuple[Attribute, ...]:
    return tuple(replace(x, optional=False) for x in attributes)


def _unchecked(attribute: Attribute) -> Attribute:
    return replace(attribute, checked=False)


def _enum(words: Iterable[str], harmless: str = "") -> Words:
    """Map an MQ attribute's allowed words to the values that its column stores.

    Each is stored unchanged, except that those in `harmless` are stored as ''.
    """
    names = words.split() if isinstance(words, str) else map(str, words)
    return {**dict.fromkeys(harmless.split(), ""), **{x: x for x in names}}


def _inherited(words: Words) -> Words:
    """Add ASPARENT, which is stored as null, to a topic attribute's allowed values."""
    return {**words, "ASPARENT": None}


_SWITCH: Final[Words] = {"ENABLED": True, "DISABLED": False}
_DISABLED: Final = _enum("DISABLED", harmless="ENABLED")
_REACH: Final = _inherited(_enum(v.Reach))
_DELIVER_TO: Final = _inherited(_enum("ALL ALLDUR ALLAVAIL"))
_DIGIT: Final = range(v.MAX_RANK + 1)
_NUMBER: Final = range(10**9)
# z/OS cuts INITIALIZING to ten characters.
_STATUSES: Final[Words] = {**_enum(v.STATUS_TIERS), "INITIALIZI": "INITIALIZING"}

_RANK: Final = _rule("CLWLRANK", _DIGIT, 0, "CLWLRANK, 0-9; null = 0")
_PRIORITY: Final = _rule("CLWLPRTY", _DIGIT, 0, "CLWLPRTY, 0-9; null = 0")
_WORKLOAD: Final = (
    _RANK,
    _PRIORITY,
    _rule("CLWLWGHT", range(1, v.MAX_WEIGHT + 1), v.DEFAULT_WEIGHT, "CLWLWGHT, 1-99; null = 50"),
    _rule("NETPRTY", _DIGIT, 0, "NETPRTY, 0-9; null = 0"),
)
_CONNAME: Final = _setting("CONNAME", Text.FREE, "", "CONNAME")
_MAXMSGL: Final = _delivery("MAXMSGL", _NUMBER, 4 << 20, "MAXMSGL, in bytes")
_CHANNEL_LIMITS: Final = (
    _delivery("MAXMSGL", _NUMBER, 4 << 20, "MAXMSGL, in bytes; 0 = the queue manager's"),
    _delivery("SSLCIPH", Text.FREE, "", "SSLCIPH; blank = no TLS"),
)
_STATUS: Final = _required(
    _rule("STATUS", _STATUSES, v.DEFAULT_STATUS, "STATUS; null = INACTIVE"),
    _rule("XMITQ", Text.NAME, "", "Transmission queue that the channel is associated with now"),
)
_BACKLOG: Final = _count(
    "XQMSGSA:backlog", range(10**12), "XQMSGSA: messages waiting for the channel; null = unknown"
)

# fmt: off
_CHANNEL_CAVEATS: Final = (
    _caveat("MSGEXIT", Text.LIST, "MSGEXIT, the message exits",
            "the exit can redirect or suppress messages, and clwl does not run it"),
    _caveat("USEDLQ", _enum("NO", harmless="YES"), "USEDLQ if it is NO",
            "a message that cannot be delivered stops the channel and is not dead-lettered",
            "With NO, an undeliverable message blocks the channel"),
)
_DECLARED: Final[dict[str, tuple[Attribute, ...]]] = {
    "queue_managers": (
        *_required(
            _setting("QMID", Text.FREE, "", "QMID, the unique ID of the queue manager"),
            _rule("CLWLUSEQ", _enum("LOCAL ANY"), "LOCAL", "CLWLUSEQ; null = LOCAL"),
            _rule("CLWLMRUC", range(1, v.DEFAULT_MRUC + 1), v.DEFAULT_MRUC,
                  "CLWLMRUC; null = 999999999"),
            _rule("DEFCLXQ", _enum(v.DefaultTransmissionQueue), "SCTQ", "DEFCLXQ; null = SCTQ"),
            _rule("DEFXMITQ", Text.NAME, "", "DEFXMITQ, default transmission queue; blank = none"),
            _setting("QSGNAME", Text.NAME, "", "Queue-sharing group"),
        ),
        _setting("DEADQ", Text.NAME, "",
                 "DEADQ, the dead-letter queue; blank = none, null = not stated"),
        _setting("SQQMNAME", _enum(v.SharedQueueManagerName), "USE",
                 "SQQMNAME (z/OS); null = USE"),
        _setting("IGQ", _SWITCH, False, "IGQ(ENABLED), intra-group queuing (z/OS); null = false"),
        _setting(":queues_complete", _SWITCH, True,
                 "False = its queues come only from a filtered DISPLAY, so it may have others"),
        _caveat("CLWLEXIT", Text.FREE, "CLWLEXIT, the cluster workload exit",
                "the exit can send a message to any destination, and clwl does not run it"),
        _caveat("CHADEXIT", Text.FREE, "CHADEXIT, the channel auto-definition exit",
                "the exit can change automatically defined cluster channels"),
        _caveat("PSMODE", _enum("DISABLED COMPAT", harmless="ENABLED"),
                "PSMODE if it is DISABLED or COMPAT",
                "publish/subscribe is restricted there, so publications may not be delivered"),
        _caveat("PSCLUS", _DISABLED, "PSCLUS if it is DISABLED",
                "it takes no part in clustered publish/subscribe"),
        _caveat("PARENT", Text.NAME, "PARENT in a publish/subscribe hierarchy",
                "publications also travel through the hierarchy, which clwl does not follow"),
        _setting("UNIFORMCL:uniform_cluster", Text.FREE, "",
                 "Uniform cluster named in qm.ini; null = none known"),
        _MAXMSGL,
        _delivery("CHAD", _SWITCH, False, "CHAD(ENABLED): MQ defines missing receiver channels"),
        _delivery(":other_qmids", Text.FREE, "",
                  "Older QMIDs that the observer also shows for this name, comma-separated"),
    ),
    "cluster_channels": (
        *_required(
            *_WORKLOAD,
            _rule("SUSPEND:suspended", {"YES": True, "NO": False}, False,
                  "The queue manager is suspended in this cluster; null = false"),
            _CONNAME,
            _setting("QMTYPE", _enum(v.QmType), "NORMAL",
                     "REPOS = full repository of this cluster"),
        ),
        *_CHANNEL_CAVEATS,
        *_CHANNEL_LIMITS,
    ),
    "channel_status": (
        *_STATUS,
        _BACKLOG,
        _declare(Role.COUNT, "INDOUBT", _enum("YES NO"), "NO",
                 "INDOUBT; always NO for a running channel; null = unknown"),
        _count("CURMSGS", _NUMBER, "CURMSGS: messages in doubt; null = none, or unknown"),
    ),
    "queues": (
        *_required(
            _rule(":qtype", _enum(v.QueueType), "QLOCAL", "QTYPE"),
            _rule("PUT:put_enabled", _SWITCH, True, "PUT(ENABLED); null = true"),
            _RANK,
            _PRIORITY,
            _rule("CLWLUSEQ", _enum(v.UseQueue), "QMGR", "CLWLUSEQ; null = QMGR"),
            _rule("DEFBIND", _enum(v.DefBind), "OPEN", "DEFBIND; null = OPEN"),
            _rule("TARGET", Text.NAME, "", "TARGET of a QALIAS"),
            _rule("RNAME", Text.NAME, "", "RNAME of a QREMOTE; blank = a queue manager alias"),
            _rule("RQMNAME", Text.NAME, "", "RQMNAME of a QREMOTE"),
            _rule("XMITQ", Text.NAME, "", "XMITQ of a QREMOTE"),
            _rule("USAGE", _enum(v.Usage), "NORMAL", "USAGE; null = NORMAL"),
            _rule("CLCHNAME", Text.CHANNEL_PATTERN, "",
                  "CLCHNAME: channels that use this transmission queue"),
            _unchecked(_setting("QSGDISP", _enum("QMGR COPY GROUP SHARED PRIVATE"), "QMGR",
                                "QSGDISP (z/OS)")),
        ),
        _setting("TARGTYPE", _enum(v.TargetType), "QUEUE", "TARGTYPE of a QALIAS; null = QUEUE"),
        _setting("STREAMQ", Text.NAME, "",
                 "STREAMQ, the queue that gets a copy of each message; blank = none"),
        _setting("STRMQOS", _enum(v.StreamQuality), "BESTEF", "STRMQOS; null = BESTEF"),
        _caveat("GET:qget", _DISABLED, "GET if it is DISABLED",
                "no application or channel can take messages from it, so they stay there",
                "Such a queue has no reader, and no channel can send from it"),
        _caveat("SCOPE:qscope", _enum("CELL", harmless="QMGR"), "SCOPE if it is CELL",
                "a name service can make it known to other queue managers"),
        # NOTRIGGER is null, so that a queue's row equals one from a source without this column.
        _setting("TRIGGER:triggered", {"YES": True, "NO": None}, False,
                 "True = TRIGGER; null = NOTRIGGER or not stated"),
        _delivery("MAXDEPTH", _NUMBER, 5000, "MAXDEPTH, in messages"),
        _MAXMSGL,
    ),
    "topics": (
        *_required(
            _rule("TOPICSTR", Text.FREE, "", "TOPICSTR"),
            _rule("CLROUTE", _enum(v.ClusterRoute), "DIRECT", "CLROUTE; null = DIRECT"),
            _rule("PUB:pub_enabled", _inherited(_SWITCH), True, "PUB(ENABLED); null = ASPARENT"),
            _setting("SUB:sub_enabled", _inherited(_SWITCH), True, "SUB(ENABLED); null = ASPARENT"),
            _rule("PROXYSUB", _enum(v.ProxySub), "FIRSTUSE", "PROXYSUB; null = FIRSTUSE"),
        ),
        _setting("PUBSCOPE:pub_scope", _REACH, "", "PUBSCOPE; null = ASPARENT"),
        _setting("SUBSCOPE:sub_scope", _REACH, "", "SUBSCOPE; null = ASPARENT"),
        _setting("WILDCARD", _enum(v.WildcardOperation), "PASSTHRU", "WILDCARD; null = PASSTHRU"),
        _caveat("MCAST", _enum("ENABLED ONLY", harmless="ASPARENT DISABLED"),
                "MCAST if it is ENABLED or ONLY",
                "multicast clients exchange publications directly, without a queue manager"),
        _caveat("CLSTATE", _enum("PENDING INVALID ERROR", harmless="ACTIVE"),
                "CLSTATE if it is not ACTIVE",
                "the cluster does not use this definition until it is ACTIVE"),
        _delivery("USEDLQ", _inherited(_enum("YES NO")), "", "USEDLQ unless it is ASPARENT"),
        _delivery("PMSGDLV", _DELIVER_TO, "", "PMSGDLV unless it is ASPARENT"),
        _delivery("NPMSGDLV", _DELIVER_TO, "", "NPMSGDLV unless it is ASPARENT"),
    ),
    "subscriptions": (
        *_required(
            _rule("TOPICSTR", Text.FREE, "", "Topic string; wildcards follow WSCHEMA"),
            _rule("SUBTYPE", {"USER": "USER", "ADMIN": "USER", "API": "USER", "PROXY": "PROXY"},
                  "USER", "SUBTYPE; null = USER"),
            _setting("DEST", Text.NAME, "", "Destination queue"),
            _rule("DESTQMGR:dest_qmgr", Text.NAME, "",
                  "Destination queue manager; for a PROXY, the queue manager it represents"),
        ),
        _unchecked(_rule("WSCHEMA", _enum(v.WildcardSchema), "TOPIC",
                         "WSCHEMA: TOPIC (wildcards match levels) or CHAR; null = TOPIC")),
        _setting("SUBSCOPE:sub_scope", _enum(v.Reach), "",
                 "SUBSCOPE; null = inherited from the topic"),
        _caveat("SELECTOR", Text.FREE, "SELECTOR, the message selector",
                "it receives only the publications that match"),
        _caveat("SUBLEVEL", _enum("0 2 3 4 5 6 7 8 9", harmless="1"), "SUBLEVEL if it is not 1",
                "subscriptions at the highest level intercept publications from the others"),
        _caveat("REQONLY", _enum("YES", harmless="NO"), "REQONLY if it is YES",
                "it receives only retained publications, on request"),
    ),
    "views": _required(
        _rule(":whole", _SWITCH, False,
              "True = the observer knows no other rows; false = the DISPLAY command failed"),
    ),
    "cluster_senders": (
        *_required(
            _CONNAME,
            *(replace(x, comment=f"{x.keyword} as defined; no effect", checked=False)
              for x in _WORKLOAD),
        ),
        *_CHANNEL_LIMITS,
    ),
    "message_channels": (
        *_required(
            _setting("XMITQ", Text.NAME, "",
                     "XMITQ: transmission queue that the channel reads; null = blank"),
            _setting("CONNAME", Text.FREE, "",
                     "CONNAME; null = blank, which is allowed for a server channel"),
        ),
        *_CHANNEL_CAVEATS,
        *_CHANNEL_LIMITS,
    ),
    "message_channel_status": (
        *_STATUS,
        _count("CONNAME", Text.FREE, "Address of the other end"),
        _BACKLOG,
    ),
    "listeners": (
        _delivery("PORT", range(1 << 16), 0, "PORT; 0 = the default, usually 1414"),
        _delivery("IPADDR", Text.FREE, "", "IPADDR; blank = all addresses"),
        _delivery("CONTROL", _enum("MANUAL QMGR STARTONLY"), "MANUAL", "CONTROL"),
        _delivery("STATUS", _enum("RUNNING STARTING STOPPING STOPPED RETRYING"), "",
                  "STATUS in DISPLAY LSSTATUS"),
    ),
    "queue_status": _required(
        _count("CURDEPTH", _NUMBER, "CURDEPTH: messages on the queue; null = unknown"),
        _count("IPPROCS", _NUMBER, "IPPROCS: handles open for input; null = unknown"),
        _count("OPPROCS", _NUMBER, "OPPROCS: handles open for output; null = unknown"),
    ),
    "application_status": _required(
        _setting("CLUSTER:uniform_cluster", Text.FREE, "",
                 "CLUSTER: the uniform cluster that balances the application"),
        _count("COUNT:instances", _NUMBER, "COUNT: instances of the application; null = unknown"),
        _count("MOVCOUNT", _NUMBER, "MOVCOUNT: instances that MQ can move; null = unknown"),
        _count("BALANCED", Text.FREE, "BALANCED: YES, NO, NOTAPPLIC or UNKNOWN"),
        _count("BALSTATE", Text.FREE, "BALSTATE of the member, such as LOW, OK or HIGH"),
        _count("MOVABLE", Text.FREE, "MOVABLE: YES or NO"),
        _count("IMMREASN", Text.FREE,
               "IMMREASN: why the instance cannot move, such as NOTRECONN or INTRANS"),
    ),
}
# fmt: on

ATTRIBUTES: Final = {table: {x.column: x for x in own} for table, own in _DECLARED.items()}
"""Table -> column -> attribute."""

KEYWORDS: Final = {
    table: {x.column: x.keyword for x in own if x.keyword} for table, own in _DECLARED.items()
}
"""Table -> column -> MQSC keyword."""

EVENT_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {
    "CHAD": ("MQIA_CHANNEL_AUTO_DEF",),
    "CHADEXIT": ("MQCA_CHANNEL_AUTO_DEF_EXIT",),
    "CLCHNAME": ("MQCA_CLUS_CHL_NAME",),
    "CLROUTE": ("MQIA_CLUSTER_PUB_ROUTE",),
    "CLWLEXIT": ("MQCA_CLUSTER_WORKLOAD_EXIT",),
    "CLWLMRUC": ("MQIA_CLWL_MRU_CHANNELS",),
    "CLWLPRTY": ("MQIA_CLWL_Q_PRIORITY", "MQIACH_CLWL_CHANNEL_PRIORITY"),
    "CLWLRANK": ("MQIA_CLWL_Q_RANK", "MQIACH_CLWL_CHANNEL_RANK"),
    "CLWLUSEQ": ("MQIA_CLWL_USEQ",),
    "CLWLWGHT": ("MQIACH_CLWL_CHANNEL_WEIGHT",),
    "CONNAME": ("MQCACH_CONNECTION_NAME",),
    "CONTROL": ("MQIACH_LISTENER_CONTROL",),
    "DEADQ": ("MQCA_DEAD_LETTER_Q_NAME",),
    "DEFBIND": ("MQIA_DEF_BIND",),
    "DEFCLXQ": ("MQIA_DEF_CLUSTER_XMIT_Q_TYPE",),
    "DEFXMITQ": ("MQCA_DEF_XMIT_Q_NAME",),
    "GET": ("MQIA_INHIBIT_GET",),
    "IGQ": ("MQIA_INTRA_GROUP_QUEUING",),
    "IPADDR": ("MQCACH_IP_ADDRESS",),
    "MAXDEPTH": ("MQIA_MAX_Q_DEPTH",),
    "MAXMSGL": ("MQIA_MAX_MSG_LENGTH",),
    "MCAST": ("MQIA_MULTICAST",),
    "MSGEXIT": ("MQCACH_MSG_EXIT_NAME",),
    "NETPRTY": ("MQIACH_NETWORK_PRIORITY",),
    "NPMSGDLV": ("MQIA_NPM_DELIVERY",),
    "PARENT": ("MQCA_PARENT",),
    "PMSGDLV": ("MQIA_PM_DELIVERY",),
    "PORT": ("MQIACH_PORT", "MQIACH_PORT_NUMBER"),
    "PROXYSUB": ("MQIA_PROXY_SUB",),
    "PSCLUS": ("MQIA_PUBSUB_CLUSTER",),
    "PSMODE": ("MQIA_PUBSUB_MODE",),
    "PUB": ("MQIA_INHIBIT_PUB",),
    "PUBSCOPE": ("MQIA_PUB_SCOPE",),
    "PUT": ("MQIA_INHIBIT_PUT",),
    "QMID": ("MQCA_Q_MGR_IDENTIFIER",),
    "QSGDISP": ("MQIA_QSG_DISP",),
    "QSGNAME": ("MQCA_QSG_NAME",),
    "RNAME": ("MQCA_REMOTE_Q_NAME",),
    "RQMNAME": ("MQCA_REMOTE_Q_MGR_NAME",),
    "SCOPE": ("MQIA_SCOPE",),
    "SQQMNAME": ("MQIA_SHARED_Q_Q_MGR_NAME",),
    "SSLCIPH": ("MQCACH_SSL_CIPHER_SPEC",),
    "STREAMQ": ("MQCA_STREAM_QUEUE_NAME",),
    "STRMQOS": ("MQIA_STREAM_QUEUE_QOS",),
    "SUB": ("MQIA_INHIBIT_SUB",),
    "SUBSCOPE": ("MQIA_SUB_SCOPE",),
    "TARGET": ("MQCA_BASE_OBJECT_NAME", "MQCA_BASE_Q_NAME"),
    "TARGTYPE": ("MQIA_BASE_TYPE",),
    "TOPICSTR": ("MQCA_TOPIC_STRING",),
    "TRIGGER": ("MQIA_TRIGGER_CONTROL",),
    "USAGE": ("MQIA_USAGE",),
    "USEDLQ": ("MQIA_USE_DEAD_LETTER_Q",),
    "WILDCARD": ("MQIA_WILDCARD_OPERATION",),
    "XMITQ": ("MQCA_XMIT_Q_NAME",),
}
"""MQSC keyword -> the PCF parameters that hold it in a configuration event."""

MESSAGE_CHANNEL_TYPES: Final = ("SDR", "SVR", "RCVR", "RQSTR")
"""Types of channels that move messages between queue managers outside a cluster."""
CLUSTER_CHANNEL_TYPES: Final = ("CLUSRCVR", "CLUSSDR")
STORED_CHANNEL_TYPES: Final = frozenset({*CLUSTER_CHANNEL_TYPES, *MESSAGE_CHANNEL_TYPES})
"""Types of channels that have a table of their own."""
RECEIVING: Final = ("CLUSRCVR", "RCVR", "RQSTR")
"""Types of channels that can run several instances at once."""


@dataclass(frozen=True, slots=True)
class ObjectTable:
    """The objects that a table holds: their kind, the column of their names, and their types."""

    kind: str
    name: str
    subtypes: tuple[str, ...] = ("",)


OBJECT_TABLES: Final = {
    "queue_managers": ObjectTable("qmgr", "qmgr"),
    "queues": ObjectTable("queue", "queue", tuple(map(str, v.QueueType))),
    "cluster_channels": ObjectTable("channel", "channel", ("CLUSRCVR",)),
    "cluster_senders": ObjectTable("channel", "channel", ("CLUSSDR",)),
    "topics": ObjectTable("topic", "topic"),
    "subscriptions": ObjectTable("sub", "sub_name"),
    "message_channels": ObjectTable("channel", "channel", MESSAGE_CHANNEL_TYPES),
    "listeners": ObjectTable("listener", "listener"),
}
TABLE_OF: Final = {(x.kind, y): table for table, x in OBJECT_TABLES.items() for y in x.subtypes}
"""Kind and type of an object, such as ("channel", "SDR") -> its table."""


def columns_with_role(table: str, *roles: Role) -> list[str]:
    """Return the names of a table's columns whose MQ attributes have one of these roles.

    A role says how an attribute is used, such as by a workload rule or only for a warning.
    """
    return [x.column for x in _DECLARED.get(table, ()) if x.role in roles]


def column_default(table: str, column: str) -> Value:
    """Return MQ's default for a column, or '' if it has none."""
    attribute = ATTRIBUTES.get(table, {}).get(column)
    return attribute.default if attribute else ""


def effective_value(table: str, column: str, value: object) -> object:
    attribute = ATTRIBUTES.get(table, {}).get(column)
    return attribute.effective(value) if attribute else value


# ---- What a change can do to messages ----------------------------------------------------------


class Risk(Enum):
    """What a review knows about a changed attribute, or about a command."""

    MODELLED = auto()
    """The comparison of flows shows its effect, on the objects that flows use."""
    HARMLESS = auto()
    """No value of it keeps a message from arriving or from being read."""
    CAN_STOP = auto()
    """It can stop messages in a way that the files may not show. This is the default."""


class Alteration(NamedTuple):
    """One attribute's change. Values are unquoted, and a flag is TRUE or FALSE.

    Attributes:
        old: the value before; `UNSTATED` if the files do not show it.
        new: the value after.
        subtype: the type of the queue or channel.
        before: returns any attribute of the object before the change.
        after: does the same after it.
        takes_messages: returns whether a name is a usable local queue after the change. A blank
            name stands for the dead-letter queue.
    """

    old: str
    new: str
    subtype: str
    before: Callable[[str], str]
    after: Callable[[str], str]
    takes_messages: Callable[[str], bool]


Test = Callable[[Alteration], bool]
UNSTATED: Final = "?"
_BRIEF_RETRY_MS: Final = 600_000


@dataclass(frozen=True, slots=True)
class Declaration:
    """What changing an attribute, or running a command, can do to messages.

    Attributes:
        risk: whether a review can judge it.
        danger: how messages can stop, as a clause.
        is_safe: whether a particular change takes nothing away, as when a limit is raised.
        confirm: the command that would settle it; `{}` stands for the object's name.
        modelled_on: the types of object on which it is modelled although `risk` is CAN_STOP.
            XMITQ stands for the transmission queue of a sender or server channel.
        steers: it can change the path of a put that does not name the object, or that is made on
            another queue manager.
        overrides: a new object that sets it also affects the existing publications that it covers.
    """

    risk: Risk = Risk.CAN_STOP
    danger: str = "clwl does not model its effect"
    is_safe: Test = lambda _: False
    confirm: str = ""
    modelled_on: tuple[str, ...] = ()
    steers: bool = False
    overrides: bool = False


def _to(*values: str) -> Test:
    """Build a predicate: an MQ attribute is changed to one of these values."""
    return lambda x: x.new in values


def _was_blank(x: Alteration) -> bool:
    return not x.old


def _raised(*unlimited: str) -> Test:
    """Build a predicate: a change does not lower an MQ limit. `unlimited` values rank highest."""

    def is_raised(x: Alteration) -> bool:
        if x.new in (*unlimited, "999999999"):
            return True
        is_comparable = x.old.isdecimal() and x.new.isdecimal() and x.old not in unlimited
        return is_comparable and int(x.new) >= int(x.old)

    return is_raised


def _at_most(usual: int) -> Test:
    """Build a predicate: a change lowers an MQ interval, or leaves it at or below `usual`."""
    return lambda x: x.new.isdecimal() and int(x.new) <= max(usual, _int_or_zero(x.old))


def _at_least(usual: int, unlimited: str) -> Test:
    """Build a predicate: a change raises an MQ limit, or leaves it at or above `usual`."""
    return lambda x: _raised(unlimited)(x) or _int_or_zero(x.new) >= usual


def _int_or_zero(value: str) -> int:
    return int(value) if value.isdecimal() else 0


def _requeues(x: Alteration) -> bool:
    """Return whether a change of BOTHRESH or BOQNAME leaves backed-out messages a place to go."""
    was = _int_or_zero(x.before("BOTHRESH"))
    now = _int_or_zero(x.after("BOTHRESH"))
    if not now:
        return not was
    is_raised = 0 < was <= now and x.before("BOQNAME") == x.after("BOQNAME")
    return is_raised or x.takes_messages(x.after("BOQNAME"))


def _has_trigger_priority(x: Alteration) -> bool:
    """Return whether a message of default priority reaches TRIGMPRI after the change."""
    return _int_or_zero(x.after("DEFPRTY")) >= _int_or_zero(x.after("TRIGMPRI"))


def _still_triggers(x: Alteration) -> bool:
    """Return whether triggering was not in use, or only changes from FIRST to EVERY."""
    was_off = x.before("TRIGGER") == "FALSE" or x.before("TRIGTYPE") == "NONE"
    return was_off or not x.before("INITQ") or (x.old, x.new) == ("FIRST", "EVERY")


def _is_sharecnv_safe(x: Alteration) -> bool:
    """Return whether SHARECNV is raised, or stays above 0 with unlimited channel instances."""
    is_unlimited = x.before("MAXINST") == x.before("MAXINSTC") == "999999999"
    return _raised()(x) or (is_unlimited and x.new != "0")


def _retries_briefly(other: str) -> Test:
    """Build a predicate: a change lowers MRRTY times MRTMR, or keeps it within ten minutes."""

    def is_brief(x: Alteration) -> bool:
        factor = x.after(other)
        is_known = x.new.isdecimal() and factor.isdecimal()
        is_lower = _raised()(x._replace(old=x.new, new=x.old))
        return is_lower or (is_known and int(x.new) * int(factor) <= _BRIEF_RETRY_MS)

    return is_brief


def _for_each_keyword(keywords: str, declaration: Declaration) -> dict[str, Declaration]:
    return dict.fromkeys(keywords.split(), declaration)


def _harmless(keywords: str) -> dict[str, Declaration]:
    """Declare MQ attributes whose change, or MQSC commands whose use, cannot stop messages."""
    return _for_each_keyword(keywords, Declaration(Risk.HARMLESS))


def _modelled(keywords: str, **details: Any) -> dict[str, Declaration]:  # noqa: ANN401
    """Declare MQ attributes or commands whose effect on message flows clwl can simulate."""
    danger = "no flow in these files shows what uses the object"
    return _for_each_keyword(keywords, Declaration(Risk.MODELLED, danger, **details))


def _can_stop(keywords: str, danger: str, **details: Any) -> dict[str, Declaration]:  # noqa: ANN401
    """Declare MQ attributes or commands that can stop messages; `danger` describes how."""
    return _for_each_keyword(keywords, Declaration(Risk.CAN_STOP, danger, **details))


_LONGEST: Final = str(LONGEST_MESSAGE)
_COMMON_CHANGES: Final = _harmless("DESCR OTELPCTL OTELTRAC") | _can_stop(
    "QSGDISP",
    "other members of the queue-sharing group gain or lose the object",
    # A snapshot has one row for a group definition and a member's copy of it.
    is_safe=lambda x: {x.old, x.new} <= {"GROUP", "COPY"},
)
_PERSISTENCE: Final = _can_stop(
    "DEFPSIST",
    "a restart or a channel failure loses non-persistent messages, and a temporary queue rejects "
    "persistent ones",
    is_safe=lambda x: x.new == "YES" and x.subtype != "QMODEL",
)
_EXPIRY: Final = _can_stop(
    "CAPEXPRY", "messages can expire before they are read", is_safe=_raised("NOLIMIT")
)
_RESPONSE: Final = _can_stop(
    "DEFPRESP", "a client is not told that its put failed", is_safe=lambda x: x.new != "ASYNC"
)
_LONG_WAIT: Final = "messages wait that long after a channel failure"
_TOO_LONG: Final = "longer messages are rejected"
_HANDSHAKE: Final = "the TLS handshake depends on certificates, which are not in the files"
_HOLDS_UP: Final = "one undeliverable message holds up the channel while it is retried"
_NOT_RUN: Final = "clwl does not run exits, which can reject or redirect messages"

# fmt: off
_CHANGES: Final[dict[str, dict[str, Declaration]]] = {
    "queue": {
        **_harmless("ACCTQ DISTL HARDENBO IMGRCOVQ MONQ QDEPTHHI QDEPTHLO QDPHIEV QDPLOEV QDPMAXEV"
                    " QSVCIEV QSVCINT RETINTVL STATQ"),
        **_modelled("CLCHNAME CLWLUSEQ RNAME RQMNAME STREAMQ STRMQOS TARGET TARGTYPE USAGE XMITQ"),
        **_modelled("CLUSNL TARGQ"),
        **_modelled("CLUSTER", is_safe=_was_blank, steers=True),
        **_modelled("CLWLPRTY CLWLRANK DEFBIND", steers=True),
        **_modelled("PUT", is_safe=_to("ENABLED"), steers=True),
        **_can_stop("GET", "nothing can read its messages", is_safe=_to("ENABLED")),
        **_can_stop("MAXDEPTH", "puts fail with 2053 when the queue reaches the lower limit",
                    is_safe=_raised(), confirm="DISPLAY QSTATUS({}) CURDEPTH"),
        **_can_stop("MAXFSIZE", "puts fail when the queue's file reaches the limit",
                    is_safe=_raised("DEFAULT"), confirm="DISPLAY QSTATUS({}) CURFSIZE"),
        **_can_stop("MAXMSGL", _TOO_LONG, is_safe=_raised(_LONGEST)),
        **_can_stop("INITQ PROCESS TRIGDATA TRIGDPTH TRIGGER TRIGMPRI TRIGTYPE",
                    "the program that reads the queue may no longer be started",
                    is_safe=_still_triggers, modelled_on=("XMITQ",)),
        **_can_stop("DEFPRTY MSGDLVSQ", "messages below TRIGMPRI do not trigger the queue's reader",
                    is_safe=_has_trigger_priority),
        **_can_stop("BOQNAME BOTHRESH", "a message that is backed out can be discarded, or block "
                    "its reader", is_safe=_requeues),
        **_can_stop("DEFSOPT SHARE", "a second reader fails with 2042",
                    is_safe=_to("SHARED", "TRUE")),
        **_can_stop("DEFREADA", "messages that were read ahead are lost if the client ends",
                    is_safe=_to("NO", "DISABLED")),
        **_can_stop("NPMCLASS", "a restart discards non-persistent messages", is_safe=_to("HIGH")),
        **_can_stop("PROPCTL", "readers get message properties in another form"),
        **_can_stop("SCOPE", "other queue managers may find it through a name service",
                    is_safe=_to("CELL")),
        **_PERSISTENCE, **_EXPIRY, **_RESPONSE,
    },
    "channel": {
        **_harmless("AFFINITY AMQPKA BATCHHB BATCHLIM BATCHSZ CLNTWGHT COMPHDR COMPMSG HBINT KAINT"
                    " MCANAME MCATYPE MONCHL SHORTRTY STATCHL"),
        **_modelled("CLUSNL CONNAME MCAUSER PUTAUT SEQWRAP"),
        **_modelled("CLUSTER CLWLPRTY CLWLRANK CLWLWGHT NETPRTY SSLCIPH XMITQ", steers=True),
        **_can_stop("DISCINT", "an idle channel ends sooner, and may not be started again",
                    is_safe=_raised("0"), modelled_on=("SDR", "SVR", *CLUSTER_CHANNEL_TYPES)),
        **_can_stop("LONGRTY", "the channel stops for good when its retries are used up",
                    is_safe=_raised()),
        **_can_stop("SHORTTMR", _LONG_WAIT, is_safe=_at_most(600)),
        **_can_stop("LONGTMR", _LONG_WAIT, is_safe=_at_most(3600)),
        **_can_stop("BATCHINT", "messages cannot be read until their batch ends",
                    is_safe=_at_most(60_000)),
        **_can_stop("MRRTY", _HOLDS_UP, is_safe=_retries_briefly("MRTMR")),
        **_can_stop("MRTMR", _HOLDS_UP, is_safe=_retries_briefly("MRRTY")),
        **_can_stop("MAXINST MAXINSTC", "further clients are refused with 2537", is_safe=_raised()),
        **_can_stop("SHARECNV", "clients need more channel instances, or lose features",
                    is_safe=_is_sharecnv_safe),
        **_can_stop("MAXMSGL", _TOO_LONG, is_safe=_raised("0", _LONGEST), steers=True),
        **_can_stop("NPMSPEED", "a channel failure loses non-persistent messages",
                    is_safe=_to("NORMAL")),
        **_can_stop("USEDLQ", "one undeliverable message stops the channel", is_safe=_to("YES")),
        **_can_stop("CERTLABL", _HANDSHAKE),
        **_can_stop("SSLCAUTH SSLPEER", _HANDSHAKE,
                    is_safe=lambda x: x.new in ("", "OPTIONAL") or not x.before("SSLCIPH"),
                    confirm="DISPLAY CHSTATUS({}) SSLPEER SSLCERTI"),
        **_can_stop("MREXIT RCVEXIT SCYEXIT SENDEXIT MRDATA MSGDATA RCVDATA SCYDATA SENDDATA",
                    _NOT_RUN),
        **_can_stop("MSGEXIT", _NOT_RUN, steers=True),
        **_can_stop("CONVERT PROPCTL", "messages arrive in another form, or fail to be converted"),
        **_can_stop("LOCLADDR TRPTYPE", "the channel may no longer connect"),
        **_can_stop("DEFRECON", "clients no longer reconnect", is_safe=_to("YES")),
    },
    "qmgr": {
        **_harmless("ACCTCONO ACCTINT ACCTMQI ACCTQ ACTIVREC ACTVCONO ACTVTRC AUTHOREV BRIDGEEV"
                    " CHADEV CHLEV CMDEV CONFIGEV EXPRYINT IMGINTVL IMGLOGLN IMGRCOVO IMGRCOVQ"
                    " IMGSCHED INHIBTEV LOCALEV LOGGEREV LSTRTMR MONACLS MONCHL MONQ"
                    " PERFMEV REMOTEEV ROUTEREC SSLEV SSLRKEYC STATACLS STATCHL STATINT STATMQI"
                    " STATQ STRSTPEV TCPKEEP TRAXSTR TRAXTBL TREELIFE TRIGINT"),
        **_modelled("CHAD CHLAUTH QSGNAME REPOS REPOSNL SQQMNAME UNIFORMCL"),
        **_modelled("CLWLMRUC CLWLUSEQ DEFCLXQ", steers=True),
        **_can_stop("DEFXMITQ", "messages for any queue manager without a route of its own use it",
                    is_safe=_was_blank, steers=True),
        **_can_stop("DEADQ", "without a usable dead-letter queue, one undeliverable message stops "
                    "a channel", is_safe=lambda x: not x.old or x.takes_messages(x.new)),
        **_can_stop("MAXMSGL", _TOO_LONG, is_safe=_raised(_LONGEST)),
        **_can_stop("MAXHANDS MAXPROPL MAXUMSGS", "applications that exceed the limit fail",
                    is_safe=_raised("NOLIMIT"), confirm="DISPLAY CONN(*) TYPE(ALL) ALL"),
        **_can_stop("ACTCHL LU62CHL MAXCHL TCPCHL", "further channels cannot start",
                    is_safe=_raised(), confirm="DISPLAY CHSTATUS(*)"),
        **_can_stop("CERTLABL CERTQSGL CERTVPOL KEYRPWD SSLCRLNL SSLCRYP SSLFIPS SSLKEYR SUITEB",
                    _HANDSHAKE, confirm="DISPLAY CHSTATUS(*) SSLCIPH SSLCERTI"),
        **_can_stop("CONNAUTH", "applications without a valid password are refused with 2035",
                    confirm="DISPLAY CONN(*) USERID APPLTAG CHANNEL"),
        **_can_stop("CHADEXIT CLWLDATA CLWLLEN", _NOT_RUN),
        **_can_stop("CLWLEXIT", _NOT_RUN, steers=True),
        **_can_stop("PARENT PSCLUS PSMODE", "subscribers may no longer get publications",
                    is_safe=_to("ENABLED"), confirm="DISPLAY PUBSUB ALL"),
        **_can_stop("MARKINT", "a message loses its mark before the chosen reader can get it",
                    is_safe=_at_least(5000, "NOLIMIT")),
        **_can_stop("SCHINIT", "after a restart, nothing starts channels", is_safe=_to("QMGR")),
        **_can_stop("QMID", "the cluster still sends to the earlier queue manager of this name",
                    is_safe=lambda x: not (x.old and x.new), confirm="DISPLAY CLUSQMGR(*) QMID"),
    },
    "topic": {
        **_harmless("DEFPRTY"),
        **_modelled("CLROUTE CLSTATE PROXYSUB TOPICSTR"),
        **_modelled("CLUSTER", is_safe=_was_blank),
        **_modelled("PUB PUBSCOPE SUBSCOPE WILDCARD", is_safe=_to("ENABLED", "ALL", "PASSTHRU")),
        **_can_stop("DURSUB SUB", "applications can no longer subscribe",
                    is_safe=_to("YES", "ENABLED"), overrides=True),
        **_can_stop("NPMSGDLV PMSGDLV USEDLQ", "a copy that cannot be delivered is lost, or fails "
                    "the whole publication"),
        **_PERSISTENCE, **_EXPIRY, **_RESPONSE,
    },
    "sub": {
        **_harmless("PUBACCT PUBAPPID PUBPRTY SUBTYPE USERDATA"),
        **_modelled("DEST DESTQMGR SUBSCOPE TOPICOBJ TOPICSTR WSCHEMA"),
        **_can_stop("REQONLY SELECTOR", "the subscriber may get fewer publications",
                    is_safe=_to("", "NO")),
        **_can_stop("SUBLEVEL", "only the subscribers at the highest level get a publication",
                    overrides=True),
        **_can_stop("VARUSER", "other users cannot resume it, and get 2434", is_safe=_to("ANY")),
        **_can_stop("EXPIRY", "the subscription ends by itself", is_safe=_raised("UNLIMITED")),
    },
    "listener": {
        **_modelled("CONTROL IPADDR PORT STATUS"),
        **_can_stop("BACKLOG", "connections are refused when many arrive at once",
                    is_safe=_at_least(100, "0")),
    },
    "namelist": _modelled("NAMES"),
}

_COMMANDS: Final[dict[str, Declaration]] = {
    **_harmless("ARCHIVE BACKUP DISPLAY PING RVERIFY START ALTER_TRACE STOP_TRACE REFRESH_QMGR"
                " REFRESH_SECURITY RESET_QSTATS"),
    **_modelled("SET_AUTHREC DELETE_AUTHREC SET_CHLAUTH SUSPEND_QMGR RESUME_QMGR"),
    **_modelled("STOP_CHANNEL", confirm="DISPLAY CHSTATUS({}) ALL"),
    **_can_stop("CLEAR_QLOCAL MOVE_QLOCAL", "the messages on the queue are not delivered",
                confirm="DISPLAY QSTATUS({}) CURDEPTH"),
    **_can_stop("REFRESH_SECURITY_SSL", "TLS clients are disconnected, and channels restart with "
                "certificates that are not in the files",
                confirm="DISPLAY CHSTATUS(*) SSLCIPH SSLCERTI"),
    **_can_stop("REFRESH_CLUSTER RESET_CLUSTER", "puts can fail until the cluster has learned "
                "the names again", confirm="DISPLAY CLUSQMGR(*) STATUS QMTYPE"),
    **_can_stop("RESET_CHANNEL RESOLVE_CHANNEL", "if the two ends then disagree, the channel "
                "stops, or a batch is lost", confirm="DISPLAY CHSTATUS({}) SAVED ALL"),
    **_can_stop("STOP_LISTENER", "channels and clients can no longer connect to its port",
                confirm="DISPLAY LSSTATUS(*) PORT"),
    **_can_stop("STOP_CHINIT STOP_QMGR", "its channels stop", confirm="DISPLAY CHSTATUS(*)"),
    **_can_stop("STOP_SERVICE", "the program may be what reads or triggers a queue",
                confirm="DISPLAY SVSTATUS({}) ALL"),
}
"""By verb, object type and TYPE. DEFINE, ALTER and DELETE are assessed by their attributes."""
# fmt: on


class Reference(NamedTuple):
    """The kind of object that an attribute names, and what happens without that object.

    `needs` is the attribute that puts it into effect.
    """

    kind: str
    effect: str
    needs: str = ""


_NOT_STARTED: Final = "a message on the queue does not start its reader"
_NO_MANAGED_QUEUE: Final = Reference("queue", "applications cannot create managed subscriptions")
REFERENCES: Final = {
    ("queue", "INITQ"): Reference("queue", _NOT_STARTED, "TRIGGER"),
    ("queue", "PROCESS"): Reference("process", _NOT_STARTED, "TRIGGER"),
    ("queue", "TRIGDATA"): Reference("channel", _NOT_STARTED, "TRIGGER"),
    ("queue", "BOQNAME"): Reference("queue", "backed-out messages cannot go there", "BOTHRESH"),
    ("channel", "XMITQ"): Reference("queue", "the channel cannot start"),
    ("topic", "MDURMDL"): _NO_MANAGED_QUEUE,
    ("topic", "MNDURMDL"): _NO_MANAGED_QUEUE,
    ("qmgr", "SSLCRLNL"): Reference("namelist", "TLS channels cannot start"),
}
"""By kind of object and keyword. Flows follow the `POINTERS` and DEADQ, so those are not listed.

TRIGDATA names a channel only on a transmission queue.
"""
COMMAND_REFERENCES: Final = {
    ("START", "CHANNEL"): ("channel", ""),
    ("STOP", "CHANNEL"): ("channel", ""),
    ("RESET", "CHANNEL"): ("channel", ""),
    ("RESOLVE", "CHANNEL"): ("channel", ""),
    ("START", "LISTENER"): ("listener", ""),
    ("STOP", "LISTENER"): ("listener", ""),
    ("CLEAR", "QLOCAL"): ("queue", ""),
    ("MOVE", "QLOCAL"): ("queue", ""),
    ("SUSPEND", "QMGR"): ("cluster", "CLUSTER"),
    ("RESUME", "QMGR"): ("cluster", "CLUSTER"),
    ("START", "SERVICE"): ("SERVICE", ""),
    ("STOP", "SERVICE"): ("SERVICE", ""),
    ("ALTER", "QMGR"): ("AUTHINFO", "CONNAUTH"),
    ("SET", "AUTHREC"): ("queue", "PROFILE"),
    ("SET", "CHLAUTH"): ("channel", ""),
}
"""The kind of object that a command needs, and the keyword that names it; '' = its own name.

Snapshots do not store the kinds in upper case, so only a review of files can check them.
"""

POINTERS: Final = frozenset(
    {"TARGET", "RNAME", "RQMNAME", "XMITQ", "STREAMQ", "DEST", "DESTQMGR", "DEFXMITQ"}
)
"""The attributes with which a definition sends messages on to another name."""
READ_BY_PATHS: Final = frozenset(
    {"CHLAUTH", "DISCINT", "MCAUSER", "MRRTY", "MRTMR", "NPMSPEED", "PUTAUT", "SEQWRAP", "SSLCIPH"}
    | {"INITQ", "PROCESS", "TRIGDATA", "TRIGDPTH", "TRIGMPRI", "TRIGTYPE", "USERDATA", "DEFTYPE"}
)
"""The attributes without a column that the path engine reads, with `Network.attribute`."""
KEEP_ROUTES: Final = frozenset({"CHLTYPE", "CLWLWGHT"})
"""The attributes that add or remove no route. A weight divides messages among the same routes."""
WORKLOAD_KEYWORDS: Final = KEEP_ROUTES | {x.keyword for x in _WORKLOAD}
QUEUE_LIMITS: Final = frozenset({"MAXDEPTH", "MAXMSGL"})


def attribute_declaration(kind: str, keyword: str) -> Declaration:
    """Return the declared risk to messages of changing an attribute of a kind of MQ object."""
    return _CHANGES.get(kind, {}).get(keyword) or _COMMON_CHANGES.get(keyword) or Declaration()


def steering_keywords(kind: str) -> frozenset[str]:
    """Return an object type's MQSC attributes whose change can reroute puts to other objects."""
    return frozenset(x for x, declaration in _CHANGES[kind].items() if declaration.steers)


def command_declaration(verb: str, object_type: str, variant: str = "") -> Declaration:
    """Return the declared risk to messages of an MQSC command, by full verb, object and TYPE."""
    names = (f"{verb}_{object_type}_{variant}", f"{verb}_{object_type}", verb)
    return next((_COMMANDS[x] for x in names if x in _COMMANDS), Declaration())
