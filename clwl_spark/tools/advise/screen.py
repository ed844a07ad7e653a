"""Advised weights, and the definitions of a new host, for a terminal."""

from collections.abc import Iterator
from operator import itemgetter
from typing import Final

from rich.console import RenderableType

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.cli.screen.verdicts import verdict_lines, warning_lines
from clwl_spark.mq.commands import script
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.text.plurals import counted, plural
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.routing.paths.verdicts import Verdict, assess
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tools.advise.advice import REPLAYED, Advice
from clwl_spark.tools.advise.new_host import DESIGN_TEXTS, NewHost
from clwl_spark.tools.advise.remedy_result import Remedy, obstacle_text

_MAX_OBJECTS: Final = 12


def render_advice(result: Remedy | Advice | NewHost) -> Iterator[RenderableType]:
    if isinstance(result, Remedy):
        return _remedy_parts(result)
    return new_host_lines(result) if isinstance(result, NewHost) else _weight_advice_parts(result)


def _remedy_parts(remedy: Remedy) -> Iterator[RenderableType]:
    yield from verdict_lines(remedy.assessment)
    yield from warning_lines(remedy.warnings)
    if remedy.obstacle and remedy.assessment.verdict == Verdict.OK:
        yield f"A limit that only warns cannot be kept. {obstacle_text(remedy.obstacle)}"
    if remedy.commands:
        yield from ("", *remedy.commands)

    after = "advised" if remedy.is_advised else "closest"
    rows = []
    for row in remedy.headroom[:_MAX_OBJECTS]:
        style = ".1%" if row["kind"] == "share" else ",.0f"
        figures = [format(row[name], style) for name in ("before", "after", "limit")]
        rows.append((row["name"], *figures, f"{row['headroom']:.0%}", row["when"]))
    numbers = ("now", after, "limit", "headroom")
    title = f"Shares, and messages in the busiest hour, on snapshot {remedy.snapshot_id}"
    yield from ("", Listing(("", *numbers, "when"), rows, numbers, title))
    if unlisted := remedy.headroom[_MAX_OBJECTS:]:
        yield f"--json lists {len(unlisted):,} more, which have at least as much headroom"

    columns = itemgetter(c.DEST_QMGR, c.CHANNEL, c.CLWLWGHT, "advised")
    weights = [[*map(str, columns(row))] for row in remedy.weights]
    headings = ("queue manager", "channel", "CLWLWGHT now", after)
    yield from ("", Listing(headings, weights, headings[2:]))
    if remedy.others:
        yield f"These weights also move the messages of {join_names(remedy.others)}"


def new_host_lines(host: NewHost) -> Iterator[RenderableType]:
    hosts = ", ".join(host.hosts)
    yield f"{host.place.object_name} put at {host.place.qmgr} goes to {hosts}"
    yield f"{host.design}: {DESIGN_TEXTS[host.design]}"
    yield ""
    # The steps on the new host come first. A line that starts with * is an MQSC comment.
    for step in (*host.on_new, *host.on_others):
        yield f"* on {step.qmgr}: {step.why}"
        yield script([step.command])
    yield ""
    if host.share is not None:
        got = f"{host.share:.2%} of these messages" if host.share else "nothing"
        why = f" ({host.why_nothing})" if host.why_nothing else ""
        yield f"With these definitions, {host.new} gets {got}{why}"
    if host.unchanged:
        others = counted(host.unchanged, "other queue manager")
        yield f"{others} in these clusters {plural(host.unchanged, 'needs', 'need')} no change"


def _closest_weights_note(advice: Advice) -> str:
    shares = advice.shares

    def error_factor(row: Row) -> float:
        """Rate half the wanted share as badly as twice that share."""
        return float(max(row["after"] / row["wanted"], row["wanted"] / row["after"]))

    worst = max(shares, key=error_factor)
    # There are more weights than hosts if a host has several channels.
    alike = "" if len(advice.weights) == len(shares) else " (using one weight per host)"
    return (
        f"No weights give exactly these shares{alike}. These are the closest; the largest "
        f"error is {worst[c.DEST_QMGR]} with {worst['after']:.2%}, not {worst['wanted']:.2%}"
    )


def _object_label(row: Row) -> str:
    if row[c.OBJECT_TYPE] == ObjectType.TOPIC:
        return f"{row[c.OBJECT_NAME]} (topic)"
    return f"{row[c.OBJECT_NAME]}{' (queue manager alias)' if row[c.OBJECT_QMGR] else ''}"


def _weight_advice_parts(advice: Advice) -> Iterator[RenderableType]:
    if advice.flow.problems:
        yield from verdict_lines(assess(advice.flow))
    yield from warning_lines(advice.warnings)
    put = advice.put
    yield f"{put.object_name} put at {put.qmgr}, snapshot {advice.snapshot_id}"
    yield from ("", _advised_shares_table(advice))
    if advice.replayed:
        yield f"'replayed' includes all of {put.qmgr}'s loaded traffic; 'now' and 'after' do not"
    # A nonzero error means that no weights give exactly the wanted shares.
    if advice.error:
        yield _closest_weights_note(advice)
    figures = itemgetter(c.DEST_QMGR, c.CHANNEL, c.CLWLWGHT, "advised", "step")
    rows = [[*map(str, figures(row))] for row in advice.weights]
    headings = ("queue manager", "channel", "now", "CLWLWGHT", "step")
    yield from ("", Listing(headings, rows, {"now", "CLWLWGHT", "step"}))
    yield from ("", *(advice.commands or ["No changes are needed"]))
    yield from _side_effect_parts(advice)


def _advised_shares_table(advice: Advice) -> Listing:
    # If the lake's messages were routed with the new weights, their shares get a column too.
    replayed = (REPLAYED,) if advice.replayed else ()
    headings = ("wanted", "now", "after", *replayed)
    rows = []
    for row in advice.shares:
        percentages = [f"{row[name]:.2%}" for name in ("wanted", "before", "after", *replayed)]
        rows.append((row[c.DEST_QMGR], *percentages))
    return Listing(("queue manager", *headings), rows, headings)


def _side_effect_parts(advice: Advice) -> Iterator[RenderableType]:
    other_count = advice.objects - 1  # `objects` includes the put's own.
    others = counted(other_count, "other object")
    if not advice.others:
        unaffected = f"None of the {others} on these hosts changes its shares"
        yield unaffected if other_count > 0 else "No other object uses these hosts"
        return
    moved = [(_object_label(row), f"{row['moved']:.2%}") for row in advice.others[:_MAX_OBJECTS]]
    title = f"{len(advice.others):,} of {others} change as well"
    yield ""
    yield Listing(("object", "messages rerouted"), moved, {"messages rerouted"}, title)
    yield (
        "Weights apply to every object that uses a channel. To change only "
        f"{advice.put.object_name}, move it to a separate cluster with its own CLUSRCVR channels"
    )
