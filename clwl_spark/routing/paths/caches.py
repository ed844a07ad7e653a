"""Compare the records in queue managers' cluster caches with their owners' definitions.

An attribute is compared only if the cache displayed it and the owner's files show it.

Source: SEMANTICS 11, "Stale cluster caches".
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from operator import attrgetter
from typing import Any, Final

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import KEYWORDS, OBJECT_TABLES, effective_value
from clwl_spark.mq.syntax import addresses_without_default_port
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, FailedStep, Reason
from clwl_spark.routing.paths.model import ChannelAnswer, Hop, Obstacle
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import PlannedPut, chosen_name, topic_string
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.default_view import (
    COMPARED,
    NOT_PLACED,
    OUTSIDE_FILTER,
    TO_CONNECT,
    cached_columns,
    is_from_repository,
)
from clwl_spark.snapshots.qmgr_rows import as_displayed
from clwl_spark.snapshots.snapshot import is_in
from clwl_spark.tables import CAPTURES, DEFINITIONS, TABLES
from clwl_spark.tables import columns as c

STALE_CACHE: Final = "STALE_CACHE"
DISPLAYED_BY: Final = {"queue": "QCLUSTER", "channel": "CLUSQMGR", "topic": "TCLUSTER"}
_AT_OWN_QUEUE: Final = (
    FailedStep.LOCAL_QUEUE,
    FailedStep.ALIAS,
    FailedStep.REMOTE_QUEUE,
    FailedStep.QMGR_ALIAS,
)
_ADDRESS: Final = re.compile(r"[\w.:-]+(\(\d+\))?")


@dataclass(frozen=True, slots=True)
class StaleRecord:
    """A record in one queue manager's cluster cache that differs from its object.

    Attributes:
        cached: the record's row.
        defined: the owner's row; empty if the owner does not have the object.
        columns: the attributes that differ; none if the object has left the record's cluster.
    """

    table: str
    cached: Row
    defined: Row
    columns: tuple[str, ...]

    @property
    def holder(self) -> str:
        """The queue manager whose cache has the record."""
        return str(self.cached[c.OBSERVER])

    @property
    def host(self) -> str:
        """The queue manager that owns the object."""
        return str(self.cached[c.QMGR])

    @property
    def kind(self) -> str:
        """The kind of object: queue, channel or topic."""
        return OBJECT_TABLES[self.table].kind

    @property
    def name(self) -> str:
        return str(self.cached[self.kind])

    @property
    def key(self) -> tuple[str, str, str]:
        """The object's queue manager, kind and name."""
        return self.host, self.kind, self.name

    @property
    def is_newer(self) -> bool:
        """Whether its values arrived after the definition was altered, so the files may be old."""
        altered = self.defined.get(c.ALTERED)
        received = self.cached.get(c.ALTERED)
        return bool(self.columns and altered and received and altered < received)

    @property
    def affects_connecting(self) -> bool:
        """Whether the holder calls another address, cipher or channel than the owner offers."""
        if self.kind != "channel":
            return False
        has_left_cluster = not self.columns
        return has_left_cluster or any(column in TO_CONNECT for column in self.columns)

    def values(self, row: Row) -> str:
        """Format the differing attributes of the cached or the defined row as MQSC."""
        columns = self.columns or (c.CLUSTER,)
        return " ".join(_parameter(self.table, column, row.get(column)) for column in columns)

    @property
    def text(self) -> str:
        """What differs, as a clause."""
        actual = f"has {self.values(self.defined)}" if self.defined else "does not define it"
        if not self.defined and self.kind == "channel":
            actual += " in any cluster"
        return (
            f"the cluster cache of {self.holder} lists {self.kind} {self.name} on {self.host} with "
            f"{self.values(self.cached)}, but {self.host} {actual}"
        )

    @property
    def confirm(self) -> str:
        name = self.host if self.kind == "channel" else self.name
        return f"{commands.display(DISPLAYED_BY[self.kind], name, 'ALL')} on {self.holder}"

    @property
    def fix(self) -> str:
        refresh = commands.command("REFRESH", "CLUSTER", self.cached[c.CLUSTER])
        return (
            f"check that the files of {join_names({self.holder, self.host})} are current, and that "
            "the channels to and from the full repositories run. If the difference remains, run "
            f"{commands.with_warning(refresh)} on {self.holder}, or on {self.host} if the full "
            "repositories have the wrong record too"
        )

    @property
    def obstacle(self) -> Obstacle:
        """The record as the root cause of an ending."""
        return Obstacle(
            ChannelAnswer.UNKNOWN,
            STALE_CACHE,
            self.holder,
            self.name,
            self.text,
            self.fix,
            self.confirm,
        )

    def covers(self, string: str) -> bool:
        """Return whether a topic's cached or defined TOPICSTR is at or above a topic string."""
        roots = (row[c.TOPICSTR] for row in (self.cached, self.defined) if row)
        return any(not root or f"{string}/".startswith(f"{root}/") for root in roots)

    def concerns(self, hop: Hop | PlannedPut) -> bool:
        """Return whether the holder uses the record to route one of its puts."""
        if self.kind == "topic":
            string = topic_string(hop.plan)
            return string is not None and self.covers(string)
        to_host = [candidate for candidate in hop.candidates if candidate[c.DEST_QMGR] == self.host]
        if self.kind == "channel":
            return any(candidate[c.CHANNEL] == self.name for candidate in to_host)
        return bool(to_host) and chosen_name(hop.plan) == self.name


def _parameter(table: str, column: str, value: object) -> str:
    if column == c.SUSPENDED:
        return f"SUSPEND({'YES' if value else 'NO'})"
    keyword = KEYWORDS[table].get(column, "CLUSTER")
    effective = effective_value(table, column, value)
    return commands.parameter(keyword, "ASPARENT" if effective is None else effective)


def stale_records(network: Network) -> Mapping[str, Sequence[StaleRecord]]:
    def find() -> dict[str, list[StaleRecord]]:
        records = [record for table in COMPARED for record in _compare_table(network, table)]
        records.sort(
            key=lambda record: (record.holder, record.host, record.name, record.cached[c.CLUSTER])
        )
        return group_by(records, attrgetter("holder"))

    # Edited copies of a snapshot share the result, unless they edit one of these tables.
    snapshot = network.snapshot.last_to_edit(*COMPARED, DEFINITIONS.name, CAPTURES.name)
    return snapshot.memo.get("stale records", find)


def adopted_records(network: Network) -> list[StaleRecord]:
    """Return the full repositories' records whose values replaced defaults in a definition."""

    def is_adopted(record: StaleRecord) -> bool:
        definition = default_row(network, record.table, record.cached)
        return not cached_columns(definition).isdisjoint(record.columns)

    def find() -> list[StaleRecord]:
        records = chain.from_iterable(stale_records(network).values())
        return [record for record in records if is_adopted(record)]

    return network.snapshot.memo.get("adopted records", find)


def records_used_by(network: Network, qmgr: str) -> list[StaleRecord]:
    """Return a queue manager's own stale records, and the repositories' that it falls back on."""
    own = stale_records(network).get(qmgr, ())
    adopted = [
        record for record in adopted_records(network) if not _has_own_values(network, qmgr, record)
    ]
    return [*own, *adopted]


def _has_own_values(network: Network, qmgr: str, record: StaleRecord) -> bool:
    if record.kind == "queue" and record.host == qmgr:
        return True
    table = TABLES[record.table]
    for row in network.snapshot.lookup(table, record.kind, [record.name], observer=qmgr):
        if row[c.OBSERVER] == qmgr and row[c.QMGR] == record.host:
            displayed = as_displayed(record.table, row)
            if any(displayed[column] is not None for column in record.columns):
                return True
    return False


def deleted_objects(network: Network, kind: str) -> list[StaleRecord]:
    """Return the records, in all caches, of queues or topics that their owners no longer have."""
    records = chain.from_iterable(stale_records(network).values())
    return network.snapshot.memo.get(
        ("deleted", kind),
        lambda: [record for record in records if record.kind == kind and not record.defined],
    )


def stale_columns(network: Network, hop: Hop) -> set[tuple[str, str]]:
    """Return (host, attribute) of the outdated values by which a hop is routed."""
    return {
        (record.host, column)
        for record in records_used_by(network, hop.place.qmgr)
        if not record.is_newer and record.concerns(hop)
        for column in record.columns
    }


def stale_inhibition(put: PlannedPut, step: str, name: str) -> StaleRecord | None:
    """Return the record whose outdated PUT(DISABLED) or PUB(DISABLED) fails a put, if any."""
    column = c.PUB_ENABLED if put.is_publication else c.PUT_ENABLED
    if step == FailedStep.CHOICE and put.reason == Reason.CLUSTER_PUT_INHIBITED:
        hosts = {row[c.DEST_QMGR] for row in put.candidates if not row[c.PUT_ENABLED]}
        name = chosen_name(put.plan)
    elif step in _AT_OWN_QUEUE and put.reason == Reason.PUT_INHIBITED:
        hosts = {put.qmgr}
    elif step == FailedStep.TOPIC:
        return next(_outdated_inhibitions(put, name, c.PUB_ENABLED), None)
    else:
        return None
    records = _outdated_inhibitions(put, name, column)
    return next((record for record in records if record.host in hosts), None)


def _outdated_inhibitions(put: PlannedPut, name: str, column: str) -> Iterator[StaleRecord]:
    for record in records_used_by(Network(put.index), put.qmgr):
        is_outdated = record.name == name and record.host != record.holder and not record.is_newer
        if is_outdated and column in record.columns and record.cached[column] is False:
            yield record


def _is_cached(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
    return (col(c.OBSERVER) != DEFAULT_OBSERVER) & (col(c.CLUSTER) != "")


def _compare_table(network: Network, table: str) -> Iterator[StaleRecord]:
    kind = OBJECT_TABLES[table].kind
    suspects = _names_that_may_be_stale(network, table)
    if not suspects:
        return
    rows = network.snapshot.select(table, lambda col: _is_cached(col) & is_in(col(kind), suspects))
    for row in rows.to_pylist():
        if (row[c.SOURCE] or "").endswith(OUTSIDE_FILTER):
            continue  # The row was assumed, and not displayed.
        if record := _compare(network, table, as_displayed(table, row)):
            yield record


def _names_that_may_be_stale(network: Network, table: str) -> set[str]:
    # Most caches agree, so equal records are compared only once, whoever holds them.
    snapshot = network.snapshot
    kind = OBJECT_TABLES[table].kind
    columns = (c.QMGR, kind, c.CLUSTER, *COMPARED[table])
    distinct = snapshot.distinct(table, columns, _is_cached)
    versions = [dict(zip(columns, values, strict=True)) for values in distinct]
    # Each lookup scans a table, so fill the cache for all names at once.
    names = {version[kind] for version in versions}
    for observer in (None, DEFAULT_OBSERVER):
        snapshot.lookup(TABLES[table], kind, names, observer=observer)

    suspects = set()
    for version in versions:
        in_other_cache = version | {c.OBSERVER: ""}
        in_owners_cache = version | {c.OBSERVER: version[c.QMGR]}
        if _compare(network, table, in_other_cache) or _compare(network, table, in_owners_cache):
            suspects.add(version[kind])
    return suspects


def _compare(network: Network, table: str, cached: Row) -> StaleRecord | None:
    host = cached[c.QMGR]
    kind = OBJECT_TABLES[table].kind
    is_owners_record = cached[c.OBSERVER] == host
    if is_owners_record and kind != "queue":
        return None
    # An owner's own record can be compared only with its definition.
    observer = DEFAULT_OBSERVER if is_owners_record else None
    namesakes = network.snapshot.lookup(TABLES[table], kind, [cached[kind]], observer=observer)
    on_host = [row for row in namesakes if row[c.QMGR] == host]
    from_owner = [row for row in on_host if not is_from_repository(row[c.SOURCE])]

    for row in from_owner:
        if row[c.CLUSTER] == cached[c.CLUSTER]:
            defined = _as_owner_states(network, table, row)
            differing = tuple(
                name for name in COMPARED[table] if _differs(network, table, name, cached, defined)
            )
            return StaleRecord(table, cached, defined, differing) if differing else None
    if is_owners_record:
        return None
    if from_owner:
        has_left = _shows_its_clusters(network, kind, from_owner[0])
        return StaleRecord(table, cached, from_owner[0], columns=()) if has_left else None
    is_deleted = _is_deleted(network, kind, host, cached[kind], is_listed=bool(on_host))
    return StaleRecord(table, cached, defined={}, columns=()) if is_deleted else None


def _shows_its_clusters(network: Network, kind: str, row: Row) -> bool:
    """Return whether an owner's row proves which clusters its object is in."""
    host = row[c.QMGR]
    name = row[kind]
    # A DISPLAY of CLUSTER without CLUSNL does not show that an object is in no cluster.
    is_placed = (
        row[c.CLUSTER] or network.attribute(host, kind, name, "CLUSNL") == "" or kind == "topic"
    )
    is_defined = row[c.OBSERVER] == DEFAULT_OBSERVER or network.is_whole(host, kind, name)
    return bool(is_placed) and is_defined and not (row[c.SOURCE] or "").endswith(NOT_PLACED)


def _is_deleted(network: Network, kind: str, host: str, name: str, *, is_listed: bool) -> bool:
    """Return whether an owner's files prove that it lacks a cluster object that they omit.

    `is_listed` means that the default view has the object anyway, from a full repository.
    """
    if kind == "channel":
        # A CLUSRCVR has no row if it is in no cluster, or if its cluster was not displayed.
        if name in network.definitions(host, kind):
            return network.is_whole(host, kind, name)
        return bool(network.captured(host, "CHANNEL"))
    if is_listed:
        return False
    is_scripted = kind == "queue" and network.is_scripted(host)
    return is_scripted or bool(network.captured(host, kind.upper()))


def default_row(network: Network, table: str, row: Row) -> Row:
    """Return the default view's row of the same object and cluster; empty if it has none."""
    kind = OBJECT_TABLES[table].kind
    namesakes = network.snapshot.lookup(TABLES[table], kind, [row[kind]], observer=DEFAULT_OBSERVER)
    for namesake in namesakes:
        if namesake[c.QMGR] == row[c.QMGR] and namesake[c.CLUSTER] == row[c.CLUSTER]:
            return namesake
    return {}


def _as_owner_states(network: Network, table: str, row: Row) -> Row:
    """Return an owner's row with MQ's defaults in place of the values taken from a repository."""
    displayed = {} if row[c.OBSERVER] == DEFAULT_OBSERVER else as_displayed(table, row)
    from_repository = cached_columns(default_row(network, table, row))
    omitted = [column for column in from_repository if displayed.get(column) is None]
    return row | {column: effective_value(table, column, None) for column in omitted}


def _differs(network: Network, table: str, column: str, cached: Row, defined: Row) -> bool:
    if cached[column] is None or cached[column] == effective_value(table, column, defined[column]):
        return False
    if column in TO_CONNECT:
        return _connects_differently(network, column, cached, defined)
    return _owner_shows(network, table, column, defined)


def _connects_differently(network: Network, column: str, cached: Row, defined: Row) -> bool:
    if network.snapshot.qmgr(cached[c.OBSERVER]).get(c.CHADEXIT):
        return False  # An auto-definition exit can change these on purpose.
    if column == c.SSLCIPH:
        return network.cipher(defined) not in (None, cached[column].upper())
    called = addresses_without_default_port(cached[column])
    offered = addresses_without_default_port(defined[column])
    # MQ fills in a blank host, so only literal addresses can be compared.
    is_literal = all(_ADDRESS.fullmatch(address) for address in (*called, *offered))
    return bool(called and offered) and is_literal and called != offered


def _owner_shows(network: Network, table: str, column: str, row: Row) -> bool:
    kind = OBJECT_TABLES[table].kind
    if column == c.SUSPENDED:
        # No definition states SUSPEND, so only the owner's own display of it counts.
        if row[c.OBSERVER] == DEFAULT_OBSERVER:
            return False
    elif not row[c.SOURCE] or network.is_whole(row[c.QMGR], kind, row[kind]):
        return True
    # A lookup fills in defaults, which hides whether a partial DISPLAY showed the value.
    stored = network.snapshot.select(
        table,
        lambda col: (
            (col(kind) == row[kind])
            & (col(c.QMGR) == row[c.QMGR])
            & (col(c.OBSERVER) == row[c.OBSERVER])
        ),
    )
    return bool(stored[column].null_count < stored.num_rows)
