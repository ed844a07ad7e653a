"""What texts of one queue manager make of the rows that a snapshot has of it: pure Python.

A text tells a row whole (a DEFINE), in part (a DISPLAY) or changes it (an ALTER, a SUSPEND). What
it does not tell stays as it was; of two tellings the one with the newer ALTDATE or CLUSDATE
counts, and where MQ does not tell both, the one that is ingested later.

What a queue manager's DISPLAY shows of its own objects comes before their definitions (SEMANTICS,
S2), and often it shows a few attributes alone: what it leaves open has the definition's value, and
what a later text changes of the definition is changed there as well.

Source: CONTRACT, "What MQ's texts become", 1, 6, 8 and 9.
"""

from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field, replace
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.attributes import OBJECT_TABLES
from clwl_spark.mq.read import other_attributes
from clwl_spark.mq.read.assemble import cluster_topics, rows_of, with_remote
from clwl_spark.mq.read.base import earlier_state
from clwl_spark.mq.read.inserts import with_repository_names
from clwl_spark.mq.read.merge import KEYS, merge
from clwl_spark.mq.read.mqsc import defined_name, parse
from clwl_spark.mq.read.records import (
    IN_PART,
    PieceRefusedError,
    Reject,
    Row,
    TextState,
)
from clwl_spark.mq.vocabulary import DEFAULT_STATUS
from clwl_spark.snapshots.cluster_moves import is_newer, move, take_out
from clwl_spark.snapshots.completeness import note_completeness
from clwl_spark.snapshots.for_everybody import NOT_PLACED, OUTSIDE_FILTER, filter_of, is_shown
from clwl_spark.snapshots.memberships import say_memberships, seen_of_new_repository
from clwl_spark.snapshots.namelists import without_use
from clwl_spark.snapshots.own_display import (
    Key,
    Tables,
    Values,
    as_displayed,
    is_displayed,
    is_own,
    key_of,
    own_key,
    own_objects,
    supersede,
)
from clwl_spark.tables import columns as c

EVERYBODY: Final = "*"
_EARLIER: Final = "\0earlier"
"""Source of definitions that come of the snapshot's rows; no file can have this name."""

_IDENTITY: Final = frozenset({c.QMID, c.QSGNAME, c.UNIFORM_CLUSTER})
_KINDS: Final = {table: x.kind for table, x in OBJECT_TABLES.items()}
UNCOUNTED: Final = ("captures", other_attributes.TABLE)
"""Tables that only add detail to other rows, and that summaries leave out."""


@dataclass(slots=True)
class SettledRows:
    """The rows of one queue manager after its texts.

    Attributes:
        rows: (table, key) -> row, with `source` and `altered`; those that stay included.
        given: rows that the texts gave or changed, by table.
        rejects: what could not be used.
        used: whether any part of the texts could be.
        stated_keys: keys of the rows that the texts tell, as a whole or in part.
    """

    rows: dict[Key, Values]
    given: dict[str, int] = field(default_factory=dict)
    rejects: list[Reject] = field(default_factory=list)
    used: bool = False
    stated_keys: set[Key] = field(default_factory=set)

    def count(self, table: str) -> None:
        """Note a row that the texts gave."""
        self.given[table] = self.given.get(table, 0) + 1
        self.used |= table not in UNCOUNTED


@dataclass(frozen=True, slots=True)
class Neighbours:
    """The objects of other queue managers that a queue manager's files can refer to.

    Attributes:
        receivers: name of a CLUSRCVR -> each queue manager that has one -> its CONNAME. They
            identify the other end of a CLUSSDR.
        topics: (cluster, topic object) -> its topic string, for a subscription's TOPICOBJ.
    """

    receivers: dict[str, dict[str, str]] = field(default_factory=dict)
    topics: dict[tuple[str, str], str] = field(default_factory=dict)

    @classmethod
    def of(cls, base: Mapping[str, pa.Table], states: Iterable[TextState]) -> "Neighbours":
        """Collect them from a snapshot's tables and from the files that change it."""
        found = cls()
        for row in base["topics"].to_pylist() if "topics" in base else ():
            if row[c.CLUSTER] and row[c.TOPICSTR] is not None:
                found.topics[row[c.CLUSTER], row[c.TOPIC]] = row[c.TOPICSTR]
        if "cluster_channels" in base:
            defined = base["cluster_channels"].filter(pc.field(c.OBSERVER) == EVERYBODY)
            for row in defined.select([c.CHANNEL, c.QMGR, c.CONNAME]).to_pylist():
                found.receivers.setdefault(row[c.CHANNEL], {})[row[c.QMGR]] = row[c.CONNAME] or ""
        for state in states:
            found.topics.update(cluster_topics(state))
            for own in (x for x in state.objects.values() if x.subtype == "CLUSRCVR"):
                found.receivers.setdefault(own.name, {})[state.qmgr] = own.attributes.get(
                    "CONNAME"
                ) or found.receivers.get(own.name, {}).get(state.qmgr, "")
        return found


def settle(
    qmgr: str,
    states: Sequence[TextState],
    earlier: Tables,
    neighbours: Neighbours,
    *,
    merging: bool,
) -> SettledRows:
    """Bring the rows of one queue manager up to what its texts say.

    Args:
        qmgr: the queue manager.
        states: what each text says of it, in order.
        earlier: rows of the snapshot that its texts can be about (`row_owners.owner`), by table.
        neighbours: objects of other queue managers.
        merging: the texts are added to what the rows were made of; else they are later.
    """
    earlier = {
        t: [as_displayed(t, row) if is_own(row) else row for row in rows]
        for t, rows in earlier.items()
    }
    settled = SettledRows({key_of(t, row): {**row} for t, rows in earlier.items() for row in rows})
    base = earlier_state(earlier, qmgr, _EARLIER)
    states = [with_repository_names(x, neighbours.receivers) for x in states]
    base.cluster_topics.update(neighbours.topics)
    fresh, after, rejects = _rows_of_texts(base, states)
    _change(settled, _before(base), after, _places(states))
    if not merging:
        displayed = earlier_state(own_objects(earlier, qmgr), qmgr, _EARLIER)
        rejects = _change_displayed(settled, displayed, states, rejects)
    rejects += without_use(base, states)
    merged, conflicts = merge(_with_remote(fresh, settled, neighbours.receivers))
    settled.rejects += [*rejects, *conflicts]
    settled.used |= take_out(settled.rows, states, merging=merging)
    move(settled.rows, qmgr, merged, merging=merging)
    _forget_outdated(settled, qmgr, merged)
    if not merging:
        _forget_unlisted(settled, merged)
    _take_all(settled, qmgr, merged, merging=merging)
    say_memberships(settled.rows, states)
    if note_completeness(settled.rows, states, earlier, merging=merging):
        settled.count("queue_managers")
    if merging:
        settled.stated_keys |= seen_of_new_repository(settled.rows, earlier, qmgr)
    refused = {(x.file, x.line) for x in rejects}
    settled.used = settled.used or any(
        state.suspensions
        or state.rules
        or any((state.source, x.line) not in refused for x in state.open)
        for state in states
    )
    existing = {(_KINDS[key[0]], _object_name(key)) for key in settled.rows if key[0] in _KINDS}
    settled.rejects = [_with_consequence(x, existing) for x in settled.rejects]
    return settled


def _take_all(settled: SettledRows, qmgr: str, rows: Sequence[Row], *, merging: bool) -> None:
    # Definitions first: what these texts display of the same objects is no older.
    for row in sorted(rows, key=lambda x: is_displayed(x.values)):
        settled.count(row.table)
        for key, values in _aimed_at(settled, row):
            stated = _take(settled, row, key, values)
            if not (merging or is_newer(settled.rows.get(own_key(key, qmgr), {}), row.stamp)):
                supersede(settled.rows, key, stated, own_key(key, qmgr))


def _forget_outdated(settled: SettledRows, qmgr: str, rows: Sequence[Row]) -> None:
    """Drop the records that new output replaces: refused DISPLAYs, and application status."""
    for table in {row.table for row in rows if row.partial}:
        if settled.rows.get(("views", qmgr, table), {}).get(c.WHOLE) is False:
            del settled.rows["views", qmgr, table]
    # Instances come and go, so those of an application or a channel are replaced together.
    tables = ("application_status", "message_channel_status")
    shown = {key_of(x.table, x.values) for x in rows if x.table in tables}
    types = {key[:-1] for key in shown}
    for key in [x for x in settled.rows if x[:-1] in types and x not in shown]:
        del settled.rows[key]


def _forget_unlisted(settled: SettledRows, rows: Sequence[Row]) -> None:
    """Drop the earlier status of whatever a later, complete DISPLAY no longer lists."""
    whole = {x.values[c.SUBJECT] for x in rows if x.table == "captures" and x.values[c.WHOLE]}
    if not whole:
        return
    listed = {key_of(x.table, x.values) for x in rows}
    for key, row in [*settled.rows.items()]:
        if key[0].endswith("channel_status") and "CHSTATUS" in whole and key not in listed:
            # DISPLAY CHSTATUS never lists inactive channels; those rows are from CLUSQMGR.
            if row[c.STATUS] != DEFAULT_STATUS:
                del settled.rows[key]
                settled.used = True
        elif key[0] == "listeners" and "LSSTATUS" in whole:
            row[c.STATUS] = None
        elif key[0] == "queue_managers" and "CLUSQMGR" in whole:
            row[c.OTHER_QMIDS] = None


def _with_consequence(reject: Reject, existing: AbstractSet[tuple[str, str]]) -> Reject:
    """A rejected DEFINE with what that means for its object."""
    about = _refused_object(reject)
    if about is None or about[0] not in _KINDS.values() or reject.reason.endswith(IN_PART):
        return reject
    means = "keeps its previous definition" if about in existing else "was not created"
    return replace(reject, reason=f"{reject.reason}; {about[0]} {about[1]} {means}")


def _refused_object(reject: Reject) -> tuple[str, str] | None:
    """Kind and name of the object, where it is a definition that was refused."""
    return defined_name(reject.text) or defined_name(f"DEFINE {reject.text}")


def _object_name(key: Key) -> str:
    """The object's name in a key of a row."""
    return str(key[1 + KEYS[key[0]].index(OBJECT_TABLES[key[0]].name)])


def _rows_of_texts(
    base: TextState, states: Sequence[TextState]
) -> tuple[list[Row], dict[Key, Row], list[Reject]]:
    """Rows of the texts, earlier definitions after the texts' commands, and what was refused."""
    rows, rejects = rows_of([base, *states])
    fresh = [row for row in rows if row.file != _EARLIER]
    after = {key_of(x.table, x.values): x for x in rows if x.file == _EARLIER}
    return fresh, after, [x for x in rejects if x.file != _EARLIER]


def _before(base: TextState) -> dict[Key, Row]:
    """Earlier definitions as they come back of their rows: what `after` is compared with."""
    rows, _ = rows_of([base])
    return {key_of(row.table, row.values): row for row in rows}


def _places(states: Sequence[TextState]) -> dict[tuple[str, str], str]:
    """Where a text changes an object that it does not define: (kind, name) -> file and line."""
    places: dict[tuple[str, str], str] = {}
    for state in states:
        for (_, name), (_, line) in state.suspensions.items():
            places["cluster", name] = f"{state.source}:{line}"
        for script in state.open:
            try:
                command = parse(script.text, lenient=True)
            except PieceRefusedError:
                continue
            places[command.kind, command.name] = f"{state.source}:{script.line}"
    return places


def _change(
    settled: SettledRows,
    before: Mapping[Key, Row],
    after: Mapping[Key, Row],
    places: Mapping[tuple[str, str], str],
) -> None:
    """Change the rows whose definitions the texts' commands changed, and drop deleted ones."""
    for key in before.keys() - after.keys():
        settled.rows.pop(key, None)
        settled.used = True
    for key, row in after.items():
        new = _new_of(before.get(key), row)
        if not new:
            continue
        known = settled.rows.get(key, {})
        source = _place(row, key, places) or known.get(c.SOURCE)
        settled.rows[key] = {**(known or row.values), **new, c.SOURCE: source, c.ALTERED: None}
        settled.stated_keys.add(key)
        settled.count(row.table)


def _change_displayed(
    settled: SettledRows, base: TextState, states: Sequence[TextState], rejects: Sequence[Reject]
) -> list[Reject]:
    """Carry the texts' commands out on what was displayed of the queue manager's own as well.

    Args:
        settled: the rows.
        base: what was displayed, as definitions.
        states: the texts.
        rejects: the commands that no definition takes.

    Returns:
        Those of them that nothing that was displayed takes, either; and every definition, since
        a display does not tell enough to make another object of.
    """
    if not base.objects:
        return [*rejects]
    _, after, refused = _rows_of_texts(base, states)
    before = _before(base)
    for key in before.keys() - after.keys():
        settled.rows.pop(own_key(key, base.qmgr), None)
    places = _places(states)
    for key, row in after.items():
        new, own = _new_of(before.get(key), row), own_key(key, base.qmgr)
        supersede(settled.rows, key, new, own)
        if new and own and key not in settled.rows:
            # No definition is known: what is displayed is all there is.
            known = settled.rows.get(own, {**new, c.OBSERVER: base.qmgr})
            source = _place(row, key, places) or known.get(c.SOURCE)
            settled.rows[own] = {**known, c.SOURCE: source, c.ALTERED: None}
            settled.count(row.table)
    still = {(x.file, x.line) for x in refused}
    return [x for x in rejects if (x.file, x.line) in still or _refused_object(x)]


def _new_of(before: Row | None, after: Row) -> Values:
    """The attributes that commands changed."""
    old = {} if before is None else before.values
    return {x: value for x, value in after.values.items() if x not in old or old[x] != value}


def _place(row: Row, key: Key, places: Mapping[tuple[str, str], str]) -> str | None:
    """Where a text changes a definition."""
    if row.table not in _KINDS:
        return places.get(key[2:])
    kind, name = _KINDS[row.table], _object_name(key)
    return places.get((kind, name)) or places.get(("cluster", str(row.values.get(c.CLUSTER))))


def _with_remote(
    fresh: Sequence[Row], settled: SettledRows, owners: Mapping[str, Iterable[str]]
) -> list[Row]:
    """The rows, a CLUSSDR's status with the queue manager that only other rows name."""
    blank = {
        str(row.values[c.CHANNEL])
        for row in fresh
        if row.table == "channel_status" and not row.values[c.REMOTE_QMGR]
    }
    if not blank:
        return list(fresh)
    table = "cluster_channels"
    known = [x for key, x in settled.rows.items() if key[0] == table and x[c.CHANNEL] in blank]
    known += [
        {c.OBSERVER: EVERYBODY, c.CHANNEL: channel, c.QMGR: qmgr}
        for channel in sorted(blank & owners.keys())
        for qmgr in owners[channel]
    ]
    helpers = [Row(table, dict(values), _EARLIER, 0) for values in known]
    return list(with_remote([*fresh, *helpers]))[: len(fresh)]


def _aimed_at(settled: SettledRows, row: Row) -> list[tuple[Key, Values]]:
    """The keys that a row is about, and its values with that key."""
    key = key_of(row.table, row.values)
    if row.values.get(c.CLUSTER) == "" and not row.knows(c.CLUSTER):
        keys = [x for x in settled.rows if x[:-1] == key[:-1]]
        if keys:
            return [(x, {**row.values, c.CLUSTER: x[-1]}) for x in keys]
    if row.values.get(c.CHLTYPE) == "CLUSSDR" and row.values[c.REMOTE_QMGR]:
        # The end that was not known before.
        settled.rows.pop((*key[:-1], ""), None)
    return [(key, row.values)]


def _take(settled: SettledRows, row: Row, key: Key, values: Values) -> Values:
    """Take a row in: whole, or what it tells of one that is there; give what it told."""
    old = settled.rows.get(key)
    if old is not None:
        if is_newer(old, row.stamp):
            return {}
        is_assumed = (old.get(c.SOURCE) or "").endswith(OUTSIDE_FILTER)
        old = None if is_assumed else as_displayed(row.table, old)
    settled.stated_keys.add(key)
    if row.table == other_attributes.TABLE and old and row.partial:
        values = other_attributes.overlaid(old, values)
    known = _stated_columns(row, values)
    stated = values if known is None else {x: values[x] for x in values if x in known}
    place = _read_from(row, values)
    if old is None:
        settled.rows[key] = {
            **values,
            c.SOURCE: place + row.filtered,
            c.ALTERED: row.stamp or None,
        }
        return stated
    retained = {} if known is None else old
    altered = row.stamp or retained.get(c.ALTERED)
    mark = filter_of(old)
    source = (_source(old, stated) or place).removesuffix(mark) + min(mark, row.filtered)
    settled.rows[key] = {**retained, **stated, c.SOURCE: source, c.ALTERED: altered}
    return stated


def _read_from(row: Row, values: Values) -> str:
    """The source of a row that a text tells."""
    is_placed = row.knows(c.CLUSTER) or values.get(c.CLUSTER) != ""
    return f"{row.file}:{row.line}" + ("" if is_placed else NOT_PLACED)


def _source(old: Values, stated: Values) -> str | None:
    """Where a row was read from of which nothing new is told; else None."""
    same = all(old.get(column) == value for column, value in stated.items())
    source: str | None = old.get(c.SOURCE)
    is_open = c.CLUSTER in stated and (source or "").endswith(NOT_PLACED)
    return source if same and not is_shown(source) and not is_open else None


def _stated_columns(row: Row, values: Values) -> frozenset[str] | None:
    """The columns that a row tells; None = all.

    ALTER QMGR says what it changes, and DISPLAY CLUSQMGR the QMID alone. What a dump leaves out
    has MQ's default, but for the names that no command sets.
    """
    if row.table != "queue_managers":
        return row.known()
    stated = frozenset(column for column, value in values.items() if value is not None)
    return stated | (values.keys() - _IDENTITY) if row.known() is None else stated
