"""The values that MQ's default objects give to the attributes that clwl stores without reading.

They distinguish a spelled-out default from a setting when a dump has no SYSTEM.DEFAULT objects.
They are those of AIX, Linux and Windows. A value that is not listed counts as a setting.
"""

from typing import Final

from clwl_spark.mq.quoting import cook
from clwl_spark.mq.read.pairs import pairs_of

_VALUES: Final = {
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
_INITIAL: Final = {name: dict(pairs_of(text)) for name, text in _VALUES.items()}


def is_initial(kind: str, subtype: str, keyword: str, value: object) -> bool:
    """Return whether an attribute, in MQSC syntax or as a Boolean flag, has its initial value."""
    text = cook(str(value))
    is_blank = text in ("", "ASPARENT") and kind != "qmgr"
    return is_blank or (bool(text) and text == initial_value(kind, subtype, keyword))


def initial_value(kind: str, subtype: str, keyword: str) -> str:
    """Return an attribute's initial value without quotes; blank if it is blank or not listed."""
    return _INITIAL.get(subtype, {}).get(keyword) or _INITIAL.get(kind, {}).get(keyword, "")
