"""The result of `insights` for a terminal."""

from collections.abc import Sequence
from typing import Any

from rich.console import RenderableType

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.mq.algorithm.rules import BY_NUMBER
from clwl_spark.mq.vocabulary import Algorithm, reason_text
from clwl_spark.tables import columns as c
from clwl_spark.tools.insights.balancing import BALANCING_SENDERS
from clwl_spark.tools.insights.insights import Insights
from clwl_spark.tools.shared.expected_shares import MESSAGE_COUNT


def render_insights(
    findings: Insights, snapshot_id: str, algorithm: Algorithm, limit: int
) -> list[RenderableType]:
    """Return terminal tables of the workload rules that decide routing, and odd settings.

    They include attributes with no effect, and where MQ 7 and MQ 9 would route differently.
    """
    put_columns = (c.QMGR, c.OBJECT_NAME)
    rules = [{**row, "rule": _rule_label(row["rule"])} for row in findings.deciding]
    # `findings.idle` has every attribute that is set. Those that decide no message have no effect.
    idle = [row for row in findings.idle if not row["messages_decided"]]
    why_none_idle = "all attributes have MQ's defaults"
    if findings.idle:
        why_none_idle = "every attribute that is set affects routing"
    other = "MQ 9" if algorithm is Algorithm.V7 else "MQ 7"
    sections = (
        ("Traffic decided by each rule", rules, ("rule", MESSAGE_COUNT, "requests"), ""),
        (
            "Attributes that are set but have no effect",
            idle,
            ("attribute", "set_on"),
            f"none; {why_none_idle}",
        ),
        (
            "Queues that have several hosts but depend on one",
            findings.illusions,
            (*put_columns, "hosts", "why", MESSAGE_COUNT),
            "none",
        ),
        (
            "Queue managers whose view differs from the owners' definitions",
            findings.views,
            (c.OBSERVER, "table", "differs", "unknown", "absent"),
            "none",
        ),
        (
            f"Messages that the rules of {other} would route differently",
            findings.releases,
            (*put_columns, MESSAGE_COUNT, "moved"),
            "none",
        ),
        (
            f"Messages that {other} would balance differently over the same routes",
            findings.balancing,
            (*put_columns, MESSAGE_COUNT, "moved"),
            f"none (checked the {BALANCING_SENDERS} queue managers with the most puts)",
        ),
    )
    lines: list[RenderableType] = [f"Snapshot {snapshot_id}, with the lake's messages"]
    for title, rows, names, nothing in sections:
        lines += _section(title, rows, names, nothing, limit)
    if not all(row["is_exact"] for row in findings.balancing[:limit]):
        lines.append("These are estimates: the round-robin cycle is too long to calculate exactly")
    return lines


def render_failing_puts(findings: Insights, limit: int) -> list[RenderableType]:
    rows = [{**row, c.REASON: reason_text(row[c.REASON])} for row in findings.failing]
    names = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.REASON, MESSAGE_COUNT)
    return _section("Messages that fail", rows, names, "", limit) if rows else []


def _rule_label(number: int) -> str:
    if not number:
        return "none: balancing, or one destination"
    return f"{number}: {BY_NUMBER[number].title}"


def _section(
    title: str, rows: Sequence[dict[str, Any]], names: Sequence[str], nothing: str, limit: int
) -> list[RenderableType]:
    """Render a titled table of up to `limit` rows, or the text `nothing` if there are none.

    `names` are the keys of the rows to show as columns.
    """
    if not rows:
        return [f"\n{title}: {nothing}"]
    more = f" (the first {limit} of {len(rows)})" if len(rows) > limit else ""
    cells = [[_cell(row[name]) for name in names] for row in rows[:limit]]
    numbers = {name.replace("_", " ") for name in names if isinstance(rows[0][name], int | float)}
    headings = [name.replace("_", " ") for name in names]
    return [f"\n{title}{more}", Listing(headings, cells, numbers)]


def _cell(value: object) -> str:
    return f"{value:,.0f}" if isinstance(value, int | float) else str(value)
