"""The tables of a later hop: those of routing under other names, beside the lake's topology."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.run import WRITTEN
from clwl_spark.tables import MESSAGES

_OWN: Final = frozenset({MESSAGES.name, *(table.name for table in WRITTEN)})


@dataclass(frozen=True)
class HopLake(Lake):
    """A lake as a hop sees it: `messages`, `outcomes` ... are its own, topology is everybody's.

    So a hop is routed by the same code as the first put, with the same exactly once. It has a
    balancing history of its own: what its messages choose does not change what messages put by
    applications choose, whenever they are routed.

    Attributes:
        hop: from 2 on; its tables are called `messages_hop2` and so on.
    """

    hop: int = 2

    def name_of(self, table: str) -> str:
        """What a table is called in this lake."""
        return f"{table}_hop{self.hop}" if table in _OWN else table


def lake_at(lake: Lake, hop: int) -> Lake:
    """The lake as a hop sees it; hop 1 is the lake itself."""
    if hop == 1:
        return lake
    return HopLake(lake.spark, lake.root, lake.in_catalog, lake.checkpoints, hop)


def later_hops(lake: Lake) -> Iterator[Lake]:
    """The lakes of later hops that there are."""
    hop = 2
    while (here := lake_at(lake, hop)).backend.has_table(MESSAGES.name):
        yield here
        hop += 1


def hop_of(lake: Lake) -> int:
    """The hop that sees the lake so."""
    return lake.hop if isinstance(lake, HopLake) else 1
