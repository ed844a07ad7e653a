"""Causes in an administrator's words, and what would settle them. Pure Python, no Spark."""

from collections.abc import Mapping
from typing import Any, Final

from clwl_spark.mq.vocabulary import reason_text
from clwl_spark.studies.conform.causes import Hypothesis
from clwl_spark.studies.conform.model import Conformity, Disagreement
from clwl_spark.studies.conform.suppose import MismatchCause
from clwl_spark.tables import columns as c

_NOTHING: Final = "no hypothesis that was tried explains more than the plans as they are"


def words(x: Hypothesis) -> str:
    """A hypothesis and how far it goes, in one sentence."""
    claim = x.claim or _NOTHING
    if x.span is not None:
        claim = f"{claim} from put_seq {x.span[0]} to {x.span[1]}"
    return f"{claim}: {x.fits:,} of {x.seen:,} messages went where that leads"


def settles(x: Hypothesis, qmgr: str) -> str:
    """What would settle whether it is so."""
    host, channel = x.of or ("*", "the channel")
    if x.claim.endswith(" suspended"):
        return (
            f"on {qmgr}: DISPLAY CLUSQMGR({host}) SUSPEND of that time, and ingest a snapshot that "
            "is in force then"
        )
    advice = {
        MismatchCause.STATUS_KNOWN_LATE: (
            f"load the channel events of {qmgr}, or a DISPLAY CHSTATUS({channel}) of that time, "
            "and ingest a snapshot that is in force then"
        ),
        MismatchCause.HISTORY_BEFORE_TRACE: (
            f"trace {qmgr} from its start, or import its memory (clwl state import)"
        ),
        MismatchCause.ADMINISTRATION: (
            f"load the puts to SYSTEM objects on {qmgr} as messages, too: they share its history"
        ),
        MismatchCause.OTHER_PUTTERS: (
            f"trace all applications and channels of {qmgr}: puts that are not recorded share its "
            "history"
        ),
        MismatchCause.WEIGHT: (
            f"on {qmgr}: DISPLAY CLUSQMGR(*) CHANNEL({channel}) ALL, and DISPLAY QCLUSTER for the "
            "queue, and ingest what they show"
        ),
        MismatchCause.PARTIAL_VIEW: (
            f"on {qmgr}: DISPLAY QCLUSTER(*) ALL and DISPLAY CLUSQMGR(*) ALL, and ingest them with "
            f"--observer {qmgr}"
        ),
        MismatchCause.EXIT: f"on {qmgr}: DISPLAY QMGR CLWLEXIT CLWLDATA, and route with that exit, "
        "or none",
        MismatchCause.VERSION: f"on {qmgr}: DISPLAY QMGR VERSION CMDLEVEL, and route with that "
        "--algorithm",
        MismatchCause.UNKNOWN: f"trace all of {qmgr} from its start, with its channel events",
    }
    return advice[x.cause]


def lacking(disagreement: Disagreement) -> str:
    """What would settle why a put was foretold to fail that did not; blank = it was not."""
    if not disagreement.predicted[c.REASON] or disagreement.seen[c.REASON]:
        return ""
    return (
        f"ingest the definitions of {disagreement.qmgr}, and what DISPLAY "
        f"QCLUSTER({disagreement.object_name}) ALL and DISPLAY CLUSQMGR(*) ALL show there: in the "
        "snapshot in force such a put ends with "
        f"{reason_text(int(disagreement.predicted[c.REASON]))}"
    )


def narrowed(disagreement: Disagreement) -> str:
    """That some channels were not looked into; blank = all were."""
    if disagreement.suspects is None:
        return ""
    own = len(disagreement.statuses)
    tried = {(x[c.DEST_QMGR], x[c.CHANNEL]) for x in disagreement.suspects}
    left = sum((x[c.DEST_QMGR], x[c.CHANNEL]) not in tried for x in disagreement.statuses)
    but = f", and not of {left:,} of these {own:,}: the cause may be there" if left else ""
    return (
        f"{disagreement.qmgr} has too many channels to try all: other statuses, attributes and "
        f"weights were tried only of those that this message could have taken{but}"
    )


def summary(conformity: Conformity) -> str:
    """What it comes to, in one sentence."""
    if not conformity.seen:
        return f"no records of single messages; {len(conformity.counts):,} counts of channels"
    return (
        f"{conformity.agree:,} of {conformity.compared:,} messages went where they were foretold to"
        f"{_share(conformity)}; {conformity.seen:,} records seen"
    )


def _share(conformity: Conformity) -> str:
    """The share that agrees; nearly all is not all, and little is not nothing."""
    if not conformity.compared:
        return ""
    percent = f"{conformity.agree / conformity.compared:.2%}"
    if percent == "100.00%" and conformity.agree < conformity.compared:
        percent = ">99.99%"
    return f" ({'<0.01%' if percent == '0.00%' and conformity.agree else percent})"


def end(outcome: Mapping[str, Any]) -> str:
    """Where a message went, as far as it is told."""
    if outcome[c.REASON]:
        return reason_text(int(outcome[c.REASON]))
    to = [f"to {outcome[c.DEST_QMGR]}"] if outcome[c.DEST_QMGR] else []
    by = [f"by {outcome[c.CHANNEL]}"] if outcome[c.CHANNEL] else []
    on = [f"on {outcome[c.XMITQ]}"] if outcome[c.XMITQ] and not by else []
    return " ".join([*to, *by, *on]) or "an end that is not told"
