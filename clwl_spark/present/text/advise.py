"""The results of `advise` as text."""

from collections.abc import Iterator

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.paths.verdicts import assess
from clwl_spark.present.listing import Listing
from clwl_spark.present.text.verdicts import verdict_lines
from clwl_spark.studies.new_host.needs import DESIGN_TEXTS
from clwl_spark.studies.new_host.run import NewHost
from clwl_spark.studies.shares.advice import REPLAYED, Advice, Row
from clwl_spark.tables import columns as c

_SHOWN = 12


def render(result: Advice | NewHost) -> Iterator[RenderableType]:
    """Render either kind of advice."""
    return new_host_lines(result) if isinstance(result, NewHost) else _advice_parts(result)


def new_host_lines(host: NewHost) -> Iterator[RenderableType]:
    """Render the definitions that another host of a queue needs."""
    hosts = ", ".join(host.hosts)
    yield f"{host.place.object_name} put at {host.place.qmgr} goes to {hosts}"
    yield f"{host.design}: {DESIGN_TEXTS[host.design]}"
    yield ""
    for step in (*host.on_new, *host.on_others):
        yield f"* on {step.qmgr}: {step.why}"
        yield commands.script([step.command])
    yield ""
    if host.share is not None:
        got = f"{host.share:.2%} of these messages" if host.share else "nothing"
        why = f" ({host.why_nothing})" if host.why_nothing else ""
        yield f"With these definitions, {host.new} gets {got}{why}"
    if host.unchanged:
        yield f"{host.unchanged:,} other queue managers in these clusters need no change"


def _nearest(advice: Advice) -> str:
    """Name the host whose share is furthest from the wanted one."""
    shares = advice.shares
    off = max(shares, key=lambda x: max(x["after"] / x["wanted"], x["wanted"] / x["after"]))
    alike = "" if len(advice.weights) == len(shares) else " (using one weight per host)"
    return (
        f"No weights give exactly these shares{alike}. These are the closest; the largest "
        f"error is {off[c.DEST_QMGR]} with {off['after']:.2%}, not {off['wanted']:.2%}"
    )


def _object(row: Row) -> str:
    if row[c.OBJECT_TYPE] == ObjectType.TOPIC:
        return f"{row[c.OBJECT_NAME]} (topic)"
    return f"{row[c.OBJECT_NAME]}{' (queue manager alias)' if row[c.OBJECT_QMGR] else ''}"


def _advice_parts(advice: Advice) -> Iterator[RenderableType]:
    put = advice.put
    if advice.flow and advice.flow.problems:
        yield from verdict_lines(assess(advice.flow))
    yield from (Text(f"warning: {x}", style="yellow") for x in advice.warnings)
    more = (REPLAYED,) if advice.replayed else ()
    yield f"{put.object_name} put at {put.qmgr}, snapshot {advice.snapshot_id}"
    shares = [
        (x[c.DEST_QMGR], *(f"{x[name]:.2%}" for name in ("wanted", "before", "after", *more)))
        for x in advice.shares
    ]
    yield ""
    headings = ("wanted", "now", "after", *more)
    yield Listing(("queue manager", *headings), shares, headings)
    if advice.replayed:
        yield f"'replayed' includes all of {put.qmgr}'s loaded traffic; 'now' and 'after' do not"
    if advice.error:
        yield _nearest(advice)
    weights = [
        (x[c.DEST_QMGR], x[c.CHANNEL], str(x[c.CLWLWGHT]), str(x["advised"]), str(x["step"]))
        for x in advice.weights
    ]
    numbers = {"now", "CLWLWGHT", "step"}
    yield ""
    yield Listing(("queue manager", "channel", "now", "CLWLWGHT", "step"), weights, numbers)
    yield from ("", *(advice.commands or ["No changes are needed"]))
    if not advice.others:
        others = advice.objects - 1
        none = f"None of the {others:,} other objects on these hosts changes its shares"
        yield none if others > 0 else "No other object uses these hosts"
        return
    moved = [(_object(x), f"{x['moved']:.2%}") for x in advice.others[:_SHOWN]]
    yield ""
    title = f"{len(advice.others):,} of {advice.objects - 1:,} other objects change as well"
    yield Listing(("object", "messages rerouted"), moved, {"messages rerouted"}, title)
    yield (
        "Weights apply to every object that uses a channel. To change only "
        f"{put.object_name}, move it to a separate cluster with its own CLUSRCVR channels"
    )
