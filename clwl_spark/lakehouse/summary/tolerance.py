"""What the daily job was told to put up with: known failures, and a share of rejected rows.

The job stores this in the lake, so that the metrics and the report agree with its verdict.

A value of --accept is either a key or a name. A name is a pattern that matches puts, and accepts
only the causes that those puts had in the first job that was given the name. These are its *first
causes*.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.lakehouse.counts.dispositions import EndingCount
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.paths.acceptance import (
    fault_of_names,
    is_key,
    is_name_gone,
    key_lists,
    names_put,
    opened_name,
)
from clwl_spark.routing.paths.model import Fault, Put
from clwl_spark.routing.planning.name_classes import OTHER_LEVEL, OTHER_QMGR, QUEUE_PLACEHOLDER
from clwl_spark.rows import Row
from clwl_spark.tables import TOLERANCES
from clwl_spark.tables import columns as c
from clwl_spark.tables.account import ToleranceKind

_VALUE: Final = "value"
_CLASS_OF_NAMES: Final = re.compile(f"{QUEUE_PLACEHOLDER}|{OTHER_QMGR}|{OTHER_LEVEL}")


class FirstCause(NamedTuple):
    """The key of a cause that a name of --accept covers."""

    name: str
    key: str


@dataclass(frozen=True)
class Tolerance:
    """The rows of the table `tolerances`.

    Attributes:
        values: the keys and names of --accept, without the queue managers.
        new_names: the names whose first job has not yet seen its failures.
        dropped_names: the names that only earlier jobs had.
        matched: the values that have matched a failure in any job.
        first_causes: the causes that each name had in its first job.
    """

    values: frozenset[str] = frozenset()
    rejected_share: float = 0.0
    new_names: frozenset[str] = frozenset()
    dropped_names: frozenset[str] = frozenset()
    matched: frozenset[str] = frozenset()
    first_causes: frozenset[FirstCause] = frozenset()

    def accepts(self, count: EndingCount) -> bool:
        """Return whether some messages fail in a way that the user has accepted."""
        if not (self.values and count.ending.is_harm):
            return False
        # A key covers its failure for as long as it is in the options.
        if self._keys_for(count):
            return True
        put = count.put
        if put is None:
            return False
        # A name stays in the options for months, and must not hide the next thing that breaks on
        # its path. So it covers every failure only in its first job. Later it covers the causes
        # that it had then, and the failure that the opened name no longer exists.
        return any(
            name in self.new_names
            or is_name_gone(put, count.ending)
            or FirstCause(name, count.fault.key) in self.first_causes
            for name in self.names(put)
        )

    def accepted(self, counts: Iterable[EndingCount]) -> list[EndingCount]:
        return [count for count in counts if self.accepts(count)]

    def names(self, put: Put) -> list[str]:
        """Return the names of --accept that match a put."""
        return [pattern for pattern in self.patterns if names_put(pattern, put)]

    @property
    def unmatched(self) -> list[str]:
        """The values that have never matched a failure, and may be misspelled."""
        return sorted(self.values - self.matched)

    def with_options(self, values: Collection[str], rejected_share: float) -> "Tolerance":
        """Return the tolerance for a job that begins with these --accept values and this share.

        A name that an earlier job had does not count as new, even if it was left out in between. It
        keeps the causes of its first job.
        """
        updated = replace(self, values=frozenset(values), rejected_share=rejected_share)
        # `known` has the names whose first job has finished. If that job was killed, a name stays
        # new.
        known = self.dropped_names.union(self.patterns) - self.new_names
        names = frozenset(updated.patterns)
        return replace(updated, new_names=names - known, dropped_names=known - names)

    def remembering(
        self, failures: Iterable[EndingCount], failed_opens: Iterable[Put] = ()
    ) -> "Tolerance":
        """Return the tolerance to store at the end of a job that found these failures.

        Each new name gets the causes of the failures that it matches, and never gets any others.
        All values that matched something are noted, so that `unmatched` does not report them.

        Args:
            failed_opens: the opens that MQ recorded as failed. A name that matches one of them
                counts as matched, although they have no cause.
        """
        matched = set(self.matched)
        causes = set(self.first_causes)
        for failure in failures:
            names = self.names(failure.put) if failure.put else []
            matched.update(names, self._keys_for(failure))
            for name in self.new_names.intersection(names):
                causes.add(FirstCause(name, failure.fault.key))
        for put in failed_opens:
            matched.update(self.names(put))
        return replace(
            self, new_names=frozenset(), matched=frozenset(matched), first_causes=frozenset(causes)
        )

    def _keys_for(self, failure: EndingCount) -> set[str]:
        """Return the keys of --accept that cover a failure."""
        possible_keys = keys_of(failure.fault, failure.put)
        keys = set(self.values.intersection(possible_keys))
        # A review's key can list several faults and names, joined by `+`. Such a key is not equal
        # to any of the possible keys, so it is searched for this fault and name.
        if possible_keys and failure.put:
            name = opened_name(failure.put)
            keys.update(key for key in self._long_keys if key_lists(key, failure.fault, name))
        return keys

    @cached_property
    def patterns(self) -> list[str]:
        """The values of --accept that are names, and not keys."""
        return [value for value in self.values if not is_key(value)]

    @cached_property
    def _long_keys(self) -> list[str]:
        """The keys that list several names."""
        return [value for value in self.values if is_key(value) and "+" in value]


def keys_of(fault: Fault, put: Put | None) -> list[str]:
    """Return the keys of --accept that would cover a failure, the most specific one first.

    The first covers this fault only for the name that the put opened, and the second for any name.
    A fault that stands for a whole class of names has no key, because that would accept all future
    names of the class too.
    """
    # The counts merge names that are routed alike, such as reply queues, under a placeholder.
    if _CLASS_OF_NAMES.search(fault.object):
        return []
    if put is None or _CLASS_OF_NAMES.search(opened_name(put)):
        return [fault.key]
    return [fault_of_names(fault, [opened_name(put)]).key, fault.key]


def read_tolerance(lake: Lake) -> Tolerance:
    """Return what the latest daily job has stored."""
    # No job runs on files in memory, so nothing is tolerated there.
    if lake.memory is not None:
        return Tolerance()
    return tolerance_of_rows(lake.in_memory(TOLERANCES.name).to_pylist())


def tolerance_of_rows(rows: Sequence[Row]) -> Tolerance:
    """Build a `Tolerance` from the rows of the table `tolerances`, each of which has one value."""

    def values_of(kind: ToleranceKind) -> frozenset[str]:
        return frozenset(row[_VALUE] for row in rows if row[c.KIND] == kind)

    return Tolerance(
        values=values_of(ToleranceKind.ACCEPT),
        rejected_share=max(map(float, values_of(ToleranceKind.REJECTED_SHARE)), default=0.0),
        new_names=values_of(ToleranceKind.NEW_NAME),
        dropped_names=values_of(ToleranceKind.DROPPED_NAME),
        matched=values_of(ToleranceKind.MATCHED),
        first_causes=frozenset(
            FirstCause(row[c.OBJECT_NAME], row[_VALUE])
            for row in rows
            if row[c.KIND] == ToleranceKind.FIRST_CAUSE and not row[c.QMGR]
        ),
    )


def store_options(lake: Lake, values: Collection[str], rejected_share: float) -> None:
    """Store a starting job's --accept values and rejected share in place of the previous job's."""
    _store(lake, read_tolerance(lake).with_options(values, rejected_share))


def store_first_causes(
    lake: Lake, failures: Iterable[EndingCount], failed_opens: Iterable[Put]
) -> None:
    """Store which causes of failure each new name of --accept has matched in a finished job.

    In later jobs the name accepts those causes, and does not hide new ones.
    """
    _store(lake, read_tolerance(lake).remembering(failures, failed_opens))


def _store(lake: Lake, tolerance: Tolerance) -> None:
    rows = pa.Table.from_pylist(list(_rows(tolerance)), lake.arrow_schema(TOLERANCES.name))
    lake.overwrite(TOLERANCES.name, rows)


def _rows(tolerance: Tolerance) -> Iterator[Row]:
    """Yield the rows of `tolerances` from which `tolerance_of_rows` would build this again."""
    values_by_kind = {
        ToleranceKind.ACCEPT: tolerance.values,
        ToleranceKind.NEW_NAME: tolerance.new_names,
        ToleranceKind.DROPPED_NAME: tolerance.dropped_names,
        ToleranceKind.MATCHED: tolerance.matched,
    }
    for kind, values in values_by_kind.items():
        for value in sorted(values):
            yield {c.KIND: kind.value, _VALUE: value}
    if tolerance.rejected_share:
        yield {c.KIND: ToleranceKind.REJECTED_SHARE.value, _VALUE: str(tolerance.rejected_share)}
    for cause in sorted(tolerance.first_causes):
        yield {
            c.KIND: ToleranceKind.FIRST_CAUSE.value,
            _VALUE: cause.key,
            c.OBJECT_NAME: cause.name,
        }
