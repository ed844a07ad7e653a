"""Plan IDs, computed without an engine."""

from collections.abc import Iterable
from typing import Final

import xxhash

from clwl_spark.mq.algorithm.resolution import REQUEST_TYPES
from clwl_spark.tables import columns as c

REQUESTS: Final = f"{c.PLAN_ID} bigint, {REQUEST_TYPES}"
"""The schema of requests with their plan IDs."""
_HASHED_FROM: Final = 42
_SIGNED: Final = 1 << 63


def spark_hash(words: Iterable[str | None]) -> int:
    """Spark's `xxhash64` of strings."""
    value = _HASHED_FROM
    for word in words:
        if word is not None:
            value = xxhash.xxh64_intdigest(word.encode(), seed=value)
    return value - 2 * _SIGNED if value >= _SIGNED else value
