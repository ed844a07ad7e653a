"""The tables of the formats 1 to 10: those that lack columns, and those that format 11 drops.

Format 5 kept the routing state of later hops in `hop_states` and `hop_saved_states`, and its
progress in `hop_batches`. Earlier formats had a copy of the routing tables for each hop:
`router_memory_hop2` and so on. The releases 1.3 to 1.7 merged those states too, and recorded that
as rows of hop 0.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from pyspark.errors import PySparkException

from clwl_spark.lakehouse.maintenance.compaction import followers
from clwl_spark.lakehouse.maintenance.creation import upgrade_tables
from clwl_spark.lakehouse.migrations.replaced import record_replaced
from clwl_spark.lakehouse.migrations.upgrade import Upgrade, read_undeclared
from clwl_spark.lakehouse.route.run import WRITTEN
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.stored import is_own_view
from clwl_spark.rows import Row
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import MESSAGES, REJECTED_MESSAGES, SAVED_STATES, Column, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import boolean, key, text
from clwl_spark.tables.hops import HOP
from clwl_spark.tables.runs import HOP_LIMIT, OLDEST_PUT_TIME, STALE_FROM

BATCH_ID: Final = "batch_id"
QUERY_ID: Final = "query_id"
RUNS_UPTO: Final = "runs_upto"
REPLACES: Final = "replaces"
IS_CUT_OFF: Final = "is_cut_off"
MERGED: Final = 0
"""The hop of the rows with which the releases 1.3 to 1.7 recorded that they merged the states."""

HOP_BATCHES: Final = Table(
    "hop_batches",
    "One row per hop and batch of outcomes that was followed to the next hop",
    (
        key(HOP, "Hop that the outcomes belong to", "int"),
        key(BATCH_ID, "Batch number, from 0", "bigint"),
        text(QUERY_ID, "ID of the sequence that the batch belongs to"),
        Column(HOP_LIMIT, "int", "Value of --hops; null = unknown", optional=True),
        Column(RUNS_UPTO, "bigint", "Last batch of runs that it followed", optional=True),
        Column(OLDEST_PUT_TIME, "timestamp", "None of its puts is earlier", optional=True),
        boolean(REPLACES, "True if it was a restatement", optional=True),
        boolean(IS_CUT_OFF, "True if some paths were cut off after this hop", optional=True),
        Column(STALE_FROM, "timestamp", "Earliest put that reached the hop late", optional=True),
    ),
)
HOP_STATES: Final = Table(
    "hop_states",
    "One row per later hop and queue manager. The only row of hop 1 names the last finished batch",
    (
        key(HOP, "Hop number", "int"),
        key(c.QMGR, "Queue manager that owns the state; blank for hop 1"),
        Column(BATCH_ID, "bigint", "Batch that produced this state (hop_batches)"),
        Column("payload", "binary", "The state, as in router_memory"),
    ),
)
HOP_SAVED_STATES: Final = Table(
    "hop_saved_states",
    "One row per later hop, queue manager and UTC day: its routing state after that day's puts",
    (Column(HOP, "int", "Hop number"), *SAVED_STATES.columns),
)
_PER_HOP: Final = (MESSAGES, *WRITTEN)
_PER_HOP_NAMES: Final = frozenset(table.name for table in _PER_HOP)
_OLD_VIEWS: Final = ("hop_outcomes", "reasons_per_hour", "routed_messages")


@dataclass(frozen=True)
class HopLake(Lake):
    """A lake in which the tables of routing have a hop's suffix."""

    hop: int = 2

    def name_of(self, table: str) -> str:
        """Return a table's stored name: `outcomes_hop2` if each hop has its own copy of it."""
        return f"{table}_hop{self.hop}" if table in _PER_HOP_NAMES else super().name_of(table)

    def is_in_ledger(self, table: str) -> bool:
        return table not in _PER_HOP_NAMES and super().is_in_ledger(table)


def hop_lake_at(lake: Lake, hop: int) -> HopLake:
    """Return a `Lake` that accesses one hop's own tables, such as `rejected_messages_hop2`."""
    return HopLake(lake.spark, lake.root, lake.in_catalog, lake.checkpoints, hop)


def later_hop_lakes(lake: Lake) -> Iterator[HopLake]:
    """Yield a `Lake` for each hop from 2 on, to access its tables with the suffix `_hopN`."""
    last_logged_hop = max((batch[HOP] for batch in hop_batches(lake)), default=0)
    hop = 2
    # Format 5 logged its hops. In earlier formats, only a hop's own tables show that it exists.
    while hop <= last_logged_hop or hop_lake_at(lake, hop).owns(MESSAGES):
        yield hop_lake_at(lake, hop)
        hop += 1


def old_rows(lake: Lake, table: Table) -> list[Row]:
    """Return the rows of a small table that format 11 no longer has."""
    return list(to_arrow(read_undeclared(lake, table)).to_pylist()) if lake.owns(table) else []


def hop_batches(lake: Lake) -> list[Row]:
    """Return the rows of `hop_batches`, in order. Only a lake up to format 5 with hops has any."""
    return sorted(old_rows(lake, HOP_BATCHES), key=lambda batch: batch[BATCH_ID])


def merged_rows(rows: list[Row]) -> list[Row]:
    """Return the rows of `hop_batches` or `hop_states` which record that the states were merged."""
    return [row for row in rows if row[HOP] == MERGED]


def log_of_format_5(batches: list[Row]) -> list[Row]:
    """Return those rows of `hop_batches` that format 5 wrote. Earlier ones have no RUNS_UPTO."""
    return [batch for batch in batches if batch[RUNS_UPTO] is not None and batch[HOP] != MERGED]


def add_columns(upgrade: Upgrade) -> None:
    """Give the existing tables the current columns and CHECK constraints."""
    lake = upgrade.lake
    gaps = upgrade_tables(lake, dry_run=False)
    upgrade.tables += [gap for gap in gaps if gap.columns or gap.checks]
    # Early formats routed without some of these, and the later steps read them.
    lake.create([table for table in WRITTEN if not lake.exists(table.name)])


def drop_views(upgrade: Upgrade) -> None:
    """Drop the catalog's views that format 11 no longer has. They hold no data."""
    lake = upgrade.lake
    for name in _OLD_VIEWS if lake.in_catalog else ():
        try:
            if is_own_view(lake, name):
                lake.spark.sql(f"DROP VIEW {lake.sql_name(name)}")
        except PySparkException:  # A job that writes the tables need not own the views.
            upgrade.note(f"The view {name} is no longer updated. Ask its owner to drop it.")


def record_replaced_tables(upgrade: Upgrade) -> None:
    """Leave the tables and checkpoints of each hop to `clwl maintain`."""
    lake = upgrade.lake
    tables = [HOP_BATCHES, HOP_STATES, HOP_SAVED_STATES]
    names = [table.name for table in tables if lake.owns(table)]
    for hop_lake in (hop_lake_at(lake, 1), *later_hop_lakes(lake)):
        owned = [table for table in _PER_HOP if hop_lake.owns(table)]
        # No other table says why a later hop was rejected.
        if REJECTED_MESSAGES in owned and not hop_lake.read(REJECTED_MESSAGES.name).isEmpty():
            owned.remove(REJECTED_MESSAGES)
        names += [hop_lake.name_of(table.name) for table in owned]
    # Streams with these checkpoints followed `outcomes`. They would hold back its compaction.
    streams = [stream.name for stream in followers(lake) if stream.name.startswith("hops-")]
    record_replaced(lake, names, streams)
