"""The values of the columns that hold a keyword, such as `progress`, and their misspellings."""

import re
from collections.abc import Collection
from difflib import get_close_matches
from typing import Final

from clwl_spark.mq.vocabulary import Disposition, ObjectType, Via
from clwl_spark.tables import HOPS, OUTCOMES, TABLES
from clwl_spark.tables.backlogs import Evidence
from clwl_spark.tables.published import ANSWERS

UNLISTED_KEYWORDS: Final = ("cause", "wait_cause", "deciding_rule", "reader_state", "bind")
"""The columns of keywords for which only the values that occur are known."""
_UNROUTED: Final = ("rejected", "not_routed")
_KEYWORDS_IN_RESULTS: Final = {
    "disposition": (*(disposition.value for disposition in Disposition), *_UNROUTED),
    "progress": (
        *("arrived", "arrived_late", "waiting", "failed", "unknown", "no_subscriber"),
        *_UNROUTED,
    ),
    "evidence": tuple(evidence.value for evidence in Evidence),
    "object_type": tuple(kind.value for kind in ObjectType),
    "via": tuple(via.value for via in Via),
}


def keywords_of(table: str, column: str) -> set[str]:
    """Return the values that a column of a table or view can have; empty if they are not fixed."""
    if (table, column) == ("waits", "result"):
        return {"waiting", "sent", "moved", "blocking", "refused"}
    is_result = table not in TABLES or TABLES[table] in (HOPS, OUTCOMES, *ANSWERS)
    if column == "disposition" or is_result:
        return set(_KEYWORDS_IN_RESULTS.get(column, ()))

    # A stored column lists its keywords in a CHECK constraint, such as `qtype IN ('QLOCAL', ...)`.
    checks = {definition.name: definition.check for definition in TABLES[table].columns}
    check = checks.get(column)
    listed = re.fullmatch(r"(?:\w+ IS NULL OR )?\w+ IN \(([^()]*)\)", check or "")
    return set(re.findall(r"'([^']*)'", listed[1])) if listed else set()


def intended_keyword(value: str, keywords: Collection[str], similarity: float) -> str | None:
    value = value.strip(" %").lower()
    # A prefix can reverse the meaning: "undelivered" is no typo for "delivered".
    candidates = {word.lower(): word for word in keywords if word.lower().startswith(value[:1])}
    similar = get_close_matches(value, candidates, n=1, cutoff=similarity)
    return candidates[similar[0]] if similar else None
