"""The result of `incident` as text."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.analyses.incident.model import Incident, IncidentPut, IncidentWay
from clwl_spark.mq.vocabulary import Via, reason_text
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.render.diagnose import cause_lines
from clwl_spark.render.dispositions import disposition_lines
from clwl_spark.render.snapshots import by_object, object_line, place_of
from clwl_spark.render.terminal import Listing, counted
from clwl_spark.render.verdicts import verdict_lines
from clwl_spark.text.lists import listed


def render(study: Incident, limit: int, diff_command: str) -> list[RenderableType]:
    """Render the result, most urgent part first. `diff_command` lists any further changes."""
    lost = sum(way.is_lost for x in study.puts for way in x.ways)
    return [
        *verdict_lines(study.assessment),
        Text(_headline(study, lost)),
        Text(_snapshots(study), style="dim"),
        *(Text(f"warning: {x}", style="yellow") for x in study.warnings[:limit]),
        *cause_lines(study.causes, limit, has_evidence=False),
        *disposition_lines(study.dispositions, 0),
        *_routes(study.puts, limit),
        *_changes(study, limit, diff_command),
        *_stuck(study, limit),
        *_to_do(study, limit),
    ]


def _stuck(study: Incident, limit: int) -> list[RenderableType]:
    """List the waiting and the bound messages."""
    parts: list[RenderableType] = []
    if study.waiting:
        rows = [
            (x.qmgr, x.channel, x.status, x.xmitq, f"{x.messages:,}", f"{x.of_object:,}")
            for x in study.waiting[:limit]
        ]
        names = ("on", "channel", "status", "transmission queue", "messages", "for this object")
        parts += [Text(), Listing(names, rows, names[-2:], "Waiting messages")]
    if study.bound:
        lines = [
            (x.qmgr, x.object_name, x.dest_qmgr, x.channel, f"{x.messages:,}")
            for x in study.bound[:limit]
        ]
        heads = ("put on", "to", "bound to", "channel", "messages")
        parts += [Text(), Listing(heads, lines, ("messages",), "Messages bound to a lost route")]
    return parts


def _to_do(study: Incident, limit: int) -> list[RenderableType]:
    """List the advice that is not already the fix of a cause."""
    fixes = {x.fix.rstrip(".").lower() for x in study.causes[:limit]}
    advice = [x for x in study.advice if x.rstrip(".").lower() not in fixes]
    lines = [Text("What to do", "bold")] if advice else []
    lines += [Text(f"  {at}. {x}") for at, x in enumerate(advice, 1)]
    lines += [Text(study.fix_check.text)] if study.fix_check else []
    return ["", *lines] if lines else []


def _headline(study: Incident, lost: int) -> str:
    waits = sum(x.of_object for x in study.waiting if x.is_down)
    start = f"{study.object_name} since {study.since}: "
    if failing := {x.reason_after for x in study.puts} - {0}:
        start += "" if all(x.reason_after for x in study.puts) else "some "
        start += f"puts fail with {' or '.join(map(reason_text, sorted(failing)))}; "
    if not lost and not waits and study.assessment.verdict != Verdict.OK:
        return f"{start}the first hop has lost no route"
    if not lost and not waits:
        return f"{start}no routes were lost, and no messages are waiting for a channel that is down"
    ways = "1 route was lost" if lost == 1 else f"{lost:,} routes were lost"
    return f"{start}{ways}, {waits:,} messages are waiting for a channel that is down (first hop)"


def _snapshots(study: Incident) -> str:
    if not study.between:
        return f"snapshot {study.before} is in force throughout, up to {study.until}"
    more = f", {len(study.between):,} snapshots later" if len(study.between) > 1 else ""
    return f"snapshot {study.before}, then {study.after}{more}, up to {study.until}"


def _routes(puts: Sequence[IncidentPut], limit: int) -> Iterator[RenderableType]:
    """List the routes of the puts that changed. Puts that changed alike share one table."""
    alike: dict[object, list[IncidentPut]] = {}
    for put in filter(_has_changed, puts):
        routes = (replace(x, messages_before=0, messages_after=0, remedy="") for x in put.ways)
        alike.setdefault((_what(put), *routes), []).append(put)
    groups = [*alike.values()][:limit]
    for group in groups:
        yield from ("", _ways(group))
    if groups:
        yield Text("'messages before' covers an equally long period", "dim")
    changed = sum(map(len, alike.values()))
    others = {
        "with other changes": changed - sum(map(len, groups)),
        "with unchanged routes": len(puts) - changed,
    }
    if counts := [f"{counted(y, 'put')} {x}" for x, y in others.items() if y]:
        yield Text(f"\nUse --json to see {' and '.join(counts)}", "dim")


def _has_changed(put: IncidentPut) -> bool:
    return put.reason_before != put.reason_after or any(
        x.expected_before != x.expected_after or bool(x.verdict_before) != bool(x.verdict_after)
        for x in put.ways
    )


def _what(put: IncidentPut) -> str:
    """Name what is put to, and the change of the result."""
    text = f"{put.object_name} on {put.object_qmgr}" if put.object_qmgr else put.object_name
    if put.via == Via.CLUSTER:
        text += " (messages received over a cluster channel)"
    if put.reason_before != put.reason_after:
        ends = (reason_text(x) if x else "success" for x in (put.reason_before, put.reason_after))
        text += f": result changed from {' to '.join(ends)}"
    return text


def _ways(puts: Sequence[IncidentPut]) -> Listing:
    """List the routes that some puts have in common, with the sums of their messages."""
    rows = [
        (
            way.dest_qmgr or "(failed)",
            way.channel or "-",
            f"{way.expected_before:.1%}",
            f"{way.expected_after:.1%}",
            f"{sum(x.ways[at].messages_before for x in puts):,}",
            f"{sum(x.ways[at].messages_after for x in puts):,}",
            _verdict(way),
        )
        for at, way in enumerate(puts[0].ways)
    ]
    numbers = ("share before", "after", "messages before", "since")
    title = f"{listed(x.qmgr for x in puts)} {'put' if puts[1:] else 'puts'} to {_what(puts[0])}"
    return Listing(("to", "channel", *numbers, "why"), rows, numbers, title)


def _verdict(way: IncidentWay) -> str:
    if way.verdict_after:
        return way.verdict_after if not way.verdict_before else f"as before: {way.verdict_after}"
    return f"new route; previously {way.verdict_before}" if way.verdict_before else ""


def _changes(study: Incident, limit: int, diff_command: str) -> list[RenderableType]:
    if not study.between:
        return []
    objects = by_object(study.changes)
    title = "What changed on these routes" if objects else "Nothing changed on these routes"
    parts: list[RenderableType] = [Text(f"\n{title}", "bold")]
    parts += (Text("  ") + object_line(x, f" on {place_of(x[0])}") for x in objects[:limit])
    if more := sum(map(len, objects[limit:])) + study.other_changes:
        parts.append(Text(f"To see {counted(more, 'more change')}: {diff_command}", "dim"))
    return parts
