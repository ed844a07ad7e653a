"""The result of `insights` as text."""

from collections.abc import Sequence
from typing import Any

from rich.console import RenderableType

from clwl_spark.mq.algorithm.ladder import BY_NUMBER
from clwl_spark.mq.vocabulary import Algorithm, reason_text
from clwl_spark.present.listing import Listing
from clwl_spark.studies.insights import Insights
from clwl_spark.studies.release_balancing import SENDERS
from clwl_spark.studies.shares.traffic import MESSAGES_OF
from clwl_spark.tables import columns as c


def parts(
    findings: Insights, snapshot_id: str, algorithm: Algorithm, limit: int
) -> list[RenderableType]:
    """Render one section per kind of finding, including the empty ones."""
    put_columns = (c.QMGR, c.OBJECT_NAME)
    rules = [{**row, "rule": _rule(row["rule"])} for row in findings.deciding]
    idle = [row for row in findings.idle if not row["messages_decided"]]
    other = "MQ 9" if algorithm is Algorithm.V7 else "MQ 7"
    sections = (
        ("Traffic decided by each rule", rules, ("rule", MESSAGES_OF, "requests"), ""),
        (
            "Attributes that are set but have no effect",
            idle,
            ("attribute", "set_on"),
            _no_idle(findings.idle),
        ),
        (
            "Queues that have several hosts but depend on one",
            findings.illusions,
            (*put_columns, "hosts", "why", MESSAGES_OF),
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
            (*put_columns, MESSAGES_OF, "moved"),
            "none",
        ),
        (
            f"Messages that {other} would balance differently over the same routes",
            findings.balancing,
            (*put_columns, MESSAGES_OF, "moved"),
            f"none (checked the {SENDERS} queue managers with the most puts)",
        ),
    )
    shown: list[RenderableType] = [f"Snapshot {snapshot_id}, with the lake's messages"]
    for title, rows, names, nothing in sections:
        shown += _part(title, rows, names, nothing, limit)
    if not all(x["is_exact"] for x in findings.balancing[:limit]):
        shown.append("These are estimates: the round-robin cycle is too long to calculate exactly")
    return shown


def failing(findings: Insights, limit: int) -> list[RenderableType]:
    """Render the requests that fail, if there are any."""
    rows = [{**x, c.REASON: reason_text(x[c.REASON])} for x in findings.failing]
    names = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.REASON, MESSAGES_OF)
    return _part("Messages that fail", rows, names, "", limit) if rows else []


def _no_idle(attributes: Sequence[dict[str, Any]]) -> str:
    if not attributes:
        return "none; all attributes have MQ's defaults"
    return "none; every attribute that is set affects routing"


def _rule(number: int) -> str:
    if not number:
        return "none: balancing, or one destination"
    return f"{number}: {BY_NUMBER[number].title}"


def _part(
    title: str, rows: Sequence[dict[str, Any]], names: Sequence[str], nothing: str, limit: int
) -> list[RenderableType]:
    if not rows:
        return [f"\n{title}: {nothing}"]
    more = f" (the first {limit} of {len(rows)})" if len(rows) > limit else ""
    cells = [tuple(_cell(row[name]) for name in names) for row in rows[:limit]]
    numbers = {x.replace("_", " ") for x in names if isinstance(rows[0][x], int | float)}
    headings = [x.replace("_", " ") for x in names]
    return [f"\n{title}{more}", Listing(headings, cells, numbers)]


def _cell(value: object) -> str:
    return f"{value:,.0f}" if isinstance(value, int | float) else str(value)
