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
from clwl_spark.snapshots.default_view import NOT_PLACED, OUTSIDE_FILTER, is_from_repository
from clwl_spark.snapshots.qmgr_rows import as_displayed
from clwl_spark.snapshots.snapshot import is_in
from clwl_spark.tables import CAPTURES, CLUSTER_CHANNELS, DEFINITIONS, QUEUES, TABLES, TOPICS
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import join_names

STALE_CACHE: Final = "STALE_CACHE"
WORKLOAD: Final = (c.CLWLRANK, c.CLWLPRTY, c.CLWLWGHT, c.NETPRTY)
_TO_CONNECT: Final = (c.CONNAME, c.SSLCIPH)
_COMPARED: Final = {
    QUEUES.name: (c.PUT_ENABLED, c.CLWLRANK, c.CLWLPRTY, c.DEFBIND),
    CLUSTER_CHANNELS.name: (*WORKLOAD, c.SUSPENDED, *_TO_CONNECT),
    TOPICS.name: (c.TOPICSTR, c.CLROUTE, c.PUB_ENABLED, c.PUB_SCOPE, c.SUB_SCOPE),
}
_DISPLAYED_BY: Final = {"queue": "QCLUSTER", "channel": "CLUSQMGR", "topic": "TCLUSTER"}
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
    def is_newer(self) -> bool:
        """Whether its values arrived after the definition was altered, so the files may be old."""
        altered, received = (x.get(c.ALTERED) or "" for x in (self.defined, self.cached))
        return bool(self.columns) and "" < altered < received

    @property
    def affects_connecting(self) -> bool:
        """Whether the holder calls another address, cipher or channel than the owner offers."""
        return self.kind == "channel" and (not self.columns or self.columns[-1] in _TO_CONNECT)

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
        records = (x for table in _COMPARED for x in _compare_table(network, table))
        for x in sorted(records, key=lambda x: (x.holder, x.host, x.name, x.cached[c.CLUSTER])):
            found[x.holder].append(x)
        return {**found}

    snapshot = network.snapshot.last_to_edit(*_COMPARED, DEFINITIONS.name, CAPTURES.name)
    return snapshot.memo.get("stale records", find)


def deleted_objects(network: Network, kind: str) -> list[StaleRecord]:
    """Return the records, in all caches, of queues or topics that their owners no longer have."""
    records = (x for own in stale_records(network).values() for x in own)
    return network.snapshot.memo.get(
        ("deleted", kind), lambda: [x for x in records if x.kind == kind and not x.defined]
    )


def stale_columns(network: Network, hop: Hop) -> set[tuple[str, str]]:
    """Return (host, attribute) of the outdated values by which a hop is routed."""
    records = stale_records(network).get(hop.place.qmgr, ())
    return {(x.host, y) for x in records if not x.is_newer and x.concerns(hop) for y in x.columns}


def stale_inhibition(put: PlannedPut, step: str, name: str) -> StaleRecord | None:
    """Return the record whose outdated PUT(DISABLED) or PUB(DISABLED) fails a put, if any."""
    hosts = None
    if (step, put.reason) == (FailedStep.CHOICE, Reason.CLUSTER_PUT_INHIBITED):
        name = put.named_qmgr if put.plan[c.KIND] == PlanKind.QMGR else put.name
        hosts = {x[c.DEST_QMGR] for x in put.candidates if not x[c.PUT_ENABLED]}
    elif step != FailedStep.TOPIC:
        return None
    column = c.PUB_ENABLED if put.is_publication or hosts is None else c.PUT_ENABLED
    for x in stale_records(Network(put.index)).get(put.qmgr, ()):
        is_used = x.name == name and x.host != x.holder and (hosts is None or x.host in hosts)
        if is_used and column in x.columns and x.cached[column] is False and not x.is_newer:
            return x
    return None


def _compare_table(network: Network, table: str) -> Iterator[StaleRecord]:
    """Yield a table's stale records. Most caches agree, so equal records are compared only once."""
    snapshot, kind = network.snapshot, OBJECT_TABLES[table].kind

    def is_cached(col: Any) -> Any:  # noqa: ANN401
        return (col(c.OBSERVER) != DEFAULT_OBSERVER) & (col(c.CLUSTER) != "")

    columns = (c.QMGR, kind, c.CLUSTER, *_COMPARED[table])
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
        columns = tuple(x for x in _COMPARED[table] if _differs(network, table, x, cached, row))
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


def _differs(network: Network, table: str, column: str, cached: Row, row: Row) -> bool:
    """Return whether both sides show an attribute, with different values."""
    seen, actual = cached[column], effective_value(table, column, row[column])
    if seen is None or seen == actual:
        return False
    if column in _TO_CONNECT:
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
