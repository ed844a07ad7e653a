"""The final dispositions of many messages, for a terminal."""

from collections.abc import Iterator

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.pipeline.hops.dispositions import DispositionCounts, amount
from clwl_spark.present.listing import listing


def disposition_lines(counts: DispositionCounts, limit: int = 5) -> Iterator[RenderableType]:
    """Yield the messages by disposition, and then the largest problems."""
    if not counts.totals:
        return
    heading = "expected messages" if counts.is_expected else "messages"
    rows = [(x.value.replace("_", " "), amount(y)) for x, y in counts.totals.items()]
    yield from (Text(), listing(("final disposition", heading), rows, {heading}))
    for ending, messages in counts.problems[:limit]:
        what = f"{amount(messages)} {ending.phrase}" if messages else "not confirmed"
        yield Text(": ".join(filter(None, (what, ending.detail))))
    if limit and (more := counts.problems[limit:]):
        yield Text(f"{len(more):,} more problems", style="dim")
