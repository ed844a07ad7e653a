"""Pass messages through numbered nodes, for all hours at once.

The messages that a node passes on are proportional to those that it gets. So when some edges are
replaced, only the difference has to be passed on, and most nodes are not touched.
"""

from collections.abc import Iterable, Mapping
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.routing.paths.model import MAX_HOPS

Nodes = NDArray[np.int64]
ByNodeAndHour = NDArray[np.float64]
_NEGLIGIBLE: Final = 1e-9


class Edges(NamedTuple):
    """Each edge passes a share of its source's messages to its target. `shares` is by hour."""

    sources: Nodes
    targets: Nodes
    shares: NDArray[np.float64]

    @classmethod
    def joined(cls, parts: Iterable["Edges"]) -> "Edges":
        return cls(*map(np.concatenate, zip(*parts, strict=True)))

    def leaving(self, is_selected: NDArray[np.bool_]) -> "Edges":
        """Return the edges from the selected nodes."""
        kept = np.flatnonzero(is_selected[self.sources])
        return Edges(self.sources[kept], self.targets[kept], self.shares[kept])


class Circuit:
    """The messages at each node.

    Attributes:
        is_altered: by node, whether its messages have changed since the circuit was copied.
    """

    def __init__(self, hours: int) -> None:
        self.messages: ByNodeAndHour = np.zeros((0, hours))
        self.is_altered = np.zeros(0, np.bool_)
        # Each layer has edges, and the nodes for which they still apply. Copies share the edges.
        self._layers: list[tuple[Edges, NDArray[np.bool_]]] = []

    def copy(self) -> "Circuit":
        circuit = Circuit(self.messages.shape[1])
        circuit.messages = self.messages.copy()
        circuit.is_altered = np.zeros_like(self.is_altered)
        circuit._layers = self._layers.copy()
        return circuit

    def compact(self) -> None:
        """Drop the edges that were replaced, so that copies need not skip them."""
        everywhere = np.ones_like(self.is_altered)
        if self._layers:
            self._layers = [(Edges.joined(self._leaving(everywhere)), everywhere)]

    def grow(self, size: int) -> None:
        """Add nodes without messages, until there are `size`."""
        added = size - len(self.messages)
        if added:
            self.messages = np.pad(self.messages, ((0, added), (0, 0)))
            self.is_altered = np.pad(self.is_altered, (0, added))
            self._layers = [(edges, np.pad(holds, (0, added))) for edges, holds in self._layers]

    def connect(self, edges_by_node: Mapping[int, Edges]) -> None:
        """Replace all edges from some nodes, and move the messages accordingly."""
        if not edges_by_node:
            return
        is_replaced = np.zeros_like(self.is_altered)
        is_replaced[list(edges_by_node)] = True
        old = self._leaving(is_replaced)
        new = Edges.joined(edges_by_node.values())
        self._layers = [(edges, holds & ~is_replaced) for edges, holds in self._layers]
        self._layers.append((new, is_replaced))
        change = Edges.joined([new, *(edges._replace(shares=-edges.shares) for edges in old)])
        self.add(change.targets, self.messages[change.sources] * change.shares)

    def add(self, nodes: Nodes, gains: ByNodeAndHour) -> None:
        """Add messages to some nodes, which may be repeated, and pass them on."""
        for _ in range(MAX_HOPS):
            if not len(nodes):
                return
            order = np.argsort(nodes, kind="stable")
            nodes, starts = np.unique(nodes[order], return_index=True)
            gains = np.add.reduceat(gains[order], starts)
            self.messages[nodes] += gains

            has_gained = np.zeros_like(self.is_altered)
            has_gained[nodes] = np.abs(gains).max(axis=1) > _NEGLIGIBLE
            self.is_altered |= has_gained
            onward = Edges.joined(self._leaving(has_gained))
            gains = gains[np.searchsorted(nodes, onward.sources)] * onward.shares
            nodes = onward.targets

    def reach(self, nodes: Nodes) -> ByNodeAndHour:
        """Return how much one message at each node adds to some nodes together."""
        backwards = Circuit(self.messages.shape[1])
        backwards.grow(len(self.messages))
        backwards._layers = [(self._reversed, np.ones_like(self.is_altered))]
        backwards.add(nodes, np.ones((len(nodes), self.messages.shape[1])))
        return backwards.messages

    @cached_property
    def _reversed(self) -> Edges:
        """All edges, from target to source. The circuit must not change afterwards."""
        sources, targets, shares = Edges.joined(self._leaving(np.ones_like(self.is_altered)))
        return Edges(targets, sources, shares)

    def spread(self, flags: NDArray[np.uint8]) -> NDArray[np.uint8]:
        """Return each node's bits of `flags`, with those of all nodes that lead to it."""
        flags = flags.copy()
        is_new = flags > 0
        while is_new.any():
            before = flags.copy()
            for edges, holds in self._layers:
                used = (holds & is_new)[edges.sources]
                np.bitwise_or.at(flags, edges.targets[used], flags[edges.sources[used]])
            is_new = flags != before
        return flags

    def _leaving(self, is_selected: NDArray[np.bool_]) -> list[Edges]:
        return [edges.leaving(holds & is_selected) for edges, holds in self._layers]
