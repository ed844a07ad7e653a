"""The snapshots that runs knew, each list once.

A run names all valid snapshots. Where both come every hour, a year's runs have 38 million names,
of which each list is the beginning of the next one.
"""

from dataclasses import dataclass

import pyarrow as pa

from clwl_spark.delta.lake import Lake
from clwl_spark.tables import RUNS


@dataclass(frozen=True, slots=True)
class KnownSnapshots:
    """What runs knew that came one after the other, while snapshots were only added at the end.

    Attributes:
        names: those of the last of the runs, in order of validity.
        counts: by batch, how many of the first ones its run knew.
    """

    names: tuple[str, ...]
    counts: dict[int, int]


def known_snapshots(lake: Lake) -> list[KnownSnapshots]:
    """What all runs knew, the newest first."""
    rows = lake.in_memory(RUNS.name, names=["batch_id", "snapshots"])
    runs = zip(rows["batch_id"].to_pylist(), rows["snapshots"], strict=True)
    lists: list[KnownSnapshots] = []
    longest: pa.Array | None = None
    for batch_id, names in sorted(runs, key=lambda x: -x[0]):
        if longest is None or not names.values.equals(longest[: len(names)]):
            longest = names.values
            lists.append(KnownSnapshots(tuple(names.as_py()), {}))
        lists[-1].counts[batch_id] = len(names)
    return lists
