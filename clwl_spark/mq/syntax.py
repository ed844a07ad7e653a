"""The syntax of MQSC: quoting, and which parameters and values each command takes.

A command is allowed if any platform or release from 5.3 to 9.4 allows it. The parsers take their
keywords from here, and `read.strict` checks commands against the rest.

Sources: IBM's MQSC reference (syntax diagrams, and the tables of DEFINE queues and DEFINE CHANNEL),
its IBM i command reference (ranges), and the MQ_*_LENGTH constants of its client library.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cache
from numbers import Integral
from typing import Any, Final

from clwl_spark.mq import vocabulary as v
from clwl_spark.mq.text.lists import other_than, trimmed_items

UNQUOTED: Final = re.compile(r"[A-Z0-9._/%]+")
"""Text that MQ reads unchanged without quotes."""
QUOTED: Final = r"'[^']*+(?>(?:''[^']*+)*)'"
LIST_ITEM: Final = re.compile(rf"{QUOTED}|[^',\s]+")


def quote_name(name: str) -> str:
    """Return an object's name for a command, quoted if MQ would otherwise change it."""
    return name if UNQUOTED.fullmatch(name) else quote_value(name)


def quote_value(value: object) -> str:
    """Return an attribute's value for a command. A blank value is written as ' '."""
    if isinstance(value, bool):
        return "ENABLED" if value else "DISABLED"
    if isinstance(value, Integral):
        return str(value)
    # MQSC cannot escape a line break, and what follows one would run as another command.
    text = re.sub(r"[\x00\n\r\x85]", " ", str(value)).replace("'", "''")
    return f"'{text or ' '}'"


def unquote_value(value: str) -> str:
    """Return a value as MQ stores it: without its quotes, or in upper case if it has none."""
    value = value.strip()
    if len(value) > 1 and value[0] == "'" and value[-1] == "'":
        return value[1:-1].replace("''", "'").rstrip()
    return value.upper()


def unquote_list(value: str) -> list[str]:
    """Return the distinct, non-blank items of a list value such as NAMES, as MQ stores them."""
    names = map(unquote_value, LIST_ITEM.findall(value))
    return list(dict.fromkeys(other_than(names, "")))


def conname_addresses(conname: str | None) -> list[str]:
    """Return the addresses in a CONNAME, in order and as written."""
    return trimmed_items((conname or "").split(","))


def split_conname(conname: str | None) -> list[str]:
    """Return the addresses in a CONNAME for comparison: in order, in lower case, without blanks."""
    return [x.lower().replace(" ", "") for x in conname_addresses(conname)]


def addresses_without_default_port(conname: str | None) -> set[str]:
    """Return a CONNAME's addresses in a form in which `host` equals `HOST(1414)`."""
    return {x.removesuffix("(1414)") for x in split_conname(conname)} - {""}


@dataclass(frozen=True, slots=True)
class Parameter:
    """One keyword of a command. Without words, numbers or a length, it takes any value.

    Attributes:
        words: the words that it takes. For a CHLAUTH rule, the first is the default.
        numbers: the numbers that it takes.
        length: the most characters of its text.
        is_name: the text is the name of an object, or blank.
        needs_text: only MQ's own objects can have the empty string.
        is_list: it takes several values, with commas between them.
        is_flag: it takes no value, and NO before the keyword is its opposite.
        is_secret: its value is never stored or printed.
        is_fixed: changing it takes a DELETE and a DEFINE.
        needs_force: while the object is in use, only ALTER with FORCE changes it.
        on: the types of object, from `TYPES`, that have it; empty for all. A later row for the
            same keyword replaces this one for its own types.
        required_on: the types that need it in a DEFINE or SET.
        verbs: the commands that take it. DISPLAY means that it is read-only.
    """

    words: tuple[str, ...] = ()
    numbers: range = range(0)
    length: int = 0
    is_name: bool = False
    needs_text: bool = False
    is_list: bool = False
    is_flag: bool = False
    is_secret: bool = False
    is_fixed: bool = False
    needs_force: bool = False
    on: str = ""
    required_on: str = ""
    verbs: str = "DEFINE ALTER"


_Rows = list[tuple[str, Parameter]]
_Values = Parameter | range | Iterable[str]

LONGEST_MESSAGE: Final = 100 << 20
ALL_TYPES: Final = "*"

_ANY: Final = Parameter()
_FLAG: Final = Parameter(is_flag=True)
_NAME: Final = Parameter(length=v.NAME_LENGTH, is_name=True)
_CHANNEL_NAME: Final = Parameter(length=v.CHANNEL_NAME_LENGTH, is_name=True)
_COUNT: Final = range(10**9)
_POSITIVE: Final = range(1, 10**9)
_DIGIT: Final = range(v.MAX_RANK + 1)
_PORT: Final = range(1 << 16)
_SIZE: Final = range(LONGEST_MESSAGE + 1)
_SWITCH: Final = "ENABLED DISABLED"
_YES_NO: Final = "YES NO"
_LEVEL: Final = "OFF LOW MEDIUM HIGH"


def _text(length: int) -> Parameter:
    return Parameter(length=length)


def _number_or_word(numbers: range, words: str) -> Parameter:
    return Parameter(tuple(words.split()), numbers)


def _row(keywords: str, values: _Values = _ANY, **details: Any) -> _Rows:  # noqa: ANN401
    if isinstance(values, range):
        values = Parameter(numbers=values)
    elif not isinstance(values, Parameter):
        values = Parameter(tuple(values.split() if isinstance(values, str) else map(str, values)))
    return [(x, replace(values, **details)) for x in keywords.split()]


def _with(rows: _Rows, **details: Any) -> _Rows:  # noqa: ANN401
    return [(x, replace(y, **details)) for x, y in rows]


def _read_only(keywords: str) -> _Rows:
    """Return syntax rules for attributes that only DISPLAY shows, plus ALTDATE and ALTTIME."""
    return _row(f"ALTDATE ALTTIME {keywords}", verbs="DISPLAY")


def _object_options(name: Parameter = _NAME) -> _Rows:
    return [
        *_row("LIKE", name),  # The pages of some ALTER commands describe it too.
        *_row("REPLACE", _FLAG, verbs="DEFINE"),
        *_row("IGNSTATE", _YES_NO, verbs="DELETE"),
    ]


_DESCR: Final = _row("DESCR", _text(64))
_CUSTOM: Final = _row("CUSTOM", _text(128))
_DISPOSITION: Final = _row(
    "QSGDISP", "QMGR COPY GROUP PRIVATE SHARED", verbs="DEFINE ALTER DELETE CLEAR", is_fixed=True
)
_CONTROL: Final = _row("CONTROL", "MANUAL QMGR STARTONLY")
_WORKLOAD: Final = [*_row("CLUSTER CLUSNL", _NAME), *_row("CLWLPRTY CLWLRANK", _DIGIT)]

_LOCAL: Final = "QLOCAL QMODEL"
_SENDING: Final = "SDR SVR CLUSSDR CLUSRCVR"
_RECEIVING: Final = "RCVR RQSTR CLUSRCVR"
_MESSAGE: Final = f"{_SENDING} RCVR RQSTR"
_CALLING: Final = f"{_SENDING} RQSTR CLNTCONN"
_NATIVE: Final = f"{_MESSAGE} SVRCONN CLNTCONN"
_MAPPING: Final = "SSLPEERMAP USERMAP QMGRMAP ADDRESSMAP"

TYPES: Final[Mapping[str, tuple[str, ...]]] = {
    "queue": tuple(map(str, v.QueueType)),
    "channel": (*_NATIVE.split(), "AMQP", "MQTT"),
    "listener": ("TCP", "LU62", "NETBIOS", "SPX"),
    "chlauth": v.RULE_TYPES,
    "authinfo": ("CRLLDAP", "OCSP", "IDPWOS", "IDPWLDAP"),
}
TYPE_KEYWORDS: Final = {
    "channel": "CHLTYPE",
    "listener": "TRPTYPE",
    "chlauth": "TYPE",
    "authinfo": "AUTHTYPE",
}
"""The keyword that gives an object's type. DEFINE, ALTER and SET need it, except ALTER AUTHINFO."""

# fmt: off
_TABLE: Final[dict[str, _Rows]] = {
    "queue": [
        *_object_options(), *_DESCR, *_CUSTOM, *_DISPOSITION,
        *_row("FORCE", _FLAG),
        *_row("AUTHREC", _YES_NO, verbs="DELETE"),
        *_row("PURGE", _FLAG, verbs="DELETE", on="QLOCAL"),
        *_row("PUT", _SWITCH),
        *_row("CAPEXPRY", _number_or_word(_POSITIVE, "NOLIMIT")),
        *_row("DEFPRESP", "SYNC ASYNC"),
        *_row("DEFPRTY", _DIGIT),
        *_row("DEFPSIST", _YES_NO),
        *_row("OTELPCTL", "QMGR MANUAL AUTO"),
        *_row("OTELTRAC", "QMGR OFF ON"),
        *_with([
            *_WORKLOAD, *_row("DEFBIND", v.DefBind), *_row("SCOPE", "QMGR CELL"),
        ], on="QLOCAL QALIAS QREMOTE"),
        *_with([
            *_row("GET", _SWITCH),
            *_row("DEFREADA", "NO YES DISABLED"),
            *_row("PROPCTL", "ALL COMPAT FORCE NONE V6COMPAT"),
        ], on=f"{_LOCAL} QALIAS"),
        *_with([
            *_row("USAGE", v.Usage, needs_force=True),
            *_row("SHARE", _FLAG, needs_force=True),
            *_row("HARDENBO TRIGGER", _FLAG),
            *_row("BOQNAME INITQ PROCESS STREAMQ", _NAME),
            *_row("BOTHRESH MAXDEPTH QSVCINT RETINTVL", _COUNT),
            *_row("MAXMSGL", _SIZE),
            *_row("MAXFSIZE", _number_or_word(range(20, 267_386_881), "DEFAULT")),
            *_row("QDEPTHHI QDEPTHLO", range(101)),
            *_row("QDPHIEV QDPLOEV QDPMAXEV", _SWITCH),
            *_row("QSVCIEV", "NONE HIGH OK"),
            *_row("ACCTQ STATQ", "QMGR ON OFF"),
            *_row("MONQ", f"QMGR {_LEVEL}"),
            *_row("CFSTRUCT", _text(12)),
            *_row("STGCLASS", _text(8)),
            *_row("CLCHNAME", _text(v.CHANNEL_NAME_LENGTH)),
            *_row("DEFSOPT", "EXCL SHARED"),
            *_row("DEFTYPE", "PERMDYN TEMPDYN SHAREDYN PREDEFINED"),
            *_row("DISTL", _YES_NO),
            *_row("IMGRCOVQ", "QMGR YES NO"),
            *_row("INDXTYPE", "NONE MSGID CORRELID GROUPID MSGTOKEN"),
            *_row("MSGDLVSQ", "PRIORITY FIFO"),
            *_row("NPMCLASS", "NORMAL HIGH"),
            *_row("STRMQOS", v.StreamQuality),
            *_row("TRIGDATA", _text(64)),
            *_row("TRIGDPTH", _POSITIVE),
            *_row("TRIGMPRI", _DIGIT),
            *_row("TRIGTYPE", "FIRST EVERY DEPTH NONE"),
        ], on=_LOCAL),
        *_row("DEFTYPE", "PERMDYN TEMPDYN SHAREDYN", on="QMODEL"),
        *_row("CLWLUSEQ", v.UseQueue, on="QLOCAL"),
        *_row("TARGET TARGQ", _NAME, on="QALIAS", needs_force=True),
        *_row("TARGTYPE", v.TargetType, on="QALIAS"),
        *_row("RNAME", _text(v.NAME_LENGTH), on="QREMOTE", needs_force=True),
        *_row("RQMNAME XMITQ", _NAME, on="QREMOTE", needs_force=True),
        *_read_only("CLUSDATE CLUSQMGR CLUSQT CLUSTIME CRDATE CRTIME CURDEPTH DEFTYPE IPPROCS"
                    " MEDIALOG MSGAGE OPPROCS PSID QMID QTIME QTYPE QUEUE TPIPE TYPE UNCOM"),
    ],
    "channel": [
        *_object_options(_CHANNEL_NAME), *_DESCR, *_DISPOSITION,
        *_row("CHLTYPE", TYPES["channel"], verbs="DEFINE ALTER DELETE START STOP"),
        *_row("CHLTABLE", "QMGRTBL CLNTTBL", verbs="DELETE"),
        *_row("TRPTYPE", "TCP LU62 NETBIOS SPX DECNET UDP"),
        *_row("CERTLABL", _text(64)),
        *_row("SSLCIPH OTELPCTL OTELTRAC"),
        *_row("SSLPEER", _text(1024), on=f"{_NATIVE} AMQP"),
        *_row("SSLCAUTH", "REQUIRED OPTIONAL NEVER", on=f"{_RECEIVING} SVR SVRCONN AMQP MQTT"),
        *_row("MAXMSGL", _SIZE, on=f"{_NATIVE} AMQP"),
        *_row("MCAUSER", _text(1024), on=f"{_MESSAGE} SVRCONN AMQP MQTT"),
        *_with([
            *_row("COMPHDR", "NONE SYSTEM", is_list=True),
            *_row("COMPMSG", "NONE RLE ZLIBFAST ZLIBHIGH LZ4FAST LZ4HIGH ANY", is_list=True),
            *_row("HBINT", range(10**6)),
            *_row("KAINT", _number_or_word(range(10**5), "AUTO")),
            *_row("RCVEXIT RCVDATA SENDEXIT SENDDATA", _text(999), is_list=True),
            *_row("SCYEXIT", _text(128)),
            *_row("SCYDATA", _text(32), is_secret=True),
        ], on=_NATIVE),
        *_with([
            *_row("BATCHSZ", range(1, 10**4)),
            *_row("MSGEXIT MSGDATA", _text(999), is_list=True),
            *_row("NPMSPEED", "FAST NORMAL"),
            *_row("SEQWRAP", range(100, 10**9)),
            *_row("STATCHL", f"QMGR {_LEVEL}"),
            *_row("USEDLQ", _YES_NO),
        ], on=_MESSAGE),
        *_with([
            *_row("BATCHHB BATCHLIM", range(10**6)),
            *_row("BATCHINT LONGRTY LONGTMR SHORTRTY SHORTTMR", _COUNT),
            *_row("CONVERT", _YES_NO),
            *_row("PROPCTL", "ALL COMPAT NONE"),
        ], on=_SENDING),
        *_with([
            *_row("MRRTY MRTMR", _COUNT), *_row("MREXIT", _text(128)), *_row("MRDATA", _text(32)),
        ], on=_RECEIVING),
        *_with([*_WORKLOAD, *_row("CLWLWGHT", range(1, v.MAX_WEIGHT + 1))], on="CLUSSDR CLUSRCVR"),
        *_row("NETPRTY", _DIGIT, on="CLUSRCVR"),
        *_row("XMITQ", _NAME, on="SDR SVR", required_on="SDR SVR"),
        *_row("CONNAME", _text(264), on=_CALLING, required_on="SDR RQSTR CLUSSDR CLNTCONN"),
        *_row("LOCLADDR", _text(48), on=f"{_CALLING} AMQP MQTT"),
        *_row("MODENAME", _text(8), on=_CALLING),
        *_row("TPNAME", _text(64), on=_CALLING),
        *_row("USERID", on="SDR SVR RQSTR CLNTCONN CLUSSDR"),
        *_row("PASSWORD", _text(12), on="SDR SVR RQSTR CLNTCONN CLUSSDR", is_secret=True),
        *_row("MCANAME", on=f"{_SENDING} RQSTR"),
        *_row("MCATYPE", "PROCESS THREAD", on=f"{_SENDING} RQSTR"),
        *_row("DISCINT", range(10**6), on=f"{_SENDING} SVRCONN"),
        *_row("MONCHL", f"QMGR {_LEVEL}", on=f"{_MESSAGE} SVRCONN"),
        *_row("DEFCDISP", "PRIVATE SHARED FIXSHARED", on=f"{_MESSAGE} SVRCONN"),
        *_row("PUTAUT", "DEF CTX ONLYMCA ALTMCA", on=f"{_RECEIVING} SVRCONN"),
        *_row("PUTAUT", "DEF ONLYMCA ALTMCA", on="SVRCONN"),
        *_row("SPLPROT", "PASSTHRU REMOVE ASPOLICY", on="SDR SVR RCVR RQSTR"),
        *_row("AUTOSTART", on="SVR RCVR RQSTR SVRCONN"),
        *_row("SHARECNV", _COUNT, on="SVRCONN CLNTCONN"),
        *_row("MAXINST", _COUNT, on="SVRCONN AMQP"),
        *_row("MAXINSTC", _COUNT, on="SVRCONN"),
        *_with([
            *_row("AFFINITY", "PREFERRED NONE"),
            *_row("CLNTWGHT", range(100)),
            *_row("DEFRECON", "NO YES QMGR DISABLED"),
            *_row("QMNAME", _text(v.NAME_LENGTH)),
        ], on="CLNTCONN"),
        *_with([*_row("PORT", _PORT), *_row("USECLTID", _YES_NO)], on="AMQP MQTT"),
        *_row("AMQPKA TMPMODEL TMPQPRFX TPROOT", on="AMQP"),
        *_row("BACKLOG JAASCFG SSLKEYR", on="MQTT"),
        *_row("PROTOCOL", on="MQTT", is_list=True),
        *_row("SSLKEYP", on="MQTT", is_secret=True),
        *_row("CHLDISP", "DEFAULT PRIVATE SHARED FIXSHARED", verbs="START STOP RESET RESOLVE"),
        *_row("IGNSTATE", _YES_NO, verbs="START STOP"),
        *_row("MODE", "QUIESCE FORCE TERMINATE", verbs="STOP"),
        *_row("STATUS", "STOPPED INACTIVE", verbs="STOP"),
        *_row("CLIENTID CONNAME QMNAME", verbs="STOP"),
        *_row("SEQNUM", _POSITIVE, verbs="RESET"),
        *_row("ACTION", "COMMIT BACKOUT", verbs="RESOLVE", required_on=ALL_TYPES),
        *_read_only("CHANNEL CHLAUTH RESETSEQ TYPE"),
    ],
    "qmgr": [
        *_with([
            *_DESCR, *_CUSTOM,
            *_row("FORCE", _FLAG),
            *_row("DEFXMITQ", _NAME, needs_force=True),
            *_row("CONNAUTH DEADQ PARENT REPOS REPOSNL SSLCRLNL", _NAME),
            *_row("ACCTCONO ACTVCONO AUTHOREV BRIDGEEV CHAD CHADEV CHLAUTH CONFIGEV GROUPUR IGQ"
                  " INHIBTEV LOCALEV LOGGEREV PERFMEV PSCLUS REMOTEEV REVDNS SSLEV STRSTPEV",
                  _SWITCH),
            *_row("CHLEV", f"{_SWITCH} EXCEPTION"),
            *_row("CMDEV", f"{_SWITCH} NODISPLAY"),
            *_row("PSMODE", f"{_SWITCH} COMPAT"),
            *_row("ACCTMQI ACTVTRC STATMQI", "ON OFF"),
            *_row("ACCTQ STATQ", "ON OFF NONE"),
            *_row("MONCHL MONQ STATCHL", f"NONE {_LEVEL}"),
            *_row("MONACLS STATACLS", f"QMGR {_LEVEL}"),
            *_row("ACTIVREC ROUTEREC", "DISABLED MSG QUEUE"),
            *_row("IMGRCOVO IMGRCOVQ SSLFIPS TCPKEEP TRAXSTR", _YES_NO),
            *_row("SCHINIT SCMDSERV", "QMGR MANUAL"),
            *_row("CLWLUSEQ", "LOCAL ANY"),
            *_row("CLWLMRUC", range(1, v.DEFAULT_MRUC + 1)),
            *_row("CLWLLEN", _COUNT),
            *_row("CLWLDATA", _text(32)),
            *_row("CHADEXIT CLWLEXIT", _text(128)),
            *_row("DEFCLXQ", v.DefaultTransmissionQueue),
            *_row("SQQMNAME", v.SharedQueueManagerName),
            *_row("MAXMSGL", range(32 << 10, LONGEST_MESSAGE + 1)),
            *_row("MAXPROPL", _number_or_word(_SIZE, "NOLIMIT")),
            *_row("MARKINT", _number_or_word(_COUNT, "NOLIMIT")),
            *_row("MAXHANDS PSRTYCNT SSLRKEYC TREELIFE TRIGINT", _COUNT),
            *_row("MAXUMSGS", _POSITIVE),
            *_row("ACCTINT STATINT", range(1, 604_801)),
            *_row("ADOPTMCA", "ALL NO"),
            *_row("IPADDRV", "IPV4 IPV6"),
            *_row("IMGSCHED", "MANUAL AUTO"),
            *_row("PSNPMSG", "DISCARD KEEP"),
            *_row("PSNPRES", "NORMAL SAFE DISCARD KEEP"),
            *_row("PSSYNCPT", "IFPER YES"),
            *_row("CERTLABL CERTQSGL", _text(64)),
            *_row("SSLKEYR", _text(256)),
            *_row("SUITEB", "NONE 128_BIT 192_BIT", is_list=True),
            *_row("INITKEY KEYRPWD SSLCRYP", is_secret=True),
            *_row("ACCTIME ACTCHL ADOPTCHK CCSID CERTVPOL CFCONLOS CHIADAPS CHIDISPS"
                  " CHISERVP DNSGROUP DNSWLM EXPRYINT IGQAUT IGQUSER IMGINTVL IMGLOGLN LSTRTMR"
                  " LU62ARM LU62CHL LUGROUP LUNAME MAXCHL OPORTMAX OPORTMIN OTELPCTL OTELTRAC"
                  " RCVTIME RCVTMIN RCVTTYPE SCYCASE SSLTASKS STATIME TCPCHL TCPNAME TCPSTACK"
                  " TRAXTBL"),
        ], verbs="ALTER"),
        *_with([
            *_row("CLUSTER CLUSNL", _NAME), *_row("FACILITY"), *_row("LOG", _FLAG),
        ], verbs="SUSPEND RESUME"),
        *_row("MODE", "QUIESCE FORCE", verbs="SUSPEND"),
        *_read_only("ADVCAP AMQPCAP ARCHLOG ARCHSZ AUTOCLUS CHINIT CMDLEVEL COMMANDQ CPILEVEL"
                    " CRDATE CRTIME DISTL MAXPRTY NHATYPE PLATFORM QMID QMNAME QSGCERT QSGNAME"
                    " SPLCAP SSLKEYL SYNCPT TYPE VERSION XRCAP"),
    ],
    "topic": [
        *_object_options(), *_DESCR, *_CUSTOM, *_DISPOSITION,
        *_row("AUTHREC", _YES_NO, verbs="DELETE"),
        *_row("TOPICSTR", _text(10_240), is_fixed=True, needs_text=True, required_on=ALL_TYPES),
        *_row("TYPE", "LOCAL"),
        *_row("CLUSTER COMMINFO MDURMDL MNDURMDL", _NAME),
        *_row("CLROUTE", v.ClusterRoute),
        *_row("CAPEXPRY", _number_or_word(_POSITIVE, "NOLIMIT ASPARENT")),
        *_row("DEFPRTY", _number_or_word(_DIGIT, "ASPARENT")),
        *_row("DEFPRESP", "SYNC ASYNC ASPARENT"),
        *_row("DEFPSIST DURSUB USEDLQ", "YES NO ASPARENT"),
        *_row("MCAST", f"{_SWITCH} ONLY ASPARENT"),
        *_row("NPMSGDLV PMSGDLV", "ALL ALLAVAIL ALLDUR ASPARENT"),
        *_row("OTELPCTL", "QMGR MANUAL AUTO ASPARENT"),
        *_row("OTELTRAC", "QMGR OFF ON ASPARENT"),
        *_row("PROXYSUB", v.ProxySub),
        *_row("PUB SUB", f"{_SWITCH} ASPARENT"),
        *_row("PUBSCOPE SUBSCOPE", [*v.Reach, "ASPARENT"]),
        *_row("WILDCARD", v.WildcardOperation),
        *_read_only("CLSTATE CLUSDATE CLUSQMGR CLUSTIME QMID TOPIC"),
    ],
    "sub": [
        *_object_options(_ANY),
        *_with([
            *_row("TOPICSTR SELECTOR", _text(10_240)),
            *_row("TOPICOBJ", _NAME),
            *_row("DESTCLAS", "PROVIDED MANAGED"),
            *_row("SUBLEVEL", _DIGIT),
            *_row("SUBSCOPE", v.Reach),
            *_row("WSCHEMA", v.WildcardSchema),
        ], is_fixed=True),
        *_row("SUBID", verbs="ALTER DELETE"),
        *_row("DEST DESTQMGR", _NAME),
        *_row("DESTCORL PUBACCT PUBAPPID SUBUSER USERDATA"),
        *_row("EXPIRY", _number_or_word(_COUNT, "UNLIMITED")),
        *_row("PSPROP", "NONE COMPAT MSGPROP RFH2"),
        *_row("PUBPRTY", _number_or_word(_DIGIT, "ASPUB ASQDEF")),
        *_row("REQONLY", _YES_NO),
        *_row("VARUSER", "ANY FIXED"),
        *_read_only("ACTCONN CRDATE CRTIME DISTYPE DURABLE LMSGDATE LMSGTIME NUMMSGS RESMDATE"
                    " RESMTIME SELTYPE SUB SUBID SUBNAME SUBTYPE"),
    ],
    "namelist": [
        *_object_options(), *_DESCR, *_DISPOSITION,
        *_row("NAMES", _text(v.NAME_LENGTH), is_list=True),
        *_row("NLTYPE", "NONE QUEUE Q CLUSTER AUTHINFO"),
        *_read_only("NAMCOUNT NAMELIST TYPE"),
    ],
    "listener": [
        *_object_options(), *_DESCR, *_CONTROL,
        *_row("TRPTYPE", TYPES["listener"], is_fixed=True),
        *_row("PORT", _PORT, on="TCP"),
        *_row("IPADDR", on="TCP"),
        *_row("BACKLOG", _COUNT, on="TCP SPX"),
        *_row("SOCKET", on="SPX"),
        *_row("TPNAME", on="LU62"),
        *_row("ADAPTER COMMANDS LOCLNAME NTBNAMES SESSIONS", on="NETBIOS"),
        *_row("IGNSTATE INDISP IPADDR LUNAME PORT TRPTYPE", verbs="START STOP"),
        *_read_only("LISTENER"),
    ],
    "process": [
        *_object_options(), *_DESCR, *_DISPOSITION,
        *_row("APPLTYPE"),
        *_row("APPLICID", _text(256)),
        *_row("USERDATA", _text(128)),
        *_row("ENVRDATA", _text(128), is_secret=True),
        *_read_only("PROCESS"),
    ],
    "service": [
        *_object_options(), *_DESCR, *_CONTROL,
        *_row("REPLACE", _FLAG, verbs="ALTER"),
        *_row("SERVTYPE", "COMMAND SERVER"),
        *_row("STARTCMD STOPCMD STDOUT STDERR", _text(255)),
        *_row("STARTARG STOPARG", _text(255), is_secret=True),
        *_row("IGNSTATE", _YES_NO, verbs="START STOP"),
    ],
    "authinfo": [
        *_object_options(), *_DESCR, *_DISPOSITION,
        *_row("AUTHTYPE", TYPES["authinfo"], required_on=ALL_TYPES),
        *_with([
            *_row("CHCKCLNT CHCKLOCL", "NONE OPTIONAL REQUIRED REQDADM"),
            *_row("ADOPTCTX", _YES_NO),
            *_row("AUTHENMD AUTHORMD FAILDLAY"),
        ], on="IDPWOS IDPWLDAP"),
        *_with([
            *_row("CONNAME LDAPUSER"), *_row("LDAPPWD", is_secret=True),
        ], on="CRLLDAP IDPWLDAP"),
        *_with([
            *_row("NESTGRP", _YES_NO),
            *_row("SECCOMM", "YES NO ANON"),
            *_row("BASEDNG BASEDNU CLASSGRP CLASSUSR FINDGRP GRPFIELD SHORTUSR USRFIELD"),
        ], on="IDPWLDAP"),
        *_row("OCSPURL", on="OCSP"),
    ],
    "chlauth": [
        *_with([
            *_DESCR, *_CUSTOM,
            *_row("TYPE", v.RULE_TYPES),
            *_row("ACTION", "ADD REPLACE REMOVE REMOVEALL"),
            *_row("WARN", "NO YES"),
            *_row("USERLIST", is_list=True, on="BLOCKUSER", required_on="BLOCKUSER"),
            *_row("ADDRLIST", is_list=True, on="BLOCKADDR", required_on="BLOCKADDR"),
            *_row("ADDRESS", on=_MAPPING, required_on="ADDRESSMAP"),
            *_row("CLNTUSER", on="USERMAP", required_on="USERMAP"),
            *_row("QMNAME", on="QMGRMAP", required_on="QMGRMAP"),
            *_row("SSLPEER", on="SSLPEERMAP", required_on="SSLPEERMAP"),
            *_row("SSLCERTI", on="SSLPEERMAP"),
            *_row("MCAUSER", on=_MAPPING),
            *_row("USERSRC", "MAP NOACCESS CHANNEL", on=_MAPPING),
            *_row("CHCKCLNT", "ASQMGR REQUIRED REQDADM", on=_MAPPING),
        ], verbs="SET"),
        *_read_only("CHLAUTH"),
    ],
    "authrec": [
        *_row("OBJTYPE", "AUTHINFO CHANNEL CLNTCONN COMMINFO LISTENER NAMELIST PROCESS QMGR QUEUE"
              " RQMNAME SERVICE TOPIC", verbs="SET DELETE", required_on=ALL_TYPES),
        *_row("PROFILE SERVCOMP", verbs="SET DELETE"),
        *_row("GROUP PRINCIPAL", verbs="SET DELETE", is_list=True),
        *_row("AUTHADD AUTHRMV", "ALL ALLADM ALLMQI ALTUSR BROWSE CHG CLR CONNECT CRT CTRL CTRLX"
              " DLT DSP GET INQ NONE PASSALL PASSID PUB PUT RESUME SET SETALL SETID SUB SYSTEM",
              verbs="SET", is_list=True),
        *_row("IGNSTATE", _YES_NO, verbs="DELETE"),
    ],
    "cluster": [
        *_row("REPOS", _YES_NO, verbs="REFRESH"),
        *_row("ACTION", "FORCEREMOVE", verbs="RESET", required_on=ALL_TYPES),
        *_row("QMID QMNAME", verbs="RESET"),
        *_row("QUEUES", _YES_NO, verbs="RESET"),
    ],
    "security": _row("TYPE", "AUTHSERV CLASSES CONNAUTH SSL", verbs="REFRESH"),
}
# fmt: on

NAMES: Final = dict.fromkeys(
    ("queue", "topic", "namelist", "listener", "process", "service", "authinfo"), _NAME
) | {"channel": _CHANNEL_NAME}
"""Kind -> the rule for the names of its objects."""

EXCLUSIVE: Final = (("CLUSTER", "CLUSNL"), ("REPOS", "REPOSNL"))
"""An object can have only one attribute of each pair."""

CANNOT_NAME: Final = {
    "DEFXMITQ": re.compile(re.escape(v.SCTQ)),
    "STREAMQ": re.compile(r"SYSTEM\.(?!DEFAULT\.LOCAL\.QUEUE$).*"),
}
"""Keyword -> the names that it cannot have as its value."""


def _index_by_command() -> dict[tuple[str, str, str], dict[str, Parameter]]:
    index: dict[tuple[str, str, str], dict[str, Parameter]] = defaultdict(dict)
    for kind, rows in _TABLE.items():
        for keyword, x in rows:
            for verb in x.verbs.split():
                for subtype in ("", *(x.on.split() or TYPES.get(kind, ()))):
                    by_keyword = index[verb, kind, subtype]
                    if subtype or not x.on or keyword not in by_keyword:
                        by_keyword |= {keyword: x, f"NO{keyword}": x} if x.is_flag else {keyword: x}
    return {x: {"CMDSCOPE": _ANY, **by_keyword} for x, by_keyword in index.items()}


_BY_COMMAND: Final = _index_by_command()


def parameters(verb: str, kind: str, subtype: str = "") -> Mapping[str, Parameter]:
    """Return the syntax rules of an MQSC command's parameters by keyword; empty if unknown.

    A blank or unknown subtype gives those of all types.
    """
    return _BY_COMMAND.get((verb, kind, subtype)) or _BY_COMMAND.get((verb, kind, ""), {})


@cache
def keywords(kind: str, verbs: str, subtype: str = "") -> frozenset[str]:
    """Return the MQSC keywords that any of the blank-separated verbs takes for a kind of object."""
    return frozenset(x for verb in verbs.split() for x in parameters(verb, kind, subtype))


@cache
def read_only(kind: str, subtype: str = "") -> frozenset[str]:
    """Return the attributes that DISPLAY shows and no definition sets."""
    return keywords(kind, "DISPLAY") - keywords(kind, "DEFINE", subtype)


def needs_force(kind: str, changed: Mapping[str, object]) -> set[str]:
    """Return those of an ALTER's attributes that need FORCE. SHARE is False for NOSHARE."""
    allowed = parameters("ALTER", kind)
    return {
        x for x, y in changed.items() if x in allowed and allowed[x].needs_force and y is not True
    }


_EVERY: Final = [x for rows in _TABLE.values() for x in rows]
KEYWORDS: Final = frozenset(x for own in _BY_COMMAND.values() for x in own)
SECRETS: Final = frozenset(x for x, y in _EVERY if y.is_secret)
LISTS: Final = frozenset(x for x, y in _EVERY if y.is_list)
