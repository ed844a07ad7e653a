"""Apply one queue manager's files to the rows that a snapshot has for it."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field, replace
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.attributes import MESSAGE_CHANNEL_TYPES, OBJECT_TABLES
from clwl_spark.mq.read.assemble import cluster_topics, rows_of, surroundings, together, with_remote
from clwl_spark.mq.read.base import earlier_state
from clwl_spark.mq.read.deployments import with_repository_names
from clwl_spark.mq.read.merge import KEYS, merge
from clwl_spark.mq.read.mqsc import defined_name, parse
from clwl_spark.mq.read.records import (
    IN_PART,
    Definition,
    PieceRefusedError,
    Reject,
    Script,
    SourcedRow,
    TextState,
)
from clwl_spark.mq.read.values import INCOMPLETE, PREFIX, TABLE, overlaid, stamp
from clwl_spark.mq.syntax import cook_list
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, QmType
from clwl_spark.rows import Row
from clwl_spark.snapshots.default_view import (
    NOT_PLACED,
    OUTSIDE_FILTER,
    TABLES_SHOWN,
    filter_of,
    full_repositories,
    is_shown,
)
from clwl_spark.snapshots.qmgr_rows import (
    Key,
    Tables,
    as_displayed,
    is_displayed,
    is_own,
    key_of,
    note_completeness,
    own_key,
    own_objects,
    supersede,
)
from clwl_spark.snapshots.views import EVERYBODY
from clwl_spark.tables import CLUSTER_CHANNELS
from clwl_spark.tables import columns as c

# MERGED cluster_moves:
# Objects that a text has in other clusters than before: pure Python.


_CHANNELS: Final = {
    "cluster_channels": ("CLUSRCVR",),
    "cluster_senders": ("CLUSSDR",),
    "message_channels": MESSAGE_CHANNEL_TYPES,
}
"""Table -> the types of its channels."""


def move(rows: dict[Key, Row], qmgr: str, merged: Sequence[SourcedRow], *, merging: bool) -> None:
    """Drop the rows of objects in clusters that a text no longer has them in.

    The other attributes of a row that is told in part go along to its new cluster, or to one more;
    so does what was displayed before of an object that a later text moves.

    Args:
        rows: (table, key) -> row of the queue manager.
        qmgr: the queue manager.
        merged: what its texts tell.
        merging: the texts are no later than the rows.
    """
    if not rows:
        return
    objects: dict[Key, list[SourcedRow]] = {}
    for row in merged:
        if row.values.get(c.OBSERVER) == EVERYBODY and row.values.get(c.CLUSTER) is not None:
            objects.setdefault(key_of(row.table, row.values)[:-1], []).append(row)
    earlier: dict[Key, list[Key]] = {}
    for key in rows:
        earlier.setdefault(key[:-1], []).append(key)
    for name, new_rows in objects.items():
        clusters = {row.values[c.CLUSTER] for row in new_rows}
        old_keys = earlier.get(name, [])
        if not merging:
            old_keys = [*old_keys, *earlier.get(own_key(name, qmgr), [])]
        elsewhere = [key for key in old_keys if key[-1] not in clusters]
        if not all(row.knows(c.CLUSTER) for row in new_rows):
            continue
        _leave(rows, elsewhere, new_rows)
        _join(rows, [key for key in earlier.get(name, []) if key in rows], new_rows)


def _leave(rows: dict[Key, Row], elsewhere: Sequence[Key], new_rows: Sequence[SourcedRow]) -> None:
    """Drop an object's rows elsewhere, unless they are newer than the ones that move it."""
    newest = max(row.stamp for row in new_rows)
    for key in elsewhere:
        if is_newer(rows[key], newest):
            continue
        old = rows.pop(key)
        for row in new_rows:
            if row.partial:
                cluster = row.values[c.CLUSTER]
                rows.setdefault((*key[:-1], cluster), {**old, c.CLUSTER: cluster})


def _join(rows: dict[Key, Row], old_keys: Sequence[Key], new_rows: Sequence[SourcedRow]) -> None:
    """Let a row of a cluster that is new have what is known of the object in one that stays."""
    for key in sorted(old_keys):
        for row in new_rows:
            if row.partial and not is_newer(rows[key], row.stamp):
                cluster = row.values[c.CLUSTER]
                rows.setdefault((*key[:-1], cluster), {**rows[key], c.CLUSTER: cluster})


def take_out(rows: dict[Key, Row], states: Sequence[TextState], *, merging: bool) -> bool:
    """Drop the rows of channels that a text has in no cluster, or of another type.

    No row of the text takes their place.

    Args:
        rows: (table, key) -> row of the queue manager.
        states: its texts.
        merging: the texts are no later than the rows.

    Returns:
        Whether there were any.
    """
    qmgr = states[0].qmgr
    observers = (EVERYBODY,) if merging else (EVERYBODY, qmgr)
    channels = _channels(states) if rows else {}
    gone = [
        key
        for key, row in rows.items()
        if key[0] in _CHANNELS
        and row[c.QMGR] == qmgr
        and row.get(c.OBSERVER, EVERYBODY) in observers
        and _is_out(key[0], row, channels.get(row[c.CHANNEL]))
    ]
    for key in gone:
        del rows[key]
    return bool(gone)


def _channels(states: Sequence[TextState]) -> dict[str, Definition]:
    """The channels that texts have in the end, by name."""
    definitions = (x for state in together(states) for x in state.objects.values())
    return {x.name: x for x in definitions if x.kind == "channel"}


def _is_out(table: str, row: Row, new: Definition | None) -> bool:
    """Whether a channel's definition, no older than a row, is none of the row's table."""
    if new is None or new.implied or is_newer(row, stamp(new.attributes, "ALT")):
        return False
    if new.subtype not in _CHANNELS[table]:
        return bool(new.subtype)
    unsaid = None if new.shown else ""
    return c.CLUSTER in row and all(
        new.attributes.get(x, unsaid) == "" for x in ("CLUSTER", "CLUSNL")
    )


def is_newer(old: Mapping[str, Any], timestamp: str) -> bool:
    """True where MQ says that a row was altered after this moment."""
    return bool(timestamp) and (old.get(c.ALTERED) or "") > timestamp


# MERGED memberships:
# What a queue manager is in its clusters, where its own channels' rows leave that open.
#
# Source: CONTRACT, "What MQ's texts become", 2, 4 and 10.


def say_memberships(rows: Mapping[Key, Row], states: Sequence[TextState]) -> None:
    """Say of own channels that are only displayed what texts say of the queue manager.

    Args:
        rows: (table, key) -> row of the queue manager; they are changed.
        states: its texts.
    """
    displayed = [
        row
        for key, row in rows.items()
        if key[0] == CLUSTER_CHANNELS.name
        and is_own(row)
        and (key[0], EVERYBODY, *key[2:]) not in rows
    ]
    if not displayed:
        return
    around, _ = surroundings(together(states))
    for row in displayed:
        if row[c.QMTYPE] is None and around.repositories is not None:
            is_full = row[c.CLUSTER] in around.repositories
            row[c.QMTYPE] = (QmType.REPOS if is_full else QmType.NORMAL).value
        if row[c.SUSPENDED] is None:
            row[c.SUSPENDED] = around.suspended.get(row[c.CLUSTER])


def seen_of_new_repository(rows: Mapping[Key, Row], earlier: Tables, qmgr: str) -> set[Key]:
    """What a queue manager shows of others in clusters of which it is a full repository since now.

    Of texts that are merged it does not matter which come first. A later text (`--base`) does not
    make what was shown before it newer than what has changed meanwhile.

    Args:
        rows: (table, key) -> row of the queue manager, after its texts.
        earlier: its rows before them, by table.
        qmgr: the queue manager.

    Returns:
        Keys of `rows`.
    """
    before = _full_in(earlier.get(CLUSTER_CHANNELS.name, ()), qmgr)
    channels = [row for key, row in rows.items() if key[0] == CLUSTER_CHANNELS.name]
    anew = _full_in(channels, qmgr) - before
    return {
        key
        for key, row in rows.items()
        if key[0] in TABLES_SHOWN and key[1] == qmgr != key[2] and row[c.CLUSTER] in anew
    }


def _full_in(channels: Sequence[Row], qmgr: str) -> set[str]:
    return {cluster for name, cluster in full_repositories(channels) if name == qmgr}


# MERGED namelists:
# Name lists that a later text changes: snapshots of earlier releases do not store them.
#
# Source: CONTRACT, "What MQ's texts become", 8.


_LISTS: Final = ("CLUSNL", "REPOSNL")
_SHARED: Final = ("CLUSTER", "REPOS", *_LISTS)


def without_use(base: TextState, states: Sequence[TextState]) -> Iterator[Reject]:
    """Name lists that a text defines while objects that only the snapshot has may hang on them.

    Which of them do is not known, so that such a definition moves nothing: it is a reject, like
    an ALTER of it.

    Args:
        base: what the snapshot has of the queue manager.
        states: the texts.
    """
    anew = {key for state in states for key, x in state.objects.items() if not x.implied}
    # A script's ALTER QMGR is never whole, but any REPOSNL in it was stored.
    is_current = any(
        INCOMPLETE not in x.attributes for x in base.objects.values() if x.kind == "channel"
    )
    unknown = (
        x
        for key, x in base.objects.items()
        if key not in anew
        and INCOMPLETE in x.attributes
        and not (x.kind == "qmgr" and is_current)
        and not any(PREFIX + name in x.attributes for name in _LISTS)
    )
    clusters = [set(_clusters(x, base)) for x in unknown]
    used = {name for kind, name in base.objects if kind == "namelist"}
    used |= {x for state in states for x in _lists_used(state)}
    used |= {x for state in states for script in state.open for x in _lists_named(script)}
    for state in states:
        for namelist in state.objects.values():
            names = _names(namelist)
            if names and namelist.name not in used and any(x and x != names for x in clusters):
                reason = (
                    f"the snapshot has no namelists, so changing {namelist.name} has no effect. "
                    f"Set CLUSNL({namelist.name}) or REPOSNL({namelist.name}) again on each "
                    "object that uses it."
                )
                yield Reject(state.source, namelist.line, f"NAMELIST({namelist.name})", reason)


def _names(definition: Definition) -> set[str]:
    """What a name list says that is defined, and not only shown."""
    if definition.kind != "namelist" or definition.shown:
        return set()
    return set(cook_list(definition.attributes.get("NAMES", ""))) - {""}


def _clusters(definition: Definition, base: TextState) -> list[str]:
    """The clusters of an object of the snapshot."""
    clusters: list[str] = []
    for keyword in _SHARED:
        value = definition.attributes.get(keyword, "")
        listed = base.objects.get(("namelist", value)) if keyword in _LISTS else None
        clusters += cook_list(listed.attributes["NAMES"]) if listed else [value] if value else []
    return clusters


def _lists_used(state: TextState) -> Iterator[str]:
    """The name lists that a text's definitions, and its SUSPEND and RESUME, name."""
    for definition in state.objects.values():
        yield from (definition.attributes[x] for x in _LISTS if x in definition.attributes)
    yield from (name for keyword, name in state.suspensions if keyword in _LISTS)


def _lists_named(script: Script) -> Iterator[str]:
    """The name lists that a command about an object of another text names."""
    try:
        attributes = parse(script.text, lenient=True).attributes
    except PieceRefusedError:
        return
    yield from (attributes[x] for x in _LISTS if x in attributes)


# MERGED qmgr_update:
# What texts of one queue manager make of the rows that a snapshot has of it: pure Python.
#
# A text tells a row whole (a DEFINE), in part (a DISPLAY) or changes it (an ALTER, a SUSPEND). What
# it does not tell stays as it was; of two tellings the one with the newer ALTDATE or CLUSDATE
# counts, and where MQ does not tell both, the one that is ingested later.
#
# What a queue manager's DISPLAY shows of its own objects comes before their definitions (SEMANTICS,
# S2), and often it shows a few attributes alone: what it leaves open has the definition's value,
# and
# what a later text changes of the definition is changed there as well.
#
# Source: CONTRACT, "What MQ's texts become", 1, 6, 8 and 9.


_EARLIER: Final = "\0earlier"
"""Source of definitions that come of the snapshot's rows; no file can have this name."""

_IDENTITY: Final = frozenset({c.QMID, c.QSGNAME, c.UNIFORM_CLUSTER})
_KINDS: Final = {table: x.kind for table, x in OBJECT_TABLES.items()}
UNCOUNTED: Final = ("captures", TABLE)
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

    rows: dict[Key, Row]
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


def _take_all(
    settled: SettledRows, qmgr: str, rows: Sequence[SourcedRow], *, merging: bool
) -> None:
    # Definitions first: what these texts display of the same objects is no older.
    for row in sorted(rows, key=lambda x: is_displayed(x.values)):
        settled.count(row.table)
        for key, targeted in _aimed_at(settled, row):
            stated = _take(settled, row, key, targeted)
            if not (merging or is_newer(settled.rows.get(own_key(key, qmgr), {}), row.stamp)):
                supersede(settled.rows, key, stated, own_key(key, qmgr))


def _forget_outdated(settled: SettledRows, qmgr: str, rows: Sequence[SourcedRow]) -> None:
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


def _forget_unlisted(settled: SettledRows, rows: Sequence[SourcedRow]) -> None:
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
) -> tuple[list[SourcedRow], dict[Key, SourcedRow], list[Reject]]:
    """Rows of the texts, earlier definitions after the texts' commands, and what was refused."""
    rows, rejects = rows_of([base, *states])
    fresh = [row for row in rows if row.file != _EARLIER]
    after = {key_of(x.table, x.values): x for x in rows if x.file == _EARLIER}
    return fresh, after, [x for x in rejects if x.file != _EARLIER]


def _before(base: TextState) -> dict[Key, SourcedRow]:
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
    before: Mapping[Key, SourcedRow],
    after: Mapping[Key, SourcedRow],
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


def _new_of(before: SourcedRow | None, after: SourcedRow) -> Row:
    """The attributes that commands changed."""
    old = {} if before is None else before.values
    return {x: value for x, value in after.values.items() if x not in old or old[x] != value}


def _place(row: SourcedRow, key: Key, places: Mapping[tuple[str, str], str]) -> str | None:
    """Where a text changes a definition."""
    if row.table not in _KINDS:
        return places.get(key[2:])
    kind, name = _KINDS[row.table], _object_name(key)
    return places.get((kind, name)) or places.get(("cluster", str(row.values.get(c.CLUSTER))))


def _with_remote(
    fresh: Sequence[SourcedRow], settled: SettledRows, owners: Mapping[str, Iterable[str]]
) -> list[SourcedRow]:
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
    helpers = [SourcedRow(table, dict(values), _EARLIER, 0) for values in known]
    return list(with_remote([*fresh, *helpers]))[: len(fresh)]


def _aimed_at(settled: SettledRows, row: SourcedRow) -> list[tuple[Key, Row]]:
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


def _take(settled: SettledRows, row: SourcedRow, key: Key, values: Row) -> Row:
    """Take a row in: whole, or what it tells of one that is there; give what it told."""
    old = settled.rows.get(key)
    if old is not None:
        if is_newer(old, row.stamp):
            return {}
        is_assumed = (old.get(c.SOURCE) or "").endswith(OUTSIDE_FILTER)
        old = None if is_assumed else as_displayed(row.table, old)
    settled.stated_keys.add(key)
    if row.table == TABLE and old and row.partial:
        values = overlaid(old, values)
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


def _read_from(row: SourcedRow, values: Row) -> str:
    """The source of a row that a text tells."""
    is_placed = row.knows(c.CLUSTER) or values.get(c.CLUSTER) != ""
    return f"{row.file}:{row.line}" + ("" if is_placed else NOT_PLACED)


def _source(old: Row, stated: Row) -> str | None:
    """Where a row was read from of which nothing new is told; else None."""
    same = all(old.get(column) == value for column, value in stated.items())
    source: str | None = old.get(c.SOURCE)
    is_open = c.CLUSTER in stated and (source or "").endswith(NOT_PLACED)
    return source if same and not is_shown(source) and not is_open else None


def _stated_columns(row: SourcedRow, values: Row) -> frozenset[str] | None:
    """The columns that a row tells; None = all.

    ALTER QMGR says what it changes, and DISPLAY CLUSQMGR the QMID alone. What a dump leaves out
    has MQ's default, but for the names that no command sets.
    """
    if row.table != "queue_managers":
        return row.known()
    stated = frozenset(column for column, value in values.items() if value is not None)
    return stated | (values.keys() - _IDENTITY) if row.known() is None else stated
