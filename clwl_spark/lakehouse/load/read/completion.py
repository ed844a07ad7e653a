"""Fill in what MQ's records do not show, using the snapshot that was valid at their time.

A span shows where a reply was sent, but not always which queue manager the application addressed.
And a failed put may or may not be explained by the cluster's definitions. Both questions are
answered by planning the put, that is, by resolving it as routing would.

A "span" is an OpenTelemetry record of a put. A put's "target" is what it was addressed to: the
columns _PUT, which are its queue manager, object name, object queue manager and object type. The
columns `recorded_qmgr` and `recorded_object` show where MQ really sent it.
"""

from collections.abc import Callable, Sequence
from functools import cached_property
from itertools import product
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.load.compare.overlap import IDENTITY
from clwl_spark.lakehouse.load.model import LoadFile
from clwl_spark.lakehouse.load.read.record_files import append_rows, is_in_lake
from clwl_spark.lakehouse.load.records.trace_puts import as_messages
from clwl_spark.lakehouse.load.spool import Mask, change_in_slices, with_columns
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import Bind, DefBind, ObjectType, PlanKind, QueueType, Reason
from clwl_spark.routing.links.hops import OpenPaths, paths_by_snapshot
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.routing.paths.put_plans import PutPlan
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, group_by, pick
from clwl_spark.snapshots.catalog import (
    SnapshotRef,
    lake_semantics,
    snapshot_catalog,
    timeline_starts,
)
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, QUEUES, REPEATED_PUTS
from clwl_spark.tables import columns as c

_PUT: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.OBJECT_TYPE)
_ROWS: Final = "row_list"
_ISSUER: Final = "issuer"
_QMGR_IN_ID: Final = (4, 16)
"""The bytes of a generated message ID that name its queue manager."""
_CORRELATED: Final = "correlated"
_QMGR_IN_CONTEXT: Final = "/(?:414d5120|c3e2d840)(?P<qmgr>[0-9a-f]{24})"
"""The same in a span's correlation ID, after `AMQ ` in ASCII or `CSQ ` in EBCDIC."""
_SNAPSHOT: Final = "snapshot"
_PROBE_REASONS: Final = (2035, 2085)
"""The reason codes with which tools find out which SYSTEM queues they can use."""


class Completion:
    """Completes the records of one load. Puts with the same target are planned only once."""

    def __init__(self, lake: Lake) -> None:
        self._lake = lake

    def address_replies(self, file: LoadFile) -> None:
        """Set object_qmgr in the spans of replies, so that routing can follow them.

        A reply is recognized by having gone to another queue manager that its queue name alone
        would not reach. The message type is not enough, because many servers send their replies as
        datagrams.
        """
        if not (file.has_spans and self._refs):
            return
        for table in file.rows.keys() & {MESSAGES.name, REPEATED_PUTS.name}:
            file.rows[table] = change_in_slices(file.rows[table], self._addressed)

    def _addressed(self, puts: pa.Table) -> pa.Table:
        """Return the puts, with object_qmgr set for those that must have been replies.

        Such a put was recorded as going to another queue manager, although its queue is local or
        unknown. So the application must have addressed that queue manager.
        """
        has_no_object_qmgr = pc.field(c.OBJECT_QMGR) == ""
        is_to_queue = pc.field(c.OBJECT_TYPE) == ObjectType.QUEUE.value
        went_to_other_qmgr = pc.field(c.RECORDED_QMGR) != pc.field(c.QMGR)
        kept_queue_name = pc.field(c.RECORDED_OBJECT) == pc.field(c.OBJECT_NAME)
        may_be_reply = has_no_object_qmgr & is_to_queue & went_to_other_qmgr & kept_queue_name
        is_reply = self._test_plans(puts, may_be_reply, _cannot_leave)
        object_qmgrs = pc.if_else(is_reply, puts[c.RECORDED_QMGR], puts[c.OBJECT_QMGR])
        return self._through_aliases(with_columns(puts, {c.OBJECT_QMGR: object_qmgrs}))

    def _through_aliases(self, puts: pa.Table) -> pa.Table:
        """Change a reply's object_qmgr from a gateway to the alias that it was addressed to.

        A reply to a queue manager alias is recorded as going to the gateway that advertises the
        alias. The message ID and the correlation ID help to choose the alias, because an ID that MQ
        generates contains the start of a queue manager's name.
        """
        object_qmgrs = puts[c.OBJECT_QMGR].to_numpy()
        # Extract the bytes that can name the requester: from the message ID, and from the
        # correlation ID, which a span has in its recorded context.
        issuer = pc.binary_slice(puts[c.MESSAGE_ID].fill_null(b""), *_QMGR_IN_ID)
        (correlated,) = pc.extract_regex(puts[c.RECORDED_CONTEXT], _QMGR_IN_CONTEXT).flatten()
        requester_hints = {_ISSUER: issuer, _CORRELATED: correlated}
        object_qmgr = pc.field(c.OBJECT_QMGR)
        names_other_qmgr = (object_qmgr != "") & (object_qmgr != pc.field(c.QMGR))

        # Choose the addressee once for each distinct reply. _ROWS has the indices of all its puts.
        with_hints = with_columns(puts, requester_hints)
        by_snapshot = self._distinct_puts(with_hints, names_other_qmgr, list(requester_hints))
        for snapshot_id, replies in by_snapshot.items():
            network = self._paths_of(snapshot_id).network
            for reply in replies:
                object_qmgrs[reply[_ROWS]] = _addressee(network, reply)
        return with_columns(puts, {c.OBJECT_QMGR: pa.array(object_qmgrs, pa.string())})

    def add_refused_puts(self, file: LoadFile) -> int:
        """Add the failed puts of applications in a file to its rows for `messages`.

        Their reason codes stay in `observed_routes`, and decide their result. Return the number of
        these failures that no snapshot explains.
        """
        routes = file.rows.get(OBSERVED_ROUTES.name)
        if routes is None:
            return 0
        has_failed = _is_failed_application_put(routes)
        failed = routes.filter(has_failed)
        route_indices = np.flatnonzero(has_failed)
        if not failed.num_rows:
            return 0

        # The snapshot's explanation affects only the returned count, and not which puts are added.
        is_explained = self._test_plans(failed, pc.scalar(True), _is_refused, (c.REASON, c.BIND))
        # A failure that the lake already has as a message goes to `repeated_puts` instead.
        keys = failed.select(IDENTITY)
        is_stored = is_in_lake(self._lake, MESSAGES.name, keys, np.arange(failed.num_rows))
        file.note_repeats(as_messages(failed), is_stored.astype(np.int64))

        is_new = ~is_stored
        # Link each new failure's observed route to the message that is added for it.
        if not len(file.message_of):
            file.message_of = np.full(routes.num_rows, -1)
        next_message = file.counts.get(MESSAGES.name, 0)
        file.message_of[route_indices[is_new]] = next_message + np.arange(is_new.sum())
        append_rows(file, MESSAGES.name, as_messages(failed.filter(is_new)))
        return int(np.count_nonzero(~is_explained))

    @cached_property
    def _refs(self) -> Sequence[SnapshotRef]:
        """The snapshots that routing uses, in time order."""
        return timeline_starts(snapshot_catalog(self._lake, or_empty=True).refs)

    @cached_property
    def _paths_of(self) -> OpenPaths:
        """A function that takes a snapshot's ID, and returns the object that plans puts in it."""
        return paths_by_snapshot(self._lake, RuleSet(lake_semantics(self._lake)))

    def _test_plans(
        self,
        puts: pa.Table,
        selection: pc.Expression,
        test: Callable[[Row, PutPlan], bool],
        extra_columns: Sequence[str] = (),
    ) -> Mask:
        """Return a mask of the selected puts whose plan passes a test."""
        passes = np.zeros(len(puts), np.bool_)
        for snapshot_id, rows in self._distinct_puts(puts, selection, extra_columns).items():
            paths = self._paths_of(snapshot_id)
            # A put cannot be planned without the definitions of its own queue manager. It stays
            # false in the mask.
            plannable = [row for row in rows if paths.network.is_ingested(row[c.QMGR])]
            planned = [Put(**pick(row, _PUT)) for row in plannable]
            paths.flows(planned, most_hops=1)  # This fills `paths.plans`.
            for put, row in zip(planned, plannable, strict=True):
                plan = paths.plans[put.request(snapshot_id)]
                passes[row[_ROWS]] = test(row, plan)
        return passes

    def _distinct_puts(
        self, puts: pa.Table, selection: pc.Expression, extra_columns: Sequence[str]
    ) -> dict[str, list[Row]]:
        """Group the selected puts by their target, and return the groups by snapshot ID.

        A group has the columns _PUT and the `extra_columns`, and the row indices of its puts as
        _ROWS. Puts from before the first snapshot are left out.
        """
        starts = [ref.valid_from for ref in self._refs]
        put_times = puts[c.PUT_TIME].cast(pa.int64())
        snapshot_indices = np.searchsorted(starts, put_times, "right") - 1
        rows = with_columns(puts, {_SNAPSHOT: snapshot_indices, "row": np.arange(len(puts))})
        has_snapshot = pc.field(_SNAPSHOT) >= 0
        groups = rows.filter(selection & has_snapshot).group_by([_SNAPSHOT, *_PUT, *extra_columns])

        distinct = groups.aggregate([("row", "list")]).to_pylist()
        return group_by(distinct, lambda put: self._refs[put[_SNAPSHOT]].snapshot_id)


def _is_failed_application_put(routes: pa.Table) -> pa.ChunkedArray:
    """Return a mask of the observed routes that stand for an application's failed put."""
    # A put has a handle or a bind option, or else both a message ID and an application. Failed
    # MQOPENs, events and probes meet neither of these two conditions.
    has_open = pc.or_(routes[c.OPEN_ID].is_valid(), routes[c.BIND].is_valid())
    has_message = pc.and_(routes[c.MESSAGE_ID].is_valid(), routes[c.APPLICATION].is_valid())
    is_put = pc.or_(has_open, has_message)
    by_application = pc.and_(is_put, routes[c.INBOUND_CHANNEL].is_null())

    # Monitoring tools try SYSTEM queues to find out which they can use. Those failures are not lost
    # messages.
    is_system = pc.starts_with(routes[c.OBJECT_NAME], "SYSTEM.")
    is_probe = pc.and_(is_system, pc.is_in(routes[c.REASON], pa.array(_PROBE_REASONS)))
    has_failed = pc.not_equal(routes[c.REASON], 0)
    return pc.and_(pc.and_not(by_application, is_probe), has_failed).fill_null(False)


def _addressee(network: Network, reply: Row) -> str:
    """Return the queue manager name that a reply was addressed to.

    That is either the queue manager that it resolved to, or a queue manager alias that this gateway
    advertises. If the reply's correlation ID or message ID contains the name of an alias's target,
    that alias is chosen. Otherwise the first alias whose target has the reply queue is chosen.
    """
    resolved = str(reply[c.OBJECT_QMGR])
    queue = reply[c.OBJECT_NAME]
    aliases = _cluster_aliases(network, resolved)
    # A queue manager that has the reply queue itself is the destination, and not a gateway.
    if not aliases or network.queue(resolved, queue):
        return resolved

    name_in_correl_id = bytes.fromhex(reply[_CORRELATED] or "")
    requester_names = filter(None, (name_in_correl_id, reply[_ISSUER]))
    # The first pair covers a requester that is on the resolved queue manager itself.
    addresses = ((resolved, resolved), *aliases)
    for requester_name, (alias, target) in product(requester_names, addresses):
        if _names_qmgr(requester_name, target):
            return alias
    for alias, target in aliases:
        if network.queue(target, queue):
            return alias
    return resolved


def _names_qmgr(part_of_id: bytes, qmgr: str) -> bool:
    """Return whether part of a message ID is the start of a name, in ASCII or EBCDIC."""
    spellings = (part_of_id.decode(encoding).rstrip() for encoding in ("latin-1", "cp500"))
    return qmgr[: len(part_of_id)] in spellings


@cached_per_network
def _cluster_aliases(network: Network, qmgr: str) -> list[tuple[str, str]]:
    """Return the names and targets of the queue manager aliases that a gateway advertises."""
    remotes = network.rows(QUEUES, qmgr, c.QTYPE, QueueType.QREMOTE)
    # A QREMOTE with a blank RNAME is a queue manager alias, and its RQMNAME is the target.
    return sorted(
        {
            (remote[c.QUEUE], remote[c.RQMNAME])
            for remote in remotes
            if remote[c.CLUSTER] and remote[c.RQMNAME] and not remote[c.RNAME]
        }
    )


def _cannot_leave(_put: Row, put_plan: PutPlan) -> bool:
    """Return whether a put's queue is unknown or local, so that the put is not sent on."""
    plan = put_plan.plan
    return bool(plan[c.REASON] == Reason.UNKNOWN_OBJECT_NAME or plan[c.KIND] == PlanKind.LOCAL)


def _is_refused(put: Row, put_plan: PutPlan) -> bool:
    """Return whether the snapshot explains why a recorded put failed.

    There are three explanations. The put's plan fails as a whole. Or every possible route fails
    with the recorded reason code. Or the reason is MQRC_PUT_INHIBITED, the put binds on open, and
    the local instance of its queue is put-disabled.
    """
    plan = put_plan.plan
    # A plan has a reason code only if it fails. PUT_REASON is the code with which a put fails if it
    # takes that route.
    route_reasons = {route.get(c.PUT_REASON) for route in put_plan.routes}
    if plan[c.REASON] or route_reasons == {put[c.REASON]}:
        return True
    if put[c.BIND] in (None, Bind.AS_Q_DEF):
        is_bound_on_open = plan[c.BIND_DEFAULT] == DefBind.OPEN
    else:
        is_bound_on_open = put[c.BIND] == Bind.ON_OPEN
    is_disabled_locally = any(
        candidate[c.IS_LOCAL] and not candidate[c.PUT_ENABLED] for candidate in put_plan.candidates
    )
    return bool(put[c.REASON] == Reason.PUT_INHIBITED and is_bound_on_open and is_disabled_locally)
