"""A message's hops, and where it is now, for a terminal."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from rich.console import Group, RenderableType
from rich.text import Text

from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.rows import without_nulls
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import EVIDENCE, Evidence
from clwl_spark.tools.explain.wording import verdict_text


def render_message_hops(message: Mapping[str, Any]) -> RenderableType:
    """Render where one message is, with the state and the reason at each of its hops.

    `message` is an item of `clwl where --json`.
    """
    # A rejected put can lack any of these values.
    stated = {name: "(missing)" if value is None else value for name, value in message.items()}
    put = "{qmgr}:{put_seq}, put {put_time} to {object_name}".format_map(stated)
    parts: list[RenderableType] = [Text(f"{put}: {message['summary']}", style="bold")]
    identifiers = {c.MESSAGE_ID: message.get("own_message_id"), **message.get("kept", {})}
    values = [f"{name} {value}" for name, value in without_nulls(identifiers).items()]
    if values:
        parts.append(Text(f"  {', '.join(values)}"))
    if message.get(c.RECORDED_ROUTE):
        parts.append(_recorded_route_line(message))
    # At a topic host, a publication's object queue manager is the one that sent it.
    word = "from" if message["object_type"] == ObjectType.TOPIC else "on"
    for hop in message["hops"]:
        at = f" {word} {hop['object_qmgr']}" if hop["object_qmgr"] else ""
        parts.append(Text(f"  {hop['hop']}  {hop['qmgr']}  {hop['object_name']}{at}: {hop['way']}"))
        parts.append(Text(f"     {hop['state']}: {hop['why']}", style="dim"))
        parts += [Text(f"     {line}") for line in _candidate_lines(hop.get("candidates", ()))]
        parts += [Text(f"     fix: {cause['fix']}") for cause in hop["causes"]]
        parts += [Text(f"     {remark}", style="dim") for remark in hop["notes"]]
        parts += [Text(f"     warning: {warning}", style="yellow") for warning in hop["warnings"]]
    return Group(*parts, *_ending_lines(message))


def _recorded_route_line(message: Mapping[str, Any]) -> Text:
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


def _ending_lines(message: Mapping[str, Any]) -> Iterator[Text]:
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
        names = by_verdict.setdefault(verdict_text(candidate, candidate["why"]), [])
        names.append(f"{candidate[c.DEST_QMGR]} {way}")
    return [f"candidate {join_names(names)}: {verdict}" for verdict, names in by_verdict.items()]
