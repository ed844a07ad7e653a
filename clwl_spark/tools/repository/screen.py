"""A queue manager's cluster repository, a simulation of it and refresh costs, for a terminal."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import timedelta
from operator import itemgetter
from typing import Final

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from clwl_spark.cli.screen.snapshots import attribute_text
from clwl_spark.cli.screen.terminal import Listing, row_of
from clwl_spark.mq import commands
from clwl_spark.mq.attributes import KEYWORDS, column_default
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import Row, pick, without_empty
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp
from clwl_spark.tools.repository.knowledge import Knowledge
from clwl_spark.tools.repository.model import Cluster
from clwl_spark.tools.repository.objects import OBJECT_TABLES
from clwl_spark.tools.repository.view import GONE, RepositoryView

MAX_TABLE_ROWS: Final = 40
"""The rows that a table shows; `--json` has all of them."""


_TABLES: Final = {objects.kind: objects.table for objects in OBJECT_TABLES}
_ALWAYS_SHOWN: Final = (c.QTYPE, c.DEFBIND, c.CLROUTE)
_BOOLEANS: Final = {"true": True, "false": False}


def render_repository_view(view: RepositoryView) -> RenderableType:
    roles = ", ".join(f"{role.lower()} in {name}" for name, role in view.repositories.items())
    headline = (
        f"{view.qmgr} ({roles or 'in no cluster'}) sees {counted(len(view.known), 'object')} at "
        f"{format_timestamp(view.at, 'seconds')}"
    )
    parts: list[RenderableType] = [
        Text(headline, style="bold"),
        Text(_basis_text(view), style="dim"),
    ]
    parts += _table("kind, name, queue manager, cluster, seen as", view.known, _visible_row)
    parts += _table("not seen, name, queue manager, cluster, why", view.missing, _missing_row)
    headings = "out of date, name, queue manager, cluster, differs, since"
    parts += _table(headings, view.stale, _stale_row)
    parts += [Text(_refresh_cost_text(row), style="dim") for row in view.refresh]
    return Group(*parts)


def _basis_text(view: RepositoryView) -> str:
    # A row's observer is the queue manager whose view it came from, or `*` for the full
    # repositories.
    observers = {row["observer"] for row in view.known if row["qmgr"] != view.qmgr}
    sources = []
    if view.qmgr in observers:
        sources.append("its own view")
    if observers - {view.qmgr}:
        sources.append("the full repositories' view")
    basis = f", based on {' and '.join(sources)}" if sources else ""
    return f"snapshot {view.snapshot_id}{basis}"


def _refresh_cost_text(row: Row) -> str:
    # If the cluster is not known, `...` is written as a placeholder for the reader to fill in.
    command = commands.command("REFRESH", "CLUSTER", row["cluster"] or ...)
    return (
        f"{command} would send at most {row['at_once']:,} messages immediately, and "
        f"{row['total']:,} in total to rebuild the repository"
    )


def render_simulation(cluster: Cluster, views: Sequence[Knowledge]) -> RenderableType:
    parts: list[RenderableType] = [
        Text(f"cluster {cluster.name} at {format_timestamp(cluster.now, 'seconds')}", style="bold")
    ]
    for knowledge in views:
        role = "full" if knowledge.full else "partial"
        parts.append(Text(f"{knowledge.qmgr}, {role} repository", style="bold"))
        headings = "kind, name, queue manager, source, published, expires"
        parts += _table(headings, knowledge.known, _simulated_row)
        headings = "not known, name, queue manager, why, where to check"
        cells = itemgetter("kind", "name", "qmgr", "text", "stopped")
        parts += _table(headings, knowledge.missing, cells)
        headings = "out of date, name, queue manager, change, age"
        parts += _table(headings, knowledge.stale, _simulated_stale_row)
        parts += [Text(row["text"], style="yellow") for row in knowledge.overdue[:MAX_TABLE_ROWS]]
    counts = ", ".join(f"{count:,} {kind}" for kind, count in sorted(cluster.sent.items()))
    parts.append(Text(f"repository messages sent: {counts}", style="dim"))
    return Group(*parts)


def render_refresh_costs(rows: Sequence[Row], full: int, queues: int) -> RenderableType:
    """Render how many messages REFRESH CLUSTER sends, for clusters of several sizes.

    The clusters have `full` full repositories, and each partial one hosts and uses `queues` queues.
    """
    headings = {
        "qmgrs": "queue managers",
        "client": "unused, one",
        "client_on_all": "unused, all",
        "server": "used, one",
        "server_on_all": "used, all",
        "pubsub": "pub/sub, one",
        "pubsub_on_all": "pub/sub, all",
    }
    cells = [row_of(*pick(row, headings).values()) for row in rows]
    table = Listing([*headings.values()], cells, headings.values())
    subtitle = (
        f"{counted(full, 'full repository', 'full repositories')}; each partial repository hosts "
        f"{counted(queues, 'queue')} and uses "
        f"{queues}.\nunused, used: no other partial repository uses its queues, or all of them "
        "do.\npub/sub: like unused, but the cluster has a cluster topic."
    )
    return Group(
        Text(
            "Messages sent by REFRESH CLUSTER on one partial repository, or on all of them",
            style="bold",
        ),
        Text(subtitle, style="dim"),
        Padding(table, (1, 0, 0, 0)),
    )


def _table(
    headings: str, rows: Sequence[Row], cells: Callable[[Row], Sequence[str]]
) -> list[RenderableType]:
    """Return a table with comma-separated `headings`, and a count of the rows that it omits."""
    if not rows:
        return []
    more = [f"and {len(rows) - MAX_TABLE_ROWS:,} more: see --json"] if rows[MAX_TABLE_ROWS:] else []
    return ["", Listing(headings.split(", "), [*map(cells, rows[:MAX_TABLE_ROWS])]), *more]


def _visible_row(row: Row) -> tuple[str, ...]:
    table = _TABLES[row["kind"]]
    attributes = " ".join(_notable_attributes(table, row["attributes"]))
    return row["kind"], row["name"], row["qmgr"], row["cluster"], attributes


def _notable_attributes(table: str, attributes: Mapping[str, str]) -> Iterator[str]:
    """Yield as MQSC the attributes that are not at MQ's default, and those always shown."""
    for name, text in without_empty(attributes).items():
        default = column_default(table, name)
        # The attributes are text here. The type of the default says how to convert them back.
        value = _BOOLEANS[text] if isinstance(default, bool) else text
        if name in _ALWAYS_SHOWN or str(value) != str(default):
            yield attribute_text(table, name, int(text) if type(default) is int else value)


def _missing_row(row: Row) -> tuple[str, ...]:
    last = f" (last seen {row['last_seen']})" if row["last_seen"] else ""
    # `stopped` says how far the definition got, as in "between QM1 and the full repositories".
    where = row.get("stopped") or ""
    stopped = f"; {where}" if where else ""
    if where.startswith("between"):
        stopped = f"; check the channels {where}"
    return row["kind"], row["name"], row["qmgr"], row["cluster"], row["text"] + last + stopped


def _stale_row(row: Row) -> tuple[str, ...]:
    # `differs` has the columns that differ, or GONE. A queue's type has no keyword of its own.
    keywords = (KEYWORDS[_TABLES[row["kind"]]].get(column, "TYPE") for column in row["differs"])
    what = "no longer defined" if row["differs"] == [GONE] else ", ".join(sorted(keywords))
    age = _duration_text(row["age_seconds"])
    # `at_least` means that the record was already out of date in the earliest snapshot.
    since = f"{row['since']}, {'at least ' if row['at_least'] else ''}{age}"
    return row["kind"], row["name"], row["qmgr"], row["cluster"], what, since


def _simulated_row(row: Row) -> tuple[str, ...]:
    how = str(row["how"]).lower().replace("_", " ")
    return row["kind"], row["name"], row["qmgr"], how, row["published"], row["expires"] or "-"


def _simulated_stale_row(row: Row) -> tuple[str, ...]:
    owner = "deleted by owner" if row["defined"] is None else "altered by owner"
    return row["kind"], row["name"], row["qmgr"], owner, _duration_text(row["age_seconds"])


def _duration_text(seconds: int) -> str:
    return str(timedelta(seconds=seconds)).removesuffix(", 0:00:00")
