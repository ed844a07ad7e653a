"""The DISPLAY commands that give a snapshot, and how to tell a refusal from an empty result."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from clwl_spark.mq.read.records import CommandFailure, RefusedDisplay, Script
from clwl_spark.mq.read.refusals import with_refusals

Reply = Mapping[str, Any]

QMGR: Final = "DISPLAY QMGR ALL"
QUEUES: Final = "DISPLAY QUEUE(*) ALL"
REQUIRED: Final = (
    QMGR,
    "DISPLAY CLUSQMGR(*) ALL",
    "DISPLAY CHSTATUS(*) ALL",
    "DISPLAY CHANNEL(*) ALL",
    "DISPLAY NAMELIST(*) ALL",
    QUEUES,
    "DISPLAY QCLUSTER(*) ALL",
    "DISPLAY TOPIC(*) ALL",
    "DISPLAY TCLUSTER(*) ALL",
    # The defaults would omit proxy subscriptions, and prefix TOPICSTR with its TOPICOBJ's string.
    "DISPLAY SUB(*) SUBTYPE(ALL) DISTYPE(DEFINED) ALL",
)
QUEUE_STATUS: Final = "DISPLAY QSTATUS(*) TYPE(QUEUE) ALL"
OPTIONAL: Final = {
    QUEUE_STATUS: 0,
    "DISPLAY LISTENER(*) ALL": 600,
    "DISPLAY LSSTATUS(*) ALL": 600,
    "DISPLAY AUTHREC": 710,
    "DISPLAY CHLAUTH(*) ALL": 710,
    "DISPLAY APSTATUS('*') TYPE(APPL) ALL": 913,
    "DISPLAY APSTATUS('*') TYPE(QMGR) ALL": 913,
    "DISPLAY APSTATUS('*') TYPE(LOCAL) ALL": 913,
}
"""Commands that routing does not depend on -> the first CMDLEVEL that has them."""

_ZOS_EMPTY: Final = re.compile(r"CSQM(?:297|125)I")
_ZOS_ERROR: Final = re.compile(r"CSQ\w\d{3}E|CSQM131I")
"""CSQM131I: the channel initiator is not running."""
_ZOS_DONE: Final = "CSQ9022I"


def script() -> str:
    """Return the same commands as a runmqsc script."""
    lines = [
        "* Run on every queue manager, then pass the output to clwl ingest:",
        "*   runmqsc QM1 < display.mqsc > exports/QM1.txt",
        "* Do not use runmqsc -e: clwl needs the echoed commands.",
        *REQUIRED,
        QUEUE_STATUS,
        "* Leave out the rest on z/OS, and APSTATUS before MQ 9.1.3.",
        *(x for x in OPTIONAL if x != QUEUE_STATUS),
    ]
    return "\n".join(lines) + "\n"


def commands_for(qmgr_reply: Reply) -> Sequence[str]:
    """Return the commands that a queue manager supports, given its reply to DISPLAY QMGR."""
    text = " ".join(lines_of(qmgr_reply))
    if text.lstrip().startswith("CSQ"):
        return (*REQUIRED, QUEUE_STATUS)
    level = re.search(r"\bCMDLEVEL\((\d{1,9})\)", text)
    return (*REQUIRED, *(x for x, first in OPTIONAL.items() if not level or int(level[1]) >= first))


def lines_of(reply: Reply) -> Iterator[str]:
    """Yield the MQSC output in a reply."""
    for item in reply["commandResponse"]:
        yield from item.get("text", ())


def refusal_in(reply: Reply) -> str:
    """Return why MQ did not carry out all of a command; '' if it did, even if it found nothing."""
    lines = [line.strip() for line in lines_of(reply)]
    if lines and lines[0].startswith("CSQ"):
        return _zos_refusal(lines)
    failures = [
        CommandFailure(1, " ".join(x.get("text", ())), x.get("reasonCode") or -1)
        for x in reply["commandResponse"]
        if x["completionCode"]
    ]
    for failure in failures:
        # Ask the reader, so that collect and ingest agree on which failures mean "empty".
        events = with_refusals([Script(1, QUEUES, "DISPLAY"), failure])
        if any(isinstance(x, RefusedDisplay) for x in events):
            return f"{failure.text} (reason {failure.reason})"
    overall = reply.get("overallReasonCode")
    if reply["overallCompletionCode"] and all(x.reason == overall == 3008 for x in failures):  # noqa: PLR2004  (MQRCCF_COMMAND_FAILED)
        return f"the command failed (reason {overall})"
    return ""


def _zos_refusal(lines: Sequence[str]) -> str:
    # On z/OS, the completion codes can be 0 for a command that failed. Only the messages show it.
    if any(map(_ZOS_EMPTY.match, lines)):
        return ""
    if error := next(filter(_ZOS_ERROR.match, lines), ""):
        return error
    return "" if lines[-1].startswith(_ZOS_DONE) else "the output ends before the command completes"
