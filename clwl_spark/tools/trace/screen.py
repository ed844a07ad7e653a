"""A trace for a terminal: the hops, the loops, the final queues.

A hop's `place` is its put. A `RouteEnd` is where a route leads according to the definitions,
whether or not messages get there. The trace's `flow` says whether they do. A loop is *closed* if no
message ever leaves it.
"""

from collections.abc import Iterator
from math import isfinite
from typing import Final

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.cli.screen.verdicts import (
    dispositions_table,
    problem_lines,
    verdict_lines,
    warning_lines,
)
from clwl_spark.cli.screen.wording import counted_or_no, on_qmgr
from clwl_spark.mq.vocabulary import End, ObjectType, PlanKind, Via, reason_text
from clwl_spark.routing.paths.model import Hop, RouteEnd
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE
from clwl_spark.tables import columns as c
from clwl_spark.tools.trace.trace import StreamCopy, Trace

_HEADINGS: Final = ("hop", "at", "put to", "reached by", "share", "next", "via")


def trace_headline(trace: Trace) -> str:
    put = trace.request.place
    target = on_qmgr(put.object_name, put.object_qmgr)
    ends = _ends_text(trace)
    # `dead_ends` has all ends other than a queue or topic. Only DEAD_END is a failed put. At the
    # others, the path could not be followed any further. Messages in a closed loop are lost too.
    dead = sum(share for ending, share in trace.dead_ends() if ending.end == End.DEAD_END)
    dead += sum(loop.share for loop in trace.chances.loops if loop.is_closed)
    unknown = sum(share for ending, share in trace.dead_ends() if ending.end != End.DEAD_END)
    text = f"{put.qmgr} puts to {target}: {ends} in snapshot {trace.snapshot_id}"
    if dead > 0:
        text += f"; {dead:.1%} never reach a queue"
    if unknown > 0:
        text += f"; {unknown:.1%} could not be traced to the end"
    if trace.chances.loops:
        text += f"; {counted_or_no(len(trace.chances.loops), 'loop')} found"
    return text


def _ends_text(trace: Trace) -> str:
    queues = {(ending.qmgr, ending.object_name) for ending in trace.ends if ending.end == End.QUEUE}
    qmgrs = {subscription.qmgr for subscription in trace.subscriptions}
    # MQ sends a copy to another queue manager only if that one has a subscriber, even if the
    # snapshot does not list it. A copy that stays on its queue manager proves no such thing.
    for hop in trace.hops:
        qmgrs |= {ending.qmgr for ending, _ in hop.endings if _is_remote_copy(ending, hop)}
    parts = []
    # For a plain put, even "no final queues" is worth saying. For a publication, it is normal.
    if queues or not _is_published(trace):
        parts.append(counted_or_no(len(queues), "final queue"))
    if not parts or qmgrs:
        parts.append(f"subscriptions on {counted_or_no(len(qmgrs), 'queue manager')}")
    return " and ".join(parts)


def _is_published(trace: Trace) -> bool:
    is_topic = trace.request.place.object_type == ObjectType.TOPIC
    return is_topic or any(ending.end == End.TOPIC for ending in trace.ends)


def _is_remote_copy(ending: RouteEnd, hop: Hop) -> bool:
    return ending.end is End.TOPIC and ending.qmgr != hop.place.qmgr


def render_trace(trace: Trace) -> RenderableType:
    parts: list[RenderableType] = [*verdict_lines(trace.assessment), Text(), _render_path(trace)]
    others = [(stream_copy_heading(copy), copy.trace) for copy in trace.copies]
    others += [(f"Reply from {reply.request.place.qmgr}:", reply) for reply, _ in trace.replies]
    for title, other in others:
        parts += [Text(), Text(title), Padding(_render_path(other), (0, 0, 0, 2))]
    if trace.fix_check:
        parts += [Text(), Text(trace.fix_check.text)]
    return Group(*parts)


def _render_path(trace: Trace) -> RenderableType:
    parts: list[RenderableType] = [Text(trace_headline(trace), style="bold")]
    parts.append(Padding(_hops_table(trace), (1, 0, 1, 0)))
    parts += [Text(words, style="yellow") for words in _loop_lines(trace)]
    parts.append(dispositions_table(trace.flow))
    if _is_published(trace):
        parts.append(Padding(_subscriptions_table(trace), (1, 0, 0, 0)))
    remarks = [Text(line) for line in trace_cause_lines(trace)]
    remarks += [Text(note, style="dim") for note in trace.findings.notes]
    remarks += warning_lines(trace.findings.warnings)
    if remarks:
        parts += [Text(), *remarks]
    return Group(*parts)


def trace_cause_lines(trace: Trace) -> Iterator[str]:
    for ending, _ in trace.dead_ends():
        for cause in trace.findings.causes.get(ending, ()):
            yield f"{cause.reason} on {ending.qmgr}: {cause.summary}"
            yield from (f"  {line}" for line in cause.advice)
    # Add the flow's other problems, such as a channel that is down, without repeating those above.
    explained = {
        (ending.qmgr, cause.reason, cause.object)
        for ending, causes in trace.findings.causes.items()
        for cause in causes
    }
    yield from problem_lines(trace.flow, explained)


def stream_copy_heading(copy: StreamCopy) -> str:
    qmgr = copy.trace.request.place.qmgr
    return f"STREAMQ copies of {copy.queue} on {qmgr} ({copy.share:.1%} of the messages):"


def _hops_table(trace: Trace) -> Listing:
    rows = []
    for hop, level, visits in zip(trace.hops, trace.levels, trace.chances.visits, strict=True):
        labels = (
            str(level),
            hop.place.qmgr,
            _request_text(hop),
            f"{visits:.1%}" if isfinite(visits) else "endless",
        )
        for line in _hop_rows(hop):
            rows.append((*labels, *line))
            labels = ("", "", "", "")  # Only a hop's first row has them.
    return Listing(_HEADINGS, rows, ("hop", "share", "reached by"))


def _request_text(hop: Hop) -> str:
    # At a topic host, a publication's object queue manager is the one that sent it.
    word = "from" if hop.place.object_type == ObjectType.TOPIC else "on"
    on = f" {word} {hop.place.object_qmgr}" if hop.place.object_qmgr else ""
    came = " (via cluster)" if hop.place.via == Via.CLUSTER else ""
    return f"{hop.place.object_name}{on}{came}"


def _hop_rows(hop: Hop) -> list[tuple[str, str, str]]:
    """Return (share, destination, channel) for each place that a traced hop sends messages to."""
    # If a definition names the transmission queue, that is shown instead of cluster channels.
    xmitq = f"transmission queue {hop.plan[c.XMITQ]}" if hop.plan[c.KIND] == PlanKind.XMITQ else ""
    lines = [
        (f"{share:.1%}", put.qmgr, xmitq or _channels_to(hop, put.qmgr))
        for put, share in hop.onward
    ]
    for ending, share in hop.endings:
        channel = _channels_to(hop, ending.qmgr) if _is_remote_copy(ending, hop) else ""
        amount = "copy" if ending.end == End.TOPIC else f"{share:.1%}"
        lines.append((amount, _ending_text(ending), channel))
    return lines


def _channels_to(hop: Hop, qmgr: str) -> str:
    routes = [route for route in hop.routes if route[c.DEST_QMGR] == qmgr and not route[c.IS_LOCAL]]
    return ", ".join(dict.fromkeys(route[c.CHANNEL] for route in routes if route[EXPECTED_SHARE]))


def _ending_text(ending: RouteEnd) -> str:
    target = on_qmgr(ending.object_name, ending.object_qmgr)
    texts = {
        End.QUEUE: f"queue {ending.object_name} on {ending.qmgr}",
        End.TOPIC: f"subscriptions on {ending.qmgr}",
        End.LEAVES: f"{target} via {ending.xmitq}, whose destination is unknown",
        End.MORE_HOPS: f"{ending.qmgr}, where the hop limit is reached",
    }
    reason = reason_text(ending.reason)
    return texts.get(ending.end, f"fails with {reason}")


def _loop_lines(trace: Trace) -> list[str]:
    lines = []
    for loop in trace.chances.loops:
        names = [trace.hops[at].place.qmgr for at in loop.places]
        ends = "never ends" if loop.is_closed else "messages may circle before they leave"
        lines.append(f"loop: {' > '.join([*names, names[0]])}, {ends} ({loop.share:.1%} enter it)")
    return lines


def _subscriptions_table(trace: Trace) -> RenderableType:
    if not trace.subscriptions:
        return Text("No subscription in the snapshot receives this publication.", style="dim")
    rows = []
    for subscription in trace.subscriptions:
        is_remote = subscription.dest_qmgr != subscription.qmgr
        dest = on_qmgr(subscription.dest or "unknown", subscription.dest_qmgr if is_remote else "")
        rows.append((subscription.sub_name, subscription.qmgr, subscription.topicstr, dest))
    return Listing(("subscription", "at", "topic string", "destination"), rows)
