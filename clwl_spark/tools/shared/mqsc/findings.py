"""The findings about a change, by kind."""

from collections.abc import Iterable
from enum import StrEnum
from typing import Final

from clwl_spark.mq.text.lists import join_names
from clwl_spark.routing.paths.findings import AffectedFlow, Cause, Finding, Impact
from clwl_spark.routing.paths.model import Fault
from clwl_spark.routing.paths.verdicts import Verdict


class Kind(StrEnum):
    """What a finding of a review is about."""

    STOPPED = "stopped"
    DIVERTED = "diverted"
    CHANNEL = "channel"
    UNCONFIRMED = "unconfirmed"
    UNREADABLE = "unreadable"
    NO_READER = "no_reader"
    SHIFTED = "shifted"
    SINGLE_POINT = "single_point"
    ASSERTION = "assertion"
    REPAIRED = "repaired"
    REJECTED = "rejected"
    RESET = "reset"
    ORDER = "order"
    NOT_CHECKED = "not_checked"
    GATE = "gate"
    REFERENCE = "reference"
    LIMIT = "limit"


_IMPACTS: Final = {Verdict.HARM: Impact.HARM, Verdict.UNKNOWN: Impact.SUSPECTED}
_INFORMATION: Final = {
    Kind.NO_READER: Impact.UNREAD,
    Kind.DIVERTED: Impact.DIVERTED,
    Kind.SHIFTED: Impact.DIVERTED,
    Kind.REPAIRED: Impact.RECOVERED,
}


def change_finding(  # noqa: PLR0913  (the fields of a finding)
    kind: Kind,
    verdict: Verdict,
    text: str,
    causes: Iterable[Cause] = (),
    flows: Iterable[AffectedFlow] = (),
    *,
    about: tuple[str, str] = ("", ""),
    path: Iterable[str] = (),
    fix: str = "",
    confirm: str = "",
    safe_order: Iterable[Cause] = (),
    value: str = "",
    fault: Fault | None = None,
    keywords: Iterable[str] = (),
) -> Finding:
    """Build one finding of `clwl review`, with an impact that follows from its verdict and kind.

    `text` describes the problem in a clause, and `about` is (queue manager, object). Each finding
    has a key that identifies it across runs. The key is made of `fault`, or else of the kind and
    `about`. `value` is added to it, to distinguish findings about the same object.
    """
    return Finding(
        kind,
        *about,
        text,
        fix,
        # A harmful or unknown verdict decides the impact. Otherwise the kind of finding does.
        _IMPACTS.get(verdict) or _INFORMATION.get(kind, Impact.RISK),
        established=verdict != Verdict.UNKNOWN,
        confirm=confirm,
        flows=tuple(flows),
        causes=tuple(causes),
        path=tuple(path),
        safe_order=tuple(safe_order),
        fault=(fault or Fault(kind.replace("_", "-"), *about)).with_values(value),
        keywords=tuple(keywords),
    )


def open_xmitq_finding(action: str, channels: Iterable[str], cause: Cause, fault: Fault) -> Finding:
    """Report an `action`, such as "the DELETE of X", on a queue that running channels have open."""
    names = join_names(channels)
    text = f"MQ rejects {action} while it is in use by {names}"
    fix = f"stop {names} first, and move any messages that wait on the queue"
    return change_finding(Kind.REJECTED, Verdict.UNKNOWN, text, [cause], fix=fix, fault=fault)
