"""Complete MQ's records with what the snapshot at their time shows."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import cached_property
from itertools import chain
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.vocabulary import Bind, DefBind, ObjectType, PlanKind, QueueType, Reason
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import Network, cached_per_network
from clwl_spark.paths.put_plans import PutPlan
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.links.hops import OpenPaths, paths_by_snapshot
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import (
    SnapshotRef,
    lake_semantics,
    snapshot_catalog,
    timeline_starts,
)
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, QUEUES, REPEATED_PUTS, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.traffic.model import LoadFile
from clwl_spark.traffic.overlap import IDENTITY
from clwl_spark.traffic.record_files import append_rows, is_in_lake
from clwl_spark.traffic.records.trace_puts import as_messages
from clwl_spark.traffic.spool import Mask, spool_tables, table_slices, with_columns

_PUT: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.OBJECT_TYPE)
_ROWS: Final = "row_list"
_ISSUER: Final = "issuer"
_QMGR_IN_ID: Final = (4, 16)
"""The bytes of a generated message ID that name its queue manager."""
_CORRELATED: Final = "correlated"
_QMGR_IN_CONTEXT: Final = "/(?:414d5120|c3e2d840)(?P<qmgr>[0-9a-f]{24})"
"""The same in a span's correlation ID, after `AMQ ` in ASCII or `CSQ ` in EBCDIC."""
_SNAPSHOT: Final = "snapshot"
_OF_PROBES: Final = (2035, 2085)
"""The reason codes with which tools find out which SYSTEM queues they can use."""


class Completion:
    """Plans the few distinct puts whose records leave something open."""

    def __init__(self, lake: Lake) -> None:
        self._lake = lake

    def address_replies(self, file: LoadFile) -> None:
        """Name the resolved queue manager in the spans that could not reach it otherwise.

        Many servers send their replies as datagrams, so the message type does not show them all.
        """

        def addressed(puts: pa.Table) -> pa.Table:
            is_unnamed = (pc.field(c.OBJECT_QMGR) == "") & (
                pc.field(c.OBJECT_TYPE) == ObjectType.QUEUE.value
            )
            is_sent = pc.field(c.RECORDED_QMGR) != pc.field(c.QMGR)
            keeps_name = pc.field(c.RECORDED_OBJECT) == pc.field(c.OBJECT_NAME)
            is_named = self._test(puts, is_unnamed & is_sent & keeps_name, _cannot_leave)
            named = pc.if_else(is_named, puts[c.RECORDED_QMGR], puts[c.OBJECT_QMGR])
            return self._through_aliases(with_columns(puts, {c.OBJECT_QMGR: named}))

        if file.has_spans and self._refs:
            for name in file.rows.keys() & {MESSAGES.name, REPEATED_PUTS.name}:
                parts = (addressed(x) for _, x in table_slices(file.rows[name]))
                file.rows[name] = spool_tables(file.rows[name].schema, parts)

    def _through_aliases(self, puts: pa.Table) -> pa.Table:
        """Readdress the replies that resolved to a gateway through its queue manager alias."""
        named = puts[c.OBJECT_QMGR].to_numpy()
        issuer = pc.binary_slice(puts[c.MESSAGE_ID].fill_null(b""), *_QMGR_IN_ID)
        is_named = (pc.field(c.OBJECT_QMGR) != "") & (pc.field(c.OBJECT_QMGR) != pc.field(c.QMGR))
        correlated = pc.extract_regex(puts[c.RECORDED_CONTEXT], _QMGR_IN_CONTEXT).flatten()[0]
        ids = {_ISSUER: issuer, _CORRELATED: correlated}
        groups = self._distinct(with_columns(puts, ids), is_named, [*ids])
        for name, rows in groups.items():
            network = self._paths_of(name).network
            for row in rows:
                named[row[_ROWS]] = _addressee(network, row)
        return with_columns(puts, {c.OBJECT_QMGR: pa.array(named, pa.string())})

    def add_refused_puts(self, file: LoadFile) -> int:
        """Add applications' failed puts to `messages`, and count those that no snapshot explains.

        Their rows of `observed_routes` have the reason, which decides their result.
        """
        if (routes := file.rows.get(OBSERVED_ROUTES.name)) is None:
            return 0
        # Failed MQOPENs, events and probes meet neither of these two conditions.
        is_put = pc.or_(routes[c.OPEN_ID].is_valid(), routes[c.BIND].is_valid())
        is_named = pc.and_(routes[c.MESSAGE_ID].is_valid(), routes[c.APPLICATION].is_valid())
        is_own = pc.and_(pc.or_(is_put, is_named), routes[c.INBOUND_CHANNEL].is_null())
        is_system = pc.starts_with(routes[c.OBJECT_NAME], "SYSTEM.")
        is_probe = pc.and_(is_system, pc.is_in(routes[c.REASON], pa.array(_OF_PROBES)))
        is_own = pc.and_not(is_own, is_probe)
        has_failed = pc.and_(is_own, pc.not_equal(routes[c.REASON], 0)).fill_null(False)
        failed, rows = routes.filter(has_failed), np.flatnonzero(has_failed)
        if not len(rows):
            return 0
        is_explained = self._test(failed, pc.scalar(True), _is_refused, (c.REASON, c.BIND))
        keys = failed.select(IDENTITY)
        is_new = ~is_in_lake(self._lake, MESSAGES.name, keys, np.arange(len(rows)))
        file.note_repeats(as_messages(failed), (~is_new).astype(np.int64))
        if not len(file.message_of):
            file.message_of = np.full(routes.num_rows, -1)
        file.message_of[rows[is_new]] = file.counts.get(MESSAGES.name, 0) + np.arange(is_new.sum())
        append_rows(file, MESSAGES.name, as_messages(failed.filter(is_new)))
        return int(np.count_nonzero(~is_explained))

    @cached_property
    def _refs(self) -> Sequence[SnapshotRef]:
        has_any = self._lake.exists(SNAPSHOTS.name)
        return timeline_starts(snapshot_catalog(self._lake).refs) if has_any else ()

    @cached_property
    def _paths_of(self) -> OpenPaths:
        return paths_by_snapshot(self._lake, RuleSet(lake_semantics(self._lake)))

    def _test(
        self,
        puts: pa.Table,
        which: pc.Expression,
        test: Callable[[Row, PutPlan], bool],
        also: Sequence[str] = (),
    ) -> Mask:
        """Return a mask of the selected puts whose plan passes a test, which can use `also`."""
        passes = np.zeros(len(puts), np.bool_)
        for name, rows in self._distinct(puts, which, also).items():
            paths = self._paths_of(name)
            known = [x for x in rows if paths.network.is_ingested(x[c.QMGR])]
            planned = [Put(**{x: row[x] for x in _PUT}) for row in known]
            paths.flows(planned, most_hops=1)
            for put, row in zip(planned, known, strict=True):
                passes[row[_ROWS]] = test(row, paths.plans[put.request(name)])
        return passes

    def _distinct(
        self, puts: pa.Table, which: pc.Expression, also: Sequence[str]
    ) -> dict[str, list[Row]]:
        """Return the distinct selected puts of each snapshot, with their indices as _ROWS."""
        starts = [x.valid_from for x in self._refs]
        at = np.searchsorted(starts, puts[c.PUT_TIME].cast(pa.int64()), "right") - 1
        rows = with_columns(puts, {_SNAPSHOT: at, "row": np.arange(len(puts))})
        groups = rows.filter(which & (pc.field(_SNAPSHOT) >= 0)).group_by([_SNAPSHOT, *_PUT, *also])
        by_snapshot = defaultdict(list)
        for row in groups.aggregate([("row", "list")]).to_pylist():
            by_snapshot[self._refs[row[_SNAPSHOT]].snapshot_id].append(row)
        return by_snapshot


def _addressee(network: Network, reply: Row) -> str:
    """Return the name that a reply was addressed to: its resolved one, or an alias there.

    A reply that has its request's ID as its correlation ID or its own ID names the requester.
    Otherwise the queue must show it.
    """
    resolved, queue = str(reply[c.OBJECT_QMGR]), reply[c.OBJECT_NAME]
    if not (aliases := _cluster_aliases(network, resolved)) or network.queue(resolved, queue):
        return resolved
    ids = (bytes.fromhex(reply[_CORRELATED] or ""), reply[_ISSUER])
    requesters = (
        alias
        for issuer in filter(None, ids)
        for alias, target in ((resolved, resolved), *aliases)
        if target[: len(issuer)] in (issuer.decode(x).rstrip() for x in ("latin-1", "cp500"))
    )
    hosts = (x for x, y in aliases if network.queue(y, queue))
    return next(chain(requesters, hosts), resolved)


@cached_per_network
def _cluster_aliases(network: Network, qmgr: str) -> list[tuple[str, str]]:
    """Return the names and targets of the queue manager aliases that a gateway advertises."""
    remotes = network.rows(QUEUES, qmgr, c.QTYPE, QueueType.QREMOTE)
    return sorted(
        {
            (x[c.QUEUE], x[c.RQMNAME])
            for x in remotes
            if x[c.CLUSTER] and x[c.RQMNAME] and not x[c.RNAME]
        }
    )


def _cannot_leave(_put: Row, found: PutPlan) -> bool:
    plan = found.plan
    return bool(plan[c.REASON] == Reason.UNKNOWN_OBJECT_NAME or plan[c.KIND] == PlanKind.LOCAL)


def _is_refused(put: Row, found: PutPlan) -> bool:
    """Return whether a put fails on every route, or on the local instance that it is bound to."""
    if found.plan[c.REASON] or {x.get(c.PUT_REASON) for x in found.routes} == {put[c.REASON]}:
        return True
    is_default = put[c.BIND] in (None, Bind.AS_Q_DEF)
    is_bound = (
        found.plan[c.BIND_DEFAULT] == DefBind.OPEN if is_default else put[c.BIND] == Bind.ON_OPEN
    )
    is_disabled = any(x[c.IS_LOCAL] and not x[c.PUT_ENABLED] for x in found.candidates)
    return bool(put[c.REASON] == Reason.PUT_INHIBITED and is_bound and is_disabled)
