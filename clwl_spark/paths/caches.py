"""Compare the records in queue managers' cluster caches with their owners' definitions.

An attribute is compared only if the cache displayed it and the owner's files show it.

Source: SEMANTICS 11, "Stale cluster caches".
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import KEYWORDS, OBJECT_TABLES, effective_value
from clwl_spark.mq.syntax import addresses_without_default_port
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, FailedStep, PlanKind, Reason
from clwl_spark.paths.model import ChannelAnswer, Hop, Obstacle
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import PlannedPut, topic_string
from clwl_spark.rows import Row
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
from clwl_spark.text.lists import join_names

STALE_CACHE: Final = "STALE_CACHE"
_DISPLAYED_BY: Final = {"queue": "QCLUSTER", "channel": "CLUSQMGR", "topic": "TCLUSTER"}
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
        altered, received = (x.get(c.ALTERED) or "" for x in (self.defined, self.cached))
        return bool(self.columns) and "" < altered < received

    @property
    def affects_connecting(self) -> bool:
        """Whether the holder calls another address, cipher or channel than the owner offers."""
        return self.kind == "channel" and (not self.columns or self.columns[-1] in TO_CONNECT)

    def values(self, row: Row) -> str:
        """Format the differing attributes of the cached or the defined row as MQSC."""
        return " ".join(_parameter(self.table, x, row.get(x)) for x in self.columns or [c.CLUSTER])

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
        """The command that displays the record, and where to run it."""
        name = self.host if self.kind == "channel" else self.name
        return f"{commands.display(_DISPLAYED_BY[self.kind], name, 'ALL')} on {self.holder}"

    @property
    def fix(self) -> str:
        """How to bring the record up to date."""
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
        about = (self.holder, self.name, self.text, self.fix, self.confirm)
        return Obstacle(ChannelAnswer.UNKNOWN, STALE_CACHE, *about)

    def covers(self, string: str) -> bool:
        """Return whether a topic's cached or defined TOPICSTR is at or above a topic string."""
        roots = (x[c.TOPICSTR] for x in (self.cached, self.defined) if x)
        return any(not x or f"{string}/".startswith(f"{x}/") for x in roots)

    def concerns(self, hop: Hop | PlannedPut) -> bool:
        """Return whether the holder uses the record to route one of its puts."""
        string = topic_string(hop.plan)
        if self.kind == "topic":
            return string is not None and self.covers(string)
        opened = hop.plan[
            c.RESOLVED_QMGR if hop.plan[c.KIND] == PlanKind.QMGR else c.RESOLVED_OBJECT
        ]
        return any(
            (self.host, self.name)
            == (x[c.DEST_QMGR], x[c.CHANNEL] if self.kind == "channel" else opened)
            for x in hop.candidates
        )


def _parameter(table: str, column: str, value: object) -> str:
    if column == c.SUSPENDED:
        return f"SUSPEND({'YES' if value else 'NO'})"
    keyword, value = KEYWORDS[table].get(column, "CLUSTER"), effective_value(table, column, value)
    return commands.parameter(keyword, "ASPARENT" if value is None else value)


def stale_records(network: Network) -> Mapping[str, Sequence[StaleRecord]]:
    """Return a snapshot's stale records, by the queue manager that holds them."""

    def find() -> dict[str, list[StaleRecord]]:
        found = defaultdict(list)
        records = (x for table in COMPARED for x in _compare_table(network, table))
        for x in sorted(records, key=lambda x: (x.holder, x.host, x.name, x.cached[c.CLUSTER])):
            found[x.holder].append(x)
        return {**found}

    snapshot = network.snapshot.last_to_edit(*COMPARED, DEFINITIONS.name, CAPTURES.name)
    return snapshot.memo.get("stale records", find)


def adopted_records(network: Network) -> list[StaleRecord]:
    """Return the full repositories' records whose values replaced defaults in a definition."""
    return network.snapshot.memo.get(
        "adopted records",
        lambda: [
            x
            for own in stale_records(network).values()
            for x in own
            if cached_columns(default_row(network, x.table, x.cached)).intersection(x.columns)
        ],
    )


def records_used_by(network: Network, qmgr: str) -> list[StaleRecord]:
    """Return a queue manager's own stale records, and the repositories' that it falls back on."""
    records, adopted, snapshot = stale_records(network), adopted_records(network), network.snapshot

    def has_own(x: StaleRecord) -> bool:
        if (x.kind, x.host) == ("queue", qmgr):
            return True
        rows = snapshot.lookup(TABLES[x.table], x.kind, [x.name], observer=qmgr)
        shown = (
            as_displayed(x.table, y) for y in rows if (y[c.OBSERVER], y[c.QMGR]) == (qmgr, x.host)
        )
        return any(y[z] is not None for y in shown for z in x.columns)

    return [*records.get(qmgr, ()), *(x for x in adopted if not has_own(x))]


def deleted_objects(network: Network, kind: str) -> list[StaleRecord]:
    """Return the records, in all caches, of queues or topics that their owners no longer have."""
    records = (x for own in stale_records(network).values() for x in own)
    return network.snapshot.memo.get(
        ("deleted", kind), lambda: [x for x in records if x.kind == kind and not x.defined]
    )


def stale_columns(network: Network, hop: Hop) -> set[tuple[str, str]]:
    """Return (host, attribute) of the outdated values by which a hop is routed."""
    records = records_used_by(network, hop.place.qmgr)
    return {(x.host, y) for x in records if not x.is_newer and x.concerns(hop) for y in x.columns}


def stale_inhibition(put: PlannedPut, step: str, name: str) -> StaleRecord | None:
    """Return the record whose outdated PUT(DISABLED) or PUB(DISABLED) fails a put, if any."""
    hosts = None
    if (step, put.reason) == (FailedStep.CHOICE, Reason.CLUSTER_PUT_INHIBITED):
        name = put.named_qmgr if put.plan[c.KIND] == PlanKind.QMGR else put.name
        hosts = {x[c.DEST_QMGR] for x in put.candidates if not x[c.PUT_ENABLED]}
    elif step in _AT_OWN_QUEUE and put.reason == Reason.PUT_INHIBITED:
        hosts = {put.qmgr}
    elif step != FailedStep.TOPIC:
        return None
    column = c.PUB_ENABLED if put.is_publication or hosts is None else c.PUT_ENABLED
    for x in records_used_by(Network(put.index), put.qmgr):
        is_used = x.name == name and x.host != x.holder and (hosts is None or x.host in hosts)
        if is_used and column in x.columns and x.cached[column] is False and not x.is_newer:
            return x
    return None


def _compare_table(network: Network, table: str) -> Iterator[StaleRecord]:
    """Yield a table's stale records. Most caches agree, so equal records are compared only once."""
    snapshot, kind = network.snapshot, OBJECT_TABLES[table].kind

    def is_cached(col: Any) -> Any:  # noqa: ANN401
        return (col(c.OBSERVER) != DEFAULT_OBSERVER) & (col(c.CLUSTER) != "")

    columns = (c.QMGR, kind, c.CLUSTER, *COMPARED[table])
    versions = [
        dict(zip(columns, x, strict=True)) for x in snapshot.distinct(table, columns, is_cached)
    ]
    for observer in (None, DEFAULT_OBSERVER):
        snapshot.lookup(TABLES[table], kind, {x[kind] for x in versions}, observer=observer)
    suspects = {
        x[kind]
        for x in versions
        if any(_compare(network, table, x | {c.OBSERVER: y}) for y in ("", x[c.QMGR]))
    }
    if not suspects:
        return
    for row in snapshot.select(
        table, lambda col: is_cached(col) & is_in(col(kind), suspects)
    ).to_pylist():
        is_assumed = (row[c.SOURCE] or "").endswith(OUTSIDE_FILTER)
        if not is_assumed and (found := _compare(network, table, as_displayed(table, row))):
            yield found


def _compare(network: Network, table: str, cached: Row) -> StaleRecord | None:
    """Compare one record with what its owner displays or defines."""
    host, kind = cached[c.QMGR], OBJECT_TABLES[table].kind
    is_own = cached[c.OBSERVER] == host
    if is_own and kind != "queue":
        return None
    named = network.snapshot.lookup(
        TABLES[table], kind, [cached[kind]], observer=DEFAULT_OBSERVER if is_own else None
    )
    listed = [x for x in named if x[c.QMGR] == host]
    rows = [x for x in listed if not is_from_repository(x[c.SOURCE])]
    if row := next((x for x in rows if x[c.CLUSTER] == cached[c.CLUSTER]), None):
        row = _as_owner_states(network, table, row)
        columns = tuple(x for x in COMPARED[table] if _differs(network, table, x, cached, row))
        return StaleRecord(table, cached, row, columns) if columns else None
    if is_own:
        return None
    if rows:
        # A DISPLAY of CLUSTER without CLUSNL does not show that an object is in no cluster.
        is_placed = (
            rows[0][c.CLUSTER]
            or network.attribute(host, kind, cached[kind], "CLUSNL") == ""
            or kind == "topic"
        )
        is_defined = rows[0][c.OBSERVER] == DEFAULT_OBSERVER or network.is_whole(
            host, kind, cached[kind]
        )
        is_known = is_placed and is_defined and not (rows[0][c.SOURCE] or "").endswith(NOT_PLACED)
        return StaleRecord(table, cached, rows[0], ()) if is_known else None
    if kind == "channel":
        # A CLUSRCVR has no row if it is in no cluster, or if its cluster was not displayed.
        is_shown = cached[kind] in network.definitions(host, kind)
        is_gone = (
            network.is_whole(host, kind, cached[kind])
            if is_shown
            else network.captured(host, "CHANNEL")
        )
    else:
        is_scripted = kind == "queue" and network.is_scripted(host)
        is_gone = not listed and (is_scripted or network.captured(host, kind.upper()))
    return StaleRecord(table, cached, {}, ()) if is_gone else None


def default_row(network: Network, table: str, row: Row) -> Row:
    """Return the default view's row of the same object and cluster; empty if it has none."""
    kind = OBJECT_TABLES[table].kind
    named = network.snapshot.lookup(TABLES[table], kind, [row[kind]], observer=DEFAULT_OBSERVER)
    own = (x for x in named if (x[c.QMGR], x[c.CLUSTER]) == (row[c.QMGR], row[c.CLUSTER]))
    return next(own, {})


def _as_owner_states(network: Network, table: str, row: Row) -> Row:
    """Return an owner's row with MQ's defaults in place of the values taken from a repository."""
    shown = {} if row[c.OBSERVER] == DEFAULT_OBSERVER else as_displayed(table, row)
    omitted = (x for x in cached_columns(default_row(network, table, row)) if shown.get(x) is None)
    return row | {x: effective_value(table, x, None) for x in omitted}


def _differs(network: Network, table: str, column: str, cached: Row, row: Row) -> bool:
    """Return whether both sides show an attribute, with different values."""
    seen, actual = cached[column], effective_value(table, column, row[column])
    if seen is None or seen == actual:
        return False
    if column in TO_CONNECT:
        # An auto-definition exit can change these, and MQ fills in a blank host.
        is_fixed = not network.snapshot.qmgr(cached[c.OBSERVER]).get(c.CHADEXIT)
        if column == c.SSLCIPH:
            return is_fixed and network.cipher(row) not in (None, seen.upper())
        called, offered = (addresses_without_default_port(x[column]) for x in (cached, row))
        is_literal = called and offered and all(map(_ADDRESS.fullmatch, {*called, *offered}))
        return bool(is_fixed and is_literal and called != offered)
    kind = OBJECT_TABLES[table].kind
    # No definition states SUSPEND, so only the owner's own display of it counts.
    if column == c.SUSPENDED and row[c.OBSERVER] == DEFAULT_OBSERVER:
        return False
    if column != c.SUSPENDED and (
        not row[c.SOURCE] or network.is_whole(row[c.QMGR], kind, row[kind])
    ):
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
