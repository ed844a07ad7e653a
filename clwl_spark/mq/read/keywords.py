"""The keywords that the readers accept, by kind of object: those of `syntax`, and of status.

Those in `values.USED` are modelled or yield a caveat. The rest have no effect on routing. An
attribute that is not listed gives a warning, unless it looks like a misspelt routing attribute
(`unknown_attributes`).
"""

from typing import Final

from clwl_spark.mq import syntax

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


def _words(text: str) -> frozenset[str]:
    return frozenset(text.split())


def _of_object(kind: str, subtype: str = "") -> frozenset[str]:
    """Ingest also reads definitions that were pieced together from DISPLAY output."""
    return syntax.keywords(kind, "DEFINE ALTER DELETE DISPLAY", subtype) | _OF_ANY_OBJECT


_OF_ANY_OBJECT: Final = _words("CUSTOM DESCR FORCE IGNSTATE LIKE NOFORCE NOREPLACE QSGDISP REPLACE")
DEFINED: Final[dict[tuple[str, str], frozenset[str]]] = {
    **{("queue", x): _of_object("queue", x) for x in syntax.TYPES["queue"]},
    **{
        (x, ""): _of_object(x)
        for x in ("queue", "channel", "qmgr", "topic", "sub", "namelist", "listener")
    },
    ("membership", ""): syntax.keywords("qmgr", "SUSPEND RESUME"),
}
"""Kind and subtype, of commands -> keywords; ("membership", "") is SUSPEND and RESUME QMGR."""

SHOWN: Final[dict[str, frozenset[str]]] = {
    "queue": DEFINED["queue", ""] | _words(_QUEUE_STATUS) - {"QSTATUS"},
    "channel": DEFINED["channel", ""],
    "status": _words(_STATUS + " AMQPKA"),
    "clusqmgr": DEFINED["channel", ""] | _words(_STATUS + _CLUSQMGR),
    "qmgr": DEFINED["qmgr", ""],
    "topic": DEFINED["topic", ""],
    "sub": DEFINED["sub", ""],
    "namelist": DEFINED["namelist", ""],
    "listener": DEFINED["listener", ""],
    "lsstatus": DEFINED["listener", ""] | _words("PID STARTDA STARTTI STATUS"),
    "qstatus": _words(_QUEUE_STATUS),
    "apstatus": _words(_APPLICATION_STATUS),
    "authrec": _words("AUTHLIST ENTITY ENTTYPE OBJTYPE PROFILE"),
    "chlauth": syntax.keywords("chlauth", "SET DISPLAY"),
}
"""Kind of displayed object -> keywords. Kinds that give no row are not looked at."""

EVERY_KEYWORD: Final = frozenset().union(*DEFINED.values(), *SHOWN.values())
"""Attributes of any object; a display of a new release may show more than its kind has here."""

OTHER_OBJECTS: Final = _words(
    "APSTATUS ARCHIVE AUTHINFO AUTHREC AUTHSERV BSDS BUFFPOOL CFSTATUS CFSTRUCT CHINIT CHI CHLAUTH"
    " CMDSERV CS COMMINFO CONN ENTAUTH GROUP INDOUBT LOG LSSTATUS MAXSMSGS POLICY"
    " PROCESS PRO PSID PUBSUB QMSTATUS QSTATS QSTATUS SBSTATUS SECURITY SERVICE SMDS SMDSCONN"
    " STGCLASS STC SVSTATUS SYSTEM THREAD TPIPE TPSTATUS TRACE USAGE"
)
"""Objects that MQ has and that give no row: their commands are left out."""

DISPLAYED_OBJECTS: Final = _words(
    "APS CHS CHSTATUS CLUSQMGR CLUSTER Q QC QCLUSTER QS QSHARED QSTATUS QUEUE TCLUSTER"
)
"""Objects that only DISPLAY, REFRESH and RESET know."""
