"""Transmission queues and their waiting messages for a terminal.

These are the results of `where`, `xmitq`, `reallocate`, `explain-reallocation` and `separation`.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from clwl_spark.analyses.reallocate.reallocate import ReallocationSummary
from clwl_spark.analyses.separation import (
    BESIDE,
    CHANNELS,
    NAMES,
    NEXT_XMITQ,
    ON_CHANNEL,
    ON_XMITQ,
    QUEUES,
    XMITQS,
    Separation,
)
from clwl_spark.analyses.xmitq.associations import Association, shared_xmitq_warnings
from clwl_spark.analyses.xmitq.switch import SwitchSummary
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.render.terminal import Listing
from clwl_spark.render.wording import counted
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import EVIDENCE, Evidence
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros
from clwl_spark.text.lists import join_names


def render_message_hops(message: Mapping[str, Any]) -> RenderableType:
    """Render where one message is, with the state and the reason at each of its hops.

    `message` is an item of `clwl where --json`.
    """
    # A rejected put can lack any of these values.
    stated = {name: "(missing)" if value is None else value for name, value in message.items()}
    put = "{qmgr}:{put_seq}, put {put_time} to {object_name}".format_map(stated)
    parts: list[RenderableType] = [Text(f"{put}: {message['summary']}", style="bold")]
    identifiers = {c.MESSAGE_ID: message.get("own_message_id"), **message.get("kept", {})}
    values = [f"{name} {value}" for name, value in identifiers.items() if value is not None]
    if values:
        parts.append(Text(f"  {', '.join(values)}"))
    if message.get(c.RECORDED_ROUTE):
        parts.append(_recorded_route_line(message))
    for hop in message["hops"]:
        parts.append(_hop_heading(hop, message["object_type"]))
        parts += _hop_details(hop)
    return Group(*parts, *_ending_lines(message))


def _recorded_route_line(message: Mapping[str, Any]) -> Text:
    """Return the route that MQ recorded, as a warning if the simulated one differs."""
    route = ", ".join(map(_recorded_step_text, message[c.RECORDED_ROUTE]))
    line = f"  MQ recorded: {route}."
    if not message["differs_from_record"]:
        return Text(line)
    note = "The rest of this answer is for a different, simulated route."
    return Text(f"{line} {note}", style="yellow")


def _recorded_step_text(step: Mapping[str, Any]) -> str:
    if step[c.QMGR] == step[c.DEST_QMGR]:
        return f"put locally on {step[c.QMGR]}"
    return f"{step[c.QMGR]} to {step[c.DEST_QMGR]}"


def _hop_heading(hop: Mapping[str, Any], object_type: str) -> Text:
    target = hop["object_name"]
    if hop["object_qmgr"]:
        # At a topic host, a publication's object queue manager is the one that sent it.
        word = "from" if object_type == ObjectType.TOPIC else "on"
        target = f"{target} {word} {hop['object_qmgr']}"
    return Text(f"  {hop['hop']}  {hop['qmgr']}  {target}: {hop['way']}")


def _hop_details(hop: Mapping[str, Any]) -> Iterator[Text]:
    yield Text(f"     {hop['state']}: {hop['why']}", style="dim")
    yield from (Text(f"     {line}") for line in _candidate_lines(hop.get("candidates", ())))
    yield from (Text(f"     fix: {cause['fix']}") for cause in hop["causes"])
    yield from (Text(f"     {remark}", style="dim") for remark in hop["notes"])
    yield from (Text(f"     warning: {warning}", style="yellow") for warning in hop["warnings"])


def _ending_lines(message: Mapping[str, Any]) -> Iterator[Text]:
    """Yield how a message ends, and whether MQ's records confirmed or corrected the prediction."""
    evidence = message.get(EVIDENCE, Evidence.PREDICTED)
    basis = "predicted" if evidence == Evidence.PREDICTED else f"{evidence} by MQ's records"
    for disposition in message.get("dispositions", ()):
        label = "final"
        if message["dispositions_expected"]:
            label = f"expected ({disposition['share']:.0%})"
        text = ": ".join(filter(None, (disposition["text"], disposition["detail"])))
        copy = (
            f"subscription {disposition['subscription']}: " if disposition["subscription"] else ""
        )
        yield Text(f"  {label}, {basis}: {copy}{text}")
        is_shown = any(hop["causes"] for hop in message["hops"])
        if disposition["fix"] and not is_shown:
            yield Text(f"     fix: {disposition['fix']}")


def _candidate_lines(candidates: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return a line for a hop's routes, and one for each reason that removed other candidates."""
    # With only one candidate, there was no choice to explain.
    if len(candidates) <= 1:
        return []
    by_verdict: dict[str, list[str]] = {}
    for candidate in candidates:
        way = "(local)" if candidate[c.IS_LOCAL] else f"via {candidate[c.CHANNEL]}"
        names = by_verdict.setdefault(_candidate_verdict(candidate), [])
        names.append(f"{candidate[c.DEST_QMGR]} {way}")
    return [f"candidate {join_names(names)}: {verdict}" for verdict, names in by_verdict.items()]


def render_xmitq_channels(
    qmgr: str, snapshot_id: str, channels: Sequence[Association]
) -> list[RenderableType]:
    """Render each cluster sender's current and next transmission queue, followed by notes."""
    title = f"Transmission queues of {qmgr}'s cluster-sender channels, snapshot {snapshot_id}"
    headings = ("channel", "to", "now", "after the next start", "why")
    return [
        Listing(headings, [_association_row(association) for association in channels], title=title),
        *(association.text for association in channels if association.text is not None),
        # `beside` has the sender and server channels that use the same transmission queue.
        *shared_xmitq_warnings(
            (association.channel, association.beside) for association in channels
        ),
    ]


def render_switch(summary: SwitchSummary, steps: Sequence[str]) -> list[RenderableType]:
    """Render the steps of a transmission queue switch, and its message counts.

    `steps` are lines of text that describe the switch.
    """
    parts: list[RenderableType] = [*steps, _switch_counts_table(summary)]
    if summary.note:
        parts.append(summary.note)
    return parts


def _association_row(sender: Association) -> tuple[str, ...]:
    """Return the cells for a channel's current and next transmission queue."""
    switch = f"{sender.next} (switch pending)" if sender.pending else sender.next
    return sender.channel, sender.remote_qmgr, sender.current or "(not known)", switch, sender.why


def _switch_counts_table(summary: SwitchSummary) -> Listing:
    """Return a table of the messages that a transmission queue switch moved, rerouted or left."""
    names = ("waiting", "switched", "rebalanced", "put_on_new", "left_on_old")
    rows = [(name.replace("_", " "), f"{summary.figures[name]:,}") for name in names]
    return Listing(("messages", "count"), rows, ("count",), f"Switch {summary.switch_id}")


_MAX_EVENTS: Final = 20


def reallocation_table(summary: ReallocationSummary) -> Listing:
    """Return a table of how many waiting messages the latest channel stops moved, with totals."""
    counts = ("waiting", "moved", "still_favoured", "failed", "not_eligible")
    numbers = [name.replace("_", " ") for name in counts]
    rows = []
    for result in summary.events[-_MAX_EVENTS:]:
        stop = result.event.what
        at = format_timestamp(from_epoch_micros(stop.at))
        cells = (f"{result.counts[name]:,}" for name in counts)
        rows.append((at, stop.qmgr, stop.channel, stop.status, *cells))
    if len(summary.events) > 1:
        totals = summary.to_json()
        cells = (f"{totals[name]:,}" for name in counts)
        rows.append((f"{len(summary.events):,} events", "", "", "", *cells))
    headings = ("at", "queue manager", "channel", "status", *numbers)
    return Listing(headings, rows, numbers, "Reallocation of waiting messages")


def reallocation_notes(summary: ReallocationSummary) -> list[str]:
    """Return notes on the first simulated channel stops, such as that no message was waiting."""
    lines = [result.note for result in summary.events if result.note]
    if len(lines) > _MAX_EVENTS:
        lines = [
            *lines[:_MAX_EVENTS],
            f"and notes on {len(lines) - _MAX_EVENTS:,} more events; --json lists them all",
        ]
    lines += _in_doubt_notes(summary)
    return ["", *lines] if lines else []


def _in_doubt_notes(summary: ReallocationSummary) -> Iterator[str]:
    """Yield notes on the batches that MQ does not move because they are, or may be, in doubt."""
    # This has the messages in doubt by (queue manager, channel), as of its last stop that had any.
    in_doubt = {}
    for result in summary.events:
        count = result.reasons.get("IN_DOUBT")
        if count:
            in_doubt[result.event.what.sender] = count
    for (qmgr, channel), count in list(in_doubt.items())[:_MAX_EVENTS]:
        yield (
            f"Channel {channel} on {qmgr} is in doubt. "
            f"Messages that stay until it is resolved: {count:,}."
        )
    # None means that the channel's status did not report whether a batch is in doubt.
    if any(result.event.in_doubt is None for result in summary.events):
        yield "MQ does not move a batch that is in doubt: check INDOUBT in DISPLAY CHSTATUS."


def render_message_reallocation(message: Mapping[str, Any]) -> RenderableType:
    """Render what each channel stop did with a waiting message, and the channels considered."""
    head = "{qmgr}, put {put_seq} to {object_name}: {summary}".format_map(message)
    parts: list[RenderableType] = [Text(head, style="bold")]
    for event in message["events"]:
        where = f"{event['at']}  {event['from_channel']} {event['status']}: {event['outcome']}"
        parts += [Text(""), Text(where), *(Text(f"  {line}") for line in event["words"])]
        if event["candidates"]:
            parts.append(_candidates_table(event["candidates"]))
    return Group(*parts)


def _candidates_table(rows: Sequence[Mapping[str, Any]]) -> RenderableType:
    """Return a table of the channels a waiting message could move to, and why each was not used."""
    cells = [
        (row["dest_qmgr"], row["channel"], row["status"], _candidate_verdict(row)) for row in rows
    ]
    return Padding(Listing(("to", "channel", "status", "verdict"), cells), (1, 0, 0, 2))


def _candidate_verdict(row: Mapping[str, Any]) -> str:
    """Return "route" for a usable destination, or the workload rule that eliminated it and why."""
    if row["eliminated_by"] is None:
        return "route"
    return f"rule {row['eliminated_by']}: {row['why']}"


_NO_CHANNEL: Final = "(set by a definition)"


def separation_headline(separation: Separation) -> str:
    """Return the title of `clwl separation`: the snapshot, and how many channels it lists."""
    whose = f"{separation.qmgr}, snapshot" if separation.qmgr else "snapshot"
    count = f"{counted(separation.lines_total, 'channel')} on transmission queues"
    more = (
        f", showing the first {len(separation.lines):,}"
        if separation.lines_total > len(separation.lines)
        else ""
    )
    return f"{whose} {separation.snapshot_id}: {count}{more}"


def render_separation(separation: Separation) -> RenderableType:
    """Render which queues share a cluster channel or a transmission queue."""
    parts: list[RenderableType] = [Text(separation_headline(separation), style="bold")]
    if separation.lines:
        parts.append(_channels_table(separation.lines, with_qmgr=not separation.qmgr))
    if separation.queues:
        parts += [
            Text("\nQueues that share a channel or transmission queue", style="bold"),
            _queues_table(separation.queues),
        ]
    elif not separation.qmgr and separation.lines:
        parts.append(
            Padding(
                "Add --qmgr QM to see what each queue shares on one queue manager.", (1, 0, 0, 0)
            )
        )
    return Group(*parts)


def _channels_table(lines: Sequence[dict[str, Any]], *, with_qmgr: bool) -> Listing:
    """Return a table of each channel's transmission queue, and the queues that use it.

    BESIDE counts the other queues on the same transmission queue. The queue manager's column is
    shown only `with_qmgr`.
    """
    numbers = ("queues", "other queues")
    rows = [
        (
            line[c.QMGR] if with_qmgr else "",
            _xmitq_text(line),
            line[c.CHANNEL] or _NO_CHANNEL,
            line[c.DEST_QMGR],
            f"{line[QUEUES]:,}",
            f"{line[BESIDE]:,}",
            _names_with_rest(line[NAMES], line[QUEUES]),
        )
        for line in lines
    ]
    head = ("queue manager", "transmission queue", "channel", "to", *numbers, "queue names")
    return Listing(head, rows, numbers)


def _xmitq_text(line: dict[str, Any]) -> str:
    """Return a channel's transmission queue, and the one after its next start if that differs."""
    if line[NEXT_XMITQ] == line[c.XMITQ]:
        return str(line[c.XMITQ])
    return f"{line[c.XMITQ]} ({line[NEXT_XMITQ]} after the next start)"


def _queues_table(queues: Sequence[dict[str, Any]]) -> Listing:
    """Return a table of the queues that each queue shares a channel or transmission queue with."""
    head = (
        "queue",
        "channel",
        "transmission queue",
        "shares a channel with",
        "shares only a transmission queue with",
    )
    rows = [
        (
            queue[c.QUEUE],
            ", ".join(queue[CHANNELS]) or _NO_CHANNEL,
            ", ".join(queue[XMITQS]),
            _names_with_rest(queue[f"{ON_CHANNEL}_{NAMES}"], queue[ON_CHANNEL]),
            _names_with_rest(queue[f"{ON_XMITQ}_{NAMES}"], queue[ON_XMITQ]),
        )
        for queue in queues
    ]
    return Listing(head, rows)


def _names_with_rest(names: Sequence[str], count: int) -> str:
    """Join names with commas, and say how many of `count` are not listed."""
    more = f" and {count - len(names):,} more" if count > len(names) else ""
    return f"{', '.join(names)}{more}" if names else "none"
