"""Results that a long-lived context keeps until the tables they were read from change."""

from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final, TypeVar

from clwl_spark.analyses.diagnose.traffic import puts_in
from clwl_spark.paths.model import Put
from clwl_spark.services.context import Context
from clwl_spark.snapshots.snapshot import Memo
from clwl_spark.store.history import states_of
from clwl_spark.tables import (
    MESSAGES,
    RUNS,
    SNAPSHOT_CHANGES,
    SNAPSHOT_CONTENT,
    SNAPSHOTS,
    XMITQ_LINKS,
)

_Result = TypeVar("_Result")
_MOST_RESULTS: Final = 16

SNAPSHOT_TABLES: Final = tuple(x.name for x in (SNAPSHOTS, SNAPSHOT_CHANGES, *SNAPSHOT_CONTENT))
TRAFFIC_TABLES: Final = (*SNAPSHOT_TABLES, MESSAGES.name, RUNS.name, XMITQ_LINKS.name)
"""The tables that decide the paths of a lake's messages."""


@dataclass(frozen=True, slots=True)
class _Results:
    by_key: Memo = field(default_factory=lambda: Memo(_MOST_RESULTS))


def cached(
    context: Context, key: Hashable, tables: Sequence[str], compute: Callable[[], _Result]
) -> _Result:
    """Return the result of `compute`, which runs again only after one of the tables has changed.

    Threads that ask for the same key at once share one computation. The least recently used
    results are dropped. Nothing is kept for a lake whose versions only Spark can read.
    """
    states = states_of(context.source, tables) if context.is_long_lived else None
    if states is None:
        return compute()
    latest = context.cache(_Results).by_key.get(key, lambda: Memo(1))
    return latest.get(states, compute)


def recorded_puts(context: Context, *, by_persistence: bool = False) -> Counter[Put]:
    """Count the lake's messages by put, whether or not they have been routed."""
    count = partial(puts_in, context.source, by_persistence=by_persistence)
    return cached(context, ("puts", by_persistence), [MESSAGES.name], count)
