"""How the messages of a path end. `final_dispositions` says the same of single messages."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from clwl_spark.lakehouse.answers.final_counts import Path
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.model import ARRIVED, HARMFUL, UNREADABLE_CAUSES
from clwl_spark.rows import Row
from clwl_spark.tables.backlogs import DELAYED_UNTIL
from clwl_spark.tables.hops import CAUSE, COPIES, DISPOSITION, ENDING_ID, ENDS, SUBSCRIPTION

_CUT_OFF_CAUSES: Final = ("HOP_LIMIT", "LOOP")


def final_endings(path: Path, endings: Mapping[int, Sequence[Row]]) -> Iterator[tuple[Row, Row]]:
    """Yield each row of `hop_endings` that ends a path's messages or copies, after its step."""
    for step in path:
        for ending in endings.get(step[ENDING_ID], ()):
            # If the path continues, then more hops were followed after this ending had cut it off.
            is_superseded = step[ENDS] is None and ending[SUBSCRIPTION] is None
            is_superseded &= ending[CAUSE] in _CUT_OFF_CAUSES
            # An ending without copies is only a doubt.
            if ending[COPIES] and not is_superseded:
                yield step, ending


def as_quarantined(ending: Row) -> Row:
    """Return the ending of puts that an older snapshot routed, because theirs is quarantined."""
    return ending | {
        DISPOSITION: Disposition.UNKNOWN.value,
        "final_qmgr": "",
        "final_queue": "",
        "final_reason": 0,
        CAUSE: ending[CAUSE] if ending[CAUSE] in _CUT_OFF_CAUSES else "QUARANTINED",
        "cause_object": "",
        "cause_qmgr": "",
        "detail": "their snapshot is quarantined",
        "fix": "Correct the snapshot",
    }


def is_harm(ending: Row) -> bool:
    """Return whether a message does not arrive, or arrives where it can never be read."""
    return ending[DISPOSITION] in HARMFUL or ending[CAUSE] in UNREADABLE_CAUSES


def has_arrived(ending: Row) -> bool:
    return ending[DISPOSITION] in ARRIVED and not is_harm(ending)


def progress_of(step: Row, ending: Row) -> str:
    """Return the value of the column `progress` for an ending of a step."""
    if has_arrived(ending):
        return "arrived" if step[DELAYED_UNTIL] is None else "arrived_late"
    if is_harm(ending) and ending[DISPOSITION] != Disposition.WAITING:
        return "failed"
    return str(ending[DISPOSITION] or Disposition.UNKNOWN.value)
