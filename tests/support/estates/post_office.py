"""A small estate with every kind of channel, and faults that can be added to it in any mix.

SHOP sends to GATE over a sender channel. GATE and DEPOT are the cluster K. GATE also has a client
channel, and a receiver whose partner is not in the files.
"""

from typing import NamedTuple

TRIGGER = "TRIGGER INITQ(SYSTEM.CHANNEL.INITQ)"
SENDER = "ALTER CHANNEL(SHOP.GATE) CHLTYPE(SDR)"
RECEIVER = "ALTER CHANNEL(SHOP.GATE) CHLTYPE(RCVR)"
CLUSRCVR = "ALTER CHANNEL(K.DEPOT) CHLTYPE(CLUSRCVR)"
BACK_STOP = "SET CHLAUTH('*') TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)"


def _member(name, other):
    return f"""ALTER QMGR REPOS(K) DEADQ(DLQ)
DEFINE QLOCAL(DLQ)
DEFINE LISTENER(L) TRPTYPE(TCP) PORT(1414) CONTROL(QMGR)
DEFINE CHANNEL(K.{name}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{name.lower()}(1414)')
DEFINE CHANNEL(K.{other}) CHLTYPE(CLUSSDR) CLUSTER(K) CONNAME('{other.lower()}(1414)')
"""


def grant(profile, words, who="PRINCIPAL('shop')"):
    objtype = f"PROFILE('{profile}') OBJTYPE(QUEUE)" if profile else "OBJTYPE(QMGR)"
    return f"SET AUTHREC {objtype} {who} {words}"


SCRIPTS = {
    "SHOP": f"""DEFINE QLOCAL(GATE) USAGE(XMITQ) {TRIGGER}
DEFINE CHANNEL(SHOP.GATE) CHLTYPE(SDR) XMITQ(GATE) CONNAME('gate(1414)')
DEFINE QREMOTE(SEND) RNAME(ORDERS.IN) RQMNAME(ANY) XMITQ(GATE)
""",
    "GATE": _member("GATE", "DEPOT")
    + f"""DEFINE CHANNEL(SHOP.GATE) CHLTYPE(RCVR) MCAUSER('shop')
DEFINE CHANNEL(BANK.GATE) CHLTYPE(RCVR)
DEFINE CHANNEL(APPS) CHLTYPE(SVRCONN) MCAUSER('app')
DEFINE QREMOTE(ANY)
DEFINE QALIAS(ORDERS.IN) TARGET(ORDERS) DEFBIND(NOTFIXED)
{grant("", "AUTHADD(CONNECT,INQ,SETALL)")}
{grant("ORDERS.*", "AUTHADD(PUT,SETALL)")}
""",
    "DEPOT": _member("DEPOT", "GATE") + "DEFINE QLOCAL(ORDERS) CLUSTER(K) DEFBIND(NOTFIXED)\n",
}


def channel(name, kind, other, status, more=""):
    values = f"CHANNEL({name}) CHLTYPE({kind}) RQMNAME({other}) STATUS({status}) {more}"
    return f"AMQ8417I: Display Channel Status details.\n   {values}\n"


def depth(name, messages, readers):
    values = f"QUEUE({name}) TYPE(QUEUE) CURDEPTH({messages}) IPPROCS({readers})"
    return f"AMQ8450I: Display queue status details.\n   {values}\n"


def sender(status):
    return channel("SHOP.GATE", "SDR", "GATE", status)


def texts(commands=(), shown=None):
    """Return file name -> text. With `shown`, DISPLAY CHSTATUS was captured everywhere."""
    files = {
        f"{qmgr}.mqsc": "\n".join(
            [f"* Queue manager name: {qmgr}", text, *(y for x, y in commands if x == qmgr), ""]
        )
        for qmgr, text in SCRIPTS.items()
    }
    for qmgr in () if shown is None else SCRIPTS:
        own = [y for x, y in shown if x == qmgr]
        channels = "".join(x for x in own if "AMQ8417I" in x)
        queues = "".join(x for x in own if "AMQ8450I" in x)
        files[f"{qmgr}.txt"] = (
            f"Starting MQSC for queue manager {qmgr}.\n     1 : DISPLAY CHSTATUS(*) ALL\n"
            + (channels or "AMQ8420I: Channel Status not found.\n")
            + (queues and f"     2 : DISPLAY QSTATUS(*) ALL\n{queues}")
        )
    return files


class Fault(NamedTuple):
    """A command or a status on one queue manager, and the verdict on SEND with only this fault."""

    qmgr: str
    text: str
    verdict: str

    @property
    def is_status(self):
        return self.text.startswith("AMQ")


FAULTS = [
    Fault("SHOP", f"{SENDER} CONNAME('gate(1441)')", "unknown"),
    Fault("SHOP", f"{SENDER} SSLCIPH(ANY_TLS13)", "harm"),
    Fault("SHOP", f"{SENDER} MSGEXIT('exit(Run)')", "unknown"),
    Fault("GATE", f"{RECEIVER} SEQWRAP(5000)", "harm"),
    Fault("SHOP", "ALTER QLOCAL(GATE) NOTRIGGER", "harm"),
    Fault("SHOP", "ALTER QLOCAL(GATE) INITQ(' ')", "harm"),
    Fault("SHOP", "ALTER QLOCAL(GATE) TRIGTYPE(NONE)", "harm"),
    Fault("SHOP", "ALTER QLOCAL(GATE) TRIGDATA(OTHER)", "harm"),
    Fault("SHOP", "ALTER QLOCAL(GATE) GET(DISABLED)", "harm"),
    Fault("SHOP", sender("STOPPED"), "harm"),
    Fault("SHOP", depth("GATE", 40, 0), "harm"),
    Fault("GATE", BACK_STOP, "harm"),
    Fault("GATE", grant("ORDERS.*", "AUTHRMV(PUT)"), "unknown"),
    Fault("GATE", grant("", "AUTHRMV(CONNECT)"), "unknown"),
    Fault("GATE", "ALTER QALIAS(ORDERS.IN) PUT(DISABLED)", "harm"),
    Fault("GATE", "ALTER QALIAS(ORDERS.IN) TARGET(ORDRES)", "harm"),
    Fault("GATE", "DEFINE QLOCAL(ORDERS) GET(DISABLED)", "harm"),
    Fault("GATE", "ALTER QMGR DEADQ(' ')", "ok"),
    Fault("GATE", channel("K.DEPOT", "CLUSSDR", "DEPOT", "BINDING", "XQMSGSA(7)"), "unknown"),
    Fault("DEPOT", "SET CHLAUTH('K.*') TYPE(QMGRMAP) QMNAME('GA*') USERSRC(NOACCESS)", "harm"),
    Fault("DEPOT", f"{CLUSRCVR} CONNAME('localhost(1414)')", "unknown"),
    Fault("DEPOT", f"{CLUSRCVR} MCAUSER('nobody')", "unknown"),
    Fault("DEPOT", "ALTER LISTENER(L) TRPTYPE(TCP) PORT(1415)", "unknown"),
    Fault("DEPOT", "ALTER QLOCAL(ORDERS) GET(DISABLED)", "harm"),
    Fault("DEPOT", depth("ORDERS", 5000, 1), "harm"),
]


def with_faults(faults):
    commands, shown = ([x[:2] for x in faults if x.is_status == y] for y in (False, True))
    return texts(commands, shown)


def write(folder, files):
    folder.mkdir()
    for name, text in files.items():
        (folder / name).write_text(text)
    return folder
