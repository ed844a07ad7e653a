"""The nightly dumps of a cluster whose members come and go, and what can happen to those files."""

import shutil
from pathlib import Path

from support.estates.nightly import at

HOSTS = ("EAST", "WEST")


def dump_text(qmgr, time, queues=(), *, has_footer=True):
    lines = [
        f"* Script generated on {time:%F   at %H.%M.%S}",
        f"* Queue manager name: {qmgr}",
        f"* Command issued: dmpmqcfg -m {qmgr} -a",
        f"ALTER QMGR CHLEV(ENABLED) REPOS('{'K' if qmgr == 'HUB' else ' '}')",
        *(f"DEFINE QLOCAL({queue}) +\n   CLUSTER(K) DEFBIND(NOTFIXED)" for queue in queues),
        f"DEFINE CHANNEL(K.{qmgr}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{qmgr}(1414)')",
    ]
    if qmgr != "HUB":
        lines.append("DEFINE CHANNEL(K.HUB) CHLTYPE(CLUSSDR) CLUSTER(K) CONNAME('HUB(1414)')")
    if has_footer:
        lines.append(f"* Script ended on {time:%F   at %H.%M.%S}")
    return "\n".join([*lines, ""])


def write_capture(day, hosts=HOSTS, queues=("ORDERS",), *, has_footer=True):
    """Replace the folder `exports`. SHOP sends to the hosts, and HUB is the full repository."""
    folder = Path("exports")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    for minute, qmgr in enumerate(("HUB", "SHOP", *hosts)):
        own = queues if qmgr in hosts else ()
        text = dump_text(qmgr, at(day, 6 + minute / 60), own, has_footer=has_footer)
        (folder / f"{qmgr}.mqsc").write_text(text)
    status = "Starting MQSC for queue manager SHOP.\n     1 : DISPLAY CHSTATUS(*) ALL\n"
    for peer in ("HUB", *hosts):
        status += "AMQ8417I: Display Channel Status details.\n"
        status += f"   CHANNEL(K.{peer})   CHLTYPE(CLUSSDR)\n   RQMNAME({peer})   STATUS(RUNNING)\n"
    (folder / "SHOP.txt").write_text(status)
    return folder


def list_members(folder):
    """Add the full repository's list of the queue managers that have a dump in a folder."""
    text = "Starting MQSC for queue manager HUB.\n     1 : DISPLAY CLUSQMGR(*) ALL\n"
    for qmgr in sorted(file.stem for file in folder.glob("*.mqsc")):
        text += "AMQ8441I: Display Cluster Queue Manager details.\n"
        text += f"   CLUSQMGR({qmgr})   CHANNEL(K.{qmgr})\n"
        text += f"   CLUSTER(K)   QMTYPE({'REPOS' if qmgr == 'HUB' else 'NORMAL'})\n"
    (folder / "HUB.txt").write_text(text)
    return folder


def cut(file, share=0.6):
    text = file.read_text().partition("* Script ended")[0]
    file.write_text(text[: int(len(text) * share)])


DUMP_FAULTS = {
    "missing": Path.unlink,
    "empty": lambda file: file.write_text(""),
    "error": lambda file: file.write_text("AMQ8146E: IBM MQ queue manager not available.\n"),
    "cut": cut,
    "old": lambda file: file.write_text(dump_text(file.stem, at(-53, 6))),
}
