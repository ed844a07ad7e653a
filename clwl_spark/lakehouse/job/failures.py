"""Sort the job's failures into new, known and accepted ones, and find the keys that accept them.

A value of --accept is the key of one fault, or a name of puts, or a queue manager. The account
knows which failures are accepted and which causes are new since the last job.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from clwl_spark.lakehouse.counts.dispositions import EndingCount
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.model import Account
from clwl_spark.lakehouse.summary.tolerance import keys_of
from clwl_spark.routing.paths.acceptance import opened_name
from clwl_spark.routing.paths.model import Ending
from clwl_spark.rows import Row
from clwl_spark.tables import CAPTURE_LOG, CLUSTER_CHANNELS, QUEUE_MANAGERS
from clwl_spark.tables import columns as c

_NOT_IN_QMGR_NAME: Final = re.compile(r"[@*=:]")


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
    """

    status: FailureStatus
    ending: Ending
    messages: float
    key: str
    names: Sequence[str]

    def to_json(self) -> Row:
        """Return an item of the key `failures`."""
        return {
            "status": self.status.value,
            "key": self.key,
            **self.ending.stored_cause._asdict(),
            "messages": self.messages,
            "names": list(self.names),
        }


def bare_names(values: Collection[str]) -> list[str]:
    """Select the values of --accept that could name a queue manager."""
    # Keys and patterns have characters that no queue manager's name can have.
    return [value for value in values if not _NOT_IN_QMGR_NAME.search(value)]


def queue_managers_among(lake: Lake, values: Collection[str]) -> set[str]:
    """Return those values of --accept that name a queue manager, including a retired one."""
    names = set(bare_names(values))
    found: set[str] = set()
    for table in (CAPTURE_LOG, QUEUE_MANAGERS, CLUSTER_CHANNELS):
        if names - found:
            rows = lake.in_memory(table.name, c.QMGR, sorted(names - found), names=[c.QMGR])
            found.update(rows[c.QMGR].unique().to_pylist())
    return found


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
    return Failure(status, largest.ending, messages, keys[0] if keys else "", names)
