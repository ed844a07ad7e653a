"""The MQSC verbs, object types and attributes that the parsers recognize.

The attributes in `values.USED` are modelled or yield a caveat. The rest have no effect on routing.
An attribute that is not listed gives a warning, unless it looks like a misspelt routing attribute.
"""

from typing import Final

from clwl_spark.mq import syntax
from clwl_spark.mq.text.cleaning import Syntax

_STATUS: Final = (
    " ADDRESS BATCHES BATCHSZ BUFSRCVD BUFSSENT BYTSRCVD BYTSSENT CHANNEL CHLDISP CHLTYPE CHSTADA"
    " CHSTATI CHSTATUS CLIENTID CMDSCOPE COMPHDR COMPMSG COMPRATE COMPTIME CONNAME CURLUWID"
    " CURMSGS CURRENT CURSEQNO CURSHCNV EXITTIME HBINT INDOUBT JOBNAME KAINT LOCLADDR LONGRTS"
    " LSTLUWID LSTMSGDA LSTMSGTI LSTSEQNO MAXMSGL MAXSHCNV MCASTAT MCAUSER MONCHL MONITOR MSGS"
    " MSGRCVD MSGSENT NETTIME NPMSPEED PENDOUT PORT PROTOCOL QMNAME RAPPLTAG RPRODUCT RQMNAME"
    " RVERSION SAVED SECPROT SHORT SHORTRTS SSLCERTI SSLCERTU SSLCIPH SSLKEYDA SSLKEYTI SSLPEER"
    " SSLRKEYS STATCHL STATUS STOPREQ SUBSTATE TPROOT TYPE XBATCHSZ XMITQ XQMSGSA XQTIME"
)
_QUEUE_STATUS: Final = (
    " CURDEPTH CURFSIZE CURMAXFS IPPROCS LGETDATE LGETTIME LPUTDATE LPUTTIME MEDIALOG MONQ MSGAGE"
    " OPPROCS QSTATUS QTIME QUEUE TYPE UNCOM"
)
_APPLICATION_STATUS: Final = (
    "ACTIVE APPLNAME BALANCED BALOPTS BALSTATE BALTMOUT BALTYPE CLUSTER CONNS CONNTAG COUNT"
    " IMMCOUNT IMMDATE IMMREASN IMMTIME LMSGDATE LMSGTIME MOVABLE MOVCOUNT QMID QMNAME TYPE"
)
_CLUSQMGR: Final = (
    " CLUSDATE CLUSQMGR CLUSTER CLUSTIME DEFTYPE QMID QMTYPE STATUS SUSPEND VERSION XMITQ"
)


def _keyword_set(text: str) -> frozenset[str]:
    return frozenset(text.split())


def _object_keywords(kind: str, subtype: str = "") -> frozenset[str]:
    """Return the keywords that MQSC's DEFINE, ALTER, DELETE or DISPLAY take for an object type.

    DISPLAY's are included because a script may have been pasted from its output.
    """
    return syntax.keywords(kind, "DEFINE ALTER DELETE DISPLAY", subtype) | _COMMON_KEYWORDS


_COMMON_KEYWORDS: Final = _keyword_set(
    "CUSTOM DESCR FORCE IGNSTATE LIKE NOFORCE NOREPLACE QSGDISP REPLACE"
)
DEFINED: Final[dict[tuple[str, str], frozenset[str]]] = {
    **{
        ("queue", queue_type): _object_keywords("queue", queue_type)
        for queue_type in syntax.TYPES["queue"]
    },
    **{
        (kind, ""): _object_keywords(kind)
        for kind in ("queue", "channel", "qmgr", "topic", "sub", "namelist", "listener", "process")
    },
    ("membership", ""): syntax.keywords("qmgr", "SUSPEND RESUME"),
}
"""(kind, subtype) -> the keywords of its commands. ("membership", "") is SUSPEND and RESUME."""

DISPLAYED_KEYWORDS: Final[dict[str, frozenset[str]]] = {
    "queue": DEFINED["queue", ""] | _keyword_set(_QUEUE_STATUS) - {"QSTATUS"},
    "channel": DEFINED["channel", ""],
    "status": _keyword_set(_STATUS + " AMQPKA"),
    "clusqmgr": DEFINED["channel", ""] | _keyword_set(_STATUS + _CLUSQMGR),
    "qmgr": DEFINED["qmgr", ""],
    "topic": DEFINED["topic", ""],
    "sub": DEFINED["sub", ""],
    "namelist": DEFINED["namelist", ""],
    "listener": DEFINED["listener", ""],
    "lsstatus": DEFINED["listener", ""] | _keyword_set("PID STARTDA STARTTI STATUS"),
    "qstatus": _keyword_set(_QUEUE_STATUS),
    "apstatus": _keyword_set(_APPLICATION_STATUS),
    "authrec": _keyword_set("AUTHLIST ENTITY ENTTYPE OBJTYPE PROFILE"),
    "chlauth": syntax.keywords("chlauth", "SET DISPLAY"),
}
"""Kind of displayed object -> keywords. Kinds that give no row are not listed."""

EVERY_KEYWORD: Final = frozenset().union(*DEFINED.values(), *DISPLAYED_KEYWORDS.values())
"""The attributes of all objects. A new release may display more than are listed for a kind."""

OTHER_OBJECTS: Final = _keyword_set(
    "APSTATUS ARCHIVE AUTHINFO AUTHREC AUTHSERV BSDS BUFFPOOL CFSTATUS CFSTRUCT CHINIT CHI CHLAUTH"
    " CMDSERV CS COMMINFO CONN ENTAUTH GROUP INDOUBT LOG LSSTATUS MAXSMSGS POLICY"
    " PSID PUBSUB QMSTATUS QSTATS QSTATUS SBSTATUS SECURITY SERVICE SMDS SMDSCONN"
    " STGCLASS STC SVSTATUS SYSTEM THREAD TPIPE TPSTATUS TRACE USAGE"
)
"""Object types that give no row, so their commands are skipped."""

DISPLAYED_OBJECTS: Final = _keyword_set(
    "APS CHS CHSTATUS CLUSQMGR CLUSTER Q QC QCLUSTER QS QSHARED QSTATUS QUEUE TCLUSTER"
)
"""Objects that only DISPLAY, REFRESH and RESET know."""


VERBS: Final = {
    "DEFINE": "DEFINE",
    "DEF": "DEFINE",
    "ALTER": "ALTER",
    "ALT": "ALTER",
    "DELETE": "DELETE",
    "DEL": "DELETE",
    "SUSPEND": "SUSPEND",
    "RESUME": "RESUME",
}
"""Every spelling of a verb that changes definitions -> its full word."""

OTHER_VERBS: Final = _keyword_set(
    "ARC ARCHIVE BACKUP CLEAR DIS DISPLAY END EXIT MOVE PIN PING PURGE QUIT REC RECOVER REF REFRESH"
    " RES RESET RESOLVE RVERIFY SET STA START STOP"
)
"""Verbs that change no definition."""

ENDS: Final = frozenset({"END", "QUIT", "EXIT"})

OBJECTS: Final = {
    "QLOCAL": ("queue", "QLOCAL"),
    "QL": ("queue", "QLOCAL"),
    "QALIAS": ("queue", "QALIAS"),
    "QA": ("queue", "QALIAS"),
    "QREMOTE": ("queue", "QREMOTE"),
    "QR": ("queue", "QREMOTE"),
    "QMODEL": ("queue", "QMODEL"),
    "QM": ("queue", "QMODEL"),
    "CHANNEL": ("channel", ""),
    "CHL": ("channel", ""),
    "NAMELIST": ("namelist", ""),
    "NL": ("namelist", ""),
    "LISTENER": ("listener", ""),
    "LSTR": ("listener", ""),
    "PROCESS": ("process", ""),
    "PRO": ("process", ""),
    "TOPIC": ("topic", ""),
    "SUB": ("sub", ""),
    "QMGR": ("qmgr", ""),
}
"""Object keyword -> (kind, subtype) of the definitions that give rows or that rows refer to."""

_SHORT_FORMS: Final = (
    "ARC=ARCHIVE DIS=DISPLAY REC=RECOVER REF=REFRESH RES=RESOLVE STA=START"
    " CHI=CHINIT CHL=CHANNEL LSTR=LISTENER NL=NAMELIST PRO=PROCESS"
)
ABBREVIATIONS: Final = {
    **VERBS,
    **dict(pair.split("=") for pair in _SHORT_FORMS.split()),
    **{word: subtype for word, (_, subtype) in OBJECTS.items() if subtype},
}
"""A verb or object keyword -> its full form."""

EVERY_OBJECT: Final = OTHER_OBJECTS | OBJECTS.keys() | DISPLAYED_OBJECTS
"""Object keyword of any command."""

DEFAULT_OBJECTS: Final = {
    ("queue", "QLOCAL"): "SYSTEM.DEFAULT.LOCAL.QUEUE",
    ("queue", "QALIAS"): "SYSTEM.DEFAULT.ALIAS.QUEUE",
    ("queue", "QREMOTE"): "SYSTEM.DEFAULT.REMOTE.QUEUE",
    ("queue", "QMODEL"): "SYSTEM.DEFAULT.MODEL.QUEUE",
    ("channel", "CLUSRCVR"): "SYSTEM.DEF.CLUSRCVR",
    ("channel", "CLUSSDR"): "SYSTEM.DEF.CLUSSDR",
    ("channel", "SDR"): "SYSTEM.DEF.SENDER",
    ("channel", "SVR"): "SYSTEM.DEF.SERVER",
    ("channel", "RCVR"): "SYSTEM.DEF.RECEIVER",
    ("channel", "RQSTR"): "SYSTEM.DEF.REQUESTER",
    ("topic", ""): "SYSTEM.DEFAULT.TOPIC",
    ("sub", ""): "SYSTEM.DEFAULT.SUB",
    ("namelist", ""): "SYSTEM.DEFAULT.NAMELIST",
}
"""The objects that a DEFINE without LIKE takes its attributes from."""

BASE_TOPIC: Final = "SYSTEM.BASE.TOPIC"
"""The root of the topic tree."""

SYNONYMS: Final = {"TARGQ": "TARGET"}

STRUCTURAL_KEYWORDS: Final = _keyword_set(
    "CHLTABLE CHLTYPE CLUSNL CLUSTER CMDSCOPE DESTCLAS LIKE NAMES REPOS REPOSNL TARGQ TOPICOBJ"
)
"""The attributes that a definition needs besides those with a column (`values.CONVERTED`)."""


_COMMAND: Final = (
    rf"(?i:(?:{'|'.join([*VERBS, *OTHER_VERBS])})[ \t]++(?:[A-Z]++[ \t]*+\(|QMGR\b|AUTHREC\b))"
)
_OUTPUT: Final = r"AMQ\d{4}|\d++ : |[A-Z][A-Z0-9]++\(|.{0,100}?CSQ[A-Z0-9]\d{3}[A-Z]"
_JSON: Final = r'\{[ \t]*+(?:"|$)|"\w++"[ \t]*+:|\[[ \t]*+\{'

MQ_SYNTAX: Final = Syntax(
    content=rf"[ \t]*+(?:{_COMMAND}|{_OUTPUT}|{_JSON})",
    statement=_COMMAND,
    # DISPLAY prints topic strings and subscription names without quotes.
    verbatim=r"\b(?:TOPICSTR|SUB)\((?!\s*+['\u2018\u2019\u201a\u201c\u201e])[^()]*+\)",
)
"""How `text.cleaning` recognizes MQSC, DISPLAY output and REST responses."""
