"""Sort an account's failures into new, known and accepted ones, and find the keys that accept them.

The account knows which failures are accepted, and which causes are new since the last job.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from clwl_spark.lakehouse.counts.dispositions import EndingCount
from clwl_spark.lakehouse.summary.model import Account
from clwl_spark.lakehouse.summary.tolerance import keys_of
from clwl_spark.routing.paths.acceptance import opened_name
from clwl_spark.routing.paths.model import Ending, Fault
from clwl_spark.rows import Row


class FailureStatus(StrEnum):
    """The most urgent is first."""

    NEW = "new"
    OPEN = "open"
    ACCEPTED = "accepted"


@dataclass(frozen=True, slots=True)
class Failure:
    """The messages that one fault keeps from arriving.

    Attributes:
        ending: how most of them end.
        key: the value of --accept for them; blank if the fault stands for many names.
        names: what their puts have opened.
        fault: what is wrong, whichever name was opened.
    """

    status: FailureStatus
    ending: Ending
    messages: float
    key: str
    names: Sequence[str]
    fault: Fault

    def to_json(self) -> Row:
        """Return an item of the key `failures`."""
        return {
            "status": self.status.value,
            "key": self.key,
            **self.ending.stored_cause._asdict(),
            "messages": self.messages,
            "names": list(self.names),
        }


def list_failures(counts: Sequence[EndingCount], account: Account) -> list[Failure]:
    """Group the failures of an account by status and fault, the most urgent first."""
    accepted = set(account.accepted)
    groups = defaultdict(list)
    for count in counts:
        status = FailureStatus.OPEN
        if count in accepted:
            status = FailureStatus.ACCEPTED
        elif count.ending.root_cause.key in account.new_causes:
            status = FailureStatus.NEW
        groups[status, count.fault].append(count)

    failures = [_failure(status, group) for (status, _), group in groups.items()]
    urgency = list(FailureStatus)
    return sorted(failures, key=lambda failure: (urgency.index(failure.status), -failure.messages))


def _failure(status: FailureStatus, counts: Sequence[EndingCount]) -> Failure:
    largest = max(counts, key=lambda count: count.messages)
    names = sorted({opened_name(count.put) for count in counts if count.put})
    # A key can be limited to the opened name only if all of these puts opened the same one.
    keys = keys_of(largest.fault, largest.put if len(names) == 1 else None)
    # Expected shares make the counts fractional, so their sum has rounding noise.
    messages = round(sum(count.messages for count in counts), 6)
    return Failure(status, largest.ending, messages, keys[0] if keys else "", names, largest.fault)
