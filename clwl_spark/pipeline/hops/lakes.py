"""The tables that have a copy for each later hop.

Only `rejected_messages_hop2` and so on are still written. Lakes up to format 4 also have a copy of
every other table of routing, which `migration` reads and maintenance keeps expiring.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.hops.hop_batches import followed_hops
from clwl_spark.pipeline.run import WRITTEN
from clwl_spark.tables import MESSAGES

_OWN: Final = frozenset({MESSAGES.name, *(table.name for table in WRITTEN)})


@dataclass(frozen=True)
class HopLake(Lake):
    """A lake in which the tables of routing have a hop's suffix."""

    hop: int = 2

    def name_of(self, table: str) -> str:
        """Return the stored name of a table."""
        return f"{table}_hop{self.hop}" if table in _OWN else table


def lake_at(lake: Lake, hop: int) -> HopLake:
    """Return the tables of a later hop."""
    return HopLake(lake.spark, lake.root, lake.in_catalog, lake.checkpoints, hop)


def later_hops(lake: Lake) -> Iterator[HopLake]:
    """Yield the later hops that may have tables."""
    hop, (depth, _) = 2, followed_hops(lake)
    while hop <= depth or lake_at(lake, hop).backend.has_table(MESSAGES.name):
        yield lake_at(lake, hop)
        hop += 1
