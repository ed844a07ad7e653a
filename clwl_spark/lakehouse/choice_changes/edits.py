"""Find the attributes that changed from snapshot to snapshot, and until when each change lasted.

A *position* is an index into the period's snapshots. Position 0 is the one in force before it.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any, Final, NamedTuple

import pyarrow.compute as pc

from clwl_spark.mq.attributes import ATTRIBUTES, Role, effective_value
from clwl_spark.mq.commands import parameter, stored_parameter
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, STATUS_TIERS, ChannelType
from clwl_spark.snapshots.catalog import SnapshotHead
from clwl_spark.snapshots.comparison import RowPair, effective_values
from clwl_spark.snapshots.definitions import value_text
from clwl_spark.snapshots.sharing_groups import SharingGroups
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, QUEUE_MANAGERS, QUEUES, TOPICS
from clwl_spark.tables import columns as c

NAME_COLUMNS: Final = {
    QUEUE_MANAGERS.name: c.QMGR,
    CLUSTER_CHANNELS.name: c.CHANNEL,
    CHANNEL_STATUS.name: c.CHANNEL,
    QUEUES.name: c.QUEUE,
    TOPICS.name: c.TOPIC,
}
"""The tables that decide a choice, each with the column that names its objects."""
_SNAPSHOTS_AT_ONCE: Final = 50
_CAN_RESOLVE_NAMES: Final = (c.TARGTYPE, c.QSGNAME, c.SQQMNAME)
"""The attributes that can alter a choice although the rules do not read them."""
_IN_SERVICE: Final = {c.PUT_ENABLED: True, c.PUB_ENABLED: True, c.SUSPENDED: False}


class Subject(NamedTuple):
    """An attribute of an object, as `observer` sees it.

    The column `cluster` also stands for the object itself. Its value is a tuple of the clusters
    that differ, which is empty on the side where the object does not exist.
    """

    table: str
    observer: str
    qmgr: str
    name: str
    column: str


@dataclass(eq=False, slots=True)
class Edit:
    """The time for which an attribute differed from the value that it had before.

    Attributes:
        object: its name as MQSC writes it, such as QLOCAL(ORDERS).
        values: the earlier value, and then each that differs from it.
        positions: where each of the latter took effect.
        end: the position at which it ended; None = it lasts.
    """

    subject: Subject
    object: str
    values: list[Any]
    positions: list[int]
    end: int | None = None

    @property
    def is_recovery(self) -> bool:
        """Whether it puts something back into service. The next change does not undo that."""
        column = self.subject.column
        if column == c.STATUS:
            return _are_alike(column, self.values[1], DEFAULT_STATUS)
        return column in _IN_SERVICE and self.values[1] == _IN_SERVICE[column]

    @property
    def boundaries(self) -> list[int]:
        """The positions at which the attribute changed."""
        return self.positions if self.end is None else [*self.positions, self.end]

    @property
    def keyword(self) -> str:
        """The attribute's name in MQSC."""
        if self.subject.column == c.CLUSTER:
            return "CLUSTER"
        return ATTRIBUTES[self.subject.table][self.subject.column].keyword or "TYPE"

    def holds_at(self, position: int) -> bool:
        return self.positions[0] <= position and (self.end is None or position < self.end)

    def separates(self, earlier: int, later: int) -> bool:
        """Return whether it makes the attribute differ between two positions."""
        holds = self.holds_at(earlier) or self.holds_at(later)
        return holds and any(earlier < position <= later for position in self.boundaries)

    def value_texts(self) -> list[str]:
        """Write the values as MQSC parameters, such as CLWLRANK(1)."""
        keyword = self.keyword
        if self.subject.column == c.CLUSTER:
            return [parameter(keyword, value) if value else "absent" for value in self.values]
        attribute = ATTRIBUTES[self.subject.table][self.subject.column]
        return [stored_parameter(keyword, value_text(attribute, value)) for value in self.values]


class _Step(NamedTuple):
    subject: Subject
    object: str
    old: Any
    new: Any


def find_edits(
    source: TableSource, heads: Sequence[SnapshotHead], tables: Collection[str] = NAME_COLUMNS
) -> list[Edit]:
    """Return the edits that can alter a choice, between consecutive snapshots."""
    edits = []
    lasting: dict[Subject, Edit] = {}
    for table in tables:
        for position, pairs in _changed_rows(source, table, heads):
            # An object has a row for each of its clusters, and they usually change alike.
            steps = {step.subject: step for step in _steps(table, pairs)}
            for subject, step in steps.items():
                edit = lasting.pop(subject, None)
                if edit is None or edit.is_recovery:
                    if edit:
                        edit.end = position
                    lasting[subject] = Edit(subject, step.object, [step.old, step.new], [position])
                    edits.append(lasting[subject])
                elif _are_alike(subject.column, step.new, edit.values[0]):
                    edit.end = position
                else:
                    edit.values.append(step.new)
                    edit.positions.append(position)
                    lasting[subject] = edit
    return edits


def _changed_rows(
    source: TableSource, table: str, heads: Sequence[SnapshotHead]
) -> Iterator[tuple[int, list[RowPair]]]:
    """Yield each position at which a table may have changed, with the rows that differ."""
    # The other snapshots have the rows of the one before, and rebuilding them would take a query.
    positions = [0] + [
        position
        for position, (before, head) in enumerate(pairwise(heads), 1)
        if head.may_change(table) or head.base != before.snapshot_id
    ]
    for start in range(0, len(positions) - 1, _SNAPSHOTS_AT_ONCE):
        batch = positions[start : start + _SNAPSHOTS_AT_ONCE + 1]
        names = [heads[position].snapshot_id for position in batch]
        rows = source.in_memory(table, c.SNAPSHOT_ID, names)
        if table == CHANNEL_STATUS.name:
            rows = rows.filter(pc.field(c.CHLTYPE) == ChannelType.CLUSSDR.value)
        else:
            rows = SharingGroups.of(source, names).applied(table, rows)
        by_snapshot = (rows.filter(pc.equal(rows[c.SNAPSHOT_ID], name)) for name in names)
        for position, (old, new) in zip(batch[1:], pairwise(by_snapshot), strict=True):
            # The snapshots of an hourly status mostly have the very same rows.
            if not old.drop_columns(c.SNAPSHOT_ID).equals(new.drop_columns(c.SNAPSHOT_ID)):
                yield position, effective_values(table).pairs(old, new)


def _steps(table: str, pairs: Sequence[RowPair]) -> Iterator[_Step]:
    """Yield the changes that planning can notice in some rows of one table."""
    columns = [
        column
        for column, attribute in ATTRIBUTES[table].items()
        if attribute.role is Role.RULE or column in _CAN_RESOLVE_NAMES
    ]
    is_status = table == CHANNEL_STATUS.name
    removed: dict[tuple[Subject, str], list[str]] = defaultdict(list)
    added: dict[tuple[Subject, str], list[str]] = defaultdict(list)
    for old, new in pairs:
        row = new or old or {}
        name = row[NAME_COLUMNS[table]]
        observer = row.get(c.OBSERVER) or DEFAULT_OBSERVER
        subject = Subject(table, observer, row[c.QMGR], name, c.CLUSTER)
        label = _label(table, name, row.get(c.QTYPE))
        # A channel without a status is INACTIVE.
        if is_status or (old and new):
            for column in [c.STATUS] if is_status else columns:
                before = effective_value(table, column, (old or {}).get(column))
                after = effective_value(table, column, (new or {}).get(column))
                if not _are_alike(column, before, after):
                    yield _Step(subject._replace(column=column), label, before, after)
        elif table != QUEUE_MANAGERS.name:  # Its channels come and go with it.
            (added if new else removed)[subject, label].append(row[c.CLUSTER] or "")
    for key in sorted(removed.keys() | added.keys()):
        yield _Step(*key, tuple(removed[key]), tuple(added[key]))


def _label(table: str, name: str, qtype: str | None) -> str:
    if table == QUEUE_MANAGERS.name:
        return "QMGR"
    keywords = {QUEUES.name: qtype or "QLOCAL", TOPICS.name: "TOPIC"}
    return parameter(keywords.get(table, "CHANNEL"), name)


def _are_alike(column: str, one: Any, other: Any) -> bool:  # noqa: ANN401
    """Return whether the rules treat two values alike, as they do RUNNING and INACTIVE."""
    if column == c.STATUS:
        return STATUS_TIERS.get(one) == STATUS_TIERS.get(other)
    return bool(one == other)
