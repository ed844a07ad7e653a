"""The simulation of a shared queue in a queue-sharing group, for a terminal.

A *getter* is an application that waits to get messages. `GET_CAUSES` are the ways in which it can
receive one, and a result's `how` has the share of each, in the same order.
"""

from typing import Final

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.mq.text.plurals import counted
from clwl_spark.tools.share_queue.simulation import (
    GET_CAUSES,
    Estimate,
    MemberResult,
    SharingResult,
)

_MEANINGS: Final = {
    "direct": (
        "went straight to a waiting getter on the putting queue manager, with no notification"
    ),
    "local": "were retrieved on the putting queue manager before any notification arrived",
    "notified": "were retrieved by a queue manager in response to a notification",
    "pulled": "were retrieved by a getter that finished a message and found more on the queue",
}
_MIN_SHARE: Final = 0.0005
"""A smaller share would be printed as 0.0%."""


def shared_queue_headline(result: SharingResult) -> str:
    """Return a sentence on which queue manager gets most of a shared queue's messages.

    It also names the way in which getters most often receive a message, over the whole group.
    """
    busiest = max(result.members, key=lambda member: member.share.mean)
    shares = dict(zip(GET_CAUSES, result.how, strict=True))
    main_cause = max(shares, key=lambda cause: shares[cause].mean)
    share = shares[main_cause]
    return (
        f"{result.group.queue} in {result.group.name}: {busiest.qmgr} gets the largest share, "
        f"{busiest.share.mean:.1%}; {share.mean:.1%} of all messages {_MEANINGS[main_cause]}"
    )


def render_shared_queue(result: SharingResult) -> RenderableType:
    group = result.group
    subtitle = (
        f"{group.runs:,} runs of {counted(group.messages, 'message')}, seed {group.seed}; "
        f"{group.confidence:.0%} confidence intervals; counts are per run"
    )
    parts: list[RenderableType] = [
        Text(shared_queue_headline(result), style="bold"),
        Text(subtitle, style="dim"),
        Padding(_members_table(result), (1, 0, 1, 0)),
    ]
    for name, part in zip(GET_CAUSES, result.how, strict=True):
        if part.mean >= _MIN_SHARE:
            parts.append(Text(f"{part.mean:6.1%} {_MEANINGS[name]}"))
    parts.append(
        Text(
            f"{result.transitions.mean:,.1f} transitions from empty to non-empty; "
            f"{_estimate_text(result.notifications)} notifications sent; average wait "
            f"{result.waited_ms.mean:,.3f} ms; maximum queue depth {result.deepest.mean:,.1f}",
            style="dim",
        )
    )
    return Group(*parts)


def _members_table(result: SharingResult) -> Listing:
    # The column without a heading has the ± margin of the share.
    numbers = ("getters", "share", "", *GET_CAUSES, "notifications", "found empty")
    return Listing(("queue manager", *numbers), [*map(_member_row, result.members)], numbers)


def _member_row(member: MemberResult) -> list[str]:
    return [
        member.qmgr,
        str(member.getters),
        f"{member.share.mean:.1%}",
        f"± {(member.share.high - member.share.mean):.2%}",
        *(f"{part.mean:.1%}" for part in member.how),
        _estimate_text(member.notifications),
        f"{member.empty_answers.mean:,.1f}",
    ]


def _estimate_text(estimate: Estimate) -> str:
    return f"{estimate.mean:,.1f} ± {estimate.high - estimate.mean:,.1f}"
